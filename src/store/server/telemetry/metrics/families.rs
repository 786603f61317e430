//! The server's own families of metrics. Most have etcd's names and types, so that its dashboards
//! and alerts work. That is why some gauges end in `_total`, and some counters do not.

use laconic_instruments::metrics::family::{Family, FamilyKind, Occurs};

/// The upper bounds of the buckets of every histogram, in seconds. Each doubles the one before.
const SECONDS: [f64; 17] = [
    0.000_125, 0.000_25, 0.000_5, 0.001, 0.002, 0.004, 0.008, 0.016, 0.032, 0.064, 0.128, 0.256,
    0.512, 1.024, 2.048, 4.096, 8.192,
];

type Text = &'static str;

const fn counter(name: Text, labels: &'static [Text], help: Text) -> Family {
    let kind = FamilyKind::Counter;
    Family { name, kind, unit: "", help, labels, buckets: &[], occurs: Occurs::InProcess }
}

const fn gauge(name: Text, labels: &'static [Text], help: Text) -> Family {
    Family { kind: FamilyKind::Gauge, ..counter(name, labels, help) }
}

const fn histogram(name: Text, labels: &'static [Text], help: Text) -> Family {
    let kind = FamilyKind::Histogram;
    Family { kind, unit: "seconds", buckets: &SECONDS, ..counter(name, labels, help) }
}

pub const REQUESTS: Family = counter(
    "laconic_consensus_requests_total",
    &["operation", "at"],
    "Requests that needed consensus, by the role of this member.",
);
pub const SYNCS: Family =
    counter("laconic_syncs_total", &["cause"], "Writes that were synced to disk, by cause.");
pub const REPAIRS: Family =
    counter("laconic_repairs_total", &["kind"], "Repairs of this member's data, by kind.");
pub const FOLDER_BYTES: Family =
    gauge("laconic_folder_bytes", &[], "The size of the files that this member needs.");
pub const LAST_BACKUP: Family = gauge(
    "laconic_last_backup_timestamp_seconds",
    &[],
    "When this member last sent a whole backup; 0 if it remembers none.",
);
pub const ALARM: Family = gauge("laconic_alarm", &["alarm"], "Whether this alarm is raised.");
pub const REJECTED: Family = counter(
    "laconic_connections_rejected_total",
    &["reason"],
    "Connections that were rejected, by reason.",
);

// The registry has a family of this name too, with other labels. A scrape lists them as one.
pub const CLIENT_REQUESTS: Family =
    counter("laconic_client_requests_total", &["client"], "Requests of a busy client.");
pub const CLIENT_COMMITS: Family =
    counter("laconic_client_commits_total", &["client"], "Commits of a busy client.");
pub const CLIENT_EVENTS: Family = counter(
    "laconic_client_watch_events_total",
    &["client"],
    "Watch events sent to a busy client.",
);
pub const PREFIX_REQUESTS: Family =
    counter("laconic_prefix_requests_total", &["prefix"], "Requests under a busy key prefix.");
pub const PREFIX_COMMITS: Family =
    counter("laconic_prefix_commits_total", &["prefix"], "Commits under a busy key prefix.");
pub const PREFIX_EVENTS: Family = counter(
    "laconic_prefix_watch_events_total",
    &["prefix"],
    "Watch events under a busy key prefix.",
);

pub const CALLS_STARTED: Family = counter(
    "grpc_server_started_total",
    &["grpc_type", "grpc_service", "grpc_method"],
    "Calls that have begun.",
);
pub const CALLS_HANDLED: Family = counter(
    "grpc_server_handled_total",
    &["grpc_type", "grpc_service", "grpc_method", "grpc_code"],
    "Calls that have ended, by their status.",
);
pub const CALL_SECONDS: Family = histogram(
    "grpc_server_handling_seconds",
    &["grpc_type", "grpc_service", "grpc_method"],
    "How long calls took.",
);

pub const SERVER_VERSION: Family =
    gauge("etcd_server_version", &["server_version"], "The etcd version that this member reports.");
pub const CLUSTER_VERSION: Family = gauge(
    "etcd_cluster_version",
    &["cluster_version"],
    "The etcd version that the cluster reports.",
);
pub const SERVER_ID: Family = gauge("etcd_server_id", &["server_id"], "This member's ID.");
pub const HAS_LEADER: Family =
    gauge("etcd_server_has_leader", &[], "Whether this member knows a leader.");
pub const IS_LEADER: Family = gauge("etcd_server_is_leader", &[], "Whether this member leads.");
pub const IS_LEARNER: Family =
    gauge("etcd_server_is_learner", &[], "Whether this member has no vote.");
pub const LEADER_CHANGES: Family =
    counter("etcd_server_leader_changes_seen_total", &[], "New leaders that this member has seen.");
pub const COMMITTED: Family =
    gauge("etcd_server_proposals_committed_total", &[], "The commit index.");
