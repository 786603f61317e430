//! Turns the members' observations into a replay. If a member has not measured a detail, as in
//! version 0.5.0 or in a history, its totals are used instead.

use laconic_campaign::random_stream::RandomStream;
use laconic_history::Operation;
use laconic_history::counts::{Histogram, Observation, Tally, mean_sync, part, table};
use laconic_mvcc::control::Goals;
use laconic_mvcc::measure::Purpose;
use laconic_mvcc::node::Settings;
use laconic_raft::tuning::Reads;
use laconic_raft::{Member, MemberSet, Micros};
use laconic_store_sim::{Arrival, LatencyDistribution, Machine, Replay, Request};

use super::figures::Figures;
use crate::totals::{ObservedArrival, Totals, arrivals, is_latest, leader_of};

/// A replay has at most this many requests and heartbeats, so that a report can afford a dozen.
const MAX_ARRIVALS: usize = 3_000;
const MAX_HEARTBEATS: u64 = 1_000;
const SHORTEST_SPAN: Micros = Micros::from_millis(100);
/// With fewer samples than this, only their median is used. A single outlier would otherwise be
/// replayed as a regular event.
const MIN_SAMPLES: u64 = 20;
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
    pub figures: Figures,
    /// The sums over the members' latest starts.
    pub totals: Totals,
    /// The ID of each machine's member.
    pub ids: Vec<u64>,
    /// The failover goal that the operator has stated, even if a flag overrides it.
    pub configured_failover_goal: Option<Micros>,
    /// The usual time that a request spends outside the node, which the simulator lacks.
    pub request_overhead: Micros,
    /// Whether the times of the requests are known. Otherwise they are drawn at random.
    pub has_arrivals: bool,
    /// Whether the links between followers were measured too.
    pub has_all_links: bool,
}

/// The voters in the order of their places in a replay.
struct Voters<'a> {
    observations: &'a [Observation],
    leader: &'a Observation,
    ranks: Vec<u8>,
}

/// The times in `histogram`, without a tail if it has only a few.
fn times(histogram: &Histogram) -> Option<LatencyDistribution> {
    if histogram.count() < MIN_SAMPLES {
        return histogram.quantile(0.5).map(LatencyDistribution::exactly);
    }
    LatencyDistribution::of(histogram)
}

