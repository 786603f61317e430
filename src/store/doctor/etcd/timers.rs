//! Hands etcd's measurements to the model that chooses its timers, and quotes that model's advice.

use std::collections::BTreeSet;

use laconic_history::{Etcd, Evidence, LifetimeMetrics, Period, Place, TimerFlags, Work};
use laconic_raft::Micros;
use laconic_timers::{Conditions, Origin, TimerAdvice, Timers, Verdict};

use super::past::Subject;
use crate::model::context::Context;
use crate::model::kind::Kind;
use crate::model::suspect::Suspect;

/// The timers that k3s and RKE2 give their etcd.
const OF_RANCHER: Timers = Timers::with_timeout(Micros::from_seconds(5));
/// etcd smooths its round trips, and the first one includes a handshake. That hardly shows in the
/// mean of this many samples, which take a quarter of an hour.
const MIN_ROUND_TRIP_SAMPLES: u64 = 60;
/// The troubles that a longer timeout may relieve.
const TIMER_RELATED_KINDS: [Kind; 8] = [
    Kind::Unknown,
    Kind::NoLeader,
    Kind::DistantMember,
    Kind::StalledDisk,
    Kind::SlowLeaderDisk,
    Kind::SlowFollowerDisk,
    Kind::SlowDisk,
    Kind::PausedProcess,
];

/// The longest round trip that the doctor's own reads show. A read takes the leader one round trip
/// to a majority, and a follower one more to the leader.
fn round_trip_of_reads(evidence: &Evidence, sampled: Period) -> Option<u64> {
    let fastest_reads = evidence.members.iter().filter_map(|member| {
        let slices = member.during(sampled).iter();
        slices.filter_map(|slice| Some(slice.latencies.quantile_bound(0.0)?.0)).min()
    });
    let times = BTreeSet::from_iter(fastest_reads);
    let (at_leader, slowest) = (*times.first()?, *times.last()?);
    Some(at_leader.max(slowest - at_leader))
}

/// The round trip in the metrics of `life` to the member with this `id`. One of etcd's two probers
/// connects anew each time, which takes at least one more round trip. So the mean is at least one
/// and a half, and the faster samples are those without a handshake.
fn round_trip_of_probes(life: &LifetimeMetrics, id: u64, samples: &Work) -> u64 {
    let fast = life.fast_round_trips.get(&id).map_or(u64::MAX, |bound| bound.0);
    (samples.mean_us() / 3 * 2).min(fast)
}

/// The round trip of the longest link between voters.
fn round_trip(evidence: &Evidence, etcd: &Etcd, voters: &[u8]) -> Option<Micros> {
    let of_reads = etcd.sampled.and_then(|sampled| round_trip_of_reads(evidence, sampled));
    let min_samples = if of_reads.is_some() { MIN_ROUND_TRIP_SAMPLES } else { 1 };

    let peers = evidence.members.iter().flat_map(|member| &member.state.members);
    let others = peers.filter(|(rank, _)| !voters.contains(rank));
    let other_ids = BTreeSet::from_iter(others.map(|(_, peer)| peer.id));

    let mut longest = of_reads;
    for life in voters.iter().filter_map(|rank| etcd.lifetimes.get(rank)) {
        let links = life.round_trips.iter().filter(|(id, _)| !other_ids.contains(id));
        for (id, samples) in links.filter(|(_, samples)| samples.count >= min_samples) {
            longest = longest.max(Some(round_trip_of_probes(life, *id, samples)));
        }
    }
    longest.filter(|trip| *trip > 0).map(Micros)
}

/// What is known of the timers of one member or of several.
#[derive(Clone, Copy)]
pub struct PresentTimers {
    /// The timers, with assumptions for what is not known.
    pub timers: Timers,
    origin: Origin,
    is_heartbeat_known: bool,
    has_pre_vote: Option<bool>,
    places: Option<[Place; 2]>,
}

