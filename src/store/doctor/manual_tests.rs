//! Generates the manual's table of troubles. `UPDATE_EXPECT=1` writes it.

use std::fs;

use expect_test::expect_file;
use strum::IntoEnumIterator;

use crate::model::kind::Kind;
use crate::model::kind::Kind::*;
use crate::model::thresholds::*;

const DIR: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/reference");
const HEAD: &str = "| `name` | headline | reported at |\n| --- | --- | --- |\n";

fn threshold(kind: Kind) -> String {
    match kind {
        Restart => {
            format!("a note; a warning for {MANY_RESTARTS} within {LOOP_WINDOW_MINUTES} minutes")
        }
        SilentClients => format!(
            "{LAPSED_LEASES} renewed leases expire with keys, or those of Kubernetes after \
             {KUBERNETES_LEASE_SECONDS} s; without leases, {SILENCE_SECONDS} s and \
             {SILENCE_FACTOR} times any earlier pause"
        ),
        PausedProcess | ThrottledProcess | StarvedProcess | SwappingProcess => {
            format!("{LONG_PAUSE}, or {THROTTLED_SHARE} of the time")
        }
        SlowApply => format!("a job of {LONG_APPLY}"),
        SlowLeaderDisk | SlowFollowerDisk => {
            format!("{SLOW_SYNC} on average, or one of {LONG_SYNC}")
        }
        SlowDisk => format!(
            "the same, if the role is unknown; also {LONG_SYNC_SHARE} long syncs since etcd's start"
        ),
        SlowRequests => {
            let limits = LOGGED_DELAYS.map(|(seconds, delay)| format!("{delay} in {seconds}"));
            format!("a note; hurt with {} of the seconds of one episode", limits.join(", or "))
        }
        UnknownMessages => format!("a note; a warning for an error or {UNKNOWN_WARNINGS} warnings"),
        Partition => format!("{LONG_SILENCE}"),
        FlappingLink => format!("{MANY_CLOSES} times"),
        MtuMismatch => format!("{STUCK_CONNECTIONS} times"),
        LossyLink => format!("{LINK_LOSS} for {LINK_SECONDS} s"),
        SaturatedLink => format!("{LINK_SECONDS} s"),
        DistantMember => format!("{DISTANT_ROUND_TRIP} for {LINK_SECONDS} s"),
        DistantClient => format!("{CLIENT_LINK_SECONDS} s; while new"),
        LossyClientLink => format!("{CLIENT_LINK_LOSS} for {CLIENT_LINK_SECONDS} s"),
        IdleTimeout => format!("{IDLE_DISCONNECTS} times; a note"),
        LaggingMember => format!(
            "{MANY_SNAPSHOTS} snapshots within {LOOP_WINDOW_MINUTES} minutes; in etcd also \
             {BACKLOG_ENTRIES} entries for {BACKLOG_SECONDS} s"
        ),
        Transfer => format!(
            "a note; a warning for {MANY_LEADER_TRANSFERS} within {LOOP_WINDOW_MINUTES} minutes"
        ),
        QuotaFilling => format!("{FULL_QUOTA}, or full within {FORECAST_HOURS} hours"),
        DiskFilling => format!("{FULL_DISK}, or full within {FORECAST_HOURS} hours"),
        MemoryFull => format!("{NEARLY_FULL}"),
        ClosedForMove => "always; a note once it is open".to_owned(),
        MassDeletion => {
            format!(
                "a note; a warning for {LARGE_DELETION} of all keys, unless they were new, or it \
             is a routine"
            )
        }
        MemberRemoved => format!("a note; a warning below {MIN_VOTERS} voters"),
        HugeRange => format!(
            "{READ_MEGABYTES} MB a second, or the same huge read {REPEATED_READS} times; while new"
        ),
        HugeWrite => "a note".to_owned(),
        FloodingClient => format!("{FLOOD_REQUESTS} a second; a note"),
        HotKey => format!(
            "{HOT_KEY_REWRITES} times a second, by a controller or with {HOT_KEY_KILOBYTES} \
             kB; while new"
        ),
        HeavyWriter => format!(
            "{WRITTEN_MEGABYTES} MB or {OBJECT_WRITE_RATE} objects a second, or \
             {KUBERNETES_OBJECT_WRITE_RATE} from Kubernetes itself; a note"
        ),
        WriteConflicts => {
            format!("{CONFLICT_RATE} a second, and {CONFLICT_SHARE} of the writes; a note")
        }
        WatchFanOut => format!("{WATCH_EVENT_RATE} events a second; a note"),
        LoginStorm => format!("{LOGIN_RATE} a second; while new"),
        ConnectionChurn => format!("{CONNECT_RATE} a second; while new"),
        WatchChurn => format!("{NEW_WATCHER_RATE} a second; while new"),
        WatcherLeak => format!("{WATCHERS}, or {NEARLY_FULL} of the limit"),
        ConnectionLeak => format!("{CONNECTIONS}, or {NEARLY_FULL} of the limit"),
        ManyWatchers | ManyConnections => {
            format!("as for the leak, if no client has {LARGE_SHARE}; a note below the limit")
        }
        LeaseLeak => format!("{LEASES}; a note while they are younger than their time to live"),
        OverdueLeases => format!("{OVERDUE_LEASES} leases at twice their time to live"),
        FailingRetries => format!("no success for {SILENCE_FACTOR} times the longest earlier gap"),
        LockQueue => format!("{WAITERS}"),
        StuckLock => {
            format!("a note; a warning with {MANY_WAITERS} waiters; always for a stray key")
        }
        MassExpiry => format!("{EXPIRED_KEYS} keys or {EXPIRED_LEASES} leases; a note"),
        LeaseExpired => {
            format!("a note; a warning for {MANY_LAPSED_LEASES} that are {LAPSED_SHARE} of all")
        }
        CertificateExpiring => {
            format!(
                "the last {CERTIFICATE_RENEWAL_SHARE} of its life, at most \
                 {CERTIFICATE_RENEWAL_DAYS} days"
            )
        }
        UnequalSettings => "a note, unless a limit causes another trouble".to_owned(),
        LongBatchWait => format!("{} ms, only if clients are hurt", LONG_BATCH_WAIT.0 / 1_000),
        ClockSkew => format!("{CLOCK_SKEW_SECONDS} s"),
        CompactedRevision | ShortDeadline | WrongPassword | PeerRejected => {
            format!("{FEW_ERRORS} in a row")
        }
        InvalidToken | NoCredentials => format!("{TOKEN_ERRORS} in a row"),
        TlsRejected => format!("{REPEATED_ERRORS} in a row"),
        UnservedApi | BadRequests => format!("{CLIENT_ERRORS} in a row"),
        BusyMember | SlowDiskReads | SlowWatcher | LateWatchEvents | SlowReader
        | FutureRevision | AdmissionGate | Unexplained => "only if clients are hurt".to_owned(),
        _ => "always".to_owned(),
    }
}

/// Compares what follows `head` on the page `name` with `body`.
fn check(name: &str, head: &str, body: &str) {
    let path = format!("{DIR}/{name}");
    let page = fs::read_to_string(&path).unwrap();
    let (before, _) = page.split_once(head).expect("the page ends with the table");
    expect_file![path].assert_eq(&format!("{before}{head}{body}"));
}

#[test]
fn the_manual_lists_each_kind_with_its_threshold() {
    let row = |kind: Kind| format!("| `{kind}` | {} | {} |\n", kind.headline(), threshold(kind));
    check("troubles.md", HEAD, &String::from_iter(Kind::iter().map(row)));
}
