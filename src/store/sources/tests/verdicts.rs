//! What the doctor says about logs.

use laconic_doctor::{Diagnosis, Kind, Status, timer_advice};
use laconic_history::{ElectionCause, Period, TimerFlags};

use super::logs::*;

pub fn elections(seconds: std::ops::Range<u64>) -> String {
    let message = format!("{OWN_ID} is starting a new election at term 2");
    seconds.map(|second| line(second, "info", &message, "")).collect()
}

fn changed(second: u64, from: &str, to: &str) -> String {
    let words = format!("raft.node: {OWN_ID} changed leader from {from} to {to} at term {second}");
    line(second, "info", &words, "")
}

#[test]
fn health_needs_evidence() {
    let healthy = start(0) + &elections(1..6) + &ready(6);
    let probe = failure(9, "warn", "rejected connection", "EOF");
    for (log, status) in [
        (healthy.clone() + &probe + &slow_put(20, "150ms"), Status::Healthy),
        (healthy.clone() + &line(9, "error", "something new", ""), Status::Warning),
        (healthy + "panic: something new", Status::Hurt),
        (line(0, "warn", "an odd flag", "") + &start(1) + &ready(2), Status::Healthy),
        (slow_put(0, "400ms"), Status::Warning),
        (probe, Status::Unknown),
        (start(0), Status::Unknown),
        (start(0) + &line(60, "info", "something new", ""), Status::Warning),
    ] {
        assert_eq!(diagnose(log.clone()).verdict.status, status, "{log}");
    }
}

#[test]
fn a_failed_start_is_one_trouble_with_steps_of_its_own() {
    let fatal = |error: &str| failure(1, "fatal", "discovery failed", error);
    let remove = format!("`etcdctl member remove {OWN_ID}`");
    for (ending, kind, step) in [
        (fatal("walpb: crc mismatch"), "damaged_files", "`mv '/my data'/member "),
        (fatal("write db: no space left on device"), "disk_full", "`df -h '/my data'`"),
        (fatal(&("x".repeat(999) + " member count is unequal")), "failed_start", "add one --peer"),
        ("panic: odd\ngo.etcd.io/bbolt.(*DB).page(0x1)\n".to_owned(), "damaged_files", &remove),
        ("flag provided but not defined: -x\n".to_owned(), "failed_start", "Remove that flag"),
        (line(10, "info", "db file is flocked by another process", ""), "failed_start", "fuser"),
    ] {
        let diagnosis = diagnose(start(0) + &ending);
        assert_eq!(accused(&diagnosis), [format!("{kind} one")]);
        assert!(diagnosis.verdict.is_ongoing && diagnosis.troubles[0].advice.contains(step));

        for next in [start(60), start(60).replace("a1", "c3")] {
            let repaired = diagnose(start(0) + &ending + &next + &ready(61) + &ready(999));
            assert!(repaired.troubles.iter().all(|it| !it.is_ongoing && !it.advice.contains(step)));
        }
    }

    let excerpt = diagnose("panic: tocommit(9) is out of range [lastIndex(0)]");
    assert!(excerpt.troubles[0].advice.contains("`etcdctl member add NAME --peer-urls=PEER_URL`"));
}

