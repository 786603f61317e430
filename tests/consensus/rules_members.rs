//! Rules R39 to R41: members that have lost their disks, and members that leave.

use laconic_raft::message::{Append, AppendReply, Position, PreVote};
use laconic_raft::tuning::FanOut;
use laconic_raft::{
    Cause, Configuration, Disposition, Entry, Event, Member, MemberSet, Message, Stored, Tuning,
};
use laconic_records::Address;
use laconic_replica::wire::{Datagram, Payload};

use crate::cluster::{each_answered, ms, quiet};
use crate::durable::Durable;
use crate::solo::{
    Solo, accepted, answers, append, appends, pre_vote_request, questions, reply, vote,
    vote_request,
};

/// The join request of a member that got a new disk in its second life.
fn take_me_in() -> Message {
    let (last, cause, question) = (Position::default(), Cause::Inquiry, (1 << 32) + 2);
    Message::PreVote(PreVote { term: 1, last, cause, question })
}

/// A request to remove `rank`, from a member whose log ends in `last`.
fn take_out(rank: u8, last: Position) -> Message {
    let cause = Cause::Inquiry;
    let question = (1 << 33) + u64::from(rank);
    Message::PreVote(PreVote { term: last.term + 1, last, cause, question })
}

/// How often the replica has recorded this set of voters.
fn decided_by(solo: &Solo, ranks: u32) -> usize {
    let told = |event: &Event| match event {
        Event::MembersChanged { voters, .. } => *voters == MemberSet(ranks),
        _ => false,
    };
    solo.events(told)
}

/// A learner's acknowledgement of `append`.
fn held(append: &Append) -> Message {
    let Message::AppendReply(reply) = accepted(append, append.through()) else { unreachable!() };
    Message::AppendReply(AppendReply { members: MemberSet::EMPTY, ..reply })
}

/// The appends among `sent` to the member of this rank.
fn to(sent: &[Datagram], rank: u8) -> Vec<Append> {
    let first = |append: &Append| append.route.first().is_some_and(|member| member.0 == rank);
    appends(sent).into_iter().filter(first).collect()
}

/// An append of member 1 whose only entry changes the membership to `members`.
fn change_to(members: &Configuration) -> Append {
    let entries = [Entry { term: 1, command: members.encode() }].into();
    Append { entries, ..append(1, 1, (0, 0), &[1]) }
}

#[test]
fn r39_a_replica_with_an_empty_disk_neither_votes_nor_campaigns_nor_counts() {
    let new = Stored { joined_in: 1, ..Stored::default() };
    let mut durable = Durable::finding(each_answered(), new);
    for asks in [vote_request(9, (8, 50)), pre_vote_request(10, (8, 50))] {
        durable.solo.hear(1, asks);
        assert!(durable.store().is_empty(), "a no would say that somebody leads");
    }
    durable.solo.hear(1, Message::Append(append(1, 9, (0, 0), &[1, 9])));
    let reply = reply(&durable.store());
    assert_eq!((reply.through, reply.members, reply.refusal), (2, MemberSet::EMPTY, None));
    let sent = durable.solo.wait(ms(5_000));
    assert!(sent.len() > 5, "{sent:?}");
    assert_eq!(questions(&sent).count(), sent.len(), "{sent:?}");
    assert!(questions(&sent).all(|asked| asked.takes_in() == Some(1)), "{sent:?}");
}

/// A quiet leader sends no heartbeats, so no follower would notice that it has lost its disk.
#[test]
fn r39_a_request_to_join_makes_a_quiet_cluster_replace_its_leader() {
    let mut solo = Solo::new(3, quiet());
    let last = Append { election_timeout: ms(120_000), ..append(1, 1, (0, 0), &[1]) };
    solo.hear(1, Message::Append(last));
    assert!(questions(&solo.wait(ms(10_000))).next().is_none());

    solo.hear_from_incarnation(1, 2, take_me_in());
    solo.wait(ms(2_000));
    assert!(solo.events(|event| matches!(event, Event::BecamePreCandidate { .. })) > 0);
}

