//! The top of a report's page: the verdict, three figures, one chart, and the price of the advice.

use laconic_advice::Measure;
use laconic_budget::first_screen::{BigFigure, FirstScreen, PriceTile, Tone};
use laconic_budget::report::LimitRow;
use laconic_budget::waterfall::{Step, StepGroup, Total, Waterfall};
use laconic_budget::{Chart, frontier_chart};
use laconic_doctor::{Diagnosis, Severity, Status};
use laconic_history::counts::part;
use laconic_raft::{Cause, Micros};
use laconic_timers::{Prediction, TimerAdvice, Timers, Verdict};
use laconic_util::words::{capital, number, rough, spaced};

use crate::document::chart;
use crate::findings::Finding;
use crate::replays::{Figures, Replays};
use crate::report::{Cost, Report};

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

fn rate(per_second: f64) -> String {
    number(per_second, if per_second < 100.0 { 1 } else { 0 })
}

fn figures(report: &Report) -> Vec<BigFigure> {
    let of_cost = |title: &str, Cost { spent, minimum, .. }: Cost| {
        let beside = match minimum {
            0 => "the minimum is 0".to_owned(),
            _ => format!("{} × the minimum at this latency", number(part(spent, minimum), 1)),
        };
        BigFigure::new(title, rate(spent as f64 / report.seconds), beside)
    };

    let latency = &report.latency;
    let goal = rough(report.settings.latency_goal.0 as f64);
    let beside = match latency.p50_us {
        Some(median) => format!("the median is {}, and the goal {goal}", rough(median)),
        None => "no request was timed".to_owned(),
    };
    vec![
        of_cost("Messages a second", report.costs.messages),
        of_cost("Syncs a second", report.costs.syncs),
        BigFigure::new(
            "p99 of a request",
            latency.p99_us.map_or("unknown".to_owned(), rough),
            beside,
        ),
    ]
}

/// The cause of the messages that `finding` saves.
fn saved_cause(finding: &Finding, start: &Total) -> &'static str {
    let largest = start.by_cause.iter().max_by(|one, other| one.1.total_cmp(&other.1));
    match finding.name {
        "polling" => Cause::Confirm.name(),
        "batching" | "unchanged_values" | "far_leader" => Cause::Replicate.name(),
        _ => largest.map_or(Cause::Heartbeat.name(), |(cause, _)| cause),
    }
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
        steps.push(Step { name, detail, change, cause: Cause::Replicate.name() });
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
            cause: saved_cause(finding, &start),
        });
        left -= saved;
    }

    let name = if what_if.is_some() { "What if" } else { "With the advice" };
    let end = Total { name: name.to_owned(), by_cause: vec![("all causes", left)] };
    let waterfall = Waterfall {
        title: format!(
            "The messages in {} s, and what would change them",
            number(report.seconds, 1)
        ),
        start,
        end: (!steps.is_empty()).then_some(end),
        groups: vec![StepGroup { heading: None, steps }],
        minimum: Some((
            "Minimum at today's latency".to_owned(),
            report.costs.messages.minimum as f64,
        )),
    };
    Some(waterfall.chart())
}

fn prices(replays: &Replays) -> Vec<PriceTile> {
    let (before, after) = (&replays.unchanged, replays.after().map(|(_, figures)| figures));
    let of_time = |title: &str, time: fn(&Figures) -> Option<Micros>| {
        let us = |figures: &Figures| time(figures).map(|it| it.0 as f64);
        Some(PriceTile::of(title, us(before)?, after.and_then(us), rough))
    };

    let syncs = after.map(|figures| figures.syncs_per_second);
    let tiles = [
        of_time("median request", |it| it.p50_us),
        of_time("p99 of a request", |it| it.p99_us),
        of_time("failover after a silent leader", |it| it.failover_us),
        Some(PriceTile::of("log syncs a second", before.syncs_per_second, syncs, rate)),
    ];
    tiles.into_iter().flatten().collect()
}

fn of_laconic(report: &Report, replays: &Replays) -> FirstScreen {
    let has_change = replays.after().is_some();
    FirstScreen {
        verdict: headline(report),
        tone: if has_change || !report.findings.is_empty() { Tone::Fair } else { Tone::Neutral },
        figures: figures(report),
        pictures: frontier_chart("frontier", &replays.frontier)
            .into_iter()
            .chain(waterfall(report))
            .collect(),
        price_title: if has_change { "The price, before and after" } else { "In a replay" }
            .to_owned(),
        prices: prices(replays),
        notes: replays.accuracy.words().into_iter().collect(),
    }
}

fn of_etcd(report: &Report, advice: &TimerAdvice) -> FirstScreen {
    let present = advice.present;
    let advised = (advice.verdict == Verdict::Lengthen).then_some(advice.advised);
    let us = |time: Micros| time.0 as f64;
    let pair = |title, value: fn(&Prediction) -> f64, words: fn(f64) -> String| {
        let beside =
            advised.map(|after| format!("{} with the advised timers", words(value(&after))));
        BigFigure::new(
            title,
            words(value(&present)),
            beside.unwrap_or("with the present timers".to_owned()),
        )
    };
    let of_timers = |title, time: fn(Timers) -> Micros| {
        PriceTile::of(
            title,
            us(time(present.timers)),
            advised.map(|after| us(time(after.timers))),
            rough,
        )
    };

    FirstScreen {
        verdict: headline(report),
        tone: if advice.verdict == Verdict::Keep { Tone::Good } else { Tone::Fair },
        figures: vec![
            pair(
                "Needless elections a day",
                |it| it.elections_per_day,
                |rate| Measure::NeedlessElectionsPerDay.format(rate),
            ),
            pair("Failover", |it| it.failover.0 as f64, rough),
            pair("Idle messages a second", |it| it.idle_messages_per_second, rate),
        ],
        pictures: Vec::from_iter(chart(report, "timers")),
        price_title: if advised.is_some() {
            "The price, before and after"
        } else {
            "These timers set"
        }
        .to_owned(),
        prices: vec![
            PriceTile::of(
                "failover",
                us(present.failover),
                advised.map(|it| us(it.failover)),
                rough,
            ),
            of_timers("shortest lease", Timers::shortest_lease),
            of_timers("timeout of a request", Timers::request_timeout),
        ],
        notes: [Some(advice.certainty()), advice.doubt()].into_iter().flatten().collect(),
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
