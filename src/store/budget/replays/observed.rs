//! Turns the members' observations into a replay. If a member has not measured a detail, as in
//! version 0.5.0 or in a history, its totals are used instead.

use laconic_history::counts::{Histogram, Observation, mean_sync, part};
use laconic_mvcc::control::Goals;
use laconic_mvcc::measure::Purpose;
use laconic_mvcc::node::Settings;
use laconic_raft::Micros;
use laconic_raft::tuning::Reads;
use laconic_store_sim::{LatencyDistribution, Machine, MeasuredDisk, MeasuredLink, Replay};

use super::clients::{Clients, Sample};
use crate::totals::{Totals, is_latest, leader_of};

/// A replay has at most this many heartbeats, so that a report can afford a dozen.
const MAX_HEARTBEATS: u64 = 1_000;
/// The fewest probes with which a link's round trip counts as measured. With fewer, one process
/// pause can make the link look slow.
const MIN_PROBES: u64 = 10;
/// A replay uses spare followers (beyond the quorum) if they caused at least this share of the
/// observed quorum messages. With three members one spare causes half, so this means a spare for
/// about half of the time.
const MIN_SPARE_SHARE: f64 = 0.25;
/// The defaults for a disk that has made no fsync, and for a link whose round trip was never
/// measured.
const USUAL_SYNC: Micros = Micros::from_millis(1);
const SHORTEST_ROUND_TRIP: Micros = Micros(200);

/// A cluster as it was observed.
pub struct ObservedCluster {
    pub replay: Replay,
    /// The times of the writes and the confirmed reads, in ascending order.
    pub latencies: Vec<Micros>,
    /// The same for the writes, if the members record their times.
    pub write_latencies: Vec<Micros>,
    /// The sums over the members' latest starts.
    pub totals: Totals,
    /// The ID of each machine's member.
    pub ids: Vec<u64>,
    /// The failover goal that the operator has stated, even if a flag overrides it.
    pub configured_failover_goal: Option<Micros>,
    pub sample: Sample,
    /// Whether the links between followers were measured too.
    pub has_all_links: bool,
}

/// The voters in the order of their places in a replay.
struct Voters<'a> {
    observations: &'a [Observation],
    leader: &'a Observation,
    ranks: Vec<u8>,
}

impl Voters<'_> {
    fn observation(&self, rank: u8) -> Option<&Observation> {
        self.observations.iter().find(|one| one.rank == rank)
    }

    fn disk(&self, rank: u8) -> MeasuredDisk {
        let own = self.observation(rank);
        own.and_then(|one| MeasuredDisk::of_sizes(&one.sync_times_by_bytes)).unwrap_or_else(|| {
            let mean = mean_sync(own).or(mean_sync(self.observations)).unwrap_or(USUAL_SYNC);
            let syncs = own.and_then(|one| LatencyDistribution::of(&one.sync_times));
            MeasuredDisk::of_syncs(syncs.unwrap_or(LatencyDistribution::exactly(mean)))
        })
    }

    /// The probes between two ranks, from both ends.
    fn probes(&self, one: u8, other: u8) -> Histogram {
        let mut probes = Histogram::default();
        for (from, to) in [(one, other), (other, one)] {
            if let Some(times) = self.observation(from).and_then(|it| it.round_trips.get(&to)) {
                probes.merge(times);
            }
        }
        probes
    }

    /// The leader's own figure for `rank`. Under load that includes the follower's sync.
    fn round_trip_from_leader(&self, rank: u8) -> Option<Micros> {
        let measured = self.leader.members.get(&rank)?.round_trip?;
        Some(measured.since(mean_sync(self.observation(rank)).unwrap_or_default()))
    }

    fn round_trips(&self, one: u8, other: u8) -> LatencyDistribution {
        LatencyDistribution::of(&self.probes(one, other)).unwrap_or_else(|| {
            // Two followers are taken to be as far apart as the farther one is from the leader.
            let trips = [one, other].map(|rank| self.round_trip_from_leader(rank));
            let longest = trips.into_iter().flatten().max().unwrap_or_default();
            LatencyDistribution::exactly(longest.max(SHORTEST_ROUND_TRIP))
        })
    }

    /// Each two places, the lower one first.
    fn pairs(&self) -> impl Iterator<Item = (usize, usize)> + use<> {
        (0..self.ranks.len()).flat_map(|other| (0..other).map(move |one| (one, other)))
    }
}

impl ObservedCluster {
    /// The latest start of each member in `all`; `None` if none of them knows a voter.
    pub fn of(all: &[Observation], latency_goal: Micros) -> Option<ObservedCluster> {
        let all = Vec::from_iter(all.iter().filter(|one| is_latest(one, all)).cloned());
        let leader = leader_of(&all)?;
        let peers = Vec::from_iter(leader.members.iter().filter(|(_, peer)| !peer.is_learner));
        let voters =
            Voters { observations: &all, leader, ranks: peers.iter().map(|it| *it.0).collect() };
        if peers.is_empty() || leader.timeout == Micros(0) {
            return None;
        }

        let totals = Totals::of(&all);
        let longest = Micros(leader.heartbeat.0.saturating_mul(MAX_HEARTBEATS));
        let clients = Clients { all: &all, totals: &totals, ranks: &voters.ranks };
        let (load, sample) = clients.load(longest);

        let mut settings = Settings::with(leader.goals, leader.timeout);
        settings.latency_goal = latency_goal;
        settings.tuning.reads = if leader.has_lease_reads { Reads::Lease } else { Reads::Confirm };
        // Use spare followers (beyond the quorum) only if the real leader did. A replay draws each
        // delay independently, so a pause that all members shared would look like one late
        // follower.
        let for_quorums = totals.messages(&[Purpose::Write, Purpose::Confirm]);
        settings.uses_spare_followers =
            part(totals.spent.spare_messages, for_quorums) >= MIN_SPARE_SHARE;

        let machine = |rank: &u8| Machine { name: leader.name_of(*rank), disk: voters.disk(*rank) };
        let ranks = &voters.ranks;
        let link = |(one, other): (usize, usize)| {
            let round_trips = voters.round_trips(ranks[one], ranks[other]);
            ((one, other), MeasuredLink { round_trips, bandwidth: None })
        };
        let replay = Replay {
            machines: ranks.iter().map(machine).collect(),
            links: voters.pairs().map(link).collect(),
            leader: clients.machine_index(leader.rank),
            settings,
            load,
            turn: Replay::SHORTEST_TURN,
            link_tick: Micros(0),
        };

        let is_probed = |(one, other): (usize, usize)| {
            voters.probes(ranks[one], ranks[other]).count() >= MIN_PROBES
        };
        Some(ObservedCluster {
            replay,
            latencies: clients.latencies(),
            write_latencies: clients.write_latencies(),
            ids: peers.iter().map(|(_, peer)| peer.id).collect(),
            configured_failover_goal: leader.goals.failover.or(leader.profile_failover),
            sample,
            has_all_links: voters.pairs().all(is_probed),
            totals,
        })
    }
}

/// The replay with other `goals`. Without a failover goal, `timeout` is the election timeout.
pub fn with_goals(replay: &Replay, goals: Goals, timeout: Micros) -> Replay {
    let mut settings = Settings::with(goals, timeout);
    settings.latency_goal = replay.settings.latency_goal;
    settings.uses_spare_followers = replay.settings.uses_spare_followers;
    settings.tuning.reads = replay.settings.tuning.reads;
    Replay { settings, ..replay.clone() }
}
