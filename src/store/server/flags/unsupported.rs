//! The flags of etcd that Laconic does not support.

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
    (
        &["max-snapshots", "max-wals", "snapshot-catchup-entries"],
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
        &["logger", "log-", "debug", "enable-log-rotation", "warning-"],
        "Laconic logs text to stderr; see --log-level",
    ),
    (&["grpc-keepalive-"], "clients may ping at any rate, and TCP detects dead ones"),
    (
        &["metrics", "enable-pprof", "enable-distributed-tracing", "distributed-tracing-"],
        "see /metrics, --black-box and --out",
    ),
    (&["auth-token", "auth-token-ttl", "bcrypt-cost"], "Laconic has no users and roles"),
    (
        &["enable-grpc-gateway", "cors", "host-whitelist", "v2-deprecation"],
        "keys are served only over gRPC",
    ),
    (
        &["enable-lease-checkpoint", "enable-lease-checkpoint-persist"],
        "a new leader gives each lease its full time",
    ),
    (&["unsafe-no-fsync"], "Laconic always syncs"),
    (
        &[
            "feature-gates",
            "proxy-",
            "discovery-fallback",
            "self-signed-cert-validity",
            "peer-skip-client-san-verification",
            "unsupported-arch",
            "max-learners",
        ],
        "it has no effect in Laconic",
    ),
];

/// Flags that are refused unless they are switched off, with the alternative.
const REFUSED: &[(&[&str], &str)] = &[
    (&["wal-dir"], "put --data-dir on that disk"),
    (&["discovery", "discovery-"], "use --initial-cluster"),
    (
        &["auto-tls", "peer-auto-tls"],
        "create certificates, and use --cert-file and --peer-cert-file",
    ),
    (&["enable-v2", "enable-v2v3"], "use the v3 API"),
    (&["proxy"], "connect clients to the members"),
    (&["listen-client-http-urls"], "use --listen-metrics-urls"),
    (&["socket-reuse-port"], "use a separate port for each member"),
    (&["tls-max-version"], "use --tls-min-version"),
    (
        &["client-cert-file", "client-key-file", "peer-client-cert-file", "peer-client-key-file"],
        "use one certificate for both directions",
    ),
    (
        &[
            "client-crl-file",
            "peer-crl-file",
            "client-cert-allowed-",
            "peer-cert-allowed-",
            "allowed-",
            "peer-allowed-",
        ],
        "use an authority that signs only the allowed certificates",
    ),
];

fn find(table: &[(&[&str], &'static str)], name: &str) -> Option<&'static str> {
    let matches =
        |known: &&str| *known == name || (known.ends_with('-') && name.starts_with(known));
    table.iter().find(|(names, _)| names.iter().any(matches)).map(|(_, text)| *text)
}

/// Why this flag can be ignored, if it can.
pub fn ignored_because(name: &str) -> Option<&'static str> {
    find(IGNORED, name)
}

/// What to do instead of this flag, if it is refused.
pub fn alternative(name: &str) -> Option<&'static str> {
    find(REFUSED, name)
}