#[test]
fn r39_entries_on_a_lost_disk_no_longer_count() {
    let mut solo = Solo::leading(3, each_answered());
    solo.hear_from_incarnation(1, 2, take_me_in());
    assert_eq!(decided_by(&solo, 0b101), 1);
    solo.put("k", "v");
    let sent = solo.wait(ms(1));
    let to_second = to(&sent, 2);
    let last = to_second.last().expect("it is needed now");
    assert!(answers(&solo.hear(1, accepted(last, last.through()))).is_empty());
    assert_eq!(solo.disposition(), Disposition::Stale, "that was its former life");
    assert!(answers(&solo.hear_from_incarnation(1, 2, held(last))).is_empty());
    assert_eq!(answers(&solo.hear(2, accepted(last, last.through()))).len(), 1);
}

#[test]
fn r40_a_learner_counts_when_it_holds_the_log() {
    let mut solo = Solo::leading(3, each_answered());
    let mut sent = solo.hear_from_incarnation(1, 2, take_me_in());
    sent.extend(solo.wait(ms(1)));
    for round in 0..10 {
        let before = solo.raft().commit();
        let mut next = Vec::new();
        for append in to(&sent, 1) {
            next.extend(solo.hear_from_incarnation(1, 2, held(&append)));
        }
        assert_eq!(solo.raft().commit(), before, "round {round}: it does not decide");
        for append in to(&sent, 2) {
            next.extend(solo.hear(2, accepted(&append, append.through())));
        }
        next.extend(solo.wait(ms(1)));
        sent = next;
    }
    assert_eq!((decided_by(&solo, 0b101), decided_by(&solo, 0b111)), (1, 1));
    assert_eq!(solo.raft().commit(), solo.raft().log().last_index());
    // It restarts with the same disk before it has heard of that.
    solo.hear_from_incarnation(1, 3, take_me_in());
    assert_eq!(decided_by(&solo, 0b101), 1);
}

/// A voter that forgot its readmission in a restart would never vote again.
#[test]
fn r40_a_learner_stores_that_it_is_readmitted_before_it_answers() {
    let mut durable =
        Durable::finding(each_answered(), Stored { joined_in: 1, ..Stored::default() });
    let first = change_to(&Configuration::first(3).taking_in(Member(0), 1));
    durable.solo.hear(1, Message::Append(first.clone()));
    durable.store();
    let told = Append { round: first.round + 1, commit: 1, ..first };
    assert!(durable.solo.hear(1, Message::Append(told)).is_empty());
    assert_eq!(reply(&durable.store()).through, 1);
    assert_eq!(durable.disk.commit, 1);
}

#[test]
fn r40_a_learner_counts_only_after_it_has_confirmed_its_readmission() {
    let mut solo = Solo::leading(3, each_answered());
    let mut sent = solo.hear_from_incarnation(1, 2, take_me_in());
    sent.extend(solo.wait(ms(1)));
    let entry = solo.raft().log().last_index();
    // The answers to its next requests bring it the entry, but not its commit.
    let mut asked = solo.hear_from_incarnation(1, 2, take_me_in());
    asked.extend(solo.hear_from_incarnation(1, 2, take_me_in()));
    let [first, late] = &to(&asked, 1)[..] else { panic!("{asked:?}") };
    assert_eq!((late.through(), late.wants_answer), (entry, true));
    solo.hear_from_incarnation(1, 2, held(first));
    for append in to(&sent, 2) {
        solo.hear(2, accepted(&append, append.through()));
    }
    assert_eq!(solo.raft().commit(), entry);
    // The only append with the commit is lost.
    solo.hear_from_incarnation(1, 2, take_me_in());
    let sent = solo.hear_from_incarnation(1, 2, held(late));
    assert_eq!(decided_by(&solo, 0b111), 0);
    solo.hear_from_incarnation(1, 2, held(&to(&sent, 1)[0]));
    assert_eq!(decided_by(&solo, 0b111), 1);
}