impl PresentTimers {
    /// The timers of the member `rank`. Its command line is newer than its log, but shows less.
    fn of_member(etcd: &Etcd, rank: u8, stated: TimerFlags) -> PresentTimers {
        let read = etcd.lifetimes.get(&rank).and_then(|life| life.flags);
        let logged = etcd.setups.get(&rank).map(|setup| setup.timers);
        let sources = || [Some(stated), read, logged].into_iter().flatten();
        let timeout = sources().find_map(|it| it.timeout);
        let heartbeat = sources().find_map(|it| it.heartbeat).or(etcd.measured_heartbeat);
        let [first, second] = [0, 1].map(|timer| sources().find_map(|it| it.places[timer]));

        // Who changes only one timer mostly has the other one follow.
        let is_of_rancher = matches!(second, Some(Place::K3s | Place::Rke2));
        let usual = if is_of_rancher { OF_RANCHER } else { Timers::DEFAULT };
        let assumed = heartbeat.map_or(usual.timeout, |it| Micros(10 * it.0).max(usual.timeout));
        let in_force = timeout.unwrap_or(assumed.min(Timers::MAX_TIMEOUT));
        let longest_interval = Micros(in_force.0 / Timers::MIN_TICKS);
        let heartbeat = heartbeat.filter(|interval| *interval <= longest_interval);

        PresentTimers {
            timers: Timers {
                heartbeat: heartbeat.unwrap_or(usual.heartbeat.min(longest_interval)),
                timeout: in_force,
            },
            origin: match (timeout, read) {
                (Some(_), _) => Origin::Known,
                (None, Some(_)) => Origin::NotOnCommandLine,
                (None, None) => Origin::Assumed,
            },
            is_heartbeat_known: heartbeat.is_some(),
            has_pre_vote: sources().find_map(|it| it.has_pre_vote),
            places: first.zip(second).map(Into::into),
        }
    }

    /// The timers of the voter with the shortest timeout, because that one starts the elections. A
    /// timeout that is known goes before one that is assumed.
    pub fn of(evidence: &Evidence, etcd: &Etcd, stated: TimerFlags) -> Option<PresentTimers> {
        let of_voter = |rank| PresentTimers::of_member(etcd, rank, stated);
        let all = Vec::from_iter(voters(evidence, etcd).into_iter().map(of_voter));
        let shortest = all.iter().min_by_key(|it| {
            (it.origin != Origin::Known, !it.is_heartbeat_known, it.timers.timeout)
        })?;

        // A form that is wrong for one member can stop that member.
        let mut places = all.iter().filter_map(|it| it.places);
        let common = places.next().filter(|first| places.all(|other| other == *first));
        Some(PresentTimers { places: common, ..*shortest })
    }
}

/// The ranks of the current members that vote.
fn voters(evidence: &Evidence, etcd: &Etcd) -> Vec<u8> {
    let peers = evidence.authoritative_member().into_iter().flat_map(|it| &it.state.members);
    let is_learner = |rank| etcd.lifetimes.get(rank).is_some_and(|life| life.is_learner);
    let voters = peers.filter(|(rank, peer)| !peer.is_learner && !is_learner(*rank));
    voters.map(|(rank, _)| *rank).filter(|rank| *rank != Etcd::SNAPSHOT_RANK).collect()
}

/// The metrics whose count of elections is trusted. They cover at least the median uptime, so that
/// one member's restart discards nothing. Their count is the lowest, because a member also counts
/// the elections after the others' restarts, and its own failed attempts.
fn witness<'a>(lives: &[&'a LifetimeMetrics]) -> Option<(&'a LifetimeMetrics, Micros)> {
    let mut lengths = Vec::from_iter(lives.iter().map(|life| life.length));
    lengths.sort_unstable();
    let median = *lengths.get(lengths.len().checked_sub(1)? / 2)?;
    let old = lives.iter().filter(|life| life.length >= median);
    Some((old.min_by_key(|life| life.leader_changes)?, median))
}

