//! The first screen of a run and of a difference, as far as their reports can fill it. Reruns can
//! improve on its verdict, its picture and its price.

use laconic_util::words::{capital, counted, failed_check, limit, number, percent, spaced, time};

use super::charts::waterfall::{Step, StepGroup, Total, Waterfall};
use super::diff::{Difference, SettingChange, caveat};
use super::document::{CONDITION, floor_means, latency_name, lost_credit, next_step, verdict};
use super::external::leaderless_us;
use super::first_screen::{BigFigure, FirstScreen, PriceTile, Tone};
use super::report::{BudgetReport, Figure};

/// The figures of disks follow the first three, further down.
const BIG_FIGURES: usize = 3;
/// A difference names at most this many settings on its first screen.
const MAX_SETTINGS: usize = 6;

/// The first screen of one run.
pub fn of_run(report: &BudgetReport) -> FirstScreen {
    let has_passed = report.run.verdict.as_ref().is_some_and(|verdict| verdict.passed);
    let (state, tone) = trouble(report).unwrap_or_else(|| {
        let state =
            if has_passed { "The run passes".into() } else { capital(&verdict(&report.run)) };
        (state, Tone::Neutral)
    });
    let next = next_step(report).map(|step| format!("; {step}")).unwrap_or_default();

    let tile = |(title, us): (String, Option<u64>)| {
        Some(PriceTile { title, before: time(us? as f64), after: None, tone: Tone::Neutral })
    };
    FirstScreen {
        verdict: format!("{state}{next}."),
        tone,
        figures: report.figures.iter().take(BIG_FIGURES).map(big_figure).collect(),
        picture: Some(above_the_minimum(report).chart()),
        price_title: "What clients get".to_owned(),
        prices: waits(report).into_iter().filter_map(tile).collect(),
        notes: Vec::new(),
    }
}

/// What is wrong with the run, as the beginning of a sentence, and how bad that is.
pub fn trouble(report: &BudgetReport) -> Option<(String, Tone)> {
    let verdict = report.run.verdict.as_ref().filter(|verdict| !verdict.interrupted);
    if let Some(check) = verdict.and_then(|verdict| verdict.failed_checks.first()) {
        return Some((format!("The run fails, because {}", failed_check(check)), Tone::Bad));
    }
    if let Some(row) = report.limits.iter().find(|row| row.exceeded) {
        return Some((format!("The run exceeds its limit on {}", limit(row.name)), Tone::Bad));
    }
    Some((format!("The run passes, but {}", lost_credit(&report.run)?), Tone::Fair))
}

/// A figure beside its minimum.
pub(super) fn big_figure(figure: &Figure) -> BigFigure {
    let beside = match (figure.floor.map(|floor| number(floor, 2)), figure.ratio) {
        (Some(_), Some(ratio)) => format!("{} × the minimum {CONDITION}", number(ratio, 2)),
        (Some(floor), None) => format!("the minimum is {floor}"),
        (None, _) if figure.value.is_some() => "the minimum is unknown".to_owned(),
        (None, _) => "no data".to_owned(),
    };
    BigFigure {
        title: figure.title.to_owned(),
        value: shown(figure.value),
        beside,
        tooltip: floor_means(figure),
    }
}

fn shown(value: Option<f64>) -> String {
    value.map_or_else(|| "–".to_owned(), |value| number(value, 2))
}

/// The times that clients feel, each with its name, in microseconds.
fn waits(report: &BudgetReport) -> [(String, Option<u64>); 3] {
    let latency = report.latency.first().map(|row| row.total);
    [
        (latency_name(&report.run).to_owned(), latency.map(|total| total.p50_us)),
        ("p99 latency".to_owned(), latency.map(|total| total.p99_us)),
        ("time without a leader".to_owned(), leaderless_us(&report.run)),
    ]
}

/// The messages of a run as a bar.
pub fn total(name: &str, report: &BudgetReport) -> Total {
    let mut by_cause = Vec::from_iter(report.causes.iter().map(|cause| (*cause, 0.0)));
    for row in &report.table {
        match by_cause.iter_mut().find(|(cause, _)| *cause == row.cause) {
            Some((_, messages)) => *messages += row.count as f64,
            None => by_cause.push((row.cause, row.count as f64)),
        }
    }
    Total { name: name.to_owned(), by_cause }
}

/// The minimum of a run as a line.
pub fn minimum_line(report: &BudgetReport) -> Option<(String, f64)> {
    Some(("Minimum at this run's timers".to_owned(), report.minimum()?))
}

/// From the run down to its minimum, cause by cause.
fn above_the_minimum(report: &BudgetReport) -> Waterfall {
    let puts = report.run.puts as f64;
    let per_commit = report.figures.first().filter(|figure| figure.floor.is_some());
    let excess = per_commit.iter().flat_map(|figure| &figure.excess);
    let steps = excess.filter(|share| share.value * puts >= 0.5).map(|share| Step {
        name: format!("Excess: {}", spaced(share.cause)),
        detail: String::new(),
        change: -share.value * puts,
        cause: share.cause,
    });
    Waterfall {
        title: "Where the messages go, and how many are above the minimum".to_owned(),
        start: total("This run", report),
        groups: vec![StepGroup { heading: None, steps: steps.collect() }],
        end: None,
        minimum: minimum_line(report),
    }
}

