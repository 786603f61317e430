//! Replays the load of an etcd on Laconic, with the same disks, round trip and election timeout.

use laconic_campaign::random_stream::RandomStream;
use laconic_history::WatchedWrites;
use laconic_mvcc::node::Settings;
use laconic_raft::{MemberSet, Micros};
use laconic_store_sim::{
    Arrival, LatencyDistribution, Load, Machine, MeasuredDisk, MeasuredLink, Replay, Request,
};
use laconic_timers::Conditions;
use laconic_util::words::number;
use serde::Serialize;

use super::traffic::Traffic;
use super::usage::Usage;

/// A replay has at most this many requests and seconds, so that it ends at once.
const MAX_REQUESTS: f64 = 2_000.0;
const MAX_SECONDS: f64 = 60.0;
/// The largest cluster that is replayed.
const MAX_VOTERS: u64 = 9;
/// The least time of a sync or a round trip, which also stands for one that is unknown.
const SHORTEST_TIME: Micros = Micros(200);

/// What the load would cost on Laconic.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct OnLaconic {
    /// The messages between the members.
    pub messages_per_second: f64,
    /// The syncs of all their logs.
    pub log_syncs_per_second: f64,
}

/// The requests at the start of the period. Only a watch shows the times of writes, so other
/// requests come at random times.
fn load(traffic: &Traffic, reads: u64, watched: Option<&WatchedWrites>, voters: usize) -> Load {
    let share =
        (MAX_REQUESTS / (traffic.entries + reads) as f64).min(MAX_SECONDS / traffic.seconds);
    let share = share.min(1.0);
    let span = Micros((traffic.seconds * share * 1e6) as u64).max(Micros(1));

    // Kubernetes watches all keys, through any member.
    let write = |bytes| Request::Write { bytes, watchers: MemberSet::all(voters) };
    let seen = watched.map_or(&[][..], |it| &it.arrivals);
    let timed = seen.iter().map(|&(at, bytes)| (at.since(seen[0].0), write(bytes.into())));
    let timed = timed.filter(|(at, _)| *at < span).take(MAX_REQUESTS as usize);
    let mut requests = Vec::from_iter(timed);

    let mut random = RandomStream::new(0, "arrivals", 0);
    let untimed_writes = traffic.entries.saturating_sub(seen.len() as u64);
    let untimed_writes = if requests.is_empty() || share == 1.0 { untimed_writes } else { 0 };
    for (count, request) in [(untimed_writes, write(0)), (reads, Request::Read)] {
        let count = (count as f64 * share).round() as u64;
        requests.extend((0..count).map(|_| (Micros(random.below(span.0)), request)));
    }

    requests.sort_by_key(|(at, _)| *at);
    let member = || random.below(voters as u64) as usize;
    let placed = requests.into_iter().zip(std::iter::repeat_with(member));
    let arrivals = placed.map(|((at, request), member)| Arrival { at, member, request });
    Load::independent(arrivals.collect(), span)
}

fn replay(measured: &Conditions, load: Load) -> Replay {
    let voters = measured.voters as usize;
    let exactly = |time: Micros| LatencyDistribution::exactly(time.max(SHORTEST_TIME));
    let disk = MeasuredDisk::of_syncs(exactly(measured.sync));
    let machine = |place: usize| Machine { name: place.to_string(), disk: disk.clone() };

    let round_trips = exactly(measured.round_trip.unwrap_or_default());
    let link = MeasuredLink { round_trips, bandwidth: None };
    let pairs = (0..voters).flat_map(|one| (one + 1..voters).map(move |other| (one, other)));
    Replay {
        machines: (0..voters).map(machine).collect(),
        links: pairs.map(|pair| (pair, link.clone())).collect(),
        leader: 0,
        settings: Settings::new(measured.timers.timeout),
        load,
        turn: Replay::SHORTEST_TURN,
        link_tick: Micros(0),
    }
}

impl OnLaconic {
    /// Replays `traffic` with its `reads`; `None` if the cluster is too large for that.
    pub(super) fn of(
        traffic: &Traffic,
        reads: u64,
        watched: Option<&WatchedWrites>,
        measured: &Conditions,
    ) -> Result<Option<OnLaconic>, String> {
        if measured.voters > MAX_VOTERS {
            return Ok(None);
        }
        let spent =
            replay(measured, load(traffic, reads, watched, measured.voters as usize)).run()?;
        Ok(Some(OnLaconic {
            messages_per_second: spent.messages as f64 / spent.length.as_seconds(),
            log_syncs_per_second: spent.syncs as f64 / spent.length.as_seconds(),
        }))
    }

    /// The sentence that compares this with etcd.
    pub(super) fn words(self, traffic: &Traffic, usage: &Usage) -> String {
        let rate = |sum: u64| number(sum as f64 / traffic.seconds, 1);
        format!(
            "In a replay on Laconic, the same load takes {} messages and {} log syncs a second, \
             against about {} and {} here.",
            number(self.messages_per_second, 1),
            number(self.log_syncs_per_second, 1),
            rate(traffic.estimated_messages.sum()),
            rate(usage.sum_of_members(|it| it.log_syncs)),
        )
    }
}