/// For how long within `period` the logs or Prometheus would have shown any election.
fn dated_length(evidence: &Evidence, etcd: &Etcd, period: Period) -> Micros {
    let within = |it: &Period| it.until.min(period.until).since(it.from.max(period.from)).0;
    let scraped = etcd.scraped.iter().map(within).sum();

    // A log with only warnings has no line about an election.
    let shows_elections = etcd.has_plain_lines || !etcd.elections.is_empty();
    let logs = etcd.logged.iter().filter_map(|rank| evidence.member(*rank));
    let slices = logs.filter(|_| shows_elections).flat_map(|member| &member.slices);
    let logged = slices.map(|slice| slice.period).reduce(Period::joined);
    Micros(logged.as_ref().map_or(0, within).max(scraped))
}

/// The advice on timers for the etcd cluster of `evidence`, if its elections are known. The user
/// may have `stated` the present timers.
pub fn timer_advice(evidence: &Evidence, asked: Period, stated: TimerFlags) -> Option<TimerAdvice> {
    let etcd = evidence.etcd.as_ref()?;
    let voters = voters(evidence, etcd);
    let present = PresentTimers::of(evidence, etcd, stated)?;
    let lives = voters.iter().filter_map(|rank| etcd.lifetimes.get(rank));
    let lives = Vec::from_iter(lives.filter(|life| life.length > Micros(0)));

    // The elections under other timers say nothing about the present ones.
    let period =
        Period::new(asked.from.max(etcd.timers_changed_at.unwrap_or_default()), asked.until);
    let (witness, uptime) = witness(&lives).filter(|_| etcd.scraped.is_empty()).unzip();
    let length = dated_length(evidence, etcd, period).max(uptime.unwrap_or_default());
    let timers = present.timers;
    let past = Subject { evidence, etcd, period, length, voters: &voters, witness, timers }.past();

    // A saved page lists no members, but has a round trip to each of the others.
    let learners = etcd.lifetimes.values().filter(|life| life.is_learner).count();
    let probed = lives.iter().map(|it| (it.round_trips.len() + 1).saturating_sub(learners)).min();
    let count = voters.len().max(probed.filter(|_| !evidence.is_live).unwrap_or(0));
    let is_measured = |rank: &&u8| etcd.lifetimes.contains_key(rank) || etcd.logged.contains(rank);
    let unlogged = voters.iter().filter(|rank| !etcd.logged.contains(rank));
    let unlogged = unlogged.filter_map(|rank| etcd.lifetimes.get(rank));

    let conditions = Conditions {
        voters: count as u64,
        unmeasured_voters: (count - voters.iter().filter(is_measured).count()) as u64,
        period: length,
        round_trip: round_trip(evidence, etcd, &voters),
        sync: lives.iter().map(|life| life.usual_sync()).max().unwrap_or_default(),
        stalls: past.stalls,
        long_commits: past.long_commits,
        shared_stalls: past.shared_stalls,
        elections: past.elections,
        other_changes: past.other_changes,
        history: past.history,
        late_heartbeats: unlogged.map(|life| life.late_heartbeats).fold(0, u64::saturating_add),
        has_pre_vote: present
            .has_pre_vote
            .unwrap_or(lives.iter().all(|life| life.has_pre_vote_by_default)),
        timers,
        origin: present.origin,
        is_heartbeat_known: present.is_heartbeat_known,
        places: present.places,
    };
    (length > Micros(0)).then(|| TimerAdvice::of(conditions))?
}

/// Whether the metrics show that the member `rank` is far from the others, while those are near
/// each other. The doctor's own reads take only the leader's links, so they cannot show that.
pub fn is_remote(context: &Context, etcd: &Etcd, rank: u8, round_trip_us: u64) -> bool {
    let Some((_, peer)) = context.peers().find(|(other, _)| *other == rank) else { return false };
    let others = etcd.lifetimes.iter().filter(|(other, _)| **other != rank);
    let links = others.flat_map(|(_, life)| &life.round_trips);
    let (to_it, among_others): (Vec<_>, Vec<_>) = links.partition(|(id, _)| **id == peer.id);

    let shortest = |links: Vec<(_, &Work)>| links.iter().map(|(_, it)| it.mean_us()).min();
    match (shortest(to_it), shortest(among_others)) {
        (Some(far), Some(near)) => far.saturating_sub(near) >= round_trip_us / 2,
        _ => false,
    }
}

