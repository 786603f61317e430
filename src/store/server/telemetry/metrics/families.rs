//! The server's own families of metrics. Most have etcd's names and types, so that its dashboards
//! and alerts work. That is why some gauges end in `_total`, and some counters do not.

use laconic_instruments::metrics::family::{Family, FamilyKind, Occurs};
use metrics::{describe_counter, describe_gauge};

pub const BUDGET_LIMIT: &str = "laconic_budget_limit";
pub const BUDGET_SMALLEST: &str = "laconic_budget_smallest_limit";
pub const BATCH_WAIT: &str = "laconic_budget_batch_wait_seconds";
pub const BUDGET_DECISIONS: &str = "laconic_budget_decisions_total";
pub const SPARE_MESSAGES: &str = "laconic_spare_messages_total";
pub const PLACEMENTS: &str = "laconic_leader_placements_total";
pub const SPANS_EXPORTED: &str = "laconic_spans_exported_total";
pub const REQUESTS: &str = "laconic_consensus_requests_total";
pub const SYNCS: &str = "laconic_syncs_total";
pub const REPAIRS: &str = "laconic_repairs_total";
pub const FOLDER_BYTES: &str = "laconic_folder_bytes";
pub const LAST_BACKUP: &str = "laconic_last_backup_timestamp_seconds";
pub const ALARM: &str = "laconic_alarm";
pub const VOTERS: &str = "laconic_voters";
pub const REJECTED: &str = "laconic_connections_rejected_total";
pub const CALLS_STARTED: &str = "grpc_server_started_total";
pub const CALLS_HANDLED: &str = "grpc_server_handled_total";
pub const SERVER_VERSION: &str = "etcd_server_version";
pub const CLUSTER_VERSION: &str = "etcd_cluster_version";
pub const SERVER_ID: &str = "etcd_server_id";
pub const HAS_LEADER: &str = "etcd_server_has_leader";
pub const IS_LEADER: &str = "etcd_server_is_leader";
pub const IS_LEARNER: &str = "etcd_server_is_learner";
pub const LEADER_CHANGES: &str = "etcd_server_leader_changes_seen_total";
pub const COMMITTED: &str = "etcd_server_proposals_committed_total";
pub const APPLIED: &str = "etcd_server_proposals_applied_total";
pub const PENDING: &str = "etcd_server_proposals_pending";
pub const FAILED_WRITES: &str = "etcd_server_proposals_failed_total";
pub const QUOTA: &str = "etcd_server_quota_backend_bytes";
pub const PROMOTIONS: &str = "etcd_server_learner_promote_successes";
pub const HEALTHY: &str = "etcd_server_health_success";
pub const UNHEALTHY: &str = "etcd_server_health_failures";
pub const CHECK_PASSED: &str = "etcd_server_healthcheck";
pub const CHECKS: &str = "etcd_server_healthchecks_total";
pub const SIZE: &str = "etcd_mvcc_db_total_size_in_bytes";
pub const SIZE_IN_USE: &str = "etcd_mvcc_db_total_size_in_use_in_bytes";
pub const RANGES: &str = "etcd_mvcc_range_total";
pub const PUTS: &str = "etcd_mvcc_put_total";
pub const DELETIONS: &str = "etcd_mvcc_delete_total";
pub const TRANSACTIONS: &str = "etcd_mvcc_txn_total";
pub const PUT_BYTES: &str = "etcd_debugging_mvcc_total_put_size_in_bytes";
pub const KEYS: &str = "etcd_debugging_mvcc_keys_total";
pub const REVISION: &str = "etcd_debugging_mvcc_current_revision";
pub const COMPACTED: &str = "etcd_debugging_mvcc_compact_revision";
pub const WATCHERS: &str = "etcd_debugging_mvcc_watcher_total";
pub const SLOW_WATCHERS: &str = "etcd_debugging_mvcc_slow_watcher_total";
pub const WATCH_STREAMS: &str = "etcd_debugging_mvcc_watch_stream_total";
pub const EVENTS: &str = "etcd_debugging_mvcc_events_total";
pub const GRANTS: &str = "etcd_debugging_lease_granted_total";
pub const REVOCATIONS: &str = "etcd_debugging_lease_revoked_total";
pub const RENEWALS: &str = "etcd_debugging_lease_renewed_total";
pub const AUTH_REVISION: &str = "etcd_debugging_auth_revision";
pub const CLIENT_BYTES_SENT: &str = "etcd_network_client_grpc_sent_bytes_total";
pub const CLIENT_BYTES_RECEIVED: &str = "etcd_network_client_grpc_received_bytes_total";
pub const PEER_BYTES_SENT: &str = "etcd_network_peer_sent_bytes_total";
pub const PEER_BYTES_RECEIVED: &str = "etcd_network_peer_received_bytes_total";
pub const PEER_FAILURES: &str = "etcd_network_peer_sent_failures_total";
pub const KNOWN_PEERS: &str = "etcd_network_known_peers";
pub const ACTIVE_PEERS: &str = "etcd_network_active_peers";
pub const MAX_FILES: &str = "process_max_fds";