/// The first screen of the `difference` between two `reports`.
pub fn of_difference(reports: &[BudgetReport; 2], difference: &Difference) -> FirstScreen {
    let [before, after] = reports;
    let figure = |(old, new): (&Figure, &Figure)| BigFigure {
        title: new.title.to_owned(),
        value: shown(new.value),
        beside: format!("before: {}", shown(old.value)),
        tooltip: String::new(),
    };
    let tile = |((title, old), (_, new)): ((String, Option<u64>), (String, Option<u64>))| {
        let (old, new) = (old? as f64, new? as f64);
        let tone = Tone::of_cost(old, new);
        Some(PriceTile { title, before: time(old), after: Some(time(new)), tone })
    };
    let prices = Vec::from_iter(waits(before).into_iter().zip(waits(after)).filter_map(tile));

    let (verdict, tone) = verdict_on_difference(reports, &difference.settings, &prices);
    let mut notes = vec![settings_in_words(&difference.settings)];
    notes.extend(caveat(&difference.settings).map(str::to_owned));
    notes.extend(difference.words.iter().filter(|it| it.starts_with("The runs differ")).cloned());
    FirstScreen {
        verdict,
        tone,
        figures: before.figures.iter().zip(&after.figures).take(BIG_FIGURES).map(figure).collect(),
        picture: Some(by_cause(reports).chart()),
        price_title: "The price, before and after".to_owned(),
        prices,
        notes,
    }
}

fn verdict_on_difference(
    reports: &[BudgetReport; 2],
    settings: &[SettingChange],
    prices: &[PriceTile],
) -> (String, Tone) {
    let [old, new] = reports.each_ref().map(|report| report.run.messages as f64);
    let share = percent((new - old).abs() / old.max(1.0));
    let change = match new.total_cmp(&old) {
        std::cmp::Ordering::Less => format!("The second run sends {share} fewer messages"),
        std::cmp::Ordering::Equal => "Both runs send the same number of messages".to_owned(),
        std::cmp::Ordering::Greater => format!("The second run sends {share} more messages"),
    };

    let failure =
        |report: &BudgetReport| report.run.verdict.as_ref()?.failed_checks.first().cloned();
    let worse = prices.iter().find(|tile| tile.tone == Tone::Bad);
    match (reports.each_ref().map(failure), worse) {
        ([_, Some(check)], _) => {
            (format!("{change}, but the second fails: {}.", failed_check(&check)), Tone::Bad)
        }
        ([Some(_), None], _) => (format!("{change}, and only the second passes."), Tone::Good),
        (_, Some(tile)) => {
            let PriceTile { title, before, after, .. } = tile;
            let after = after.as_deref().unwrap_or_default();
            (format!("{change}, but the {title} rises from {before} to {after}."), Tone::Fair)
        }
        _ if caveat(settings).is_some() => {
            let verdict = "at no cost in latency; its price in failover is not measured";
            (format!("{change}, {verdict}."), Tone::Neutral)
        }
        _ => {
            let tone = if new < old { Tone::Good } else { Tone::Neutral };
            (format!("{change}, at no cost in latency."), tone)
        }
    }
}

fn settings_in_words(changes: &[SettingChange]) -> String {
    let listed = changes.iter().take(MAX_SETTINGS);
    let listed = listed.map(|it| format!("`{}` {} → {}", it.setting, it.shown()[0], it.shown()[1]));
    let listed = Vec::from_iter(listed).join(", ");
    match changes.len() {
        0 => "No setting is known to differ.".to_owned(),
        1..=MAX_SETTINGS => format!("Changed: {listed}."),
        all => {
            let others = counted((all - MAX_SETTINGS) as u64, "other setting", "other settings");
            format!("Changed: {listed}, and {others}, which are listed below.")
        }
    }
}

/// From the first run to the second, cause by cause.
fn by_cause([before, after]: &[BudgetReport; 2]) -> Waterfall {
    let (start, end) = (total("Before", before), total("After", after));
    let of = |total: &Total, cause| {
        total.by_cause.iter().find(|it| it.0 == cause).map_or(0.0, |(_, messages)| *messages)
    };

    let mut steps: Vec<Step> = Vec::new();
    for (cause, _) in start.by_cause.iter().chain(&end.by_cause) {
        let (old, new) = (of(&start, *cause), of(&end, *cause));
        if old != new && steps.iter().all(|step| step.cause != *cause) {
            let detail = format!("{} → {} messages", number(old, 0), number(new, 0));
            steps.push(Step { name: capital(&spaced(cause)), detail, change: new - old, cause });
        }
    }
    steps.sort_by(|one, other| one.change.total_cmp(&other.change));

    Waterfall {
        title: "Where the messages go, and which causes have changed".to_owned(),
        start,
        groups: vec![StepGroup { heading: None, steps }],
        end: Some(end),
        minimum: after.minimum().map(|it| ("Minimum at the new timers".to_owned(), it)),
    }
}
