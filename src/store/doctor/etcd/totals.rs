//! Judges the counters since a member's start. They are all that one page of metrics shows of the
//! past.

use laconic_history::counts::part;
use laconic_history::{Etcd, LifetimeMetrics, MetricTotals, Period};
use laconic_raft::Micros;
use laconic_timers::Stalls;
use laconic_util::words::{count, counted};

use super::procedures::{Procedure, TEST_DISK};
use crate::model::advice::Advice;
use crate::model::context::Context;
use crate::model::kind::Kind;
use crate::model::phrases::{about, time};
use crate::model::suspect::{Severity, Suspect};
use crate::model::thresholds::{
    BACKLOG_ENTRIES, COUNTED_ELECTIONS, COUNTED_EVENTS, COUNTED_SHARE, LONG_SYNC_SHARE, SLOW_SYNC,
};

/// Slow syncs since the start matter if they have taken this long together.
const MIN_SLOW_SYNC_TIME_US: u64 = 5_000_000;
/// How many WAL syncs a commit of the database may take as long as. A commit writes more than the
/// WAL does, and syncs twice.
const SYNCS_IN_COMMIT: u64 = 4;
/// The fewest changes of leader that count if no rollout explains them. A start can have two.
const MIN_ELECTIONS: u64 = 3;
const GIVE_LOGS: &str = "Give the doctor the logs or --prometheus, which show the times.";

/// A warning about the member `rank`, which was read in its `totals`.
fn warning(context: &Context, kind: Kind, rank: u8, totals: &MetricTotals) -> Suspect {
    let moment = Period::new(totals.at, totals.at + Micros(1));
    let mut suspect = Suspect::warning(kind, context.name(rank), moment);
    suspect.members = vec![rank];
    suspect.has_unknown_start = true;
    suspect
}

/// A warning about something that has happened at some time since the member's start.
fn since_start(context: &Context, kind: Kind, rank: u8, totals: &MetricTotals) -> Suspect {
    let name = context.name(rank);
    let description =
        format!("These are totals since the start of {name}, so they do not show when.");
    Suspect { description, ..warning(context, kind, rank, totals) }
}

/// The suspect for a disk that was slow at some time since its member's start.
fn slow_disk(context: &Context, rank: u8, totals: &MetricTotals) -> Option<Suspect> {
    let MetricTotals { syncs, long_syncs, commits, .. } = totals;
    let is_always_slow = [(syncs, 1), (commits, SYNCS_IN_COMMIT)].iter().any(|(work, factor)| {
        work.mean_us() >= factor * context.us(SLOW_SYNC) && work.time_us >= MIN_SLOW_SYNC_TIME_US
    });
    if !is_always_slow && long_syncs.time_us < MIN_SLOW_SYNC_TIME_US {
        return None;
    }

    let mut suspect = since_start(context, Kind::SlowDisk, rank, totals);
    for (work, job) in [(syncs, "sync"), (commits, "commit of the database")] {
        if work.count > 0 {
            suspect.add_sentence(&format!("A {job} took {} on average.", time(work.mean_us())));
        }
    }
    if long_syncs.count > 0 {
        let (long, all) = (count(long_syncs.count), count(syncs.count));
        let limit = time(MetricTotals::LONG_SYNC_US);
        suspect.add_sentence(&format!("{long} of {all} syncs took over {limit}."));
    }
    suspect.advice = Advice::from([TEST_DISK, GIVE_LOGS]);

    // A few long fsyncs are normal, because any disk has some if the member runs for long enough.
    suspect.is_normal =
        !is_always_slow && !LONG_SYNC_SHARE.is_reached(long_syncs.count, syncs.count);
    Some(suspect)
}

/// Whether a counter of faults is too high for a member that has run this long. A page that lacks
/// the member's start may cover any time.
fn is_frequent(count: u64, least: u64, uptime: Micros) -> bool {
    count >= least && Stalls::daily(count, uptime) >= least as f64 / 7.0
}

/// The suspect for the changes of leader that no client has asked for. It takes the lowest count,
/// because a member also counts its own failed attempts.
fn elections(context: &Context, etcd: &Etcd) -> Option<Suspect> {
    let transfers = etcd.lifetimes.values().map(|it| it.transfers).fold(0, u64::saturating_add);
    // On the pages of a whole cluster, the youngest member has seen no other member's restart.
    let needless = |life: &LifetimeMetrics| life.leader_changes.saturating_sub(transfers);
    let is_whole = etcd.sampled.is_none() && etcd.lifetimes.len() >= 3;
    let excludes_rollouts =
        is_whole && etcd.lifetimes.values().all(|it| needless(it) >= MIN_ELECTIONS);
    let least = if excludes_rollouts { MIN_ELECTIONS } else { COUNTED_ELECTIONS };

    let counts = etcd.lifetimes.iter().filter_map(|(rank, life)| {
        let changes = needless(life);
        is_frequent(changes, least, life.length).then_some((changes, life.length, *rank))
    });
    let (changes, uptime, rank) = counts.min()?;
    let totals = etcd.totals.get(&rank)?;

    let mut suspect = since_start(context, Kind::Unknown, rank, totals);
    (suspect.culprit, suspect.members) = Default::default();
    let period = (uptime > Micros(0)).then(|| format!(" in {}", about(uptime.as_seconds())));
    let changes = counted(changes, "change", "changes");
    let period = period.unwrap_or_default();
    suspect.add_sentence(&format!("That member has seen {changes} of leader{period}."));
    if totals.failed_requests > 0 {
        let failed = counted(totals.failed_requests, "request", "requests");
        suspect.impact = format!("At {}, {failed} failed.", context.name(rank));
    }
    suspect.advice = Advice::from([GIVE_LOGS]);
    suspect.advice.extend(&Procedure::Measure.advice(context, rank));
    Some(suspect)
}

