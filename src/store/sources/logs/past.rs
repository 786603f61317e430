//! Lists the elections and the silences in the logs, and the timers under which they happened.

use std::collections::BTreeMap;

use laconic_history::{
    DatedElection, ElectionCause, Event, Evidence, Period, Silence, SilenceKind, TimerFlags,
};
use laconic_raft::Micros;

use super::entry::LogEvent;
use super::journal::Record;

/// A leader that is stopped transfers its role within this time.
const HANDOVER: Micros = Micros::from_seconds(5);
/// A leader that has crashed can start again this much before its successor is elected, and is
/// mostly back this much after that.
const RESTART: (Micros, Micros) = (Micros::from_seconds(20), Micros::from_seconds(900));

/// One member's line about an election.
#[derive(Clone, Copy)]
pub struct Witness {
    pub at: Micros,
    pub rank: u8,
    /// The leader that the member knew before.
    pub former: u8,
    /// The time of a line about a transfer of the leadership, if some log has one nearby.
    pub asked_at: Option<Micros>,
    /// Whether the former leader closed its connections or was removed at that time.
    pub has_left: bool,
}

/// The election that `witnesses` have logged. `times` are those of all elections, in order.
fn election(evidence: &Evidence, witnesses: &[Witness], times: &[Micros]) -> Option<DatedElection> {
    // A member that learns of an election late may have missed another one.
    let Witness { at, former, .. } = *witnesses.iter().min_by_key(|it| it.at)?;
    let own = witnesses.iter().find(|it| it.rank == former);
    let period = Period::new(at, at + Micros(1));

    let has_event = |around: Period, fits: fn(&Event) -> bool| {
        let slices = evidence.member(former).into_iter().flat_map(|it| it.during(around));
        let mut events = slices.flat_map(|slice| &slice.events);
        events.any(|(at, event)| (around.from..around.until).contains(at) && fits(event))
    };
    let is_stop = |it: &Event| matches!(it, Event::Stopped { failure } if failure.is_empty());
    let is_ending = |it: &Event| matches!(it, Event::Started { .. } | Event::Stopped { .. });
    // A transfer causes only one election, which is the nearest.
    let is_own = |line: Micros| {
        let next = times.partition_point(|time| *time < line);
        let neighbours = &times[next.saturating_sub(1)..times.len().min(next + 1)];
        neighbours.iter().min_by_key(|time| time.0.abs_diff(line.0)) == Some(&at)
    };
    let has_left = own.is_none() && witnesses.iter().any(|it| it.has_left);
    let cause = if has_left || has_event(period.widened(HANDOVER, Micros(0)), is_stop) {
        ElectionCause::Rollout
    } else if witnesses.iter().any(|it| it.asked_at.is_some_and(is_own)) {
        ElectionCause::Transfer
    } else if own.is_none() && has_event(period.widened(RESTART.0, RESTART.1), is_ending) {
        ElectionCause::Restart
    } else {
        ElectionCause::Unknown
    };
    let former_delay = own.map(|own| own.at.since(at));
    Some(DatedElection { period, former: Some(former), cause, former_delay })
}

/// The election of each term that has `witnesses`, in order. `evidence` has the members' logs.
pub fn elections(
    evidence: &Evidence,
    witnesses: &BTreeMap<u64, Vec<Witness>>,
) -> Vec<DatedElection> {
    let first = |of_term: &Vec<Witness>| of_term.iter().map(|it| it.at).min();
    let mut times = Vec::from_iter(witnesses.values().filter_map(first));
    times.sort_unstable();

    let all = witnesses.values().filter_map(|it| election(evidence, it, &times));
    let mut all = Vec::from_iter(all);
    all.sort_by_key(|election| election.period);
    all
}

/// The silences in the `records` of the member `rank`, which has this many `peers`.
pub fn silences(rank: u8, records: &[Record], peers: u64) -> Vec<Silence> {
    let mut all = Vec::<Silence>::new();
    for record in records {
        let (kind, count, mean_us, longest_us) = match &record.entry {
            LogEvent::SlowSyncs(it) => (SilenceKind::Sync, it.count, it.mean_us(), it.longest_us),
            // A leader logs a late heartbeat once for each follower. They have heard nothing since
            // the heartbeat before.
            &LogEvent::LateHeartbeat { delay_us, interval_us } => {
                let silence_us = delay_us + interval_us;
                let count = record.count.div_ceil(peers.max(1));
                (SilenceKind::LateHeartbeat, count, silence_us, silence_us)
            }
            _ => continue,
        };
        let up_to = Micros(longest_us);
        let period = Period::new(record.first_at.since(up_to), record.last_at);
        // Merged silences are taken to be spread evenly around their mean.
        let above = Micros((2 * mean_us).saturating_sub(longest_us).max(mean_us / 2));

        // The heartbeats after a slow sync are late too.
        let middle = period.until.since(Micros(longest_us / 2));
        let is_known = |last: &Silence| last.period.until > middle && 2 * last.up_to.0 > longest_us;
        if kind == SilenceKind::Sync || !all.last().is_some_and(is_known) {
            all.push(Silence { rank, kind, period, count, above, up_to });
        }
    }
    all
}

/// The latest timers in a member's `records`, and when they last differed from those before.
pub fn timers(records: &[Record]) -> (TimerFlags, Option<Micros>) {
    let (mut timers, mut changed_at) = (TimerFlags::default(), None);
    for record in records {
        let stated = match &record.entry {
            LogEvent::Start { setup, .. } | LogEvent::Setting(setup) => setup.timers,
            LogEvent::LateHeartbeat { interval_us, .. } => {
                TimerFlags { heartbeat: Some(Micros(*interval_us)), ..TimerFlags::default() }
            }
            _ => continue,
        };
        let pairs = [stated.heartbeat.zip(timers.heartbeat), stated.timeout.zip(timers.timeout)];
        if pairs.iter().flatten().any(|(new, old)| new != old) {
            changed_at = Some(record.first_at);
        }

        let is_start = matches!(record.entry, LogEvent::Start { .. });
        timers = TimerFlags {
            heartbeat: stated.heartbeat.or(timers.heartbeat),
            timeout: stated.timeout.or(timers.timeout),
            has_pre_vote: stated.has_pre_vote.or(timers.has_pre_vote),
            places: if is_start { stated.places } else { timers.places },
        };
    }
    (timers, changed_at)
}
