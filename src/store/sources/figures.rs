//! Fills a time slice from an etcd member's metrics. The metrics name no client and no key.

use std::collections::BTreeMap;

use laconic_history::counts::Tally;
use laconic_history::{
    AdminAction, ErrorKind, Etcd, Event, Failures, Link, Operation, Slice, UsageRow,
};

use crate::metrics::{
    ACTIVE_PEERS, COMMIT_INDEX, COMMITS, LOG_BYTES, Metrics, PEER_BYTES, SYNCS, label,
};
use crate::registry::{Registry, parse_id};

/// The metrics at the end of a slice, and the increase of their values during that slice.
pub struct Pages<'a> {
    pub current: &'a Metrics,
    pub increase: &'a Metrics,
    /// Whether the member has kept requests waiting, so that their clients may have given up.
    pub has_stalled: bool,
}

/// The history's operation for a gRPC `method`, or `None` for the doctor's own calls.
fn operation(method: &str) -> Option<Operation> {
    Some(match method {
        "Check" | "Status" | "MemberList" => return None,
        "Range" | "RangeStream" => Operation::Range,
        "Put" => Operation::Put,
        "DeleteRange" => Operation::Delete,
        "Txn" => Operation::Txn,
        "Compact" => Operation::Compact,
        "Watch" => Operation::Watch,
        "LeaseGrant" => Operation::LeaseGrant,
        "LeaseRevoke" => Operation::LeaseRevoke,
        "LeaseKeepAlive" => Operation::KeepAliveStream,
        "LeaseTimeToLive" | "LeaseLeases" => Operation::LeaseQuery,
        "Defragment" => Operation::Defragment,
        "Snapshot" => Operation::Backup,
        "Authenticate" => Operation::Login,
        // Locks and elections count as maintenance too, because their clients run into deadlines on
        // purpose.
        _ => Operation::Maintenance,
    })
}

/// The error class for the gRPC `code` of an `operation`, or `None` if the cluster is not at fault.
fn error_kind(code: &str, operation: Operation, has_no_space: bool) -> Option<ErrorKind> {
    Some(match (code, operation) {
        (
            _,
            Operation::Maintenance
            | Operation::LeaseRevoke
            | Operation::LeaseQuery
            | Operation::Defragment,
        ) => return None,
        ("Unavailable", _) => ErrorKind::Unavailable,
        ("DeadlineExceeded" | "Canceled" | "Unknown", _) => ErrorKind::TimedOut,
        ("ResourceExhausted", _) if has_no_space => ErrorKind::NoSpace,
        ("ResourceExhausted", _) => ErrorKind::Overloaded,
        ("DataLoss", _) => ErrorKind::Corrupt,
        ("OutOfRange", _) => ErrorKind::Compacted,
        ("NotFound", _) => ErrorKind::LeaseLost,
        ("PermissionDenied", _) => ErrorKind::Denied,
        ("Unauthenticated", _) => ErrorKind::Token,
        ("InvalidArgument", Operation::Login) => ErrorKind::Login,
        ("InvalidArgument", _) => ErrorKind::Mistake,
        _ => return None,
    })
}

