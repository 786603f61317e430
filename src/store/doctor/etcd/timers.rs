//! Hands etcd's measurements to the model that chooses its timers, and quotes that model's advice.

use std::collections::{BTreeMap, BTreeSet};

use laconic_history::{Etcd, Evidence, LifetimeMetrics, Period, TimerFlags, Work};
use laconic_raft::Micros;
use laconic_timers::{Conditions, Origin, Stalls, TimerAdvice, Timers, Verdict};

use crate::model::context::Context;
use crate::model::kind::Kind;
use crate::model::suspect::Suspect;

/// The first and the last bound of etcd's histograms of syncs and commits.
const FIRST_BOUND_US: u64 = 1_000;
const LAST_BOUND_US: u64 = 8_192_000;
/// The shortest fsync that counts as a stall. Shorter ones are harmless with any usual election
/// timeout.
const MIN_STALL_US: u64 = 16_000;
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

/// The stalls among the `jobs` (syncs or commits) that the member `name` has done in this `length`
/// of time. The leader is one of that many `members`.
fn stalls(
    name: &str,
    (jobs, counts_above): (&Work, &BTreeMap<u64, u64>),
    length: Micros,
    members: usize,
) -> Vec<Stalls> {
    let least_us = |(above, count): (&u64, &u64)| above.saturating_mul(*count);
    let least_us = counts_above.iter().map(least_us).fold(0, u64::saturating_add);
    let surplus_us = jobs.time_us.saturating_sub(least_us);

    // Each histogram bucket is as wide as its lower bound. The first bucket is not listed, so
    // derive its count. The last bucket has no upper bound, so it gets all the time that the others
    // cannot hold.
    let in_first =
        jobs.count.saturating_sub(counts_above.values().copied().fold(0, u64::saturating_add));
    let closed = counts_above.range(..LAST_BOUND_US).map(|(above, it)| above.saturating_mul(*it));
    let closed_us = closed.fold(in_first.saturating_mul(FIRST_BOUND_US), u64::saturating_add);

    let in_last = counts_above.get(&LAST_BOUND_US).copied().unwrap_or(0);
    let overflow_us = surplus_us.saturating_sub(closed_us).checked_div(in_last).unwrap_or(0);
    let last_width_us = LAST_BOUND_US.max(overflow_us.saturating_mul(2));
    let width_us = |above: u64| if above < LAST_BOUND_US { above } else { last_width_us };
    let room_us = closed_us.saturating_add(last_width_us.saturating_mul(in_last));

    let of_bucket = |(&above, &count): (&u64, &u64)| {
        // The sum of all jobs shows how far those of one bucket are above its lower bound: by at
        // most the whole surplus, and by at least what the other buckets have no room for.
        let own_room_us = width_us(above).saturating_mul(count);
        let most_us = surplus_us.min(own_room_us);
        let least_us = surplus_us.saturating_sub(room_us.saturating_sub(own_room_us)).min(most_us);
        let mean_us = least_us.midpoint(most_us) / count.max(1);
        // The longest job is assumed to exceed the bound by 1.5 times the mean excess of the
        // bucket's jobs.
        let width = (mean_us.saturating_mul(3) / 2).min(most_us).min(width_us(above));
        Stalls {
            member: name.to_owned(),
            count,
            above: Micros(above),
            up_to: Micros(above.saturating_add(width)),
            per_day: Stalls::daily(count, length) / members as f64,
        }
    };
    counts_above.range(MIN_STALL_US..).map(of_bucket).collect()
}

/// The longest round trip that the doctor's own reads show. A read takes the leader one round trip
/// to a majority, and a follower one more to the leader.
fn round_trip_of_reads(evidence: &Evidence, sampled: Period) -> Option<u64> {
    let fastest_reads = evidence.members.iter().filter_map(|member| {
        let slices = member.during(sampled).iter();
        slices.filter_map(|slice| slice.latencies.keys().next().copied()).min()
    });
    let times = BTreeSet::from_iter(fastest_reads);
    let (at_leader, slowest) = (*times.first()?, *times.last()?);
    Some(at_leader.max(slowest - at_leader))
}

