//! Rules R34 to R38: a replica with a disk, which may crash and restart.

use laconic_raft::message::{Append, Hint};
use laconic_raft::{Cause, Deposed, Event, Message, RoleName, Tuning};
use laconic_records::{Address, Fact, Outcome, Record};
use laconic_replica::wire::Datagram;

use crate::cluster::{each_answered, fast, ms};
use crate::durable::Durable;
use crate::solo::{
    Solo, accepted, answered, append, appends, pre_vote_causes, pre_vote_request, refused, reply,
    vote, vote_request,
};

#[test]
fn r34_an_acknowledgement_waits_until_the_entries_are_stored() {
    let mut durable = Durable::new(each_answered());
    let out = durable.solo.hear(1, Message::Append(append(1, 1, (0, 0), &[1, 1])));
    assert!(out.is_empty(), "{out:?}");
    durable.begin_again();
    assert_eq!(durable.solo.raft().log().last_index(), 0, "nothing was told, and all is lost");
    durable.solo.hear(1, Message::Append(append(1, 1, (0, 0), &[1, 1])));
    assert_eq!(reply(&durable.store()).through, 2);
    durable.begin_again();
    assert_eq!(durable.solo.raft().log().last_index(), 2, "what was told is there");
    // There is nothing to store, so the answer goes at once.
    let again = durable.solo.hear(1, Message::Append(append(1, 1, (0, 0), &[1, 1])));
    assert_eq!(reply(&again).through, 2);
}

#[test]
fn r34_a_vote_that_was_told_holds_after_a_restart() {
    let mut durable = Durable::new(fast());
    assert!(durable.solo.hear(1, vote_request(3, (0, 0))).is_empty());
    assert_eq!(vote(&durable.store()), (true, 3));
    durable.begin_again();
    assert_eq!(vote(&durable.solo.hear(2, vote_request(3, (0, 0)))), (false, 3));
    assert_eq!(vote(&durable.solo.hear(1, vote_request(3, (0, 0)))), (true, 3), "the same again");
}

#[test]
fn r34_messages_leave_in_the_order_of_their_numbers() {
    let mut durable = Durable::new(fast());
    durable.solo.hear(1, vote_request(3, (0, 0)));
    // It rests on nothing new, but an earlier one waits.
    assert!(durable.solo.hear(2, vote_request(2, (0, 0))).is_empty());
    assert_eq!(durable.store().len(), 2);
}

/// A leader, with one put that it has sent to its followers and not stored.
fn leader_with_a_put() -> (Durable, Vec<Append>) {
    leader_tuned(fast())
}

/// The same with these settings.
fn leader_tuned(tuning: Tuning) -> (Durable, Vec<Append>) {
    let mut durable =
        Durable::new(Tuning { fan_out: laconic_raft::tuning::FanOut::Star, ..tuning });
    let mut opening = durable.solo.lead();
    opening.extend(durable.store());
    durable.solo.acknowledge(&opening);
    durable.store();
    durable.solo.put("k", "v");
    let sent = appends(&durable.solo.wait(ms(1)));
    assert_eq!(sent.len(), 2, "a leader sends while it writes");
    (durable, sent)
}

#[test]
fn r35_the_own_copy_counts_when_it_is_stored() {
    let (mut durable, sent) = leader_with_a_put();
    let from = sent[0].route.first().unwrap().0;
    let out = durable.solo.hear(from, accepted(&sent[0], sent[0].through()));
    assert!(answered(&out, &Outcome::Ok(None)).is_empty(), "one of three has stored it");
    assert_eq!(answered(&durable.store(), &Outcome::Ok(None)), ["v"]);
}

#[test]
fn r35_another_follower_stands_in_for_the_own_copy() {
    let (mut durable, sent) = leader_with_a_put();
    let mut out = Vec::new();
    for append in &sent {
        let from = append.route.first().unwrap().0;
        out = durable.solo.hear(from, accepted(append, append.through()));
    }
    assert_eq!(answered(&out, &Outcome::Ok(None)), ["v"]);
}

/// Puts that wait for company cost one sync, as they cost one message.
#[test]
fn r35_a_batch_is_stored_when_it_goes() {
    let tuning = Tuning { linger_us: 5_000, ..fast() };
    let mut durable = Durable::new(tuning);
    let mut opening = durable.solo.lead();
    opening.extend(durable.store());
    durable.solo.acknowledge(&opening);
    durable.store();
    let syncs = |durable: &Durable| {
        let is_sync = |record: &&Record| matches!(record.fact, Fact::Stored { .. });
        durable.solo.records.iter().filter(is_sync).count()
    };
    let before = syncs(&durable);
    for value in ["1", "2", "3"] {
        durable.solo.put("k", value);
        durable.store();
    }
    assert_eq!(syncs(&durable), before);
    assert!(!appends(&durable.solo.wait(ms(5))).is_empty());
    durable.store();
    assert_eq!(syncs(&durable), before + 1);
}

#[test]
fn r36_a_returning_replica_keeps_its_longest_promise() {
    let mut durable = Durable::new(each_answered());
    for promise in [800, 50] {
        let asks =
            Append { promise: ms(promise), round: 900 - promise, ..append(1, 1, (0, 0), &[1]) };
        durable.solo.hear(1, Message::Append(asks));
        durable.store();
    }
    durable.solo.wait(ms(100));
    durable.begin_again();
    assert_eq!(vote(&durable.solo.hear(2, vote_request(9, (8, 50)))), (false, 1));
    assert!(!vote(&durable.solo.hear(2, pre_vote_request(9, (8, 50)))).0);
    assert!(durable.solo.wait(ms(799)).is_empty(), "it does not stand either");
    durable.solo.wait(ms(1));
    durable.solo.hear(2, vote_request(9, (8, 50)));
    assert_eq!(vote(&durable.store()), (true, 9));
}

