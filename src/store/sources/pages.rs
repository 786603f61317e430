//! Adds single pages of metrics to the evidence.

use laconic_doctor::messages::Row;
use laconic_history::counts::{Observation, Peer};
use laconic_history::{
    Evidence, Level, LoggedMessage, MemberHistory, Period, ResourceKind, Slice, unix_now,
};
use laconic_raft::Micros;
use xxhash_rust::xxh3::xxh3_64;

use crate::lifetime::{lifetime, totals};
use crate::logs::{Origin, names};
use crate::metrics::{HAS_LEADER, Metrics, SYNCS, label};
use crate::registry::Registry;
use crate::samples::{Page, Target};

/// etcd reserves this many file descriptors for itself, and accepts no connection that would need
/// one of them.
const RESERVED_FILES: u64 = 150;

/// Adds the levels on the `page` of a member to `slice`.
pub fn add_levels(page: &Metrics, slice: &mut Slice) {
    let difference = |more, less| Some(page.count(more)?.saturating_sub(page.count(less)?));
    let size = "etcd_mvcc_db_total_size_in_bytes";
    let files = page.count("process_max_fds").map(|files| files.saturating_sub(RESERVED_FILES));
    let levels = [
        (ResourceKind::Quota, page.count(size), page.count("etcd_server_quota_backend_bytes")),
        (
            ResourceKind::FreePages,
            difference(size, "etcd_mvcc_db_total_size_in_use_in_bytes"),
            None,
        ),
        (
            ResourceKind::History,
            difference(
                "etcd_debugging_mvcc_current_revision",
                "etcd_debugging_mvcc_compact_revision",
            ),
            None,
        ),
        (ResourceKind::Keys, page.count("etcd_debugging_mvcc_keys_total"), None),
        (ResourceKind::Watchers, page.count("etcd_debugging_mvcc_watcher_total"), None),
        // This count misses the leases that were granted before the member's start.
        (
            ResourceKind::Leases,
            difference("etcd_debugging_lease_granted_total", "etcd_debugging_lease_revoked_total"),
            None,
        ),
        // All but a few dozen of etcd's open files are connections.
        (ResourceKind::Connections, page.count("process_open_fds"), files),
        (ResourceKind::Memory, page.count("process_resident_memory_bytes"), None),
    ];
    for (resource_kind, value, limit) in levels {
        slice
            .levels
            .extend(value.map(|value| (resource_kind, Level::new(value, limit.unwrap_or(0)))));
    }
}

/// Adds the alarms on the `page` of a member to `slice`, which has its levels. Only etcd 3.6 and
/// later have a metric for them.
pub fn add_alarms(page: &Metrics, slice: &mut Slice) {
    let is_active = |alarm| {
        let mut all = page.series("etcd_debugging_server_alarms");
        all.any(|(labels, value)| label(labels, "alarm_type") == alarm && value > 0.0)
    };
    let quota = slice.levels.get(&ResourceKind::Quota);
    if quota.is_some_and(|it| it.limit > 0 && it.value >= it.limit) || is_active("NOSPACE") {
        slice.standing.no_space_us = slice.period.length().0;
    }
    if is_active("CORRUPT") {
        slice.standing.corrupt_us = slice.period.length().0;
    }
}

/// Records that the member `rank` had no leader in this `moment`, if its `page` says so.
pub fn add_missing_leader(evidence: &mut Evidence, rank: u8, page: &Metrics, moment: Period) {
    if page.count(HAS_LEADER) == Some(0) {
        evidence.etcd.get_or_insert_default().remarks.push(LoggedMessage {
            rank,
            row: Some(Row::NO_LEADER.to_owned()),
            quote: format!("{HAS_LEADER} 0"),
            period: moment,
            count: 1,
            is_open: true,
            ..LoggedMessage::default()
        });
    }
}

/// Adds a saved `page` to `evidence`, as the state of the member `name` in this `moment`.
fn add_page(evidence: &mut Evidence, name: String, saved: &Page, moment: Period) {
    let page = &saved.metrics;
    let id = page.member_id().unwrap_or_else(|| xxh3_64(name.as_bytes()));
    let rank = Registry::of(evidence).rank_of(id);
    if evidence.member(rank).is_none() {
        let mut members =
            evidence.authoritative_member().map(|it| it.state.members.clone()).unwrap_or_default();
        members.entry(rank).or_insert(Peer { id, name, ..Peer::default() });
        evidence.members.push(MemberHistory {
            state: Observation { rank, members, is_leaderless: true, ..Observation::default() },
            now: moment.until,
            slices: vec![Slice { period: moment, ..Slice::default() }],
            ..MemberHistory::default()
        });
    }

    // Use the saved page's levels only if no running member was sampled, because those samples are
    // newer.
    let member = evidence.members.iter_mut().find(|it| it.state.rank == rank && !evidence.is_live);
    if let Some(slice) = member.and_then(|member| member.slices.last_mut()) {
        add_levels(page, slice);
        add_alarms(page, slice);
    }
    add_missing_leader(evidence, rank, page, moment);

    let is_live = evidence.is_live;
    let etcd = evidence.etcd.get_or_insert_default();
    etcd.totals.insert(rank, totals(page, moment.from));
    if !(is_live && etcd.lifetimes.contains_key(&rank)) {
        etcd.lifetimes.insert(rank, lifetime(page, saved.at.unwrap_or(unix_now()), None));
    }
    etcd.has_assumed_times |= saved.at.is_none();

    etcd.is_inconclusive |= !is_whole(page) && etcd.logged.is_empty();
}

/// Whether `page` can show health. A few metrics can show a fault, but not that there is none.
pub fn is_whole(page: &Metrics) -> bool {
    page.get(HAS_LEADER).is_some() && page.leader_changes().is_some() && page.work(SYNCS).count > 0
}

/// Adds the saved `pages` to `evidence`. Of several pages of one member, the last one counts.
pub fn add_pages(evidence: &mut Evidence, mut pages: Vec<(Target, Origin, Page)>) {
    pages.retain(|(.., page)| page.metrics.is_of_server());
    pages.sort_by_key(|(.., page)| page.at);

    // A member's own page has no time.
    let saved_at = pages.last().and_then(|(.., page)| page.at).unwrap_or(unix_now());
    let end = if evidence.members.is_empty() { saved_at } else { evidence.period().until };
    let moment = Period::new(end.since(Micros::from_seconds(1)), end);

    let names = names(&Vec::from_iter(pages.iter().map(|(_, origin, _)| origin.clone())));
    for (name, (target, _, page)) in names.iter().zip(&pages) {
        let is_telling = pages.len() > 1 && names.iter().filter(|it| *it == name).count() == 1;
        let id = page.metrics.member_id().filter(|_| !is_telling);
        let of_file = || id.map_or(name.clone(), |id| format!("{id:x}"));
        add_page(evidence, target.name().unwrap_or_else(of_file), page, moment);
    }
}
