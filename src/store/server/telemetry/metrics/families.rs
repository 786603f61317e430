//! The server's own families of metrics. Most have etcd's names and types, so that its dashboards
//! and alerts work. That is why some gauges end in `_total`, and some counters do not.

use laconic_instruments::families;
use laconic_instruments::metrics::family::{Family, FamilyKind, Occurs};
use metrics::{describe_counter, describe_gauge};

/// The upper bounds of the buckets of every histogram, in seconds. Each doubles the one before.
const LATENCY_BUCKETS: [f64; 17] = [
    0.000_125, 0.000_25, 0.000_5, 0.001, 0.002, 0.004, 0.008, 0.016, 0.032, 0.064, 0.128, 0.256,
    0.512, 1.024, 2.048, 4.096, 8.192,
];

// A row has the type, the name, [the unit], {the labels}, when it occurs, the buckets and the help.
// It occurs `InProcess` unless it needs a budget, and only a histogram has buckets.
families! {
    /// The families that only `laconic serve` has.
    SERVER_FAMILIES;
    WAITING: Gauge "laconic_admission_waiting_requests" [""] {"gate"}
        InProcess &[], "The requests that wait for their turn under overload.";
    ALARM: Gauge "laconic_alarm" [""] {"alarm"}
        InProcess &[], "Whether this alarm is raised.";
    BATCH_WAIT: Gauge "laconic_budget_batch_wait_seconds" ["seconds"] {}
        InProcess &[], "How long this leader lets writes wait for the budget.";
    BUDGET_DECISIONS: Counter "laconic_budget_decisions_total" [""] {"limit"}
        WithBudget &[], "Decisions of the controller, by the limit that they follow.";
    BUDGET_LIMIT: Gauge "laconic_budget_limit" [""] {"limit"}
        WithBudget &[], "What the cluster may spend, by limit.";
    BUDGET_SMALLEST: Gauge "laconic_budget_smallest_limit" [""] {"limit"}
        WithBudget &[], "At the leader, the smallest reachable limit; 0 if the stated one can.";
    CLIENT_COMMITS: Counter "laconic_client_commits_total" [""] {"client"}
        InProcess &[], "Commits of a busy client.";
    CLIENT_EVENTS: Counter "laconic_client_watch_events_total" [""] {"client"}
        InProcess &[], "Watch events of a busy client.";
    REJECTED: Counter "laconic_connections_rejected_total" [""] {"reason"}
        InProcess &[], "Connections that were rejected, by reason.";
    REQUESTS: Counter "laconic_consensus_requests_total" [""] {"operation", "at"}
        InProcess &[], "Requests that needed consensus, by the role of this member.";
    FOLDER_BYTES: Gauge "laconic_folder_bytes" ["bytes"] {}
        InProcess &[], "The size of the files that this member needs.";
    LAST_BACKUP: Gauge "laconic_last_backup_timestamp_seconds" ["seconds"] {}
        InProcess &[], "When this member last sent a whole backup; 0 if it remembers none.";
    PLACEMENTS: Counter "laconic_leader_placements_total" [""] {}
        InProcess &[], "Transfers that this leader has begun for faster requests.";
    LIMIT_MAX_BYTES: Gauge "laconic_limit_max_bytes" ["bytes"] {"prefix"}
        InProcess &[], "What a limited prefix may hold, or 0.";
    LIMIT_MAX_WRITES: Gauge "laconic_limit_max_writes_per_second" [""] {"prefix"}
        InProcess &[], "The highest rate of writes to a limited prefix, or 0.";
    LIMIT_REFUSALS: Counter "laconic_limit_refusals_total" [""] {}
        InProcess &[], "Calls that the limit of a prefix has refused.";
    LIMIT_BYTES: Gauge "laconic_limit_used_bytes" ["bytes"] {"prefix"}
        InProcess &[], "What a limited prefix holds.";
    LIMIT_WRITES: Counter "laconic_limit_writes_total" [""] {"prefix"}
        InProcess &[], "The writes of a limited prefix.";
    PREFIX_COMMITS: Counter "laconic_prefix_commits_total" [""] {"prefix"}
        InProcess &[], "Commits of a busy prefix.";
    PREFIX_REQUESTS: Counter "laconic_prefix_requests_total" [""] {"prefix"}
        InProcess &[], "Requests of a busy prefix.";
    PREFIX_EVENTS: Counter "laconic_prefix_watch_events_total" [""] {"prefix"}
        InProcess &[], "Watch events of a busy prefix.";
    REPAIRS: Counter "laconic_repairs_total" [""] {"kind"}
        InProcess &[], "Repairs of this member's data, by kind.";
    CLIENT_REQUESTS: Counter "laconic_requests_by_client_total" [""] {"client"}
        InProcess &[], "Requests of a busy client.";
    SPANS_EXPORTED: Counter "laconic_spans_exported_total" [""] {"outcome"}
        InProcess &[], "Spans for the collector, by outcome.";
    SPARE_MESSAGES: Counter "laconic_spare_messages_total" [""] {}
        InProcess &[], "Messages to and from spare followers, after late answers.";
    SYNCS: Counter "laconic_syncs_total" [""] {"cause"}
        InProcess &[], "Writes that were synced to disk, by cause.";
    VOTERS: Gauge "laconic_voters" [""] {}
        InProcess &[], "Members that have a vote, which learners do not.";
    CLUSTER_VERSION: Gauge "etcd_cluster_version" [""] {"cluster_version"}
        InProcess &[], "The etcd version that the cluster reports.";
    AUTH_REVISION: Gauge "etcd_debugging_auth_revision" [""] {}
        InProcess &[], "The revision of the users and roles.";
    GRANTS: Counter "etcd_debugging_lease_granted_total" [""] {}
        InProcess &[], "Leases granted through this member.";
    RENEWALS: Counter "etcd_debugging_lease_renewed_total" [""] {}
        InProcess &[], "Renewals that this member received.";
    REVOCATIONS: Counter "etcd_debugging_lease_revoked_total" [""] {}
        InProcess &[], "Leases revoked through this member.";
    COMPACTED: Gauge "etcd_debugging_mvcc_compact_revision" [""] {}
        InProcess &[], "The revision of the last compaction.";
    REVISION: Gauge "etcd_debugging_mvcc_current_revision" [""] {}
        InProcess &[], "The current revision.";
    EVENTS: Counter "etcd_debugging_mvcc_events_total" [""] {}
        InProcess &[], "Events sent to watchers.";
    KEYS: Gauge "etcd_debugging_mvcc_keys_total" [""] {}
        InProcess &[], "Current keys.";
    SLOW_WATCHERS: Gauge "etcd_debugging_mvcc_slow_watcher_total" [""] {}
        InProcess &[], "Watchers whose events are late.";
    PUT_BYTES: Gauge "etcd_debugging_mvcc_total_put_size_in_bytes" ["bytes"] {}
        InProcess &[], "Bytes of keys and values that clients asked to put.";
    WATCH_STREAMS: Gauge "etcd_debugging_mvcc_watch_stream_total" [""] {}
        InProcess &[], "Open watch streams.";
    WATCHERS: Gauge "etcd_debugging_mvcc_watcher_total" [""] {}
        InProcess &[], "Open watchers.";
    APPLY_SECONDS: Histogram "etcd_disk_backend_commit_duration_seconds" ["seconds"] {}
        InProcess &LATENCY_BUCKETS, "How long it took to apply a batch of entries.";
    SYNC_SECONDS: Histogram "etcd_disk_wal_fsync_duration_seconds" ["seconds"] {}
        InProcess &LATENCY_BUCKETS, "How long synced writes to the log took.";
    SIZE: Gauge "etcd_mvcc_db_total_size_in_bytes" ["bytes"] {}
        InProcess &[], "The size that the quota limits.";
    SIZE_IN_USE: Gauge "etcd_mvcc_db_total_size_in_use_in_bytes" ["bytes"] {}
        InProcess &[], "The size of keys and history. It equals the total size.";
    DELETIONS: Counter "etcd_mvcc_delete_total" [""] {}
        InProcess &[], "Deletions served by this member.";
    PUTS: Counter "etcd_mvcc_put_total" [""] {}
        InProcess &[], "Puts served by this member.";
    RANGES: Counter "etcd_mvcc_range_total" [""] {}
        InProcess &[], "Ranges served by this member.";
    TRANSACTIONS: Counter "etcd_mvcc_txn_total" [""] {}
        InProcess &[], "Transactions served by this member.";
    ACTIVE_PEERS: Gauge "etcd_network_active_peers" [""] {"Local", "Remote"}
        InProcess &[], "Whether this member is connected to that one.";
    CLIENT_BYTES_RECEIVED: Counter "etcd_network_client_grpc_received_bytes_total" ["bytes"] {}
        InProcess &[], "Bytes of requests.";
    CLIENT_BYTES_SENT: Counter "etcd_network_client_grpc_sent_bytes_total" ["bytes"] {}
        InProcess &[], "Bytes of responses.";
    KNOWN_PEERS: Gauge "etcd_network_known_peers" [""] {"Local", "Remote"}
        InProcess &[], "Whether that member is in the cluster.";
    PEER_BYTES_RECEIVED: Counter "etcd_network_peer_received_bytes_total" ["bytes"] {"From"}
        InProcess &[], "Bytes received from a member.";
    ROUND_TRIP_SECONDS: Histogram "etcd_network_peer_round_trip_time_seconds" ["seconds"] {"To"}
        InProcess &LATENCY_BUCKETS, "Round trips to a member.";
    PEER_BYTES_SENT: Counter "etcd_network_peer_sent_bytes_total" ["bytes"] {"To"}
        InProcess &[], "Bytes sent to a member.";
    PEER_FAILURES: Counter "etcd_network_peer_sent_failures_total" [""] {"To"}
        InProcess &[], "Failed attempts to connect to a member.";
    HAS_LEADER: Gauge "etcd_server_has_leader" [""] {}
        InProcess &[], "Whether this member knows a leader.";
    UNHEALTHY: Counter "etcd_server_health_failures" [""] {}
        InProcess &[], "Requests for /health that failed.";
    HEALTHY: Counter "etcd_server_health_success" [""] {}
        InProcess &[], "Requests for /health that passed.";
    CHECK_PASSED: Gauge "etcd_server_healthcheck" [""] {"type", "name"}
        InProcess &[], "Whether this check passed when it last ran.";
    CHECKS: Counter "etcd_server_healthchecks_total" [""] {"type", "name", "status"}
        InProcess &[], "Runs of each check, by result.";
    SERVER_ID: Gauge "etcd_server_id" [""] {"server_id"}
        InProcess &[], "This member's ID.";
    IS_LEADER: Gauge "etcd_server_is_leader" [""] {}
        InProcess &[], "Whether this member leads.";
    IS_LEARNER: Gauge "etcd_server_is_learner" [""] {}
        InProcess &[], "Whether this member has no vote.";
    LEADER_CHANGES: Counter "etcd_server_leader_changes_seen_total" [""] {}
        InProcess &[], "New leaders that this member has seen.";
    PROMOTIONS: Counter "etcd_server_learner_promote_successes" [""] {}
        InProcess &[], "Learners promoted through this member.";
    APPLIED: Gauge "etcd_server_proposals_applied_total" [""] {}
        InProcess &[], "The applied index.";
    COMMITTED: Gauge "etcd_server_proposals_committed_total" [""] {}
        InProcess &[], "The commit index.";
    FAILED_WRITES: Counter "etcd_server_proposals_failed_total" [""] {}
        InProcess &[], "Writes that timed out, were refused under load or lost their client.";
    PENDING: Gauge "etcd_server_proposals_pending" [""] {}
        InProcess &[], "Writes that wait for their result.";
    QUOTA: Gauge "etcd_server_quota_backend_bytes" ["bytes"] {}
        InProcess &[], "The quota.";
    SERVER_VERSION: Gauge "etcd_server_version" [""] {"server_version"}
        InProcess &[], "The etcd version that this member reports.";
    CALLS_HANDLED: Counter "grpc_server_handled_total" [""]
        {"grpc_type", "grpc_service", "grpc_method", "grpc_code"}
        InProcess &[], "Calls that have ended, by their status.";
    CALL_SECONDS: Histogram "grpc_server_handling_seconds" ["seconds"]
        {"grpc_type", "grpc_service", "grpc_method"}
        InProcess &LATENCY_BUCKETS, "How long calls took.";
    CALLS_STARTED: Counter "grpc_server_started_total" [""]
        {"grpc_type", "grpc_service", "grpc_method"}
        InProcess &[], "Calls that have begun.";
    MAX_FILES: Gauge "process_max_fds" [""] {}
        InProcess &[], "The limit on open files.";
}

/// Gives the global recorder the help text of each counter and gauge.
pub fn describe() {
    for &Family { name, kind, help, .. } in SERVER_FAMILIES {
        match kind {
            FamilyKind::Counter => describe_counter!(name, help),
            FamilyKind::Gauge => describe_gauge!(name, help),
            // A histogram is not in the recorder, and carries its own family.
            FamilyKind::Histogram => {}
        }
    }
}
