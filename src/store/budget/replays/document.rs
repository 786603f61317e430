//! The results of the replays as sentences and tables.

use laconic_advice::scorecard_table;
use laconic_history::budget_words::compliance_words;
use laconic_raft::Micros;
use laconic_util::blocks::{Block, heading, table};
use laconic_util::words::{capital, number, percent, rough, size};

use super::answer::Replays;
use super::figures::{FAILING_SHARE, Figures, LinkBytes};
use super::measure::Accuracy;
use super::what_if::WhatIf;

const SECONDS_PER_DAY: f64 = 86_400.0;
/// The smallest relative change that is reported. A smaller one is within the error of a replay.
const MIN_NOTABLE_CHANGE: f64 = 0.1;

impl Accuracy {
    /// How far the replay is from the observation, and what follows from that.
    pub(crate) fn words(&self) -> Option<String> {
        let errors = [
            (self.messages, "messages"),
            (self.syncs, "syncs"),
            (self.p50, "the median"),
            (self.p99, "the p99"),
        ];
        let known = errors.into_iter().filter_map(|(error, name)| {
            Some(format!("{:+} % in {name}", (error? * 100.0).round() as i64))
        });
        let known = Vec::from_iter(known);

        if known.is_empty() {
            return None;
        }

        let mut sentences =
            vec![format!("A replay of the unchanged cluster is off by {}.", known.join(", "))];
        if !self.has_true_counts || !self.has_true_latency {
            sentences.push(match self.reason {
                Some(reason) => format!("A measured reason is that {reason}."),
                None => "The reason is unknown.".to_owned(),
            });
        }
        if self.p50.is_some() {
            sentences.push("All replayed times are corrected for that difference.".to_owned());
        }
        if let Some((low, high)) = self.unsteady_median_us {
            let [low, high] = [low, high].map(|time| rough(time.0 as f64));
            sentences.push(format!(
                "The median lies between two kinds of requests, so chance moves it from {low} to \
                 {high}."
            ));
        }
        Some(sentences.join(" "))
    }
}

/// The relative change from `before` to `after`, if it is notable.
fn notable_change(before: f64, after: f64) -> Option<f64> {
    Some(after / before - 1.0)
        .filter(|change| change.is_finite() && change.abs() > MIN_NOTABLE_CHANGE)
}

impl Figures {
    /// What happens to the clients that wait for their answers, if that is notable.
    fn throughput_words(&self, after: &Figures) -> Option<String> {
        let (before, after) =
            self.waiting_answers_per_second.zip(after.waiting_answers_per_second)?;
        let change = notable_change(before, after)?;
        let direction = if change < 0.0 { "fewer" } else { "more" };
        Some(format!(
            "Together, the clients that wait would get {} {direction} answers.",
            percent(change.abs())
        ))
    }

    /// The ranges of the predicted times.
    fn range_words(&self) -> Option<String> {
        let range = |range: [Micros; 2]| match range.map(|time| rough(time.0 as f64)) {
            [low, high] if low == high => low,
            [low, high] => format!("{low} to {high}"),
        };
        let (median, tail) = (range(self.p50_range_us?), range(self.p99_range_us?));
        Some(format!("After the change, expect a median of {median}, and a p99 of {tail}."))
    }
}

impl WhatIf {
    /// What the changes would do to a cluster that has the figures `before`.
    fn verdict(&self, before: &Figures) -> String {
        let (changes, figures) = (self.changes.join(", "), &self.figures);
        let failures = (figures.failed_share >= FAILING_SHARE)
            .then(|| format!("{} of the requests would fail", percent(figures.failed_share)));
        if let Some(LinkBytes { from, to, bytes_per_second }) = self.overloaded_links.first() {
            let growth = "the figures hold only at first";
            let doubt = if self.has_estimated_bandwidth { "probably " } else { "" };
            return format!(
                "With {changes}, the link from {from} to {to} {doubt}could not keep up, because it \
                 would need {} Mbit/s. Its queue would keep growing, so {}.",
                number(bytes_per_second * 8.0 / 1e6, 1),
                failures.as_deref().unwrap_or(growth),
            );
        }
        if let Some(failures) = failures {
            return format!("With {changes}, {failures}.");
        }

        let mut sentences = vec![format!(
            "With {changes}, the cluster would send {} messages and make {} syncs a second.",
            number(figures.messages_per_second, 0),
            number(figures.syncs_per_second, 0),
        )];
        if !self.survives_a_failure {
            sentences.push("It would stop serving as soon as any member fails.".to_owned());
        }
        sentences.extend(before.throughput_words(figures));
        let unmet = self.budget.iter().filter(|limit| limit.shortfall.is_some());
        sentences.extend(unmet.map(|limit| capital(&compliance_words(limit)) + "."));
        sentences.join(" ")
    }
}

