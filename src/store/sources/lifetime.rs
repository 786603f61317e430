//! Reads the totals on one page of metrics, which count from the member's start.

use laconic_history::{LifetimeMetrics, MetricTotals, TimerFlags, Work};
use laconic_raft::Micros;

use crate::metrics::{
    ACTIVE_PEERS, COMMIT_INDEX, COMMITS, KNOWN_PEERS, LOG_BYTES, Metrics, PEER_BYTES, SYNCS, label,
    micros,
};
use crate::registry::parse_id;

const ROUND_TRIPS: &str = "etcd_network_peer_round_trip_time_seconds";
/// Go runs a garbage collection at least this often.
const MAX_GC_INTERVAL: Micros = Micros::from_seconds(120);

/// When the member served `page`, which was at the latest `now`. The time of Go's last garbage
/// collection is the only clock on a page.
fn served_at(page: &Metrics, now: Micros) -> Micros {
    let collected = page.get("go_memstats_last_gc_time_seconds").filter(|it| *it > 0.0).map(micros);
    collected.map_or(now, |at| now.clamp(at, Micros(at.0.saturating_add(MAX_GC_INTERVAL.0))))
}

/// The bound of the bucket that has the fastest quarter of the round trips to the member `id`.
fn fast_round_trip(page: &Metrics, id: u64) -> Option<Micros> {
    let buckets = page.buckets(ROUND_TRIPS, |labels| parse_id(label(labels, "To")) == Some(id));
    let (_, all) = *buckets.last()?;
    let (bound, _) = buckets.into_iter().find(|(_, count)| *count > all / 4)?;
    Some(Micros(bound))
}

/// The metrics since the start of the member that has served `page`.
pub fn lifetime(page: &Metrics, now: Micros, flags: Option<TimerFlags>) -> LifetimeMetrics {
    let round_trip = |(id, seconds)| {
        let (_, count) = page.by_peer(&format!("{ROUND_TRIPS}_count")).find(|it| it.0 == id)?;
        Some((id, Work { count: count as u64, time_us: micros(seconds).0, longest_us: 0 }))
    };
    let sums = || page.by_peer(&format!("{ROUND_TRIPS}_sum")).filter(|it| !page.is_removed(it.0));
    let fast = sums().filter_map(|(id, _)| Some((id, fast_round_trip(page, id)?)));

    LifetimeMetrics {
        from: page.start_time().unwrap_or_default(),
        length: page.start_time().map_or(Micros(0), |start| served_at(page, now).since(start)),
        is_learner: page.count("etcd_server_is_learner") > Some(0),
        syncs: page.work(SYNCS),
        syncs_above: page.counts_above(SYNCS),
        commits: page.work(COMMITS),
        commits_above: page.counts_above(COMMITS),
        round_trips: sums().filter_map(round_trip).collect(),
        fast_round_trips: fast.collect(),
        late_heartbeats: page.count("etcd_server_heartbeat_send_failures_total").unwrap_or(0),
        leader_changes: page.leader_changes().unwrap_or(0),
        transfers: page.transfers(),
        has_pre_vote_by_default: !page.is_of_version(&["3.4."]),
        flags,
    }
}

/// The IDs to which the member of `page` has no connection, unless it marks them as removed.
fn inactive_peers(page: &Metrics) -> impl Iterator<Item = u64> {
    let peers = page.by_peer(ACTIVE_PEERS).filter(|it| !page.is_removed(it.0));
    peers.filter(|(_, active)| *active == 0.0).map(|(id, _)| id)
}

/// The counters on `page`, which was read at the time `at`.
pub fn totals(page: &Metrics, at: Micros) -> MetricTotals {
    let committed = page.count(COMMIT_INDEX);
    let entries = committed.zip(page.count("etcd_server_proposals_applied_total"));
    // Older versions do not mark a removed member, so it looks like one that is down.
    let marks_removals = page.get(KNOWN_PEERS).is_some();
    let (missing_peers, doubtful_peers) = inactive_peers(page).partition(|_| marks_removals);
    MetricTotals {
        at,
        syncs: page.work(SYNCS),
        long_syncs: page.work_above(SYNCS, MetricTotals::LONG_SYNC_US),
        commits: page.work(COMMITS),
        entries: committed.unwrap_or(0),
        log_bytes: page.count(LOG_BYTES).unwrap_or(0),
        peer_bytes: page.count(PEER_BYTES).unwrap_or(0),
        unapplied_entries: entries.map_or(0, |(all, applied)| all.saturating_sub(applied)),
        failed_requests: page.failed_requests(),
        slow_requests: page.count("etcd_server_slow_apply_total").unwrap_or(0),
        missing_peers,
        doubtful_peers,
    }
}
