//! The top of a report's page: the verdict, three figures, one chart, and the price of the advice.

use laconic_advice::Measure;
use laconic_budget::first_screen::{BigFigure, FirstScreen, PriceTile, Tone};
use laconic_budget::report::LimitRow;
use laconic_budget::waterfall::{Step, StepGroup, Total, Waterfall};
use laconic_budget::{Chart, frontier_chart};
use laconic_doctor::{Diagnosis, Severity, Status};
use laconic_timers::{TimerAdvice, Verdict};
use laconic_util::words::{capital, number, rough, spaced};

use crate::etcd::timers::{notes, present_label};
use crate::replays::Replays;
use crate::report::{Cost, Report};

/// A replay does not count its messages by cause, so the changes in a waterfall have this one.
const ALL_CAUSES: &str = "all causes";

/// The first sentence of the doctor's verdict and its cause, if clients have suffered.
pub fn client_impact_sentence(report: &Report) -> Option<String> {
    let Diagnosis { verdict, troubles, .. } = &report.diagnosis;
    let first = verdict.words.split_inclusive(". ").next()?.trim_end();
    let worst = troubles.iter().find(|trouble| trouble.severity == Severity::Hurt);
    let cause =
        worst.map_or("The cause is unknown", |trouble| trouble.headline.trim_end_matches('.'));
    (verdict.status == Status::Hurt).then(|| format!("{first} {cause}."))
}

/// What is wrong for the clients or the budget, in sentences.
fn faults(report: &Report) -> Vec<String> {
    let missed = report.limits.iter().find_map(LimitRow::complaint);
    let missed = missed.map(|complaint| format!("The cluster {complaint}."));
    client_impact_sentence(report).into_iter().chain(missed).collect()
}

/// The verdict in a few sentences: what is wrong, and what is left to gain.
pub fn headline(report: &Report) -> String {
    let mut sentences = faults(report);
    sentences.extend(match (&report.etcd, &report.replays) {
        (Some(costs), _) => costs.timers.as_ref().map(TimerAdvice::action),
        (None, Some(replays)) => Some(replays.gain(report.findings.len())),
        (None, None) => None,
    });
    sentences.join(" ")
}

fn figures(report: &Report) -> Vec<BigFigure> {
    let of_cost = |figure: Measure, cost: Cost| {
        let beside = match cost.ratio() {
            Some(ratio) => format!("{} × the minimum at this latency", number(ratio, 1)),
            None => "the minimum is 0".to_owned(),
        };
        let rate = figure.format(cost.spent as f64 / report.seconds);
        BigFigure::new(&capital(figure.title()), rate, beside)
    };

    let goal = rough(report.settings.latency_goal.0 as f64);
    let beside = match report.latency.p50_us {
        Some(median) => format!("the median is {}, and the goal {goal}", rough(median)),
        None => "no request was timed".to_owned(),
    };
    vec![
        of_cost(Measure::MessagesPerSecond, report.costs.messages),
        of_cost(Measure::SyncsPerSecond, report.costs.syncs),
        BigFigure::new(
            "p99 of a request",
            Measure::P99LatencyUs.cell(report.latency.p99_us),
            beside,
        ),
    ]
}

/// The waterfall chart of the period's messages, and of how each finding, or else the user's
/// what-if, would reduce them.
pub fn waterfall(report: &Report) -> Option<Chart> {
    let start = Total::of("Observed", &report.observation());
    let all = start.messages();
    if all == 0.0 {
        return None;
    }

    let mut steps = Vec::new();
    let mut left = all;
    let what_if =
        report.replays.as_ref().and_then(|it| Some((it.what_if.as_ref()?, &it.unchanged)));
    if let Some((what_if, unchanged)) = what_if {
        let added = what_if.figures.messages_per_second - unchanged.messages_per_second;
        let change = (added * report.seconds).max(-all);
        let (name, detail) = ("The changes".to_owned(), what_if.changes.join(", "));
        steps.push(Step { name, detail, change, cause: ALL_CAUSES });
        left += change;
    }
    for finding in report.findings.iter().filter(|it| it.saved_messages >= 1.0 && what_if.is_none())
    {
        // A replayed saving already allows for the earlier changes. Any other saving was estimated
        // for all messages, so scale it to those that are left.
        let share = if finding.verified.is_some() { 1.0 } else { left / all };
        let saved = (finding.saved_messages * share).min(left);
        steps.push(Step {
            name: capital(&spaced(finding.name)),
            detail: finding.change.clone(),
            change: -saved,
            cause: ALL_CAUSES,
        });
        left -= saved;
    }

    let name = if what_if.is_some() { "What if" } else { "With the advice" };
    let end = Total { name: name.to_owned(), by_cause: vec![(ALL_CAUSES, left)] };
    let seconds = number(report.seconds, 1);
    let minimum = report.costs.messages.minimum as f64;
    let waterfall = Waterfall {
        title: format!("The messages in {seconds} s, and what would change them"),
        start,
        end: (!steps.is_empty()).then_some(end),
        groups: vec![StepGroup { heading: None, steps }],
        minimum: Some(("Minimum at today's latency".to_owned(), minimum)),
    };
    Some(waterfall.chart())
}

fn of_laconic(report: &Report, replays: &Replays) -> FirstScreen {
    let after = replays.after().map(|(_, figures)| figures.scorecard());
    let tile =
        |(figure, before)| PriceTile::of(figure, before, after.as_ref().map(|it| it[&figure]));
    let pictures = [frontier_chart("frontier", &replays.frontier), waterfall(report)];
    FirstScreen {
        verdict: headline(report),
        tone: if after.is_some() || !report.findings.is_empty() {
            Tone::Fair
        } else {
            Tone::Neutral
        },
        figures: figures(report),
        pictures: pictures.into_iter().flatten().collect(),
        price_title: replays.title(),
        prices: replays.unchanged.scorecard().into_iter().map(tile).collect(),
        notes: vec![replays.basis()],
    }
}

fn of_etcd(report: &Report, advice: &TimerAdvice) -> FirstScreen {
    let frontier = advice.frontier();
    let big_figure = |(figure, value): (&Measure, &Option<f64>)| {
        let beside = match &frontier.recommended {
            Some(it) => format!("{} with the advised timers", figure.cell(it.figure(*figure))),
            None => format!("with the {} timers", present_label(advice)),
        };
        BigFigure::new(&capital(figure.title()), figure.cell(*value), beside)
    };
    FirstScreen {
        verdict: headline(report),
        tone: if advice.verdict == Verdict::Keep { Tone::Good } else { Tone::Fair },
        figures: frontier.present.iter().flat_map(|it| &it.figures).rev().map(big_figure).collect(),
        pictures: Vec::from_iter(frontier_chart("timers", &frontier)),
        price_title: String::new(),
        prices: Vec::new(),
        notes: notes(advice),
    }
}

/// The first screen of `report`; `None` if it has neither replays nor advice on etcd's timers.
pub fn first_screen(report: &Report) -> Option<FirstScreen> {
    let screen = match &report.etcd {
        Some(costs) => of_etcd(report, costs.timers.as_ref()?),
        None => of_laconic(report, report.replays.as_ref()?),
    };
    Some(if faults(report).is_empty() { screen } else { FirstScreen { tone: Tone::Bad, ..screen } })
}