/// Adds the advice on timers to the `suspects` that it bears on.
pub fn add_timer_advice(context: &Context, suspects: &mut [Suspect]) {
    if !suspects.iter().any(|suspect| TIMER_RELATED_KINDS.contains(&suspect.kind)) {
        return;
    }
    let advice = timer_advice(context.evidence, context.period, TimerFlags::default());
    let Some(advice) = advice.filter(|it| it.verdict != Verdict::Unknown) else { return };
    let mut step = advice.action();
    if let Some(warning) = advice.lease_warning() {
        step += &format!(" {warning}");
    }
    if advice.is_provisional() {
        step += " That is provisional, because the measurements cover less than a week.";
    }
    step += &format!(" `laconic budget{}` gives the reasons.", context.endpoints_flag());

    for suspect in suspects.iter_mut().filter(|suspect| TIMER_RELATED_KINDS.contains(&suspect.kind))
    {
        // For a distant member, mention the timers even if they are fine, because the user will
        // wonder about them.
        if advice.verdict != Verdict::Keep || suspect.kind == Kind::DistantMember {
            suspect.advice.push_step(step.as_str());
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use laconic_history::MemberHistory;
    use laconic_history::counts::Peer;

    use super::*;

    const DAY: Micros = Micros::from_seconds(86_400);

    fn advice_for<const N: usize>(lives: [LifetimeMetrics; N]) -> TimerAdvice {
        let mut member = MemberHistory::default();
        let peer = |rank: u8| (rank, Peer { id: rank.into(), ..Peer::default() });
        member.state.members = (0..N as u8).map(peer).collect();
        let etcd = Etcd { lifetimes: (0..).zip(lives).collect(), ..Etcd::default() };
        let evidence = Evidence { members: vec![member], etcd: Some(etcd), ..Evidence::default() };
        timer_advice(&evidence, Period::ALWAYS, TimerFlags::default()).unwrap()
    }

    #[test]
    fn the_restart_of_one_member_keeps_the_elections_that_the_others_have_seen() {
        let life = |length, leader_changes| LifetimeMetrics {
            length,
            leader_changes,
            ..LifetimeMetrics::default()
        };
        let advice = advice_for([life(DAY, 90), life(DAY, 91), life(Micros::from_seconds(900), 0)]);
        assert_eq!((advice.measured.period, advice.measured.elections), (DAY, 90));
    }

    #[test]
    fn a_learner_is_no_voter_and_neither_its_stalls_nor_its_link_count() {
        let probes = |time_us| Work { count: 1, time_us, ..Work::default() };
        let voter = LifetimeMetrics {
            length: DAY,
            leader_changes: 30,
            round_trips: BTreeMap::from([
                (1, probes(3_000)),
                (2, probes(3_000)),
                (3, probes(90_000)),
            ]),
            ..LifetimeMetrics::default()
        };
        let advice = |is_learner| {
            let stalled = LifetimeMetrics {
                is_learner,
                syncs: Work { count: 90_000, time_us: 315_000_000, ..Work::default() },
                syncs_above: BTreeMap::from([(2_048_000, 90)]),
                ..voter.clone()
            };
            let advice = advice_for([voter.clone(), voter.clone(), voter.clone(), stalled]);
            (advice.measured.voters, advice.verdict, advice.measured.round_trip.unwrap().0)
        };
        assert_eq!(advice(true), (3, Verdict::Unknown, 2_000));
        assert_eq!(advice(false), (4, Verdict::Lengthen, 60_000));
    }
}
