//! The flags of etcd 3.4 to 3.7 that Laconic does not support.

/// Flags that are safe to ignore, with the reason. A name that ends with `-` is a prefix.
const IGNORED: &[(&[&str], &str)] = &[
    (
        &[
            "backend-",
            "bootstrap-defrag-threshold-megabytes",
            "compaction-",
            "memory-mlock",
            "stop-grpc-service-on-defrag",
            "txn-mode-write-with-shared-buffer",
        ],
        "Laconic has no database file",
    ),
    (&["wal-dir"], "the log stays in --data-dir, so put that on the fast disk"),
    (
        &["max-snapshots", "max-wals", "snapshot-catchup-entries", "snapshot-catch-up-entries"],
        "Laconic keeps only what it needs",
    ),
    (
        &["initial-corrupt-check", "corrupt-check-time", "compact-hash-check-"],
        "members compare their states with every write",
    ),
    (
        &[
            "pre-vote",
            "strict-reconfig-check",
            "initial-election-tick-advance",
            "socket-reuse-address",
        ],
        "this is always on",
    ),
    (
        &["log-output", "log-package-levels", "debug", "warning-"],
        "see --log-level and --log-outputs",
    ),
    (
        &["enable-log-rotation", "log-rotation-config-json"],
        "rotate the file with logrotate's copytruncate",
    ),
    (&["grpc-keepalive-"], "clients may ping at any rate, and TCP detects dead ones"),
    (&["raft-read-timeout", "raft-write-timeout"], "members replace a silent connection"),
    (&["metrics", "enable-pprof"], "see /metrics, --black-box and --out"),
    (&["enable-v2", "enable-v2v3", "v2-deprecation"], "Laconic serves only the v3 API"),
    (&["client-cert-file", "client-key-file"], "the JSON gateway opens no connection"),
    (
        &["enable-lease-checkpoint", "enable-lease-checkpoint-persist"],
        "a new leader gives each lease its full time",
    ),
    (&["unsafe-no-fsync"], "Laconic always syncs"),
    (
        &[
            "feature-gates",
            "proxy-",
            "discovery-",
            "downgrade-check-time",
            "next-cluster-version-compatible",
            "self-signed-cert-validity",
            "set-member-localaddr",
            "unsupported-arch",
            "max-learners",
            "wait-cluster-ready-timeout",
        ],
        "it has no effect in Laconic",
    ),
    (
        &[
            "cluster-active-size",
            "cluster-remove-delay",
            "cluster-sync-interval",
            "config",
            "force",
            "max-result-buffer",
            "max-retry-attempts",
            "peer-election-timeout",
            "peer-heartbeat-interval",
            "retry-interval",
            "snapshot",
            "v",
            "vv",
        ],
        "etcd ignores it too",
    ),
];

/// Flags that are refused unless they are switched off, with the alternative. If they were ignored,
/// each member would found a cluster of its own.
const REFUSED: &[(&[&str], &str)] = &[
    (
        &["discovery", "discovery-srv", "discovery-endpoints", "discovery-token"],
        "use --initial-cluster",
    ),
    (&["proxy"], "connect clients to the members"),
];

fn find(table: &[(&[&str], &'static str)], name: &str) -> Option<&'static str> {
    let matches =
        |known: &&str| *known == name || (known.ends_with('-') && name.starts_with(known));
    table.iter().find(|(names, _)| names.iter().any(matches)).map(|(_, text)| *text)
}

/// Why this flag can be ignored, if it can and is not refused.
pub fn ignored_because(name: &str) -> Option<&'static str> {
    find(IGNORED, name)
}

/// The alternative to this flag, if the flag is refused.
pub fn alternative(name: &str) -> Option<&'static str> {
    find(REFUSED, name)
}