#[test]
fn a_new_cluster_is_advised_only_after_a_copy_and_without_a_milder_cause() {
    let stuck = start(0) + &elections(1..29);
    let diagnosis = diagnose(stuck.clone());
    assert_eq!(accused(&diagnosis), ["lost_majority "]);
    let (before, _) = diagnosis.troubles[0].advice.split_once("--force-new-cluster").unwrap();
    assert!(before.contains("`cp -a ") && diagnosis.verdict.is_ongoing);

    let error = format!(r#"{PEER},"error":"x509: certificate has expired""#);
    let diagnosis = diagnose(stuck + &line(28, "warn", "prober detected unhealthy status", &error));
    assert_eq!(accused(&diagnosis)[1], "certificate_expired b2b2b2b2b2b2b2b2");
    assert!(diagnosis.troubles.iter().all(|trouble| !trouble.advice.contains("--force")));
}

#[test]
fn one_line_can_blame_a_peer() {
    for (message, field, kind) in [
        ("prober found high clock drift", r#","clock-drift":"8m1s""#, "clock_skew"),
        ("request sent was ignored due to cluster ID mismatch", "", "split_cluster"),
        ("prober detected unhealthy status", r#","error":"bad certificate""#, "peer_unreachable"),
    ] {
        let found = accused(&diagnose(line(0, "warn", message, &[PEER, field].concat())));
        assert!(found[0].starts_with(&format!("{kind} b2b2")), "{found:?}");
    }
}

#[test]
fn an_alarm_lasts_until_a_line_shows_its_end() {
    for (alarm, trouble) in [("NOSPACE", "quota_full "), ("CORRUPT", "corrupt_cluster ff")] {
        let field = format!(r#","alarm":"memberID:255 alarm:{alarm}""#);
        let log = line(0, "warn", "serving /health false due to an alarm", &field) + &ready(999);
        let diagnosis = diagnose(log.clone());
        assert_eq!(accused(&diagnosis), [trouble]);
        assert!(diagnosis.verdict.is_ongoing && !diagnosis.troubles[0].advice.contains("bytes=0"));

        for end in [line(9, "warn", "alarm disarmed", &field), slow_put(9, "101ms")] {
            assert!(!diagnose(log.clone() + &end).verdict.is_ongoing);
        }
    }
}

#[test]
fn a_trace_says_where_the_time_went() {
    for (step, advice) in [("process raft request", "iostat"), ("range keys from bolt db", "pages")]
    {
        let steps = format!(r#","steps":["'compare' (duration: 9ms)","'{step}' (duration: 2s)"]"#);
        let trouble = &diagnose(slow_put(0, "2s") + &line(0, "info", "trace", &steps)).troubles[0];
        assert!(trouble.words.contains(step) && trouble.steps[0].contains(advice), "{trouble:?}");
    }
}

#[test]
fn a_quote_has_no_value_and_no_command_and_can_be_hidden() {
    let odd = |second| failure(second, "error", r"shop \u001b[2J `x` {id}", "put value:\"secret\"");
    let mut evidence = read(start(0) + &ready(1) + &odd(5) + &odd(500)).unwrap();
    let shown = Diagnosis::of(&evidence, Period::ALWAYS);
    let message = &shown.other_messages[0];
    assert_eq!((&*message.quote, message.count), (r"shop \u{1b}[2J 'x' {id}: put ...", 2));

    evidence.hide_names();
    assert!(["shop", "my data", "http://a"].iter().all(|it| !format!("{evidence:?}").contains(it)));
    assert_eq!(Diagnosis::of(&evidence, Period::ALWAYS).verdict.status, shown.verdict.status);
}

#[test]
fn a_peer_is_accused_only_if_it_stays_away() {
    let peer = PEER.replace("remote-", "");
    let down = line(9, "warn", "peer became inactive (message send to peer failed)", &peer);
    let log = start(0) + &ready(1) + &down + &ready(99);
    assert_eq!(accused(&diagnose(log.clone())), ["missing_member b2b2b2b2b2b2b2b2"]);
    assert!(accused(&diagnose(log + &line(14, "info", "peer became active", &peer))).is_empty());
}

#[test]
fn systemd_can_report_the_end() {
    for how in ["killed, status=9/KILL", "exited, status=1/FAILURE"] {
        let end = "Nov 14 22:15:00 a systemd[1]: etcd.service: Main process exited, code=";
        let log = format!("Nov 14 22:13:20 a etcd[7]: {}{end}{how}", ready(0));
        assert_eq!(accused(&diagnose(log)), ["crash a"]);
    }
}

#[test]
fn a_failed_check_of_health_does_not_lead_straight_to_a_new_cluster() {
    let diagnosis = diagnose(failure(0, "fatal", "discovery failed", "walpb: crc mismatch"));
    let (before, after) = diagnosis.troubles[0].advice.split_once("--force-new-cluster").unwrap();
    assert!(before.contains("etcdctl's certificates") && before.contains("only stopped"));
    assert!(after.contains("remove that flag") && after.contains("Never start the others"));
}

#[test]
fn an_early_certificate_does_not_blame_the_clock_of_the_peer() {
    let error = format!(r#"{PEER},"error":"has expired or is not yet valid: 1 is before 2""#);
    let log = line(0, "warn", "prober detected unhealthy status", &error);
    assert_eq!(accused(&diagnose(log)), ["clock_skew etcd"]);
}

#[test]
fn the_advice_fits_the_reason_of_a_refusal() {
    for (message, error, advice) in [
        ("rejected connection", "does not look like a TLS handshake", "https://"),
        ("rejected connection", "x509: incompatible key usage", "clientAuth"),
        ("rejected connection", "remote error: tls: bad certificate", "the caller trusts"),
        ("rejected connection", "x509: signed by unknown authority", "Give the caller"),
        ("ignored streaming request; ID mismatch", "", "lacks its ID"),
        ("failed to verify flags", "error converting YAML to JSON", "EnvironmentFile"),
        ("invalid auth token", "", "JWT"),
    ] {
        let trouble = &diagnose(failure(0, "warn", message, error)).troubles[0];
        assert!(trouble.advice.contains(advice), "{trouble:?}");
    }
}

#[test]
fn a_quote_of_the_text_format_has_the_words_of_the_log() {
    let sentence = "health check for peer b2b2b2b2b2b2b2b2 could not connect: bad certificate";
    let diagnosis = diagnose(format!("2023-11-14 22:13:20.000001 W | rafthttp: {sentence}"));
    assert!(diagnosis.troubles[0].words.contains(sentence));
}

#[test]
fn an_outage_in_a_log_of_warnings_is_checked_before_it_is_repaired() {
    let diagnosis = diagnose(line(0, "warn", "failed to publish local member", ""));
    assert!(diagnosis.troubles[0].steps[0].contains("that the outage goes on"));
}

#[test]
fn a_slow_request_does_not_hide_a_peer_that_is_off() {
    let fields = format!(r#"{PEER},"remote-peer-active":false"#);
    let dropped = line(0, "warn", "dropped message since sending buffer is full", &fields);
    let troubles = diagnose(slow_put(0, "5s") + &dropped).troubles;
    assert!(troubles.iter().any(|it| it.kind == Kind::PeerUnreachable), "{troubles:?}");
}

#[test]
fn a_message_that_is_harmless_for_a_while_counts_if_it_goes_on() {
    let status = |seconds: u64| {
        let failed = |second| line(second, "warn", "failed to update cluster version", "");
        let lines = (2..seconds).step_by(4).map(failed).collect::<String>();
        diagnose(start(0) + &ready(1) + &lines).verdict.status
    };
    assert_eq!([status(60), status(3_600)], [Status::Healthy, Status::Warning]);
}

#[test]
fn a_transfer_explains_only_one_election() {
    let [one, other] = [OWN_ID, "b2b2b2b2b2b2b2b2"];
    let asked =
        line(20, "info", &format!("{one} [term 2] received MsgTimeoutNow from {other}"), "");
    let first = start(0) + &ready(1) + &changed(2, one, other);
    let log = first + &asked + &changed(20, other, one) + &changed(23, one, other);

    let elections = read(log).unwrap().etcd.unwrap().elections;
    let causes = Vec::from_iter(elections.iter().map(|election| election.cause));
    assert_eq!(causes, [ElectionCause::Transfer, ElectionCause::Unknown]);
}

#[test]
fn the_excerpt_of_another_member_does_not_end_a_failure() {
    let lasts = |log: String| {
        let troubles = diagnose(log).troubles;
        troubles.iter().find(|it| it.kind == Kind::DamagedFiles).unwrap().is_ongoing
    };
    let failed = failure(100, "fatal", "discovery failed", "walpb: crc mismatch");
    let [before, after] = [0, 900].map(|second| slow_put(second, "101ms"));
    assert!(lasts([&*failed, &before, &after].concat()));
    assert!(lasts([&*before, &after, &failed].concat()));

    // One member's log of warnings, also with its rotated files in the wrong order.
    assert!(!lasts([&*before, &failed, &after].concat()));
    assert!(!lasts([&*after, &before, &failed].concat()));
}

#[test]
fn a_long_wait_for_the_other_members_to_start_is_a_note() {
    let kinds = |seconds: u64| {
        let elected = format!("raft.node: {OWN_ID} elected leader b2b2b2b2b2b2b2b2 at term 3");
        let log = start(0) + &elections(1..seconds) + &line(seconds, "info", &elected, "");
        let diagnosis = diagnose(log + &ready(seconds) + &ready(999));
        assert_eq!(diagnosis.verdict.status, Status::Healthy);
        Vec::from_iter(diagnosis.troubles.iter().map(|trouble| trouble.kind))
    };
    assert_eq!([kinds(5), kinds(45)], [vec![Kind::Restart], vec![Kind::Restart, Kind::NoLeader]]);
}

#[test]
fn a_silence_begins_at_the_heartbeat_before_the_late_one() {
    let message = "leader failed to send out heartbeat on time; took too long";
    let fields = r#","heartbeat-interval":"100ms","exceeded-duration":"1.25s""#;
    let log = start(0) + &ready(1) + &line(9, "warn", message, fields);
    assert_eq!(read(log).unwrap().etcd.unwrap().silences[0].up_to.0, 1_450_000);
}

#[test]
fn the_pauses_that_a_leader_has_survived_stand_for_those_that_it_could_not_log() {
    let other = "b2b2b2b2b2b2b2b2";
    let raft = |second, words: String| line(second, "info", &words, "");
    let forecast = |exceeded: &str| {
        let message = "leader failed to send out heartbeat on time; took too long";
        let fields = format!(r#","heartbeat-interval":"100ms","exceeded-duration":"{exceeded}""#);
        let mut log = start(0) + &ready(1);
        for second in [100, 200, 300, 400] {
            log += &raft(second, format!("{OWN_ID} [term 2] received MsgTimeoutNow from {other}"));
            log += &changed(second, other, OWN_ID);
            log += &line(second + 20, "warn", message, &fields);
            log += &changed(second + 50, OWN_ID, other);
        }
        let advice = timer_advice(&read(log).unwrap(), Period::ALWAYS, TimerFlags::default());
        advice.unwrap().curve.last().unwrap().elections
    };
    assert_eq!([forecast("1.3s"), forecast("10ms")], [Some(0.0), None]);
}