/// The requests, commits and watch events of the busiest names. No recorder keeps these.
pub const OF_CLIENTS: [&str; 3] = [
    "laconic_requests_by_client_total",
    "laconic_client_commits_total",
    "laconic_client_watch_events_total",
];
pub const WAITING: &str = "laconic_admission_waiting_requests";
pub const LIMIT_BYTES: &str = "laconic_limit_used_bytes";
pub const LIMIT_MAX_BYTES: &str = "laconic_limit_max_bytes";
pub const LIMIT_WRITES: &str = "laconic_limit_writes_total";
pub const LIMIT_MAX_WRITES: &str = "laconic_limit_max_writes_per_second";
pub const LIMIT_REFUSALS: &str = "laconic_limit_refusals_total";
pub const OF_PREFIXES: [&str; 3] = [
    "laconic_prefix_requests_total",
    "laconic_prefix_commits_total",
    "laconic_prefix_watch_events_total",
];

/// Gives the global recorder the help text of each counter and gauge.
pub fn describe() {
    describe_gauge!(BUDGET_LIMIT, "What the cluster may spend, by limit.");
    describe_gauge!(
        BUDGET_SMALLEST,
        "At the leader, the smallest limit that could be met; 0 if the stated one can."
    );
    describe_gauge!(BATCH_WAIT, "How long this leader lets writes wait for the budget.");
    describe_counter!(
        BUDGET_DECISIONS,
        "Decisions of the controller, by the limit that they follow."
    );
    describe_counter!(SPARE_MESSAGES, "Messages to and from spare followers, after late answers.");
    describe_counter!(PLACEMENTS, "Transfers that this leader has begun for faster commits.");
    describe_counter!(SPANS_EXPORTED, "Spans for the collector, by outcome.");
    describe_counter!(REQUESTS, "Requests that needed consensus, by the role of this member.");
    describe_counter!(SYNCS, "Writes that were synced to disk, by cause.");
    describe_counter!(REPAIRS, "Repairs of this member's data, by kind.");
    describe_gauge!(FOLDER_BYTES, "The size of the files that this member needs.");
    describe_gauge!(
        LAST_BACKUP,
        "When this member last sent a whole backup; 0 if it remembers none."
    );
    describe_gauge!(ALARM, "Whether this alarm is raised.");
    describe_gauge!(VOTERS, "Members that have a vote, which learners do not.");
    describe_counter!(REJECTED, "Connections that were rejected, by reason.");
    describe_counter!(LIMIT_REFUSALS, "Calls that the limit of a prefix has refused.");
    describe_those_of_etcd();
}

