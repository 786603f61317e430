//! How often a candidate retries its requests to silent members.

use laconic_campaign::test_seeds;
use laconic_raft::message::Append;
use laconic_raft::{Cause, Member, Message, Micros, RoleName, Tuning};
use laconic_replica::wire::{Datagram, Payload};

use crate::cluster::{Cluster, Fate, course, fast, ms, without_check_quorum};
use crate::solo::{Solo, append, pre_vote_causes, pre_vote_reply};

/// A loss rate at which few requests succeed, in parts per million.
const MUCH: u64 = 300_000;

/// One of five members, which has just started to campaign. Its next timeout is a minute away. Its
/// last leader reported a loss of `loss_ppm`.
fn asking(tuning: Tuning, loss_ppm: u64) -> Solo {
    let patient = Tuning {
        election_timeout_min_us: 60_000_000,
        election_timeout_max_us: 61_000_000,
        ..tuning
    };
    let mut solo = Solo::new(5, patient);
    solo.hear(1, Message::Append(Append { loss_ppm, ..append(1, 1, (0, 0), &[1]) }));
    solo.wait_until_it_stands();
    solo
}

/// How often `member` is asked again in the next ten seconds.
fn asked_again(solo: &mut Solo, member: u8) -> usize {
    let sent = solo.wait(ms(10_000));
    let asks = |datagram: &&Datagram| {
        let cause = match &datagram.payload {
            Payload::Peer { message: Message::PreVote(request), .. } => request.cause,
            Payload::Peer { message: Message::Vote(request), .. } => request.cause,
            _ => return false,
        };
        cause == Cause::Retry
            && solo.replica.members().member(datagram.destination) == Some(Member(member))
    };
    sent.iter().filter(asks).count()
}

#[test]
fn while_nobody_answers_nobody_may_be_there_and_three_questions_are_enough() {
    assert_eq!(asked_again(&mut asking(fast(), MUCH), 4), 3);
    let mut solo = asking(fast(), MUCH);
    solo.hear(1, pre_vote_reply(1, 2, true));
    assert_eq!(asked_again(&mut solo, 4), 4, "one is there, so others may be");
}

/// One that lives would be silent to one question in 19 % of cases at a tenth, and to three in
/// 0.7 %; at 3 % to one in 5.9 % and to two in 0.3 %.
#[test]
fn r29_a_candidate_asks_as_often_as_the_loss_that_was_told_explains() {
    let again = [0, 30_000, 100_000, 150_000, 200_000].map(|loss_ppm| {
        let mut solo = asking(fast(), loss_ppm);
        solo.hear(1, pre_vote_reply(1, 2, true));
        asked_again(&mut solo, 4)
    });
    assert_eq!(again, [1, 1, 2, 3, 4]);
    // The leader of the next term has not reported any loss yet.
    let mut solo = asking(fast(), MUCH);
    solo.hear(2, Message::Append(append(2, 2, (1, 1), &[])));
    solo.wait_until_it_stands();
    assert_eq!(asked_again(&mut solo, 4), 1, "the newest leader's word counts");
}

#[test]
fn after_pre_votes_a_quorum_is_there_though_nobody_has_voted_yet() {
    let mut solo = asking(fast(), MUCH);
    for from in 1..3 {
        solo.hear(from, pre_vote_reply(1, 2, true));
    }
    assert_eq!(solo.role(), RoleName::Candidate);
    assert_eq!(asked_again(&mut solo, 4), 4);
    let mut solo = asking(without_check_quorum(), MUCH);
    assert_eq!(solo.role(), RoleName::Candidate);
    assert_eq!(asked_again(&mut solo, 4), 3, "without pre-votes nobody was heard");
}

/// A candidate's retry delay if its last leader reported this round trip.
fn asks_again_after(round_trip: Micros) -> Micros {
    let mut solo = Solo::new(5, Tuning { inquiries: 0, ..fast() });
    solo.hear(1, Message::Append(Append { round_trip, ..append(1, 1, (0, 0), &[1]) }));
    let mut next = |cause| {
        let asks = |_| pre_vote_causes(&solo.wait(ms(1))).contains(&cause);
        assert!((0..10_000).any(asks), "{cause:?} within ten seconds");
        solo.now
    };
    let began = next(Cause::Campaign);
    next(Cause::Retry).since(began)
}

#[test]
fn r29_a_candidate_is_as_patient_as_the_round_trip_that_was_told_within_bounds() {
    let usual = fast().resend_timeout();
    let most = Micros(fast().election_timeout_min_us / 8 * 3 / 2);
    assert!(usual < ms(30) && most > ms(30), "{usual} {most}");
    for (told, waits) in [(Micros(0), usual), (ms(20), ms(30)), (ms(120_000), most)] {
        let found = asks_again_after(told);
        assert!((waits..=waits + ms(1)).contains(&found), "{told}: {found}, not {waits}");
    }
}

/// The network delay exceeds the resend timeout, and only the leader has measured it. If the others
/// assumed three milliseconds, their elections would collide again and again.
#[test]
fn r29_on_long_ways_a_dead_leader_is_replaced_at_the_first_try() {
    for seed in 0..test_seeds::count(20) {
        // The timers under load of `course` are too short for such a network.
        let patient = Tuning {
            promise_under_load_us: 400_000,
            election_timeout_under_load_us: 0,
            ..course()
        };
        let mut cluster = Cluster::new(5, seed, patient);
        cluster.obeys(|_| Fate::After(ms(45)));
        let leader = cluster.elect();
        cluster.put_many(leader, 30, ms(100));
        cluster.kill(leader);
        let (died, mark) = (cluster.now, cluster.records.len());
        cluster.elect();
        let took = cluster.now.since(died);
        let messages = cluster.messages(mark);
        assert!(took < ms(2_600) && messages <= 40, "seed {seed}: {took}, {messages} messages");
    }
}
