//! Each kind of trouble fires at its threshold, and not just below it. Nothing else is accused.

use laconic_doctor::Kind::{self, *};
use laconic_doctor::Severity::{self, *};
use laconic_history::{ErrorKind, Period};
use strum::IntoEnumIterator;

use super::etcd::*;
use super::members::*;
use super::own_settings::*;
use super::requests::*;
use super::world::{CLIENT, World, diagnose, time, verdicts};

/// The doctor is asked about the time from this second on. What has no threshold nearly fires if it
/// comes just before.
const ASKED_FROM: u64 = 10;

type Cause = Box<dyn Fn(&mut World, u64)>;

struct Example {
    cause: Cause,
    /// The strength of the cause at which the trouble nearly fires, and that at which it does.
    strengths: [u64; 2],
    severity: Severity,
}

fn of(cause: fn(&mut World, u64), strengths: [u64; 2], severity: Severity) -> Example {
    Example { cause: Box::new(cause), strengths, severity }
}

fn errors(kind: ErrorKind, least: u64, text: &'static str) -> Example {
    let cause =
        move |world: &mut World, count| world.fail(0..ASKED_FROM + count, CLIENT, kind, text);
    Example { cause: Box::new(cause), strengths: [least - 1, least], severity: Hurt }
}

fn example(kind: Kind) -> Example {
    match kind {
        MissingMember => of(missing_member, [99, 100], Warning),
        Crash => of(crash, [0, 1], Warning),
        Restart => of(restart, [2, 3], Warning),
        LostMajority => of(lost_majority, [78, 82], Warning),
        NoLeader => of(no_leader, [2, 3], Hurt),
        SplitCluster => of(split_cluster, [0, 1], Warning),
        PausedProcess => of(paused_process, [499_000, 500_000], Warning),
        ThrottledProcess => of(throttled_process, [240_000, 250_000], Warning),
        StarvedProcess => of(starved_process, [240_000, 250_000], Warning),
        SwappingProcess => of(swapping_process, [240_000, 250_000], Warning),
        BusyMember => of(busy_member, [499_000, 500_000], Hurt),
        SlowApply => of(slow_apply, [999_000, 1_000_000], Warning),
        SlowLeaderDisk => of(slow_leader_disk, [29_000, 30_000], Warning),
        SlowFollowerDisk => of(slow_follower_disk, [799_000, 800_000], Warning),
        SlowDiskReads => of(slow_disk_reads, [499_000, 500_000], Hurt),
        Partition => of(partition, [999_000, 1_000_000], Warning),
        FlappingLink => of(flapping_link, [2, 3], Warning),
        PeerUnreachable => of(peer_unreachable, [999_000, 1_000_000], Warning),
        MtuMismatch => of(mtu_mismatch, [1, 2], Warning),
        LossyLink => of(lossy_link, [101, 100], Warning),
        SaturatedLink => of(saturated_link, [2, 3], Warning),
        DistantMember => of(distant_member, [39_000, 40_000], Warning),
        LaggingMember => of(lagging_member, [2, 3], Warning),
        Transfer => of(transfer, [3, 4], Warning),
        Pause => of(pause, [9, 10], Warning),
        StalledDisk => of(stalled_disk, [9, 10], Warning),
        Unknown => of(unknown, [9, 10], Warning),
        QuotaFull => of(quota_full, [0, 1], Hurt),
        DiskFull => of(disk_full, [0, 1], Hurt),
        AlarmNotDisarmed => of(alarm_not_disarmed, [0, 1], Hurt),
        QuotaFilling => of(quota_filling, [79, 80], Warning),
        DiskFilling => of(disk_filling, [89, 90], Warning),
        MemoryFull => of(memory_full, [84, 85], Warning),
        CorruptCluster => of(corrupt_cluster, [0, 1], Hurt),
        DamagedFiles => of(damaged_files, [0, 1], Warning),
        LostFolder => of(lost_directory, [10, 11], Warning),
        ClosedForMove => of(closed_for_move, [99, 100], Hurt),
        MemberRemoved => of(member_removed, [3, 2], Warning),
        DeadEndpoint => of(dead_endpoint, [0, 1], Warning),
        OnlyLocal => of(only_local, [1, 2], Warning),
        CertificateExpiring => of(certificate_expiring, [334, 335], Warning),
        CertificateExpired => of(certificate_expired, [79, 100], Warning),
        ImpossibleGoal => of(impossible_goal, [3_000_000, 3_000_001], Warning),
        ClockSkew => of(clock_skew, [999_999, 1_000_000], Warning),
        SilentClients => of(silent_clients, [1, 2], Hurt),
        DistantClient => of(distant_client, [59_000, 60_000], Warning),
        LossyClientLink => of(lossy_client_link, [51, 50], Warning),
        IdleTimeout => of(idle_timeout, [2, 3], Note),
        MassDeletion => of(mass_deletion, [901, 900], Warning),
        StreamsUsedUp => of(streams_used_up, [99, 100], Warning),
        HugeRange => of(huge_range, [14_900_000, 15_000_000], Warning),
        HugeWrite => of(huge_write, [9, 10], Note),
        FloodingClient => of(flooding_client, [999, 1_000], Note),
        HotKey => of(hot_key, [47_000, 48_000], Warning),
        HeavyWriter => of(heavy_writer, [89, 90], Note),
        WriteConflicts => of(write_conflicts, [21, 20], Note),
        WatchFanOut => of(watch_fan_out, [5_999, 6_000], Note),
        LoginStorm => of(login_storm, [2, 1], Warning),
        ConnectionChurn => of(connection_churn, [14, 15], Warning),
        WatchChurn => of(watch_churn, [29, 30], Warning),
        WatcherLeak => of(watcher_leak, [499, 500], Warning),
        ConnectionLeak => of(connection_leak, [199, 200], Warning),
        ManyWatchers => of(many_watchers, [84, 85], Warning),
        ManyConnections => of(many_connections, [84, 85], Warning),
        LeaseLeak => of(lease_leak, [299, 300], Warning),
        OverdueLeases => of(overdue_leases, [4, 5], Hurt),
        FailingRetries => of(failing_retries, [14, 15], Warning),
        LockQueue => of(lock_queue, [4, 5], Warning),
        StuckLock => of(stuck_lock, [2, 3], Warning),
        MassExpiry => of(mass_expiry, [499, 500], Note),
        LeaseExpired => of(lease_expired, [4, 5], Warning),
        SlowWatcher => of(slow_watcher, [400_000, 399_000], Hurt),
        LateWatchEvents => of(late_watch_events, [400_000, 399_000], Hurt),
        SlowReader => of(slow_reader, [499_000, 500_000], Hurt),
        Unexplained => of(unexplained, [2, 3], Hurt),
        UnequalSettings => of(unequal_settings, [128, 127], Note),
        LongBatchWait => of(long_batch_wait, [2, 3], Hurt),
        AdmissionGate => of(full_gate, [2, 3], Hurt),
        FailedStart => of(failed_start, [9, 10], Warning),
        SlowDisk => of(slow_disk, [29_000, 30_000], Warning),
        SlowRequests => of(slow_requests, [999_000, 1_000_000], Hurt),
        UnknownMessages => of(unknown_messages, [4, 5], Warning),
        FutureRevision => errors(ErrorKind::FutureRevision, 3, ""),
        PrefixLimited => Example { severity: Warning, ..errors(ErrorKind::Limited, 1, "") },
        RequestTooLarge => errors(ErrorKind::TooLarge, 1, ""),
        CompactedRevision => errors(ErrorKind::Compacted, 3, ""),
        ShortDeadline => errors(ErrorKind::ShortDeadline, 3, ""),
        WrongPassword => errors(ErrorKind::Login, 3, ""),
        InvalidToken => errors(ErrorKind::Token, 10, ""),
        NoCredentials => errors(ErrorKind::Token, 10, "user name is empty"),
        ManyWithoutUser => errors(ErrorKind::TooManyGuests, 1, ""),
        PermissionDenied => errors(ErrorKind::Denied, 1, ""),
        TlsRejected => errors(ErrorKind::Tls, 2, ""),
        PeerRejected => errors(ErrorKind::Stranger, 3, ""),
        RequestsAtLearner => errors(ErrorKind::Learner, 1, ""),
        UnservedApi => errors(ErrorKind::Unserved, 5, ""),
        BadRequests => errors(ErrorKind::Mistake, 5, ""),
        FailingRequests => errors(ErrorKind::Other, 1, ""),
    }
}