impl Replays {
    /// What the what-if or else the advice does, in one sentence. The report has that many
    /// `findings`.
    pub(crate) fn gain(&self, findings: usize) -> String {
        if let Some(what_if) = &self.what_if {
            return what_if.verdict(&self.unchanged);
        }
        let Some(advised) = &self.advised else {
            return match findings {
                0 => "The replays found no better settings.".to_owned(),
                _ => "The replays found no better settings, but there is other advice.".to_owned(),
            };
        };

        let before = &self.unchanged;
        // If the present median is unstable, use the lower end of its range. That neither
        // overstates a gain nor understates a loss.
        let median = self.accuracy.unsteady_median_us.map(|(low, _)| low).or(before.p50_us);
        let medians = median.zip(advised.p50_us).unwrap_or_default();
        let medians = [medians.0, medians.1];
        // Clients that are slowed down send fewer requests, which is no saving.
        let pace = match before.waiting_answers_per_second {
            Some(_) => before.answers_per_second / advised.answers_per_second,
            None => 1.0,
        };
        let costs = [
            ([before.messages_per_second, advised.messages_per_second * pace], "the messages"),
            ([before.syncs_per_second, advised.syncs_per_second * pace], "the syncs"),
            (medians.map(|time| time.0 as f64), "the median time"),
        ];
        let changes = costs.map(|([before, after], name)| (notable_change(before, after), name));
        let savings = changes.iter().filter_map(|(change, name)| {
            Some(format!("{} of {name}", percent(-change.filter(|it| *it < 0.0)?)))
        });

        let gain = match Vec::from_iter(savings).join(" and ") {
            savings if savings.is_empty() => {
                "Other settings would serve the clients better.".to_owned()
            }
            savings if changes[2].0 > Some(0.0) => {
                let delay = rough(medians[1].since(medians[0]).0 as f64);
                format!("The advised changes would save {savings}, and add {delay} to the median.")
            }
            savings => format!("The advised changes would save {savings}."),
        };
        Vec::from_iter([gain].into_iter().chain(before.throughput_words(advised))).join(" ")
    }

    /// The load, and how far its replay is from the observation.
    pub(crate) fn basis(&self) -> String {
        Vec::from_iter([self.load.clone()].into_iter().chain(self.accuracy.words())).join(" ")
    }

    /// What clients may expect after the change, if there is one, and on which basis.
    pub(crate) fn expectation(&self) -> String {
        let mut sentences = Vec::new();
        if let Some((_, after)) = self.after() {
            sentences.extend(after.range_words());
            let failing = format!("{} of the requests would fail.", percent(after.failed_share));
            sentences.extend((after.failed_share > 0.0).then_some(failing));
        }
        sentences.push(self.basis());
        sentences.join(" ")
    }

    /// The heading of their figures.
    pub(crate) fn title(&self) -> String {
        match (&self.what_if, &self.advised) {
            (Some(what_if), _) => format!("What if {}?", what_if.changes.join(", ")),
            (None, Some(_)) => "The price, before and after".to_owned(),
            (None, None) => "The replay".to_owned(),
        }
    }

    /// The replay to set beside the unchanged one, with its name.
    pub(crate) fn after(&self) -> Option<(&'static str, &Figures)> {
        match &self.what_if {
            Some(what_if) => Some(("what if", &what_if.figures)),
            None => Some(("advised", self.advised.as_ref()?)),
        }
    }
}

/// The cluster as observed, as replayed, and after the what-if or else after the advice.
pub fn price(replays: &Replays) -> Vec<Block> {
    let all = [("observed", &replays.observed), ("replayed", &replays.unchanged)];
    let all =
        Vec::from_iter(all.into_iter().chain(replays.after()).map(|it| (it.0, it.1.scorecard())));
    let columns = Vec::from_iter(all.iter().map(|(name, figures)| (*name, figures)));

    let mut blocks = vec![heading(&replays.title()), scorecard_table(&columns)];
    blocks.push(Block::Paragraph(replays.expectation()));
    if let Some(what_if) = &replays.what_if {
        let spots = Block::List(what_if.blind_spots.clone());
        blocks.extend([heading("What the replay cannot predict"), spots]);
    }
    blocks
}

/// The bytes on each link, before and after.
pub fn links(replays: &Replays) -> Vec<Block> {
    let columns =
        Vec::from_iter([("replayed", &replays.unchanged)].into_iter().chain(replays.after()));
    let mut pairs = Vec::new();
    for link in columns.iter().flat_map(|(_, figures)| &figures.links) {
        // Followers send each other nothing while they have a leader.
        if link.bytes_per_second > 0.0 && !pairs.contains(&(&link.from, &link.to)) {
            pairs.push((&link.from, &link.to));
        }
    }
    if pairs.is_empty() {
        return Vec::new();
    }

    let row = |(from, to): (&String, &String)| {
        let cells = columns.iter().map(|(_, figures)| {
            let link = figures.links.iter().find(|link| link.from == *from && link.to == *to);
            link.map_or("-".to_owned(), |link| {
                size((link.bytes_per_second * SECONDS_PER_DAY) as u64)
            })
        });
        [from.clone(), to.clone()].into_iter().chain(cells).collect()
    };
    let head = Vec::from_iter(["from", "to"].into_iter().chain(columns.iter().map(|it| it.0)));
    vec![heading("Bytes a day by link"), table(&head, 2, pairs.into_iter().map(row).collect())]
}