/// Which entries of the replica's log are empty.
fn empty(durable: &Durable) -> Vec<bool> {
    let log = durable.solo.raft().log();
    (1..=log.last_index()).map(|index| log.entry(index).unwrap().command.is_empty()).collect()
}

#[test]
fn r37_only_what_was_replaced_for_good_is_forgotten() {
    let mut durable = Durable::new(each_answered());
    // All put the same key. Three are committed.
    let puts = Append { commit: 3, ..append(1, 1, (0, 0), &[1, 1, 1, 1, 1]) };
    durable.solo.hear(1, Message::Append(puts));
    assert_eq!(durable.solo.replica.clean_log(1, 0), None, "nothing is stored");
    durable.store();
    let left = durable.solo.replica.clean_log(1, 0).expect("three entries more");
    assert_eq!(left.iter().map(|(last, _)| *last).collect::<Vec<_>>(), [2, 3]);
    assert_eq!(empty(&durable), [true, true, false, false, false]);
    assert_eq!(durable.solo.replica.clean_log(1, 0), None, "nothing new has taken effect");
}

#[test]
fn r37_a_follower_far_behind_gets_what_is_left() {
    let (mut durable, _) = leader_with_a_put();
    let mut sent = Vec::new();
    for value in ["1", "2", "3", "4", "5", "6"] {
        durable.solo.put("k", value);
        sent = durable.solo.wait(ms(1));
        let to_first = |one: &Datagram| one.destination == Address(1);
        let heard: Vec<Datagram> = sent.iter().filter(|one| to_first(one)).cloned().collect();
        durable.solo.acknowledge(&heard);
        durable.store();
    }
    assert!(durable.solo.replica.clean_log(1, 0).is_some());
    let of_second = |one: &Append| one.route.first().unwrap().0 == 2;
    let last = appends(&sent).into_iter().find(of_second).unwrap();
    let catch_up = appends(&durable.solo.hear(2, refused(&last, Hint::default())));
    let [append] = &catch_up[..] else { panic!("{catch_up:?}") };
    let is_empty = |entry: &laconic_raft::Entry| entry.command.is_empty();
    let empty = append.entries.iter().take_while(|entry| is_empty(entry)).count() as u64;
    assert_eq!((append.previous.index, append.entries.len(), empty), (1, 7, 6));
    assert!(append.commit > empty, "it knows at once that these are committed");
}

#[test]
fn r38_a_leader_that_is_told_to_stop_lets_who_has_the_whole_log_stand() {
    let (mut durable, sent) = leader_with_a_put();
    // One of the two has the put.
    let holder = sent[1].route.first().unwrap().0;
    durable.solo.hear(holder, accepted(&sent[1], sent[1].through()));
    let mut out = Vec::new();
    let Solo { replica, now, records } = &mut durable.solo;
    replica.hand_over(*now, &mut out, records);
    assert_eq!(durable.solo.role(), RoleName::Follower);
    let leave = appends(&durable.solo.read(out));
    assert!(leave.iter().all(|append| append.cause == Cause::Campaign), "{leave:?}");
    let stands: Vec<bool> = leave.iter().map(|append| append.wants_answer).collect();
    assert_eq!(stands, [false, true], "whoever is to stand hears it last");
    assert_eq!(leave[1].route.first().unwrap().0, holder);
    assert!(durable.solo.get("k", "late").is_empty(), "it serves nobody any more");
}

/// Its followers hear it, so without a word they would believe in it for as long again.
#[test]
fn r38_a_leader_that_hears_nobody_takes_leave() {
    let (mut durable, _) = leader_tuned(Tuning { inquiries: 2, ..fast() });
    let sent = appends(&durable.solo.wait(ms(5_000)));
    let ended =
        |event: &Event| matches!(event, Event::SteppedDown { reason: Deposed::NoQuorum, .. });
    assert_eq!(durable.solo.events(ended), 1);
    let last: Vec<Cause> = sent.iter().rev().take(2).map(|append| append.cause).collect();
    assert_eq!(last, [Cause::Campaign; 2], "{sent:?}");
}

#[test]
fn r38_a_promise_is_given_back_by_the_leaders_last_append_alone() {
    let promise = Append { promise: ms(800), round: 3, ..append(1, 1, (0, 0), &[1]) };
    let last = Append { cause: Cause::Campaign, ..promise.clone() };
    for (round, is_free) in [(2, false), (3, false), (4, true)] {
        let mut durable = Durable::new(each_answered());
        durable.solo.hear(1, Message::Append(promise.clone()));
        durable.store();
        let last = Append { round, wants_answer: false, ..last.clone() };
        durable.solo.hear(1, Message::Append(last));
        durable.store();
        // A yes waits until it is stored.
        let mut out = durable.solo.hear(2, vote_request(2, (1, 1)));
        out.extend(durable.store());
        assert_eq!(vote(&out).0, is_free, "round {round}");
    }
}

#[test]
fn r38_the_target_of_a_transfer_starts_an_election_at_once() {
    let mut durable = Durable::new(fast());
    durable.solo.hear(1, Message::Append(append(1, 1, (0, 0), &[1])));
    durable.store();
    // Its cluster has begun, so it need not be silent.
    durable.begin_again();
    let last = Append { round: 2, cause: Cause::Campaign, ..append(1, 1, (0, 0), &[1, 1]) };
    durable.solo.hear(1, Message::Append(Append { wants_answer: true, ..last }));
    durable.store();
    assert_eq!(durable.solo.raft().log().last_index(), 2, "it has all that its leader had");
    assert!(!pre_vote_causes(&durable.solo.wait(ms(0))).is_empty());
}
