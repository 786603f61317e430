//! The first screen of a run, as far as its report can fill it. Reruns can improve on its verdict,
//! its picture and its price.

use laconic_util::words::{capital, failed_check, number, spaced};

use super::charts::waterfall::{Step, StepGroup, Total, Waterfall};
use super::document::{lost_credit, next_step, verdict};
use super::first_screen::{BigFigure, FirstScreen, PriceTile, Tone};
use super::report::{BudgetReport, Figure, LimitRow};

/// The figures of disks follow the first three, further down.
const BIG_FIGURES: usize = 3;

/// The first screen of one run.
pub fn of_run(report: &BudgetReport) -> FirstScreen {
    let has_passed = report.run.verdict.as_ref().is_some_and(|verdict| verdict.passed);
    let (state, tone) = trouble(report).unwrap_or_else(|| {
        let state =
            if has_passed { "The run passes".into() } else { capital(&verdict(&report.run)) };
        (state, Tone::Neutral)
    });
    let next = next_step(report).map(|step| format!("; {step}")).unwrap_or_default();

    FirstScreen {
        verdict: format!("{state}{next}."),
        tone,
        figures: report.figures.iter().take(BIG_FIGURES).map(big_figure).collect(),
        pictures: vec![above_the_minimum(report).chart()],
        price_title: "What clients get".to_owned(),
        prices: PriceTile::of_waits(&report.observation(), None).into(),
        notes: Vec::new(),
    }
}

/// What is wrong with the run, as the beginning of a sentence, and how bad that is.
pub fn trouble(report: &BudgetReport) -> Option<(String, Tone)> {
    let verdict = report.run.verdict.as_ref().filter(|verdict| !verdict.interrupted);
    if let Some(check) = verdict.and_then(|verdict| verdict.failed_checks.first()) {
        return Some((format!("The run fails, because {}", failed_check(check)), Tone::Bad));
    }
    if let Some(complaint) = report.limits.iter().find_map(LimitRow::complaint) {
        return Some((format!("The run {complaint}"), Tone::Bad));
    }
    Some((format!("The run passes, but {}", lost_credit(&report.run)?), Tone::Fair))
}

/// A figure beside its minimum. Other timers can get below the minimum, so the ratio names that
/// condition.
fn big_figure(figure: &Figure) -> BigFigure {
    let beside = match (figure.floor.map(|floor| number(floor, 2)), figure.ratio) {
        (Some(_), Some(ratio)) => format!("{} × the minimum at these timers", number(ratio, 2)),
        (Some(floor), None) => format!("the minimum is {floor}"),
        (None, _) if figure.value.is_some() => "the minimum is unknown".to_owned(),
        (None, _) => "no data".to_owned(),
    };
    let value = figure.value.map_or("unknown".to_owned(), |value| number(value, 2));
    BigFigure::new(figure.title, value, beside)
}

/// The messages of a run as a bar.
pub fn total(name: &str, report: &BudgetReport) -> Total {
    Total::of(name, &report.observation())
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