/// The troubles of `example` at this `strength`. Beside a real trouble, a note accuses nobody.
fn accused(example: &Example, strength: u64) -> Vec<(Kind, Severity)> {
    let mut world = World::new();
    (example.cause)(&mut world, strength);
    let mut found = verdicts(&diagnose(&world.evidence, Period::new(time(ASKED_FROM), time(100))));
    found.retain(|(_, severity)| *severity > Note || example.severity == Note);
    found
}

#[test]
fn each_kind_fires_alone() {
    let wrong = Vec::from_iter(Kind::iter().filter_map(|kind| {
        let example = example(kind);
        let found = accused(&example, example.strengths[1]);
        (found != [(kind, example.severity)]).then_some((kind, found))
    }));
    assert_eq!(wrong, []);
}

#[test]
fn each_kind_nearly_fires() {
    let wrong = Vec::from_iter(Kind::iter().filter_map(|kind| {
        let example = example(kind);
        let found = accused(&example, example.strengths[0]);
        (!found.is_empty()).then_some((kind, found))
    }));
    assert_eq!(wrong, []);
}

#[test]
fn the_advice_for_etcd_names_nothing_that_only_laconic_has() {
    // No source of etcd has the figures for these.
    let unmeasured = [
        ClosedForMove,
        LostFolder,
        PrefixLimited,
        ImpossibleGoal,
        LongBatchWait,
        AdmissionGate,
        UnservedApi,
        ManyWithoutUser,
        DiskFull,
    ];
    let own = [
        "laconic limit",
        "laconic trace",
        "laconic budget",
        "docs/",
        "--profile",
        "--max-watchers",
        "--max-conn",
    ];
    for kind in Kind::iter().filter(|kind| !unmeasured.contains(kind)) {
        let (example, mut world) = (example(kind), World::new());
        (example.cause)(&mut world, example.strengths[1]);
        world.evidence.etcd.get_or_insert_default();
        for trouble in world.diagnose().troubles {
            assert!(!own.iter().any(|word| trouble.advice.contains(word)), "{kind}: {trouble:?}");
        }
    }
}
