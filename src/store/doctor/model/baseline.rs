//! Compares the present with a cluster's past, to find what is new and what recurs.

use laconic_history::{Operation, Period, Slice};
use laconic_raft::Micros;

use super::context::{Context, HOUR, LONGEST_BACKOFF, MINUTE, SECOND};
use super::suspect::{runs, runs_within, span};
use super::thresholds::LOOP_WINDOW_MINUTES;

/// A trouble that was seen within this time before the end of the period may still go on.
const ONGOING_WINDOW: Micros = Micros::from_seconds(3);
/// A condition that the cluster has had for this long is part of its baseline.
pub const BASELINE_AGE: Micros = HOUR;
/// The least time with client requests that can serve as a baseline for what is normal.
pub const MIN_BASELINE_TIME: Micros = MINUTE;
/// A recurring trouble counts as over after this many times its usual gap. A backoff only doubles
/// each gap.
const PAUSE_FACTOR: u64 = 3;
/// Only this many of the latest gaps count, because a trouble can change its rhythm.
const MAX_RECENT_GAPS: usize = 32;

/// The requests in `slice` that are real work of clients. The others come from monitoring and from
/// this doctor.
pub fn client_request_count(slice: &Slice) -> u64 {
    let others = slice.operations.iter().filter(|row| {
        [Operation::Maintenance, Operation::Login, Operation::Backup, Operation::Defragment]
            .contains(&row.operation)
    });
    slice.total.requests.saturating_sub(others.map(|row| row.tally.requests).sum())
}

/// When the members' histories first show real work of clients.
pub fn first_client_activity(context: &Context) -> Option<Micros> {
    let active = context.past().filter(|slice| client_request_count(slice) > 0);
    active.map(|slice| slice.period.from).min()
}

/// Whether the condition of the period `seen` still goes on, and clients have worked without it
/// until lately. `shows` says whether a slice has the condition.
pub fn is_new(context: &Context, seen: Period, shows: impl Fn(&Slice) -> bool) -> bool {
    let times = context.past().filter(|slice| shows(slice)).map(|slice| slice.period);
    let times = runs(times, |period| *period).into_iter().map(span);
    // A brief occurrence, as when a client starts, does not count as an earlier one.
    let like = times.filter(|time| 2 * time.length().0 >= seen.length().min(MINUTE).0);
    let began = like.map(|time| time.from).fold(seen.from, Micros::min);
    let is_calm = |slice: &Slice| {
        client_request_count(slice) > 0 && slice.period.from + MIN_BASELINE_TIME <= began
    };
    let end = context.period.until;
    seen.until + ONGOING_WINDOW >= end && began + BASELINE_AGE > end && context.past().any(is_calm)
}

/// Whether `count` of these `times` follow each other as quickly as in a loop.
pub fn is_loop(times: impl IntoIterator<Item = Micros>, count: usize) -> bool {
    let mut times = Vec::from_iter(times);
    times.sort();
    times.windows(count).any(|all| all[count - 1].since(all[0]).0 <= LOOP_WINDOW_MINUTES * MINUTE.0)
}

/// Whether any of these `times` reaches to the end of the period.
pub fn is_present(context: &Context, times: &[Period]) -> bool {
    times.iter().any(|time| time.until + ONGOING_WINDOW >= context.period.until)
}

/// Whether a trouble that was seen at these `times` is present now, or only in one of its usual
/// gaps.
pub fn is_ongoing(context: &Context, times: &[Period]) -> bool {
    let times = runs_within(SECOND, times.iter().copied(), |time| *time);
    let times = Vec::from_iter(times.into_iter().map(span));
    let gaps = times.windows(2).rev().map(|pair| pair[1].from.since(pair[0].until));
    let mut gaps = Vec::from_iter(gaps.take(MAX_RECENT_GAPS));
    gaps.sort();
    let longest = gaps.pop().unwrap_or_default();
    let second = gaps.pop().unwrap_or_default();
    // A single long gap is no recurring pattern. The gap lies between two incidents.
    let is_usual = longest <= LONGEST_BACKOFF || longest.0 <= PAUSE_FACTOR * second.0;
    let pause = Micros(PAUSE_FACTOR * if is_usual { longest.0 } else { second.0 });
    times.last().is_some_and(|last| last.until + ONGOING_WINDOW + pause >= context.period.until)
}
