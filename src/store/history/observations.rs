//! Converts between histories and observations. A budget report is made from observations, and a
//! diagnosis from histories. The directory of `--out` may offer only observations.

use laconic_mvcc::measure::LeaderChange;
use laconic_raft::Micros;

use crate::counts::table::{Row, Rows};
use crate::counts::{NotableEvent, Observation, mean_sync};
use crate::events::Event;
use crate::evidence::{Evidence, MemberHistory};
use crate::figures::{Link, Work};
use crate::period::Period;
use crate::slice::{Slice, StatedBudget};
use crate::uses::UsageRow;

fn rows(uses: Vec<UsageRow>, name: fn(UsageRow) -> String) -> Rows {
    let row = |one: UsageRow| {
        let row = Row { serial: 0, tally: one.tally };
        (name(one), row)
    };
    uses.into_iter().map(row).collect()
}

fn start_of(slice: &Slice) -> Option<Micros> {
    let is_start = |(_, event): &&(Micros, Event)| matches!(event, Event::Started { .. });
    slice.events.iter().find(is_start).map(|(at, _)| *at)
}

/// Sums `slices` into one observation. They all belong to one run of a member, which has this
/// `state`.
fn observation_of(state: &Observation, slices: &[Slice]) -> Observation {
    let sum = Slice::sum(slices);
    // If the slices do not include the process's start, the times stay Unix times.
    let started = start_of(&slices[0]).unwrap_or_default().min(sum.period.from);
    let events = sum.events.into_iter().filter_map(|(at, event)| {
        let at = at.since(started);
        let event = match event {
            Event::LeaderChanged { change } => {
                NotableEvent::LeaderChanged(LeaderChange { at, ..change })
            }
            Event::Slow { words } => NotableEvent::Slow(words),
            _ => return None,
        };
        Some((at, event))
    });
    Observation {
        started_us: started.0,
        from: sum.period.from.since(started),
        until: sum.period.until.since(started),
        spent: sum.spent,
        sent: sum.sent,
        total: sum.total,
        clients: rows(sum.clients, |one| one.who),
        prefixes: rows(sum.prefixes, |one| one.what),
        operations: rows(sum.operations, |one| one.operation.to_string()),
        latencies: sum.latencies,
        events: events.collect(),
        ..state.clone()
    }
}

/// Converts the observation `one` into a single time slice. The slice has means where a history
/// would have the longest times.
fn slice_of(one: &Observation, all: &[Observation]) -> Slice {
    let unix = |time: Micros| Micros(one.started_us.saturating_add(time.0));
    let mean = mean_sync([one]).unwrap_or_default().0;
    let client = |(who, row): (&String, &Row)| UsageRow {
        who: who.clone(),
        tally: row.tally,
        ..UsageRow::default()
    };
    let prefix = |(what, row): (&String, &Row)| UsageRow {
        what: what.clone(),
        tally: row.tally,
        ..UsageRow::default()
    };
    let mut slice = Slice {
        period: Period::new(unix(one.from), unix(one.until.max(one.from + Micros(1)))),
        total: one.total,
        latencies: one.latencies.clone(),
        clients: one.clients.iter().map(client).collect(),
        prefixes: one.prefixes.iter().map(prefix).collect(),
        spent: one.spent,
        sent: one.sent.clone(),
        budget: Some(StatedBudget::of(one)),
        syncs: Work {
            count: one.spent.log_syncs,
            time_us: one.spent.log_sync_us,
            longest_us: mean,
        },
        ..Slice::default()
    };
    slice.standing.leader = all.iter().rfind(|other| other.is_leader).map(|leader| leader.rank);
    for (rank, peer) in &one.members {
        // Without the follower's own observation, its sync time cannot be separated from its
        // network delay.
        let own = Vec::from_iter(all.iter().filter(|other| other.rank == *rank));
        let Some(measured) = peer.round_trip.filter(|_| !own.is_empty()) else { continue };
        // An `AppendReply` follows a sync, and may also have waited for the previous sync.
        let sync = mean_sync(own).unwrap_or_default();
        let trip = Some(measured.since(sync)).filter(|trip| *trip >= sync).unwrap_or_default().0;
        let link =
            Link { probes: 3, fastest_probe_us: trip, longest_probe_us: trip, ..Link::default() };
        slice.links.insert(*rank, link);
    }
    for (at, event) in one.events.iter().cloned() {
        let event = match event {
            NotableEvent::Paused(pause) => {
                slice.processor.paused_us += pause.0;
                slice.processor.longest_pause_us = slice.processor.longest_pause_us.max(pause.0);
                continue;
            }
            NotableEvent::Adjusted(_) => continue,
            NotableEvent::LeaderChanged(change) => Event::LeaderChanged { change },
            NotableEvent::Slow(words) => Event::Slow { words },
            NotableEvent::HugeRead(words) => Event::HugeRead { words },
            NotableEvent::HugeWrite(words) => Event::HugeWrite { words },
        };
        slice.events.push((unix(at), event));
    }
    slice
}

impl Evidence {
    /// The members' statistics for `period`: one observation for each run of each member.
    pub fn observations(&self, period: Period) -> Vec<Observation> {
        let period = self.in_whole_slices(period);
        let mut all = Vec::new();
        for member in &self.members {
            let starts = member.during(period).chunk_by(|_, next| start_of(next).is_none());
            all.extend(starts.map(|slices| observation_of(&member.state, slices)));
        }
        all
    }

    /// Adds a history for each member that has only observations in `all`.
    pub fn add_observations(&mut self, all: &[Observation]) {
        let mut starts = Vec::from_iter(all.iter().filter(|one| self.member(one.rank).is_none()));
        starts.sort_by_key(|one| (one.rank, one.incarnation));
        for starts in starts.chunk_by(|one, next| one.rank == next.rank) {
            let mut slices = Vec::from_iter(starts.iter().map(|one| slice_of(one, all)));
            let mut end = Micros(0);
            for slice in &mut slices {
                // Keep the slices in order, although the wall clock may have gone back between two
                // starts.
                slice.period = Period::new(slice.period.from.max(end), slice.period.until.max(end));
                end = slice.period.until;
            }
            self.members.push(MemberHistory {
                state: starts[starts.len() - 1].without_counts(),
                latency_goal: MemberHistory::DEFAULT_LATENCY_GOAL,
                now: end,
                slices,
                ..MemberHistory::default()
            });
        }
        self.members.sort_by_key(|member| member.state.rank);
    }
}