/// Observers must know the current voters.
#[test]
fn r40_a_change_that_another_leader_undoes_is_told() {
    let mut solo = Solo::new(3, each_answered());
    let change = change_to(&Configuration::first(3).without(Member(2)).unwrap());
    solo.hear(1, Message::Append(change));
    assert_eq!((decided_by(&solo, 0b011), decided_by(&solo, 0b111)), (1, 0));
    solo.hear(2, Message::Append(append(2, 2, (0, 0), &[2])));
    assert_eq!((decided_by(&solo, 0b011), decided_by(&solo, 0b111)), (1, 1));
}

#[test]
fn r40_members_change_one_at_a_time_and_not_before_the_terms_first_commit() {
    let mut solo = Solo::new(5, each_answered());
    let opening = solo.lead();
    solo.hear_from_incarnation(1, 2, take_me_in());
    assert_eq!(decided_by(&solo, 0b11101), 0, "an earlier leader may have changed them");
    solo.acknowledge(&opening);
    solo.hear_from_incarnation(1, 2, take_me_in());
    assert_eq!(decided_by(&solo, 0b11101), 1);
    solo.hear_from_incarnation(2, 2, take_me_in());
    assert_eq!(decided_by(&solo, 0b11001), 0, "the first change is not committed");
}

#[test]
fn r41_a_removed_member_stops_counting_and_is_notified() {
    let mut solo = Solo::leading(4, each_answered());
    let mut sent = solo.hear(1, take_out(3, solo.raft().log().last()));
    assert_eq!(decided_by(&solo, 0b0111), 1);
    sent.extend(solo.wait(ms(1)));
    let entry = solo.raft().log().last_index();
    // Two of three are a majority, where three of four were.
    let holds_it = |append: &Append| append.through() == entry;
    let append = appends(&sent).into_iter().find(holds_it).expect("one other is needed");
    let other = append.route.first().expect("it goes to one");
    let mut sent = solo.hear(other.0, accepted(&append, entry));
    assert_eq!(solo.raft().commit(), entry);
    sent.extend(solo.wait(ms(1)));
    let told = to(&sent, 3).pop().expect("it must know");
    assert!(told.commit >= entry && told.through() >= entry, "{told:?}");
    solo.hear(3, accepted(&told, told.through()));
    let later = solo.wait(ms(100));
    assert!(to(&later, 3).is_empty(), "it knows");
    // A removed member that sends any request later is notified again.
    let asked = solo.hear(3, pre_vote_request(9, (1, 1)));
    assert_eq!(to(&asked, 3).len(), 1);
}

#[test]
fn r41_a_member_accepts_its_removal_once_it_is_committed() {
    let left = Configuration::first(3).without(Member(0)).unwrap();
    let mut solo = Solo::new(3, each_answered());
    let entry = Entry { term: 1, command: left.encode() };
    let sent = append(1, 1, (0, 0), &[1]);
    let entries = [sent.entries[0].clone(), entry].into();
    let first = Append { entries, ..sent.clone() };
    solo.hear(1, Message::Append(first.clone()));
    assert!(!solo.raft().is_dismissed(), "another leader may undo it");
    let told = Append { round: first.round + 1, commit: 2, ..first };
    solo.hear(1, Message::Append(told));
    assert!(solo.raft().is_dismissed());
    solo.wait(ms(5_000));
    assert_eq!(solo.events(|event| matches!(event, Event::BecamePreCandidate { .. })), 0);
}

#[test]
fn r41_a_member_asks_whether_its_removal_is_committed() {
    let left = Configuration::first(3).without(Member(0)).unwrap();
    let mut solo = Solo::new(3, each_answered());
    solo.hear(1, Message::Append(change_to(&left)));

    let sent = solo.wait(ms(5_000));
    assert!(questions(&sent).any(|asked| asked.takes_out() == Some(Member(0))), "{sent:?}");
}

