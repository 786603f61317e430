//! Reads one page of metrics: its levels, and its totals since the member's start.

use laconic_doctor::messages::Row;
use laconic_history::counts::{Observation, Peer};
use laconic_history::{
    Evidence, Level, LoggedMessage, MemberHistory, MetricTotals, Period, ResourceKind, Slice,
};
use laconic_instruments::metrics::exposition::samples;
use laconic_raft::Micros;
use xxhash_rust::xxh3::xxh3_64;

use crate::lifetime::{LAST_GC_METRIC, lifetime};
use crate::metrics::Metrics;
use crate::registry::Registry;

const SYNCS: &str = "etcd_disk_wal_fsync_duration_seconds";
const HAS_LEADER: &str = "etcd_server_has_leader";
/// The most bytes of a page that are kept. The relevant lines of a real page take a tenth of this.
const MAX_PAGE_BYTES: usize = 1 << 20;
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

/// The counters on `page`, which was read at the time `at`.
pub fn totals(page: &Metrics, at: Micros) -> MetricTotals {
    MetricTotals {
        at,
        syncs: page.work(SYNCS),
        long_syncs: page.work_above(SYNCS, MetricTotals::LONG_SYNC_US),
        commits: page.work("etcd_disk_backend_commit_duration_seconds"),
    }
}

/// Collects the metrics pages among the lines of one text.
#[derive(Default)]
pub struct PageLines(Vec<String>);

impl PageLines {
    /// Keeps `line` if it is a sample of etcd's metrics, and says whether it is.
    pub fn take(&mut self, line: &str) -> bool {
        let is_transfer = line.starts_with("grpc_server_handled") && line.contains("MoveLeader");
        let mut starts = ["etcd_", "process_", LAST_GC_METRIC].into_iter();
        if !is_transfer && !starts.any(|start| line.starts_with(start)) {
            return false;
        }
        // The line may only look like a metric, because Docker Compose prefixes log lines with
        // names such as `etcd_1 |`.
        let Some(sample) = samples(line).next() else {
            return false;
        };

        // The next page begins where the first series comes again.
        let series = line.get(..sample.0.name.len() + sample.0.labels.len() + 1).unwrap_or(line);
        if self.0.last().is_none_or(|page| page.starts_with(series)) {
            self.0.truncate(Registry::MAX_MEMBERS);
            self.0.push(String::new());
        }
        if let Some(page) = self.0.last_mut().filter(|page| page.len() < MAX_PAGE_BYTES) {
            page.extend([line, "\n"]);
        }
        true
    }

    /// The pages of etcd's server. Kubernetes' API server has metrics whose names begin like
    /// etcd's.
    pub fn into_pages(self) -> impl Iterator<Item = Metrics> {
        let is_of_server = |page: &String| {
            ["etcd_server_", "etcd_disk_", "etcd_mvcc_"].iter().any(|it| page.contains(it))
        };
        self.0.into_iter().filter(is_of_server).map(|page| Metrics::parse(&page))
    }
}

/// Adds a saved `page` to `evidence`, as the state of the member `name` in this `moment`.
pub fn add_page(evidence: &mut Evidence, name: String, page: &Metrics, moment: Period) {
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
        if slice
            .levels
            .get(&ResourceKind::Quota)
            .is_some_and(|it| it.limit > 0 && it.value >= it.limit)
        {
            slice.standing.no_space_us = slice.period.length().0;
        }
    }

    let etcd = evidence.etcd.get_or_insert_default();
    etcd.totals.insert(rank, totals(page, moment.from));
    etcd.lifetimes.entry(rank).or_insert_with(|| lifetime(page, moment.until, None));
    etcd.has_assumed_times = true;
    match page.count(HAS_LEADER) {
        None => etcd.is_inconclusive |= etcd.logged.is_empty(),
        Some(0) => etcd.remarks.push(LoggedMessage {
            rank,
            row: Some(Row::NO_LEADER.to_owned()),
            quote: format!("{HAS_LEADER} 0"),
            period: moment,
            count: 1,
            is_open: true,
            ..LoggedMessage::default()
        }),
        Some(_) => {}
    }
}