/// The suspect for the worst of a member's other counters.
fn delays(context: &Context, etcd: &Etcd, rank: u8, totals: &MetricTotals) -> Option<Suspect> {
    let life = etcd.lifetimes.get(&rank)?;
    // A busy cluster has more of everything, so requests are also compared with its syncs.
    let is_common = |count| {
        let is_share = totals.syncs.count == 0 || part(count, totals.syncs.count) >= COUNTED_SHARE;
        is_share && is_frequent(count, COUNTED_EVENTS, life.length)
    };
    let has_late_heartbeats = is_frequent(life.late_heartbeats, 10 * COUNTED_EVENTS, life.length);

    let (kind, count, what) = if is_common(totals.failed_requests) {
        (Kind::FailingRequests, totals.failed_requests, "proposals and reads have failed")
    } else if is_common(totals.slow_requests / 10) {
        (Kind::SlowRequests, totals.slow_requests, "requests took over 100 ms")
    } else if has_late_heartbeats {
        (Kind::BusyMember, life.late_heartbeats, "heartbeats left late")
    } else {
        return None;
    };
    let mut suspect = since_start(context, kind, rank, totals);
    suspect.add_sentence(&format!("{} {what}.", self::count(count)));
    suspect.merges_with_same_kind = true;
    suspect.advice = Advice::from([GIVE_LOGS]);
    suspect.advice.extend(&Procedure::Measure.advice(context, rank));
    Some(suspect)
}

/// Whether some source shows that `id` belongs to the cluster, as its own page does.
pub fn is_member(context: &Context, id: u64) -> bool {
    context.peers().any(|(_, peer)| peer.id == id)
}

/// What the last page shows of the present. A running member is watched for longer.
fn present_faults(context: &Context, rank: u8, totals: &MetricTotals) -> Vec<Suspect> {
    let name = context.name(rank);
    let mut found = Vec::new();
    let members = totals.doubtful_peers.iter().filter(|id| is_member(context, **id));
    for id in totals.missing_peers.iter().chain(members) {
        let known = context.peers().find(|(_, peer)| peer.id == *id);
        let peer = known.map_or(format!("{id:x}"), |(other, _)| context.name(other));
        found.push(Suspect {
            description: format!("{name} has no connection to {peer}."),
            advice: format!("Check that {peer} runs, and that its peer URL can be reached.").into(),
            members: Vec::from_iter(known.map(|(other, _)| other)),
            culprit: peer.into(),
            ..warning(context, Kind::PeerUnreachable, rank, totals)
        });
    }
    // The two counters are not read at the same moment, so a busy member has a small backlog.
    if totals.unapplied_entries >= 10 * BACKLOG_ENTRIES {
        let entries = count(totals.unapplied_entries);
        found.push(Suspect {
            description: format!("{name} has not applied {entries} committed entries."),
            advice: Procedure::Measure.advice(context, rank),
            ..warning(context, Kind::LaggingMember, rank, totals)
        });
    }
    found
}

/// Adds what the totals show, unless one of the `suspects` already says more about it.
pub fn add_suspects(context: &Context, etcd: &Etcd, suspects: &mut Vec<Suspect>) {
    let is_serious = |it: &Suspect| it.base_severity() > Some(Severity::Note);
    let in_period = |it: &Suspect| it.was_seen_in(context.period);
    let has_times = !etcd.scraped.is_empty() || !etcd.elections.is_empty();
    // A live sample shows how the cluster is now. What its counters have gathered since the start
    // must not fail a regular check for days.
    let is_only_sampled = etcd.sampled.is_some() && etcd.scraped.is_empty();
    let severity = Some(if is_only_sampled { Severity::Note } else { Severity::Warning });
    let rated = |suspect| Suspect { severity, ..suspect };

    for (rank, totals) in &etcd.totals {
        if !suspects.iter().any(|it| it.members.contains(rank) && is_serious(it)) {
            suspects.extend(slow_disk(context, *rank, totals).filter(in_period));
        }
    }
    if !has_times && !suspects.iter().any(|it| it.kind == Kind::Unknown) {
        suspects.extend(elections(context, etcd).filter(in_period).map(rated));
    }
    // Any of the faults above also makes requests slow, or fail.
    if !suspects.iter().any(is_serious) {
        let all = etcd.totals.iter().filter_map(|(rank, it)| delays(context, etcd, *rank, it));
        suspects.extend(all.filter(in_period).map(rated));
    }
    if etcd.sampled.is_none() {
        // The series of a missing member can also show since when it is missing.
        let is_dated = |new: &Suspect| {
            let same = |it: &&Suspect| new.members.iter().any(|rank| it.members.contains(rank));
            let mut serious = suspects.iter().filter(same).filter(|it| is_serious(it));
            !etcd.scraped.is_empty() && serious.any(|it| it.was_seen_in(new.span()))
        };
        let all = etcd.totals.iter().flat_map(|(rank, it)| present_faults(context, *rank, it));
        let new = Vec::from_iter(all.filter(|it| in_period(it) && !is_dated(it)));
        suspects.extend(new);
    }
}
