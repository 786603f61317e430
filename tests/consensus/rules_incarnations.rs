//! Rule R43: other replicas detect a start from an old or empty disk.

use laconic_raft::message::{Append, Position, PreVote};
use laconic_raft::{Cause, Member, Message, Stored};
use laconic_replica::wire::{Datagram, Payload};

use crate::cluster::{each_answered, fast, ms};
use crate::durable::Durable;
use crate::solo::{Solo, append, messages, questions, vote, vote_request};

/// The announcement of a member that restarts as `number` with a log ending in `last`. `mark`
/// identifies its process.
fn begins(number: u64, mark: u64, last: (u64, u64)) -> Message {
    let question = (1 << 62) + (number << 30) + mark;
    let last = Position { term: last.0, index: last.1 };
    Message::PreVote(PreVote { term: last.term + 1, last, cause: Cause::Inquiry, question })
}

/// The only message between replicas in `sent` that objects, if there is one.
fn objection(sent: &[Datagram]) -> Option<Message> {
    let objects = |message: &&Message| match message {
        Message::PreVoteReply(reply) => reply.campaign_term >= 1 << 61,
        _ => false,
    };
    let found: Vec<&Message> = messages(sent).filter(objects).collect();
    assert!(found.len() <= 1, "{found:?}");
    found.first().map(|message| (*message).clone())
}

/// A member that finds a log of two entries and begins this life.
fn beginning(life: u32) -> Durable {
    let mut before = Durable::new(each_answered());
    before.solo.hear(1, Message::Append(append(1, 1, (0, 0), &[1, 1])));
    before.store();
    let log = before.solo.raft().log().clone();
    Durable::finding(each_answered(), Stored { term: 1, log, ..Stored::default() }).checking(life)
}

#[test]
fn r43_a_starting_replica_votes_if_the_others_do_not_object() {
    let mut durable = beginning(3);
    let asked = durable.solo.wait(ms(0));
    let asks = |asked: &PreVote| asked.question >> 30 == (1 << 32) + 3;
    assert!(questions(&asked).any(asks), "{asked:?}");
    assert!(!vote(&durable.solo.hear(1, vote_request(2, (1, 2)))).0, "two may know more");
    // An ordinary reply counts as no objection.
    for from in [1, 2] {
        let mut other = Solo::new(3, fast());
        let answer = other.hear(1, begins(3, 7, (1, 2)));
        let [Datagram { payload: Payload::Peer { message, .. }, .. }] = &answer[..] else {
            panic!("{answer:?}")
        };
        durable.solo.hear(from, message.clone());
    }
    durable.solo.hear(1, vote_request(2, (1, 2)));
    assert!(vote(&durable.store()).0);
    assert_eq!(durable.solo.raft().outdated(), None);
}

#[test]
fn r43_a_replica_without_replies_votes_after_an_election_timeout() {
    let mut durable = beginning(3);
    let timeout = durable.solo.raft().tuning().election_timeout_min();
    durable.solo.wait(timeout);
    let mut out = durable.solo.hear(1, vote_request(9, (1, 2)));
    out.extend(durable.store());
    assert!(vote(&out).0);
}

#[test]
fn r43_an_old_copy_of_a_disk_is_told_so() {
    let mut other = Solo::new(3, fast());
    assert_eq!(objection(&other.hear(1, begins(3, 5, (1, 9)))), None);
    assert_eq!(objection(&other.hear(1, begins(3, 5, (1, 9)))), None, "it asks again");
    // Its seed gives it the mark 7.
    let objects = objection(&other.hear(1, begins(3, 7, (1, 2)))).expect("that life was lived");
    let mut old = beginning(3);
    old.solo.hear(2, objects);
    assert_eq!(old.solo.raft().outdated(), Some((Member(2), 3)));
    let late = objection(&other.hear(1, begins(3, 8, (1, 2)))).expect("that life was lived");
    let mut latest = beginning(4);
    latest.solo.hear(2, late);
    assert_eq!(latest.solo.raft().outdated(), None, "another process had asked");
}

#[test]
fn r43_knowledge_of_others_lives_survives_a_restart() {
    let mut other = Durable::new(fast());
    other.solo.hear(1, begins(3, 5, (1, 9)));
    other.store();
    other.begin_again();
    let mut out = other.solo.hear(1, begins(1, 6, (0, 0)));
    out.extend(other.store());
    assert!(objection(&out).is_some(), "a disk that is empty begins with the first life");
}

#[test]
fn r43_a_replica_that_lost_acknowledged_entries_is_notified() {
    let mut leader = Solo::leading(3, each_answered());
    leader.put("k", "v");
    leader.replicate();
    let last = leader.raft().log().last();
    let whole = begins(2, 5, (last.term, last.index));
    assert_eq!(objection(&leader.hear(1, whole)), None);
    let objects = objection(&leader.hear(1, begins(3, 6, (0, 0)))).expect("it had more");
    let mut lacking = Durable::new(each_answered()).checking(3);
    lacking.solo.hear(1, objects.clone());
    assert!(lacking.solo.raft().outdated().is_some());
    let mut whole = beginning(3);
    whole.solo.hear(1, Message::Append(Append { round: 2, ..append(1, 1, (1, 2), &[1; 9]) }));
    whole.solo.hear(1, objects);
    assert_eq!(whole.solo.raft().outdated(), None, "it has all that by now");
}
