//! A verdict needs the facts that it states, and names the cause before its effects.

use laconic_doctor::{Kind, Severity, Status, Trouble};

use super::logs::*;
use super::verdicts::elections;

const OTHER_ID: &str = "b2b2b2b2b2b2b2b2";

fn raft(second: u64, words: &str) -> String {
    line(second, "info", &format!("raft.node: {OWN_ID} {words}"), "")
}

fn added(second: u64, id: &str, is_learner: bool) -> String {
    let urls = format!(r#""added-peer-peer-urls":["http://{id}:1"]"#);
    let fields = format!(r#","added-peer-id":"{id}",{urls},"added-peer-is-learner":{is_learner}"#);
    line(second, "info", "added member", &fields)
}

fn unreached(seconds: std::ops::Range<u64>, id: &str) -> String {
    let fields = format!(r#","remote-peer-id":"{id}","error":"connection refused""#);
    seconds.map(|it| line(it, "warn", "prober detected unhealthy status", &fields)).collect()
}

fn away(seconds: std::ops::Range<u64>, id: &str) -> [String; 2] {
    let fields = format!(r#","peer-id":"{id}","error":"connection refused""#);
    let gone = "peer became inactive (message send to peer failed)";
    [line(seconds.start, "warn", gone, &fields), answers(seconds.end, id)]
}

fn answers(second: u64, id: &str) -> String {
    line(second, "info", "peer became active", &format!(r#","peer-id":"{id}""#))
}

fn elected(second: u64) -> String {
    raft(second, &format!("elected leader {OWN_ID} at term {second}"))
}

fn calm(second: u64) -> String {
    line(second, "info", "finished scheduled compaction", "")
}

/// The troubles in `log`, without its restarts.
fn serious(log: String) -> Vec<Trouble> {
    diagnose(log).troubles.into_iter().filter(|trouble| trouble.kind != Kind::Restart).collect()
}

fn kinds(log: String) -> Vec<Kind> {
    serious(log).iter().map(|trouble| trouble.kind).collect()
}

#[test]
fn a_success_counts_at_each_width_at_which_its_failure_does() {
    let log = line(0, "warn", "failed to publish local member to cluster", "") + &ready(1);
    for width in 60..log.len() / 2 {
        let cut = log.lines().map(|line| format!("{}>\n", &line[..width.min(line.len() - 1)]));
        let Ok(evidence) = read(String::from_iter(cut)) else { continue };
        let remarks = evidence.etcd.unwrap().remarks;
        assert!(remarks.iter().all(|remark| remark.row.is_none()), "{width}");
    }
}

#[test]
fn only_a_lasting_outage_of_a_cluster_that_has_worked_is_a_lost_majority() {
    let founded = start(0) + &line(0, "info", "starting local member", "");
    let alone = founded.clone() + &ready(1);
    for (log, expected) in [
        (start(0) + &elections(1..9), None),
        (elections(1..9), Some(Kind::NoLeader)),
        (founded + &elections(1..300), Some(Kind::NoLeader)),
        (alone.clone() + &added(9, OTHER_ID, false) + &elections(10..50), Some(Kind::NoLeader)),
        (alone + &added(9, OTHER_ID, false) + &elections(10..99), Some(Kind::LostMajority)),
        (start(0) + &elections(1..40) + &ready(40), None),
        (start(0) + &elections(1..99) + &ready(99), Some(Kind::LostMajority)),
    ] {
        let troubles = serious(log);
        assert_eq!(troubles.first().map(|trouble| trouble.kind), expected, "{troubles:?}");
        let is_forced = troubles.iter().any(|trouble| trouble.advice.contains("--force"));
        assert!(!is_forced || expected == Some(Kind::LostMajority));
    }
}

#[test]
fn two_absent_members_are_no_lost_majority_while_the_third_has_a_leader() {
    let (third, learner) = ("c3c3c3c3c3c3c3c3", "d4d4d4d4d4d4d4d4");
    let members = [OWN_ID, OTHER_ID, third].map(|id| added(0, id, false)).concat();
    let log = start(0) + &members + &ready(1) + &added(5, learner, true);
    let troubles = serious(log + &unreached(10..99, learner) + &unreached(10..99, third));

    assert!(troubles.iter().all(|trouble| trouble.kind == Kind::MissingMember));
    let of_learner = troubles.iter().find(|trouble| trouble.members == [learner]);
    assert!(of_learner.unwrap().words.contains("It is a learner"));
}

#[test]
fn a_removal_is_a_fault_only_if_the_member_starts_again() {
    let removed =
        |second| failure(second, "warn", "server error", "permanently removed from the cluster");
    let left = start(0) + &ready(1) + &removed(60);
    assert_eq!(diagnose(left.clone()).verdict.status, Status::Healthy);

    let trouble = &diagnose(left + &start(70) + &removed(71)).troubles[0];
    assert!(trouble.is_current() && trouble.advice.contains("member add"));
}

#[test]
fn requests_that_time_out_up_to_the_last_line_are_still_hurt() {
    let timeout =
        |second| failure(second, "warn", "failed to revoke lease", "etcdserver: request timed out");
    let diagnosis = diagnose(slow_sync(2) + &timeout(5) + &timeout(6));
    assert_eq!(accused(&diagnosis), ["slow_disk etcd"]);
    assert!(diagnosis.verdict.is_ongoing && diagnosis.troubles[0].is_ongoing);
}

#[test]
fn the_first_change_of_leader_shows_who_led_before() {
    let change = raft(7, &format!("changed leader from {OWN_ID} to {OTHER_ID} at term 9"));
    let stall = line(42, "warn", "slow fdatasync", r#","took":"40s""#);
    let diagnosis = diagnose(line(0, "info", "something new", "") + &change + &stall);
    assert_eq!(accused(&diagnosis), ["slow_leader_disk etcd"]);
    assert!(diagnosis.troubles[0].words.contains("The leader changed from etcd to b2"));
}

#[test]
fn a_member_without_a_leader_is_an_effect_of_another_cluster_id() {
    let mismatch =
        |second| line(second, "warn", "request sent was ignored due to cluster ID mismatch", PEER);
    let founded = start(0) + &line(0, "info", "starting local member", "");
    let diagnosis = diagnose(founded + &mismatch(1) + &elections(1..30) + &mismatch(30));
    assert_eq!(accused(&diagnosis), [format!("split_cluster {OTHER_ID}")]);
    assert_eq!(diagnosis.verdict.status, Status::Hurt);
}

#[test]
fn a_buffer_for_a_peer_that_is_off_is_no_full_link() {
    for (is_active, kind) in [(true, Kind::SaturatedLink), (false, Kind::PeerUnreachable)] {
        let fields = format!(r#"{PEER},"remote-peer-active":{is_active}"#);
        let message =
            "dropped internal Raft message since sending buffer is full (overloaded network)";
        assert_eq!(kinds(line(0, "warn", message, &fields)), [kind]);
    }
}

#[test]
fn a_clock_that_was_set_back_stays_wrong_until_it_is_corrected() {
    let early =
        failure(9, "warn", "rejected connection", "has expired or is not yet valid: 1 is before 2");
    let log = start(90_000) + &ready(90_001) + &calm(5) + &early + &calm(300);

    for (end, goes_on) in [(calm(600), true), (calm(91_000), false)] {
        let trouble = &diagnose(log.clone() + &end).troubles[0];
        assert_eq!((trouble.kind, trouble.is_ongoing), (Kind::ClockSkew, goes_on));
    }
}

#[test]
fn a_log_that_begins_during_a_stop_shows_no_crash() {
    let closing = |second| line(second, "info", "closing etcd server", "");
    assert_eq!(kinds(closing(0) + &start(9) + &ready(10)), []);
    assert_eq!(kinds(ready(0) + &closing(60) + &start(69) + &ready(70)), [Kind::Crash]);
}

#[test]
fn these_messages_have_their_own_causes() {
    for (level, message, error, step) in [
        ("panic", "unexpected removal of unknown remote peer", "", "latest patch release"),
        ("fatal", "listener failed", "accept4: too many open files in system", "file-nr"),
        (
            "error",
            "Validation on configuration change failed",
            "too many learner members",
            "promote",
        ),
    ] {
        let trouble = &diagnose(failure(0, level, message, error)).troubles[0];
        assert!(trouble.advice.contains(step), "{trouble:?}");
    }
}

#[test]
fn another_operating_system_and_a_change_that_succeeds_later_are_no_trouble() {
    let healthy = start(0) + &ready(1);
    let repeated = |level, message, error| {
        String::from_iter((2..9).map(|it| failure(it, level, message, error)))
    };
    for lines in [
        repeated("warn", "failed to get file descriptor usage", "cannot get FDUsage on darwin"),
        repeated("error", "cannot monitor file descriptor usage", "cannot get FDUsage on windows"),
        repeated("error", "Validation failed", "too many learner members")
            + &line(9, "info", "promote member", ""),
    ] {
        assert_eq!(kinds(healthy.clone() + &lines), []);
    }
}

#[test]
fn a_join_excuses_no_outage_while_another_member_is_away() {
    let new = "d4d4d4d4d4d4d4d4";
    for ([gone, back], is_lost) in [(away(90..200, OTHER_ID), true), (Default::default(), false)] {
        let before = start(0) + &elected(1) + &ready(1) + &gone + &added(100, new, false);
        let after = answers(200, new) + &back + &elected(201) + &calm(300);
        let kinds = kinds(before + &elections(101..200) + &after);
        assert_eq!(kinds.contains(&Kind::LostMajority), is_lost, "{kinds:?}");
    }
}

#[test]
fn requests_that_fail_for_minutes_of_a_join_have_hurt_their_clients() {
    let timeout = |second| failure(second, "warn", "Range fails", "etcdserver: request timed out");
    for (end, is_hurt) in [(130, false), (270, true)] {
        let lost = raft(101, &format!("lost leader {OWN_ID} at term 1"));
        let before = start(0) + &elected(1) + &ready(1) + &added(100, OTHER_ID, false) + &lost;
        let after = answers(end, OTHER_ID) + &elected(end) + &calm(400);
        let troubles = serious(before + &String::from_iter((102..end).map(timeout)) + &after);
        assert_eq!(troubles.iter().any(|it| it.severity == Severity::Hurt), is_hurt, "{end}");
    }
}

#[test]
fn a_later_removal_does_not_undo_an_outage() {
    let outage = start(0) + &ready(1) + &elections(100..400) + &elected(400);
    let removal = failure(3_000, "warn", "server error", "permanently removed from the cluster");
    assert!(kinds(outage + &removal).contains(&Kind::LostMajority));
}

#[test]
fn a_peer_that_is_away_in_every_minute_is_no_rolling_restart() {
    for (times, expected) in [(2, 0), (10, 1)] {
        let absences = (1..=times).flat_map(|it| away(60 * it..60 * it + 40, OTHER_ID));
        let log = start(0) + &ready(1) + &String::from_iter(absences) + &calm(700);
        assert_eq!(accused(&diagnose(log)).len(), expected, "{times}");
    }
}

#[test]
fn a_routine_message_does_not_hide_the_fault_in_its_error() {
    for (message, error, kind) in [
        ("stopping grpc server due to error", "too many open files", Kind::ManyConnections),
        ("failed hash kv request", "x509: certificate has expired", Kind::CertificateExpired),
    ] {
        assert_eq!(kinds(start(0) + &ready(1) + &failure(9, "warn", message, error)), [kind]);
    }
}

#[test]
fn a_connection_that_breaks_in_the_last_line_is_no_partition() {
    let running = start(0) + &ready(1) + &calm(9);
    let other = running.replace(OWN_ID, OTHER_ID).replace("one", "two").replace("//a:", "//b:");
    let fields = format!(r#","peer-id":"{OTHER_ID}","error":"unexpected EOF""#);
    let broken = line(9, "warn", "peer became inactive (message send to peer failed)", &fields);
    let logs = format!("==> one.log <==\n{running}{broken}==> two.log <==\n{other}");
    assert_eq!(kinds(logs), []);
}