impl Voters<'_> {
    fn observation(&self, rank: u8) -> Option<&Observation> {
        self.observations.iter().find(|one| one.rank == rank)
    }

    /// The place of `rank`. A learner's requests count as those of the last voter.
    fn machine_index(&self, rank: u8) -> usize {
        self.ranks.iter().position(|it| *it == rank).unwrap_or(self.ranks.len() - 1)
    }

    fn syncs(&self, rank: u8) -> LatencyDistribution {
        let own = self.observation(rank);
        let mean = mean_sync(own).or(mean_sync(self.observations)).unwrap_or(USUAL_SYNC);
        own.and_then(|one| times(&one.sync_times)).unwrap_or(LatencyDistribution::exactly(mean))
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
        times(&self.probes(one, other)).unwrap_or_else(|| {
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

    /// The share of all writes of which the member `rank` must hear at once. The leader knows only
    /// the prefixes that are watched, so that is each write under a prefix with events.
    fn watched_share(&self, rank: u8, totals: &Totals) -> f64 {
        let Some(own) = self.observation(rank) else { return 0.0 };
        let row = |(name, tally): (&String, &Tally)| {
            let events = own.prefixes.get(name).map_or(0, |row| row.tally.events);
            (name.clone(), Tally { commits: tally.commits, events, ..Tally::default() })
        };
        let watched = table::longest(totals.prefixes.iter().map(row).collect(), |it| it.events > 0);

        // Watchers of keys without a slash are reported to the leader under the empty prefix, which
        // matches every write.
        let events: u64 =
            watched.iter().filter(|it| it.0.contains('/')).map(|it| it.1.events).sum();
        if events < own.total.events {
            return 1.0;
        }
        part(watched.iter().map(|(_, tally)| tally.commits).sum(), totals.tally.commits)
    }

    /// The requests for the `seen` arrivals. Those are only writes and confirmed reads, so the sums
    /// decide which of them are watched, and which are renewals.
    fn requests(&self, seen: &[ObservedArrival], totals: &Totals) -> Vec<Arrival> {
        let shares = Vec::from_iter(self.ranks.iter().map(|it| self.watched_share(*it, totals)));
        let mut random = RandomStream::new(0, "requests", 0);

        let arrival = |seen: &ObservedArrival| {
            let observer = &self.observations[seen.observer];
            let drawn = part(random.below(1 << 20), 1 << 20);
            let renewals = observer.operations.get(Operation::KeepAlive.name());
            let renewals = renewals.map(|row| row.tally).unwrap_or_default();
            // With authentication, one lease renewal counts as two linearizable reads, but as only
            // one arrival.
            let other_reads = observer.total.reads.saturating_sub(renewals.reads);
            let renewed = renewals.requests.min(renewals.reads);

            let request = match seen.write_bytes {
                Some(bytes) => {
                    let places = (0..).zip(&shares).filter(|(_, share)| drawn < **share);
                    let watchers: MemberSet = places.map(|(place, _)| Member(place)).collect();
                    Request::Write { bytes: bytes.into(), watchers }
                }
                None if drawn < part(renewed, renewed + other_reads) => {
                    Request::Renewal { has_users: 2 * renewals.reads > 3 * renewals.requests }
                }
                None => Request::Read,
            };
            Arrival { at: seen.at, member: self.machine_index(observer.rank), request }
        };
        seen.iter().map(arrival).collect()
    }
}

/// The last of the `seen` arrivals that a replay has room for, and their span.
fn latest(
    mut seen: Vec<ObservedArrival>,
    length: Micros,
    longest: Micros,
) -> (Vec<ObservedArrival>, Micros) {
    let first = seen.len().checked_sub(MAX_ARRIVALS).map_or(Micros(0), |place| seen[place].at);
    let start = first.max(length.since(longest));

    seen.retain(|arrival| (start..=length).contains(&arrival.at));
    seen.iter_mut().for_each(|arrival| arrival.at = arrival.at.since(start));
    (seen, length.since(start).max(SHORTEST_SPAN))
}

/// Arrivals at random times, at the mean rates in `all`, and their span.
fn random_arrivals(
    all: &[Observation],
    totals: &Totals,
    longest: Micros,
) -> (Vec<ObservedArrival>, Micros) {
    let requests = totals.tally.commits.saturating_add(totals.tally.reads);
    let share =
        part(MAX_ARRIVALS as u64, requests).min(longest.as_seconds() / totals.seconds).min(1.0);
    let span = Micros((totals.seconds * share * 1e6) as u64).max(Micros(1));

    let mut random = RandomStream::new(0, "arrivals", 0);
    let mut arrivals = Vec::new();
    for (observer, one) in all.iter().enumerate() {
        let size = one.total.bytes_written.checked_div(one.total.commits).unwrap_or(0) as u32;
        for (count, write_bytes) in [(one.total.commits, Some(size)), (one.total.reads, None)] {
            for _ in 0..(count as f64 * share).round() as u64 {
                let at = Micros(random.below(span.0));
                arrivals.push(ObservedArrival { at, observer, write_bytes });
            }
        }
    }
    arrivals.sort();
    (arrivals, span)
}

/// The time outside the node, for requests of about the median's length.
fn time_outside_node(totals: &Totals) -> Micros {
    let half = totals.stage_times.values().map(|times| times.requests).sum::<u64>().div_ceil(2);
    let mut seen = 0;
    for times in totals.stage_times.values().filter(|times| times.requests > 0) {
        seen += times.requests;
        if seen >= half {
            return Micros((times.read_us + times.send_us + times.other_us) / times.requests);
        }
    }
    Micros(0)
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
        let (seen, length) = arrivals(&all);
        let has_arrivals = !seen.is_empty() || totals.tally.commits + totals.tally.reads == 0;
        let (seen, span) = if has_arrivals {
            latest(seen, length, longest)
        } else {
            random_arrivals(&all, &totals, longest)
        };

        let mut settings = Settings::with(leader.goals, leader.timeout);
        settings.latency_goal = latency_goal;
        settings.tuning.reads = if leader.has_lease_reads { Reads::Lease } else { Reads::Confirm };
        // Use spare followers (beyond the quorum) only if the real leader did. A replay draws each
        // delay independently, so a pause that all members shared would look like one late
        // follower.
        let for_quorums = totals.messages(&[Purpose::Write, Purpose::Confirm]);
        settings.uses_spare_followers =
            part(totals.spent.spare_messages, for_quorums) >= MIN_SPARE_SHARE;

        let machine =
            |rank: &u8| Machine { name: leader.name_of(*rank), syncs: voters.syncs(*rank) };
        let ranks = &voters.ranks;
        let link = |(one, other): (usize, usize)| {
            ((one, other), voters.round_trips(ranks[one], ranks[other]))
        };
        let replay = Replay {
            machines: ranks.iter().map(machine).collect(),
            round_trips: voters.pairs().map(link).collect(),
            leader: voters.machine_index(leader.rank),
            settings,
            arrivals: voters.requests(&seen, &totals),
            span,
        };

        let is_probed = |(one, other): (usize, usize)| {
            voters.probes(ranks[one], ranks[other]).count() >= MIN_PROBES
        };
        Some(ObservedCluster {
            replay,
            figures: Figures::observed(&totals),
            ids: peers.iter().map(|(_, peer)| peer.id).collect(),
            configured_failover_goal: leader.goals.failover.or(leader.profile_failover),
            request_overhead: time_outside_node(&totals),
            has_arrivals,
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
