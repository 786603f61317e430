//! Replays the evidence that was saved on real processes.

use laconic_doctor::Kind::*;
use laconic_doctor::*;
use laconic_history::{Evidence, Period};

use super::world::diagnose;

const DIR: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/incidents");

/// Checks that the file with this `name` gets exactly these troubles, besides notes.
fn replay(name: &str, kinds: &[Kind]) -> Diagnosis {
    let evidence = Evidence::decode(&*std::fs::read(format!("{DIR}/{name}.gz")).unwrap()).unwrap();
    let diagnosis = diagnose(&evidence, evidence.asked.unwrap_or(Period::ALWAYS));
    let accused = diagnosis.troubles.iter().filter(|trouble| trouble.severity > Severity::Note);
    assert_eq!(Vec::from_iter(accused.map(|trouble| trouble.kind)), kinds, "{name}");
    diagnosis
}

fn check_running_incidents(incidents: &[(&str, &[Kind], &str)]) {
    for &(name, kinds, words) in incidents {
        let trouble = &replay(name, kinds).troubles[0];
        let is_named = trouble.is_ongoing && format!("{trouble:?}").contains(words);
        assert!(is_named, "{name}: {trouble:?}");
    }
}

#[test]
fn running_incidents_show_their_cause_and_are_not_over() {
    check_running_incidents(&[
        ("expired_cert", &[CertificateExpired], "server.crt"),
        ("firewall", &[Partition], "firewall"),
        ("login_each_request", &[LoginStorm], "127.0.1.70"),
        ("no_compaction", &[QuotaFull], "--auto-compaction-retention"),
        ("second_deleted", &[LostMajority, MissingMember], "Start m1"),
        ("too_many_ops", &[RequestTooLarge], "4 attempts"),
        ("wiped_store", &[FutureRevision], "founded empty"),
    ]);
}

#[test]
#[ignore = "slow"]
fn slow_running_incidents_show_their_cause_and_are_not_over_in_long_recordings() {
    check_running_incidents(&[
        ("busy_hour", &[SlowLeaderDisk, StarvedProcess], "may share a device"),
        ("busy_machine", &[StarvedProcess], "m0, m1 and m2"),
        ("locked_out", &[SilentClients], "18 of their leases"),
        ("ok_regions", &[DistantMember], "--profile=regions"),
        ("one_slow_ssd", &[SlowLeaderDisk], "slow: m2"),
        ("runaway_objects", &[QuotaFull], "limit /registry/cert-manager.io/certificatereq"),
        ("shared_storage", &[SlowLeaderDisk], "may share a device"),
    ]);
}

#[test]
fn a_single_pause_is_over() {
    let trouble = &replay("vm_snapshot", &[PausedProcess]).troubles[0];
    assert!(!trouble.is_ongoing && trouble.members == ["m0"]);
}

#[test]
fn r74_a_disk_that_degrades_within_the_goal_is_only_a_change() {
    let change = &replay("disk_degrades", &[]).changes[0];
    assert_eq!((change.figure, change.members.len()), (Figure::SyncTime, 3));
    assert!(change.words.contains("from 2.6 ms to a mean of 21 ms"), "{change:?}");
}

#[test]
fn a_mistyped_password_neither_pages_nor_hides_an_outage() {
    replay("ok_mistyped_password", &[]);
    assert!(replay("token_and_mistyped_password", &[InvalidToken, Restart]).verdict.is_ongoing);
}

#[test]
#[ignore = "slow"]
fn slow_jobs_that_take_locks_or_clean_up_are_healthy() {
    replay("ok_locks", &[]);
    replay("ok_two_compactors", &[]);
    let troubles = replay("ok_batch", &[]).troubles;
    assert!(troubles.iter().any(|trouble| trouble.advice.contains("was compacted since")));
}

#[test]
fn a_compaction_that_has_stopped_is_named() {
    assert!(
        replay("compactor_stopped", &[QuotaFull]).troubles[0].words.contains("every 8 seconds")
    );
}

#[test]
fn a_rolling_restart_is_healthy() {
    assert_eq!(replay("ok_rolling", &[]).verdict.status, Status::Healthy);
}

#[test]
#[ignore = "slow"]
fn slow_healthy_clusters_are_healthy() {
    for name in ["ok_cheap_disk", "ok_patroni", "ok_queue", "ok_regions_profile"] {
        assert!(replay(name, &[]).changes.is_empty(), "{name}");
    }
    assert!(replay("ok_registry", &[]).troubles.is_empty());
}

fn check_unfinished_work(incidents: &[(&str, &[Kind], &str)]) {
    for &(name, kinds, words) in incidents {
        let trouble = &replay(name, kinds).troubles[0];
        assert!(trouble.is_current() && format!("{trouble:?}").contains(words), "{trouble:?}");
    }
}

#[test]
fn work_that_should_have_finished_is_found() {
    check_unfinished_work(&[("vault_list", &[HugeRange], "127.0.1.60 does not get past")]);
}

#[test]
#[ignore = "slow"]
fn slow_work_that_should_have_finished_is_found_in_long_recordings() {
    check_unfinished_work(&[
        ("stray_lock_key", &[StuckLock], "--keys-only /locks/deploy/`"),
        ("leases_outlive_ttl", &[OverdueLeases, Transfer], "10.9.0.9 moved the leadership"),
        ("connection_leak", &[ConnectionLeak], "from 127.0.1.66"),
    ]);
}

#[test]
fn only_a_writer_that_has_changed_is_blamed_for_the_quota() {
    let steady = &replay("compaction_stopped", &[QuotaFull]).troubles[0];
    assert!(!format!("{steady:?}").contains("10.9.0."), "{steady:?}");
    let burst = &replay("nospace_blocks_compaction", &[QuotaFull]).troubles[0];
    assert_eq!(burst.culprit.to_string(), "report-operator");
    for trouble in [steady, burst] {
        assert!(trouble.steps[0].contains("alarm disarm") && trouble.advice.starts_with("1. Run"));
    }
}

#[test]
fn an_error_is_classified_before_it_is_counted() {
    let diagnosis = replay("cert_not_yet_valid", &[TlsRejected]);
    assert!(diagnosis.troubles[0].advice.contains("clock"));
    assert_eq!(diagnosis.changes.iter().filter(|it| it.figure == Figure::Errors).count(), 1);
    assert!(!format!("{diagnosis:?}").contains("UNIX"));
}

#[test]
fn loopback_loses_no_packets() {
    replay("learner_in_endpoints", &[RequestsAtLearner]);
}

#[test]
fn planned_changes_are_healthy_and_have_names() {
    replay("ok_scale_in", &[]);
    assert!(replay("ok_replace_member", &[]).troubles[0].headline.ends_with("moved: m0"));
}
