//! A difference in sentences.

use laconic_advice::Measure;
use laconic_model::observation::Observation;
use laconic_util::words::{failed_check, limit, number, percent, time};

use super::difference::{Difference, DifferenceRow, Gate, ValueChange, changed_load};
use crate::first_screen::{PriceTile, Tone};

/// A sentence shows a changed list, such as a scenario's faults, only up to this length.
const MAX_VALUE_CHARS: usize = 32;

/// What differs in the load or the cluster, if anything does.
pub(super) fn conditions(changes: &[ValueChange]) -> Option<String> {
    let one = |ValueChange { setting, shown: [old, new], .. }: &ValueChange| {
        let name = if setting.ends_with("_us") { limit(setting) } else { setting.clone() };
        if old.len().max(new.len()) > MAX_VALUE_CHARS {
            name
        } else {
            format!("{name} {old} → {new}")
        }
    };
    let all = Vec::from_iter(changes.iter().map(one)).join("; ");
    (!changes.is_empty()).then(|| format!("The load or the cluster differs: {all}."))
}

/// The change in messages, and what it has cost.
pub(super) fn verdict(difference: &Difference) -> (String, Tone) {
    let [before, after] = &difference.sides;
    let (change, rise) = change_in_messages(before, after);
    let failure = |side: &Observation| side.failed_checks.as_ref()?.first().cloned();
    if let Some(check) = failure(after) {
        return (format!("{change}. The second fails: {}.", failed_check(&check)), Tone::Bad);
    }
    if failure(before).is_some() && after.failed_checks.is_some() {
        return (format!("{change}. Only the second passes."), Tone::Good);
    }
    if let Some(cost) = cost(before, after) {
        return (format!("{change}. The {cost}."), Tone::Fair);
    }

    let medians = before.spent.p50_latency_us.zip(after.spent.p50_latency_us);
    let mut words = match medians.map(|(old, new)| (time(old), time(new))) {
        Some((old, new)) if old == new => format!("{change}. The median latency stays at {new}."),
        Some((old, new)) => format!("{change}. The median latency goes from {old} to {new}."),
        None => format!("{change}. The change in latency is unknown."),
    };
    let hides_failover = caveat(&difference.settings).is_some();
    if hides_failover {
        words += " The change in failover is unknown.";
    }
    let is_measured = medians.is_some() && !hides_failover && difference.conditions.is_empty();
    let is_saving = is_measured && rise.is_some_and(|rise| rise < 0.0);
    (words, if is_saving { Tone::Good } else { Tone::Neutral })
}

/// The change in words, and as a share. Totals say nothing if the loads differ, so the messages are
/// then compared per commit, or per second if both sides are idle.
fn change_in_messages(before: &Observation, after: &Observation) -> (String, Option<f64>) {
    let sides = [before, after];
    let knows_loads = sides.iter().all(|side| side.requests.is_some());
    let (values, unit) = if knows_loads && changed_load(sides).is_empty() {
        (sides.map(|side| Some(side.messages as f64)), "")
    } else if sides.iter().all(|side| side.commits.unwrap_or(0) == 0) {
        (sides.map(Observation::messages_per_second), " a second")
    } else {
        (sides.map(|side| side.spent.messages_per_commit), " per commit")
    };

    let rise = DifferenceRow::new("", values).rise();
    let mut words = match (rise, values) {
        (_, [None, _] | [_, None]) => "The messages per commit of one side are unknown".to_owned(),
        (_, [old, new]) if old == new => format!("Both send the same number of messages{unit}"),
        (Some(rise), _) if rise < 0.0 => {
            format!("The second sends {} fewer messages{unit}", percent(-rise))
        }
        (Some(rise), _) => format!("The second sends {} more messages{unit}", percent(rise)),
        (None, _) => "Only the second sends messages".to_owned(),
    };
    let has_less_load = after.requests < before.requests || after.commits < before.commits;
    if !unit.is_empty() && knows_loads && has_less_load && after.messages < before.messages {
        words += ". It has less load, so its lower total is no saving";
    }
    (words, rise)
}

/// The first thing that gets noticeably worse for clients.
fn cost(before: &Observation, after: &Observation) -> Option<String> {
    let is_worse = |tile: &PriceTile| matches!(tile.tone, Tone::Fair | Tone::Bad);
    let mut waits = PriceTile::of_waits(before, Some(after)).into_iter();
    if let Some(wait) = waits.find(is_worse) {
        return Some(format!("{} rises from {} to {}", wait.title, wait.before, wait.after?));
    }
    let (old, new) = before.answers_per_second.zip(after.answers_per_second)?;
    let throughput = PriceTile::of(Measure::AnswersPerSecond, Some(old), Some(Some(new)));
    is_worse(&throughput).then(|| format!("throughput falls by {}", percent(1.0 - new / old)))
}

/// What neither the verdict nor the tables say.
pub(super) fn changes(difference: &Difference) -> Vec<String> {
    let Difference { causes, figures, sides: [before, after], .. } = difference;
    let is_same = causes.iter().chain(figures).all(|row| row.before == row.after);
    if is_same && difference.conditions.is_empty() && before.failed_checks == after.failed_checks {
        return vec!["No difference.".to_owned()];
    }

    let mut words = Vec::from_iter(failed_only("after", after, before));
    words.extend(failed_only("before", before, after));

    if let Some(side) = [before, after].into_iter().find(|side| side.source.times_only_members()) {
        let source = side.source.words();
        words.push(format!("In {source}, the latency is only that inside the members."));
    }
    words
}

/// The checks that `one` has failed and `other` has passed.
fn failed_only(when: &str, one: &Observation, other: &Observation) -> Option<String> {
    let (own, others) = one.failed_checks.as_ref().zip(other.failed_checks.as_ref())?;
    let names = own.iter().filter(|name| !others.contains(name)).map(|name| failed_check(name));
    let names = Vec::from_iter(names);
    (!names.is_empty()).then(|| format!("Failed only {when}: {}.", names.join("; ")))
}

/// What a difference cannot show if these settings differ.
pub(super) fn caveat(changes: &[ValueChange]) -> Option<&'static str> {
    let parts = ["heartbeat", "election", "promise", "inquiries", "quiet", "control", "detection"];
    let affects_failover = |it: &ValueChange| parts.iter().any(|part| it.setting.contains(part));
    changes
        .iter()
        .any(affects_failover)
        .then_some("The changed settings affect the failover, which `laconic budget` measures.")
}

impl Difference {
    /// Whether the second side has failed a check that the first has passed.
    pub fn fails_only_after(&self) -> bool {
        failed_only("after", &self.sides[1], &self.sides[0]).is_some()
    }
}

impl Gate {
    /// The result in one sentence.
    pub fn words(&self) -> String {
        let Some(rise) = self.rise else {
            return "The gate fails: a side has no known load, so it proves nothing.".to_owned();
        };
        format!(
            "The gate {}: the messages per commit change by {:+.1} %, and the limit is +{} %.",
            if self.passed { "passes" } else { "fails" },
            rise * 100.0,
            number(self.allowed * 100.0, 2),
        )
    }
}