fn round_trip(evidence: &Evidence, etcd: &Etcd) -> Option<Micros> {
    let of_reads = etcd.sampled.and_then(|sampled| round_trip_of_reads(evidence, sampled));
    let min_samples = if of_reads.is_some() { MIN_ROUND_TRIP_SAMPLES } else { 1 };

    let links = etcd.lifetimes.values().flat_map(|life| life.round_trips.values());
    let of_metrics = links.filter(|it| it.count >= min_samples).map(Work::mean_us).max();
    of_metrics.max(of_reads).filter(|trip| *trip > 0).map(Micros)
}

/// The timers of the member with the shortest timeout, because that one starts the elections.
fn present_timers(etcd: &Etcd, stated: TimerFlags) -> (Timers, Origin) {
    let timers_of = |read: Option<TimerFlags>| {
        let flags = read.unwrap_or_default();
        let timeout = stated.timeout.or(flags.timeout);
        let origin = match (timeout, read) {
            (Some(_), _) => Origin::Known,
            (None, Some(_)) => Origin::NotOnCommandLine,
            (None, None) => Origin::Assumed,
        };

        // A timer that is not known is the default, or the nearest value that etcd would accept.
        let heartbeat = stated.heartbeat.or(flags.heartbeat);
        let shortest = Micros(heartbeat.unwrap_or_default().0 * Timers::MIN_TICKS);
        let timeout = timeout.unwrap_or(Timers::DEFAULT.timeout.max(shortest));
        let usual = Timers::DEFAULT.heartbeat.min(Micros(timeout.0 / Timers::MIN_TICKS));
        let fitting = heartbeat.filter(|_| shortest <= timeout);
        (Timers { heartbeat: fitting.unwrap_or(usual), timeout }, origin)
    };

    let read = etcd.lifetimes.values().filter_map(|life| life.flags);
    let all = read.map(|flags| timers_of(Some(flags)));
    all.min_by_key(|(timers, _)| timers.timeout).unwrap_or_else(|| timers_of(None))
}

/// The advice on timers for the etcd cluster of `evidence`, if that has metrics. The user may have
/// `stated` the present timers.
pub fn timer_advice(evidence: &Evidence, stated: TimerFlags) -> Option<TimerAdvice> {
    let etcd = evidence.etcd.as_ref()?;
    let of_voters =
        || etcd.lifetimes.iter().filter(|(_, it)| it.length > Micros(0) && !it.is_learner);
    let lives = || of_voters().map(|(_, life)| life);
    // Use the median uptime as the period, so that one member's recent restart does not discard
    // what the others have counted.
    let mut lengths = Vec::from_iter(lives().map(|life| life.length));
    lengths.sort_unstable();
    let period = *lengths.get(lengths.len().checked_sub(1)? / 2)?;

    let peers =
        evidence.authoritative_member().into_iter().flat_map(|it| it.state.members.values());
    let listed = peers.filter(|peer| !peer.is_learner).count();
    // A saved metrics page lists no members, but has a round trip to each of the others.
    let learners = etcd.lifetimes.values().filter(|life| life.is_learner).count();
    let probed = lives().map(|life| (life.round_trips.len() + 1).saturating_sub(learners)).min();
    let probed = probed.filter(|_| !evidence.is_live);

    // Take the lowest count of leader changes. A member's count also includes the elections after
    // the others' restarts, and its own failed attempts.
    let changes = lives().filter(|it| it.length >= period).map(|it| it.leader_changes).min()?;
    let transfers = lives().map(|life| life.transfers).fold(0, u64::saturating_add);
    let has_pre_vote = |life: &LifetimeMetrics| {
        life.flags.and_then(|flags| flags.has_pre_vote).unwrap_or(life.has_pre_vote_by_default)
    };

    let (mut long_syncs, mut long_commits) = (Vec::new(), Vec::new());
    for (rank, life) in of_voters() {
        let length = life.length.max(period);
        let long = |jobs| stalls(&evidence.name_of(*rank), jobs, length, lives().count());
        long_syncs.extend(long((&life.syncs, &life.syncs_above)));
        long_commits.extend(long((&life.commits, &life.commits_above)));
    }

    let (timers, origin) = present_timers(etcd, stated);
    let voters = listed.max(probed.unwrap_or(0));
    TimerAdvice::of(Conditions {
        voters: voters as u64,
        unmeasured_voters: voters.saturating_sub(lives().count()) as u64,
        period,
        round_trip: round_trip(evidence, etcd),
        sync: lives().map(usual_sync).max()?,
        stalls: long_syncs,
        long_commits,
        elections: changes.saturating_sub(transfers),
        late_heartbeats: lives().map(|life| life.late_heartbeats).max(),
        has_pre_vote: lives().all(has_pre_vote),
        timers,
        origin,
    })
}