impl Pages<'_> {
    fn increase_of(&self, name: &str) -> u64 {
        self.increase.count(name).unwrap_or(0)
    }

    /// Fills `slice`. The doctor itself has made `own_reads` reads during the slice.
    pub fn fill(&self, slice: &mut Slice, own_reads: u64, registry: &mut Registry) {
        slice.syncs = self.increase.work(SYNCS);
        slice.applying = self.increase.work(COMMITS);
        let micros = |name| (self.increase.get(name).unwrap_or(0.0) * 1e6) as u64;
        slice.processor.used_us = micros("process_cpu_seconds_total");
        slice.spent.commits = self.increase_of(COMMIT_INDEX);
        slice.spent.log_syncs = slice.syncs.count;
        slice.spent.log_sync_us = slice.syncs.time_us;
        slice.spent.syncs = slice.syncs.count;
        slice.spent.bytes_written = self.increase_of(LOG_BYTES);
        slice.standing.expired_leases =
            self.increase_of("etcd_debugging_server_lease_expired_total");
        // The mean stands in for the median, because the histogram has no exact median.
        slice.standing.lease_ttl_us = self.current.work("etcd_debugging_lease_ttl_total").mean_us();

        let mut operations = self.calls(slice, own_reads);
        // Cap the read time at the CPU time, because etcd's metric also includes waiting for locks.
        let read_us = micros("etcd_server_range_duration_seconds_sum").min(slice.processor.used_us);
        self.add_bytes(&mut operations, read_us);
        for (operation, tally) in operations.into_iter().filter(|(_, it)| *it != Tally::default()) {
            slice.total.add(&tally);
            let row = UsageRow { operation, tally, ..UsageRow::default() };
            slice.operations.push(row.clone());
            slice.sources.push(row);
        }
        self.add_links(slice, registry);
    }

    /// The calls by operation. Their errors go into `slice`.
    fn calls(&self, slice: &mut Slice, own_reads: u64) -> BTreeMap<Operation, Tally> {
        let mut operations = BTreeMap::<_, Tally>::new();
        let handled = self.increase.series("grpc_server_handled_total");
        for (labels, count) in handled.filter(|(_, count)| *count > 0.0) {
            let (method, code) = (label(labels, "grpc_method"), label(labels, "grpc_code"));
            let Some(operation) = operation(method) else { continue };
            let tally = operations.entry(operation).or_default();
            tally.requests += count as u64;
            if (method, code) == ("MoveLeader", "OK") {
                let act = Event::Acted { who: String::new(), act: AdminAction::LeaderMove };
                slice.events.push((slice.period.from, act));
            }
            // A stream ends with an error whenever its client closes it.
            let is_unary = label(labels, "grpc_type") == "unary";
            // A client that gives up shows as Canceled or Unknown, but so does one that exits.
            let is_exit = matches!(code, "Canceled" | "Unknown") && !self.has_stalled;
            let kind = error_kind(code, operation, slice.standing.no_space_us > 0);
            let Some(kind) = kind.filter(|_| is_unary && !is_exit) else { continue };
            // etcd also counts the doctor's failed reads, which have their own rows already.
            let own = slice.count_errors(|row| {
                row.who == Etcd::OWN_CLIENT && (row.kind, row.operation) == (kind, operation)
            });
            let count = (count as u64).saturating_sub(own);
            if count > 0 {
                tally.failed += count;
                Failures { kind, text: code.into(), operation, count, ..Failures::default() }
                    .add_to(&mut slice.errors);
            }
        }
        let ranges = operations.entry(Operation::Range).or_default();
        ranges.requests = ranges.requests.saturating_sub(own_reads).max(ranges.failed);
        let renewals =
            self.of_method(self.increase, "grpc_server_msg_received_total", "LeaseKeepAlive");
        operations.entry(Operation::KeepAlive).or_default().requests = renewals;
        if self.current.count("etcd_disk_defrag_inflight") > Some(0) {
            operations.entry(Operation::Defragment).or_default().busy_us = slice.period.length().0;
        }
        operations
    }

    fn of_method(&self, page: &Metrics, name: &str, method: &str) -> u64 {
        let own = page.series(name).filter(|(labels, _)| label(labels, "grpc_method") == method);
        own.map(|(_, count)| count as u64).sum()
    }

    /// Divides the bytes of all clients among the `operations`.
    fn add_bytes(&self, operations: &mut BTreeMap<Operation, Tally>, read_us: u64) {
        let requests =
            |operation| operations.get(&operation).map_or(0, |tally: &Tally| tally.requests);
        let has_more_txns = requests(Operation::Txn) > requests(Operation::Put);
        let writer = if has_more_txns { Operation::Txn } else { Operation::Put };
        let writes = requests(writer);
        let has_ranges = requests(Operation::Range) > 0;
        if writes > 0 {
            let tally = operations.entry(writer).or_default();
            tally.commits = writes.min(self.increase_of("etcd_mvcc_put_total"));
            tally.bytes_written = self.increase_of("etcd_network_client_grpc_received_bytes_total");
        }
        let mut sent = self.increase_of("etcd_network_client_grpc_sent_bytes_total");
        let events = self.increase_of("etcd_debugging_mvcc_events_total");
        if events > 0 {
            let put_bytes = self.increase_of("etcd_debugging_mvcc_total_put_size_in_bytes");
            // Estimate the events' bytes as twice the mean size of a put each, because a Kubernetes
            // watch event carries the old value too.
            let most = 2 * events * put_bytes / self.increase_of("etcd_mvcc_put_total").max(1);
            let tally = operations.entry(Operation::Watch).or_default();
            tally.events = events;
            tally.bytes_returned = if has_ranges { sent.min(most) } else { sent };
            sent -= tally.bytes_returned;
        }
        // Attribute no bytes to range reads while a backup runs, because the metrics cannot tell
        // the backup's bytes from theirs.
        let is_backup = self.of_method(self.increase, "grpc_server_msg_sent_total", "Snapshot") > 0;
        if has_ranges && !is_backup {
            let tally = operations.entry(Operation::Range).or_default();
            tally.bytes_returned = sent;
            tally.read_us = read_us;
        }
    }

    /// The most bytes that a member can have sent in `length_us` only to keep a link open. Only the
    /// sender counts those bytes for the link, and before etcd 3.7 they are as many as those of a
    /// vote.
    fn idle_bytes(&self, length_us: u64) -> u64 {
        const STREAMS: u64 = 2;
        const INTERVAL_US: u64 = 1_666_000;
        const BYTES: u64 = 30;
        let is_old = self.current.is_of_version(&["3.4.", "3.5.", "3.6."]);
        if is_old { STREAMS * length_us.div_ceil(INTERVAL_US) * BYTES } else { 0 }
    }

    fn add_links(&self, slice: &mut Slice, registry: &mut Registry) {
        let length = slice.period.length().0;
        let idle_bytes = self.idle_bytes(length);
        for (rank, link) in &mut slice.links {
            let is_peer = |labels: &str, name: &str, registry: &mut Registry| {
                parse_id(label(labels, name)).is_some_and(|id| registry.rank_of(id) == *rank)
            };
            let mut sum = |page: &Metrics, metric: &str, name: &str| {
                let own = page.series(metric).filter(|(labels, _)| is_peer(labels, name, registry));
                own.map(|(_, value)| value).sum::<f64>()
            };
            let is_active = sum(self.current, ACTIVE_PEERS, "Remote") > 0.0;
            let sent_bytes = sum(self.increase, PEER_BYTES, "To") as u64;
            *link = Link {
                down_us: if is_active { 0 } else { length },
                closes: sum(self.increase, "etcd_network_disconnected_peers_total", "Remote")
                    as u64,
                sent_bytes: sent_bytes.saturating_sub(idle_bytes),
                keep_alive_bytes: sent_bytes.min(idle_bytes),
                received_bytes: sum(self.increase, "etcd_network_peer_received_bytes_total", "From")
                    as u64,
                ..Link::default()
            };
        }
    }
}