#[test]
fn r41_a_member_that_is_not_known_here_is_in_no_log() {
    let mut solo = Solo::new(3, each_answered());
    let sent = change_to(&Configuration::first(4));
    solo.hear(1, Message::Append(sent));
    assert_eq!(solo.disposition(), Disposition::Implausible);
    assert_eq!(solo.raft().log().last_index(), 0);
}

#[test]
fn r41_a_leader_that_is_to_leave_hands_over_first() {
    let mut solo = Solo::leading(3, each_answered());
    solo.hear(1, take_out(0, Position::default()));
    assert!(!solo.raft().is_leader());
    assert_eq!(decided_by(&solo, 0b110), 0, "the next leader lets it go");
}

/// A copy of an old question may come when the member is back with a new disk.
#[test]
fn r41_a_removal_needs_the_current_membership() {
    let mut solo = Solo::leading(4, each_answered());
    let before = solo.raft().log().last();
    solo.hear_from_incarnation(3, 2, take_me_in());
    let sent = solo.wait(ms(1));
    for append in appends(&sent) {
        let to = append.route.first().expect("it goes to one");
        solo.hear(to.0, accepted(&append, append.through()));
    }
    assert_eq!(solo.raft().commit(), solo.raft().log().last_index());
    solo.hear(1, take_out(2, before));
    assert_eq!(decided_by(&solo, 0b0011), 0);
    solo.hear(1, take_out(2, solo.raft().log().last()));
    assert_eq!(decided_by(&solo, 0b0011), 1);
}

/// The replica has heard from a leader of term 1, whose only entry says who belongs to the cluster.
fn told(count: u8, now_in: &Configuration) -> Solo {
    let mut solo = Solo::new(count, each_answered());
    solo.hear(1, Message::Append(Append { commit: 1, ..change_to(now_in) }));
    solo
}

#[test]
fn r40_a_new_leader_teaches_nobody_before_its_terms_first_commit() {
    let mut solo = told(3, &Configuration::first(3).taking_in(Member(2), 1));
    let mut opening = solo.lead();
    opening.extend(solo.wait(ms(1)));
    assert!(to(&opening, 2).is_empty(), "{opening:?}");
    let mut sent = solo.acknowledge(&opening);
    sent.extend(solo.wait(ms(1)));
    assert!(!to(&sent, 2).is_empty());
}

/// Without pre-votes it would depose one leader after the other, and never hear why.
#[test]
fn r41_a_new_leader_notifies_a_removed_member_that_campaigned() {
    let mut solo = told(4, &Configuration::first(4).without(Member(3)).unwrap());
    solo.wait(ms(5_000));
    assert!(!vote(&solo.hear(3, vote_request(50, (0, 0)))).0);
    let mut sent = solo.lead();
    sent.extend(solo.acknowledge(&sent.clone()));
    sent.extend(solo.wait(ms(1)));
    let told = to(&sent, 3).pop().expect("it must know");
    assert!(told.term > 50 && told.commit >= 1, "{told:?}");
}

/// It asks a few others, and the leader may not be among them.
#[test]
fn r41_a_follower_sends_the_leader_to_a_removed_member() {
    let mut solo = told(4, &Configuration::first(4).without(Member(3)).unwrap());
    let sent = solo.hear(3, pre_vote_request(1, (0, 0)));
    let asked = sent.iter().find_map(|datagram| match &datagram.payload {
        Payload::Peer { message: Message::PreVote(asked), .. } => Some((datagram, asked)),
        _ => None,
    });
    let (datagram, asked) = asked.expect("the leader must hear of it");
    assert_eq!((datagram.destination, asked.takes_out()), (Address(1), Some(Member(3))));
    let mut solo = Solo::leading(4, each_answered());
    solo.hear(1, take_out(3, solo.raft().log().last()));
    let mut sent = solo.wait(ms(1));
    for _ in 0..3 {
        let mut next = solo.acknowledge(&sent);
        next.extend(solo.wait(ms(1)));
        sent = next;
    }
    assert!(to(&solo.wait(ms(50)), 3).is_empty(), "it knows");
    solo.hear(2, take_out(3, solo.raft().log().last()));
    assert!(!to(&solo.wait(ms(1)), 3).is_empty(), "it seems not to know");
}

