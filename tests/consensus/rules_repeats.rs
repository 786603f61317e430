//! Rule R42: a put that comes again is applied once.

use laconic_raft::message::Append;
use laconic_raft::{Message, Tuning};
use laconic_records::Outcome;
use laconic_replica::interface::Operation;

use crate::cluster::{CLIENT, each_answered, fast, ms};
use crate::durable::Durable;
use crate::solo::{Solo, accepted, answered, append, appends};

const OK: Outcome = Outcome::Ok(None);

/// A leader of three that has committed this put.
fn leader_with(key: &str, value: &str) -> Solo {
    let mut solo = Solo::leading(3, each_answered());
    solo.put(key, value);
    assert_eq!(answered(&solo.replicate(), &OK), [value]);
    solo
}

#[test]
fn r42_a_put_that_comes_again_is_applied_once_and_answered_again() {
    let mut solo = leader_with("k", "first");
    solo.put("k", "second");
    solo.replicate();
    let last = solo.raft().log().last_index();
    assert_eq!(answered(&solo.put("k", "first"), &OK), ["first"]);
    assert_eq!(solo.raft().log().last_index(), last);
    let read = Outcome::Ok(Some("second".into()));
    assert_eq!(answered(&solo.get("k", "read"), &read), ["read"]);
}

#[test]
fn r42_a_put_that_comes_again_before_its_commit_is_answered_once() {
    let mut solo = Solo::leading(3, each_answered());
    solo.put("k", "v");
    let last = solo.raft().log().last_index();
    assert!(answered(&solo.put("k", "v"), &OK).is_empty());
    assert_eq!(solo.raft().log().last_index(), last);
    assert_eq!(answered(&solo.replicate(), &OK), ["v"]);
}

/// Clients that reuse MIDs after a restart lose nothing.
#[test]
fn r42_another_put_under_the_same_mid_is_another_put() {
    let mut solo = leader_with("k", "v");
    let last = solo.raft().log().last_index();
    let other = Operation::Put { key: "k".into(), value: "other".into() };
    solo.ask(CLIENT, "v", other);
    assert_eq!(solo.raft().log().last_index(), last + 1);
}

#[test]
fn r42_a_new_leader_knows_what_earlier_ones_have_taken_in() {
    let mut solo = Solo::following(3, fast());
    let opening = solo.lead();
    let last = solo.raft().log().last_index();
    let again = Operation::Put { key: "k".into(), value: "t1p0".into() };
    assert!(answered(&solo.ask(CLIENT, "t1p0", again.clone()), &OK).is_empty());
    assert_eq!(solo.raft().log().last_index(), last);
    assert_eq!(answered(&solo.acknowledge(&opening), &OK), ["t1p0"]);
    assert_eq!(answered(&solo.ask(CLIENT, "t1p0", again), &OK), ["t1p0"]);
}

/// A `redirect` would say that it never takes effect (rule R1).
#[test]
fn r42_a_follower_redirects_no_put_that_its_log_has() {
    let mut solo = Solo::following(3, each_answered());
    let again = Operation::Put { key: "k".into(), value: "t1p0".into() };
    assert!(solo.ask(CLIENT, "t1p0", again).is_empty());
    let committed = Append { commit: 1, round: 2, ..append(1, 1, (1, 1), &[]) };
    let out = solo.hear(1, Message::Append(committed));
    assert_eq!(answered(&out, &OK), ["t1p0"], "its leader has answered, so it may");
}

#[test]
fn r42_a_put_that_was_refused_is_applied_when_it_comes_again() {
    let tuning = Tuning { waiting_most_requests: 1, ..each_answered() };
    let mut solo = Solo::following(3, tuning);
    assert_eq!(answered(&solo.put("k", "redirected"), &Outcome::Redirect), ["redirected"]);
    solo.lead_all();
    solo.put("k", "redirected");
    assert_eq!(answered(&solo.put("k", "failed"), &Outcome::Fail), ["failed"]);
    assert_eq!(answered(&solo.replicate(), &OK), ["redirected"]);
    solo.put("k", "failed");
    assert_eq!(answered(&solo.replicate(), &OK), ["failed"]);
}

#[test]
fn r42_puts_are_known_after_a_restart_and_the_latest_also_when_the_log_was_cleaned() {
    let mut durable = Durable::new(each_answered());
    // All put the same key, and all are committed.
    let puts = Append { commit: 5, ..append(1, 1, (0, 0), &[1; 5]) };
    durable.solo.hear(1, Message::Append(puts));
    durable.store();
    let ask = |durable: &mut Durable, mid: &str| {
        let again = Operation::Put { key: "k".into(), value: mid.into() };
        answered(&durable.solo.ask(CLIENT, mid, again), &OK)
    };
    durable.begin_again();
    assert_eq!(ask(&mut durable, "t1p0"), ["t1p0"]);
    durable.solo.replica.clean_log(1, 2).expect("three may be forgotten");
    assert_eq!(ask(&mut durable, "t1p3"), ["t1p3"]);
    assert!(ask(&mut durable, "t1p0").is_empty(), "that is too long ago");
}

#[test]
fn r42_an_overwritten_put_is_appended_again() {
    let mut solo = Solo::leading(3, each_answered());
    solo.put("k", "v");
    let sent = appends(&solo.wait(ms(1)));
    let (index, term) = (solo.raft().log().last_index(), solo.raft().term());
    // Another one leads without that entry.
    let first = Append { commit: index, ..append(1, term + 1, (term, index - 1), &[term + 1]) };
    let out = solo.hear(1, Message::Append(first));
    assert_eq!(answered(&out, &Outcome::Redirect), ["v"]);
    solo.lead_all();
    solo.put("k", "v");
    let again = solo.wait(ms(1));
    assert!(!appends(&again).is_empty());
    assert_eq!(answered(&solo.acknowledge(&again), &OK), ["v"]);
    solo.hear(1, accepted(&sent[0], index));
}