fn describe_those_of_etcd() {
    describe_counter!(CALLS_STARTED, "Calls that have begun.");
    describe_counter!(CALLS_HANDLED, "Calls that have ended, by their status.");
    describe_gauge!(WAITING, "The requests that wait for their turn under overload.");
    describe_gauge!(SERVER_VERSION, "The etcd version that this member reports.");
    describe_gauge!(CLUSTER_VERSION, "The etcd version that the cluster reports.");
    describe_gauge!(SERVER_ID, "This member's ID.");
    describe_gauge!(HAS_LEADER, "Whether this member knows a leader.");
    describe_gauge!(IS_LEADER, "Whether this member leads.");
    describe_gauge!(IS_LEARNER, "Whether this member has no vote.");
    describe_counter!(LEADER_CHANGES, "New leaders that this member has seen.");
    describe_gauge!(COMMITTED, "The commit index.");
    describe_gauge!(APPLIED, "The applied index.");
    describe_gauge!(PENDING, "Writes that wait for their result.");
    describe_counter!(
        FAILED_WRITES,
        "Writes that timed out, were refused under load or lost their client."
    );
    describe_gauge!(QUOTA, "The quota.");
    describe_counter!(PROMOTIONS, "Learners promoted through this member.");
    describe_counter!(HEALTHY, "Requests for /health that passed.");
    describe_counter!(UNHEALTHY, "Requests for /health that failed.");
    describe_gauge!(CHECK_PASSED, "Whether this check passed when it last ran.");
    describe_counter!(CHECKS, "Runs of each check, by result.");
    describe_gauge!(SIZE, "The size that the quota limits.");
    describe_gauge!(SIZE_IN_USE, "The size of keys and history. It equals the total size.");
    describe_counter!(RANGES, "Ranges served by this member.");
    describe_counter!(PUTS, "Puts served by this member.");
    describe_counter!(DELETIONS, "Deletions served by this member.");
    describe_counter!(TRANSACTIONS, "Transactions served by this member.");
    describe_gauge!(PUT_BYTES, "Bytes of keys and values that clients asked to put.");
    describe_gauge!(KEYS, "Current keys.");
    describe_gauge!(REVISION, "The current revision.");
    describe_gauge!(COMPACTED, "The revision of the last compaction.");
    describe_gauge!(WATCHERS, "Open watchers.");
    describe_gauge!(SLOW_WATCHERS, "Watchers whose events are late.");
    describe_gauge!(WATCH_STREAMS, "Open watch streams.");
    describe_counter!(EVENTS, "Events sent to watchers.");
    describe_counter!(GRANTS, "Leases granted through this member.");
    describe_counter!(REVOCATIONS, "Leases revoked through this member.");
    describe_counter!(RENEWALS, "Renewals that this member received.");
    describe_gauge!(AUTH_REVISION, "The revision of the users and roles.");
    describe_counter!(CLIENT_BYTES_SENT, "Bytes of responses.");
    describe_counter!(CLIENT_BYTES_RECEIVED, "Bytes of requests.");
    describe_counter!(PEER_BYTES_SENT, "Bytes sent to a member.");
    describe_counter!(PEER_BYTES_RECEIVED, "Bytes received from a member.");
    describe_counter!(PEER_FAILURES, "Failed attempts to connect to a member.");
    describe_gauge!(KNOWN_PEERS, "Whether that member is in the cluster.");
    describe_gauge!(ACTIVE_PEERS, "Whether this member is connected to that one.");
    describe_gauge!(MAX_FILES, "The limit on open files.");
}

/// The upper bounds of the buckets of every histogram, in seconds. Each doubles the one before.
const SECONDS: [f64; 17] = [
    0.000_125, 0.000_25, 0.000_5, 0.001, 0.002, 0.004, 0.008, 0.016, 0.032, 0.064, 0.128, 0.256,
    0.512, 1.024, 2.048, 4.096, 8.192,
];

type Text = &'static str;

const fn histogram(name: Text, labels: &'static [Text], help: Text) -> Family {
    let kind = FamilyKind::Histogram;
    Family {
        name,
        kind,
        unit: "seconds",
        help,
        labels,
        buckets: &SECONDS,
        occurs: Occurs::InProcess,
    }
}

pub const CALL_SECONDS: Family = histogram(
    "grpc_server_handling_seconds",
    &["grpc_type", "grpc_service", "grpc_method"],
    "How long calls took.",
);
pub const SYNC_SECONDS: Family = histogram(
    "etcd_disk_wal_fsync_duration_seconds",
    &[],
    "How long synced writes to the log took.",
);
pub const APPLY_SECONDS: Family = histogram(
    "etcd_disk_backend_commit_duration_seconds",
    &[],
    "How long it took to apply a batch of entries.",
);
pub const ROUND_TRIP_SECONDS: Family =
    histogram("etcd_network_peer_round_trip_time_seconds", &["To"], "Round trips to a member.");
