//! The advice on etcd's timers, and the past on which it was tested.

use std::collections::BTreeMap;

use laconic_advice::{Measure, scorecard_table};
use laconic_history::{ElectionCause, time_of_day};
use laconic_raft::Micros;
use laconic_timers::{
    Conditions, Election, Origin, Prediction, TimerAdvice, Timers, Verdict, shown,
};
use laconic_util::blocks::{Block, heading, table};
use laconic_util::words::{count, number};

const TIMER_FLAGS_HINT: &str = "The start of a member's log shows the timers. You can also give \
                                this command --heartbeat-interval and --election-timeout.";
/// The short report lists this many elections.
const MAX_LISTED: usize = 12;

/// What the advice rests on, and what it costs.
pub fn notes(advice: &TimerAdvice) -> Vec<String> {
    let doubt = advice.doubt().map(|doubt| format!("{doubt} {TIMER_FLAGS_HINT}"));
    let notes = [
        advice.forms(),
        advice.lease_warning(),
        advice.unmeasured(),
        advice.price(),
        Some(advice.certainty()),
        doubt,
    ];
    notes.into_iter().flatten().collect()
}

/// What the report calls the timers that the cluster is taken to have.
pub fn present_label(advice: &TimerAdvice) -> &'static str {
    if advice.measured.origin == Origin::Known { "present" } else { "assumed" }
}

/// The elections by cause, and each of them or only the last ones.
fn elections(measured: &Conditions, is_full: bool) -> Vec<Block> {
    let all = &measured.history;
    if all.is_empty() {
        return Vec::new();
    }

    let mut causes = BTreeMap::<ElectionCause, u64>::new();
    all.iter().for_each(|election| *causes.entry(election.cause).or_default() += 1);
    let undated = (measured.elections + measured.other_changes).saturating_sub(all.len() as u64);
    let causes = causes.into_iter().map(|(cause, times)| (cause.words(), times));
    let causes = causes.chain((undated > 0).then_some(("only counted by the members", undated)));
    let causes = causes.map(|(cause, times)| vec![cause.to_owned(), count(times)]);

    let listed = if is_full { all } else { &all[all.len().saturating_sub(MAX_LISTED)..] };
    let row = |it: &Election| {
        let former = if it.former.is_empty() { "unknown" } else { &it.former };
        let silence = it.silence.map_or("-".to_owned(), shown);
        vec![time_of_day(it.at), former.to_owned(), it.cause.words().to_owned(), silence]
    };
    let head = ["time", "former leader", "cause", "silence"];
    let title = if listed.len() < all.len() { "The last elections" } else { "Each election" };
    vec![
        heading("Elections by cause"),
        table(&["cause", "elections"], 1, causes.collect()),
        heading(title),
        table(&head, 3, listed.iter().map(row).collect()),
    ]
}

/// How many needless elections there would have been with each timeout, or only with some.
fn by_timeout(advice: &TimerAdvice, is_full: bool) -> [Block; 2] {
    let mark = |timers: Timers| match timers {
        _ if timers == advice.present.timers => Some(present_label(advice)),
        _ => (timers == advice.advised.timers).then_some("advised"),
    };
    let is_listed = |it: &&Prediction| {
        let is_round = [1, 2, 3, 5, 10].map(Micros::from_seconds).contains(&it.timers.timeout);
        is_full || is_round || mark(it.timers).is_some()
    };
    let row = |it: &Prediction| {
        let mark = mark(it.timers).map(|mark| format!(", {mark}")).unwrap_or_default();
        let per_day = |rate| Measure::NeedlessElectionsPerDay.format(rate);
        let unknown = || "unknown".to_owned();
        vec![
            shown(it.timers.timeout) + &mark,
            it.elections.map_or_else(unknown, |times| number((times * 10.0).round() / 10.0, 1)),
            it.elections_per_day.map_or_else(unknown, per_day),
            shown(it.failover),
        ]
    };
    let head = ["timeout", "elections", "a day", "failover"];
    let rows = advice.curve.iter().filter(is_listed).map(row);
    [
        heading("Needless elections that each timeout would have had"),
        table(&head, 1, rows.collect()),
    ]
}

/// What to do about the timers, with the reason, the price, and how certain the advice is.
pub fn document(advice: &TimerAdvice, is_full: bool) -> Vec<Block> {
    let frontier = advice.frontier();
    let marks = [(present_label(advice), &frontier.present), ("advised", &frontier.recommended)];
    let columns = marks.into_iter().filter_map(|(name, it)| Some((name, &it.as_ref()?.figures)));

    let mut blocks = vec![
        Block::Paragraph(advice.action()),
        scorecard_table(&Vec::from_iter(columns)),
        Block::List([advice.reason()].into_iter().chain(notes(advice)).collect()),
    ];
    blocks.extend(elections(&advice.measured, is_full));
    if is_full || advice.verdict != Verdict::Keep || advice.measured.elections > 0 {
        blocks.extend(by_timeout(advice, is_full));
    }
    blocks
}