/// The middle of the bucket with the median sync. A few stalls would distort the mean.
fn usual_sync(life: &LifetimeMetrics) -> Micros {
    let mut slower = 0_u64;
    for (above, count) in life.syncs_above.iter().rev() {
        slower = slower.saturating_add(*count);
        if slower > life.syncs.count / 2 {
            return Micros((above.saturating_mul(3) / 2).min(life.syncs.mean_us()));
        }
    }
    Micros(life.syncs.mean_us().min(FIRST_BOUND_US))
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
    let Some(advice) = timer_advice(context.evidence, TimerFlags::default()) else { return };
    let mut step = advice.action();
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

#[test]
fn the_sum_of_a_histogram_narrows_its_buckets() {
    let longest_ms = |fast: u64, above_ms: u64, each_ms: u64| {
        let jobs = Work { count: fast + 10, time_us: fast * 500 + each_ms * 10_000, longest_us: 0 };
        let counts_above = BTreeMap::from([(above_ms * 1_000, 10)]);
        stalls("m1", (&jobs, &counts_above), Micros::from_seconds(60), 3)[0].up_to.0 / 1_000
    };
    assert_eq!(longest_ms(100, 2_048, 2_200), 2_276);
    assert_eq!(longest_ms(100, 8_192, 20_000), 25_904);
    // Among very many fast syncs, the sum says nothing.
    assert_eq!(longest_ms(10_000_000, 2_048, 2_200), 3_584);
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: Micros = Micros::from_seconds(86_400);

    #[test]
    fn the_restart_of_one_member_keeps_the_elections_that_the_others_have_seen() {
        let life = |length, leader_changes| LifetimeMetrics {
            length,
            leader_changes,
            round_trips: BTreeMap::from([(1, Work::default()), (2, Work::default())]),
            ..LifetimeMetrics::default()
        };
        let lives = [life(DAY, 90), life(DAY, 91), life(Micros::from_seconds(900), 0)];
        let etcd = Etcd { lifetimes: (0..).zip(lives).collect(), ..Etcd::default() };
        let evidence = Evidence { etcd: Some(etcd), ..Evidence::default() };

        let advice = timer_advice(&evidence, TimerFlags::default()).unwrap();
        assert_eq!((advice.measured.period, advice.measured.elections), (DAY, 90));
        assert_eq!(advice.verdict, Verdict::Lengthen);
    }

    #[test]
    fn a_learner_is_no_voter_and_its_stalls_cause_no_election() {
        let voter = LifetimeMetrics {
            length: DAY,
            round_trips: (1..=3).map(|id| (id, Work::default())).collect(),
            ..LifetimeMetrics::default()
        };
        let advice = |is_learner| {
            let stalled = LifetimeMetrics {
                is_learner,
                syncs: Work { count: 90, time_us: 270_000_000, ..Work::default() },
                syncs_above: BTreeMap::from([(2_048_000, 90)]),
                ..voter.clone()
            };
            let lives = [voter.clone(), voter.clone(), voter.clone(), stalled];
            let etcd = Etcd { lifetimes: (0..).zip(lives).collect(), ..Etcd::default() };
            let evidence = Evidence { etcd: Some(etcd), ..Evidence::default() };
            let advice = timer_advice(&evidence, TimerFlags::default()).unwrap();
            (advice.measured.voters, advice.verdict == Verdict::Keep)
        };
        assert_eq!([true, false].map(advice), [(3, true), (4, false)]);
    }

    #[test]
    fn the_last_bucket_gets_only_the_time_that_the_fast_syncs_cannot_hold() {
        let longest_seconds = |fast: u64, slow_us: u64| {
            let jobs = Work { count: fast + 1, time_us: fast * 3_000 + slow_us, ..Work::default() };
            let counts = BTreeMap::from([(2_000, fast), (LAST_BOUND_US, 1)]);
            stalls("m1", (&jobs, &counts), DAY, 3)[0].up_to.as_seconds()
        };
        assert!((9.0..=16.4).contains(&longest_seconds(3_000_000, 9_000_000)));
        assert!((39.0..=41.0).contains(&longest_seconds(100, 40_000_000)));
    }
}