#[test]
fn r41_a_report_of_a_removed_member_causes_no_further_report() {
    let mut solo = told(4, &Configuration::first(4).without(Member(3)).unwrap());
    let sent = solo.hear(3, take_out(2, solo.raft().log().last()));
    assert_eq!(questions(&sent).count(), 0, "{sent:?}");
}

/// It may be the only one with an entry that makes it a voter.
#[test]
fn r41_a_replaced_learner_is_notified_and_asks_again() {
    let now_in = Configuration::first(4).taking_in(Member(3), 1).taking_in(Member(2), 1);
    let mut solo = told(4, &now_in);
    let sent = solo.hear(3, pre_vote_request(1, (0, 0)));
    assert!(questions(&sent).any(|asked| asked.takes_out() == Some(Member(3))), "{sent:?}");
    solo.lead_all();
    assert!(!to(&solo.hear(3, pre_vote_request(1, (0, 0))), 3).is_empty(), "it must know");
    let own = Configuration::first(3).taking_in(Member(0), 1).taking_in(Member(1), 1);
    let sent = told(3, &own).wait(ms(5_000));
    assert!(questions(&sent).any(|asked| asked.takes_in().is_some()), "{sent:?}");
}

/// The last member of a chain answers for those before it.
#[test]
fn r39_an_answer_for_a_chain_speaks_of_no_former_life() {
    let mut solo = Solo::leading(5, Tuning { fan_out: FanOut::Chain, ..each_answered() });
    solo.put("k", "v");
    let late = appends(&solo.wait(ms(1))).pop().expect("the chain");
    let (first, last) = (late.route.first().unwrap(), late.route.iter().last().unwrap());
    assert_ne!(first, last);
    solo.hear(last.0, accepted(&late, late.through()));
    let mut sent = solo.hear_from_incarnation(first.0, 2, take_me_in());
    for _ in 0..3 {
        sent.extend(solo.wait(ms(1)));
        let is_of_others = |one: &Datagram| one.destination != Address(first.0.into());
        let others: Vec<Datagram> = sent.into_iter().filter(is_of_others).collect();
        sent = solo.acknowledge(&others);
    }
    solo.hear(last.0, accepted(&late, late.through()));
    let taught = to(&solo.wait(ms(200)), first.0);
    assert!(taught.iter().all(|append| append.previous.index == 0), "{taught:?}");
}

/// Promises stop its higher term from spreading, so no later leader would notify it.
#[test]
fn r41_a_leader_tells_who_stands_under_a_promise() {
    let mut solo = Solo::leading(4, each_answered());
    let mut sent = solo.hear(1, take_out(3, solo.raft().log().last()));
    for _ in 0..3 {
        sent.extend(solo.wait(ms(1)));
        sent = solo.acknowledge(&sent);
    }
    assert!(to(&solo.wait(ms(50)), 3).is_empty(), "it knows");
    solo.hear(3, vote_request(50, (0, 0)));
    assert!(solo.raft().is_leader());
    assert!(!to(&solo.wait(ms(1)), 3).is_empty());
}

#[test]
fn r41_a_learner_does_not_ask_to_leave() {
    let mut solo = told(3, &Configuration::first(3).taking_in(Member(0), 1));
    let sent = solo.wait(ms(5_000));
    assert!(questions(&sent).all(|asked| asked.takes_out().is_none()), "{sent:?}");
}