pub const APPLIED: Family = gauge("etcd_server_proposals_applied_total", &[], "The applied index.");
pub const PENDING: Family =
    gauge("etcd_server_proposals_pending", &[], "Writes that wait for their result.");
pub const FAILED_WRITES: Family = counter(
    "etcd_server_proposals_failed_total",
    &[],
    "Writes that timed out, were refused under load or lost their client.",
);
pub const QUOTA: Family = gauge("etcd_server_quota_backend_bytes", &[], "The quota.");
pub const PROMOTIONS: Family =
    counter("etcd_server_learner_promote_successes", &[], "Learners promoted through this member.");
pub const HEALTHY: Family =
    counter("etcd_server_health_success", &[], "Requests for /health that passed.");
pub const UNHEALTHY: Family =
    counter("etcd_server_health_failures", &[], "Requests for /health that failed.");
pub const CHECK_PASSED: Family = gauge(
    "etcd_server_healthcheck",
    &["type", "name"],
    "Whether this check passed when it last ran.",
);
pub const CHECKS: Family = counter(
    "etcd_server_healthchecks_total",
    &["type", "name", "status"],
    "Runs of each check, by result.",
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

pub const SIZE: Family =
    gauge("etcd_mvcc_db_total_size_in_bytes", &[], "The size that the quota limits.");
pub const SIZE_IN_USE: Family = gauge(
    "etcd_mvcc_db_total_size_in_use_in_bytes",
    &[],
    "The size of keys and history. It equals the total size.",
);
pub const RANGES: Family = counter("etcd_mvcc_range_total", &[], "Ranges served by this member.");
pub const PUTS: Family = counter("etcd_mvcc_put_total", &[], "Puts served by this member.");
pub const DELETIONS: Family =
    counter("etcd_mvcc_delete_total", &[], "Deletions served by this member.");
pub const TRANSACTIONS: Family =
    counter("etcd_mvcc_txn_total", &[], "Transactions served by this member.");
pub const PUT_BYTES: Family = gauge(
    "etcd_debugging_mvcc_total_put_size_in_bytes",
    &[],
    "Bytes of keys and values that clients asked to put.",
);
pub const KEYS: Family = gauge("etcd_debugging_mvcc_keys_total", &[], "Current keys.");
pub const REVISION: Family =
    gauge("etcd_debugging_mvcc_current_revision", &[], "The current revision.");
pub const COMPACTED: Family =
    gauge("etcd_debugging_mvcc_compact_revision", &[], "The revision of the last compaction.");
pub const WATCHERS: Family = gauge("etcd_debugging_mvcc_watcher_total", &[], "Open watchers.");
pub const SLOW_WATCHERS: Family =
    gauge("etcd_debugging_mvcc_slow_watcher_total", &[], "Watchers whose events are late.");
pub const WATCH_STREAMS: Family =
    gauge("etcd_debugging_mvcc_watch_stream_total", &[], "Open watch streams.");
pub const EVENTS: Family =
    counter("etcd_debugging_mvcc_events_total", &[], "Events sent to watchers.");
pub const GRANTS: Family =
    counter("etcd_debugging_lease_granted_total", &[], "Leases granted through this member.");
pub const REVOCATIONS: Family =
    counter("etcd_debugging_lease_revoked_total", &[], "Leases revoked through this member.");
pub const RENEWALS: Family =
    counter("etcd_debugging_lease_renewed_total", &[], "Renewals that this member received.");
pub const AUTH_REVISION: Family =
    gauge("etcd_debugging_auth_revision", &[], "The revision of the users and roles.");

pub const CLIENT_BYTES_SENT: Family =
    counter("etcd_network_client_grpc_sent_bytes_total", &[], "Bytes of responses.");
pub const CLIENT_BYTES_RECEIVED: Family =
    counter("etcd_network_client_grpc_received_bytes_total", &[], "Bytes of requests.");
pub const PEER_BYTES_SENT: Family =
    counter("etcd_network_peer_sent_bytes_total", &["To"], "Bytes sent to a member.");
pub const PEER_BYTES_RECEIVED: Family =
    counter("etcd_network_peer_received_bytes_total", &["From"], "Bytes received from a member.");
pub const PEER_FAILURES: Family = counter(
    "etcd_network_peer_sent_failures_total",
    &["To"],
    "Failed attempts to connect to a member.",
);
pub const ROUND_TRIP_SECONDS: Family =
    histogram("etcd_network_peer_round_trip_time_seconds", &["To"], "Round trips to a member.");
pub const KNOWN_PEERS: Family = gauge(
    "etcd_network_known_peers",
    &["Local", "Remote"],
    "Whether that member is in the cluster.",
);
pub const ACTIVE_PEERS: Family = gauge(
    "etcd_network_active_peers",
    &["Local", "Remote"],
    "Whether this member is connected to that one.",
);
pub const MAX_FILES: Family = gauge("process_max_fds", &[], "The limit on open files.");
