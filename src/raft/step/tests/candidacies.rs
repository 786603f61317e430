//! After a candidacy: immediate refusals, retries, and a new leader's initial state (rules R15,
//! R18, R28, R29).

use super::driven::{appends, pre_vote_reply};
use super::electing::{answers, append, asked, direct, follower, pre_vote, retries, unasked};
use super::*;
use crate::To;

/// It is likely that a partition keeps the others silent, until one of them says something.
#[test]
fn r28_a_second_candidacy_in_vain_asks_each_of_the_silent_once() {
    let says_yes = |driven: &mut Driven, from: u8| {
        driven.receive(Member(from), pre_vote_reply((0, 1), true, Cause::Campaign, None));
    };
    let mut driven = Driven::standing(5, direct(), 1);
    says_yes(&mut driven, 3);
    assert_eq!(retries(&mut driven), [3; 4]);
    assert_eq!(retries(&mut driven), [0; 0], "it was asked for nothing");
    let first = driven.next();
    assert_eq!(asked(&first), [Cause::Campaign; 3], "not the one that has answered before");
    says_yes(&mut driven, 2);
    assert_eq!(retries(&mut driven), [3; 4], "somebody else is there");
}

/// The first candidacy is repeated in full as often as those that were met would be a quorum: the
/// silent may be dead.
#[test]
fn r28_a_replica_that_met_a_quorum_asks_as_if_for_the_first_time() {
    let mut driven = Driven::standing(5, direct(), 1);
    for from in [2, 3] {
        let request = pre_vote(1, (0, 0), Cause::Campaign);
        driven.receive(Member(from), request);
    }
    while !asked(&driven.next()).contains(&Cause::Campaign) {}
    assert_eq!(retries(&mut driven), [4; 3]);
}

/// Wakes it until it asks for pre-votes.
fn until_it_stands(driven: &mut Driven) {
    while !matches!(driven.raft.role, Role::PreCandidate(_)) {
        driven.next();
    }
}

/// A quorum has voted for it.
fn elected(mut driven: Driven) -> (Driven, Vec<Append>) {
    until_it_stands(&mut driven);
    for _ in 0..2 {
        let yes = [2, 3].map(|rank| (Member(rank), driven.yes()));
        for (from, message) in yes {
            let out = driven.receive(from, message);
            if driven.raft.is_leader() {
                return (driven, appends(&out));
            }
        }
    }
    panic!("two yeses to each question are enough");
}

/// A follower in the last leader's rotation lacks at most `lag_most_entries`.
#[test]
fn r15_a_new_leaders_first_append_reaches_back_so_far_that_few_refuse_it() {
    let each = (10 + crate::log::ENTRY_FRAMING_BYTES) as u64;
    for (lag, bytes, expected) in [(8, 60_000, 93), (200, 60_000, 1), (200, each * 100, 81)] {
        let few = Tuning { lag_most_entries: lag, batch_most_bytes: bytes, ..direct() };
        let (driven, opening) = elected(follower(5, few, append(1, 99)));
        assert_eq!(driven.raft.core.log.last_index(), 100);
        assert!(opening.len() >= 3, "not to the one that was given up: {opening:?}");
        for append in &opening {
            assert_eq!(append.previous.index + 1, expected, "{lag} {bytes}");
            assert_eq!(append.through(), 100);
        }
    }
}

/// The previous leader's measurement is still valid.
#[test]
fn r29_a_new_leader_begins_with_the_loss_that_was_told() {
    for (told, expected) in [(100_000, 100_000), (0, 0)] {
        let heard = Append { loss_ppm: told, ..append(1, 0) };
        let (mut driven, opening) = elected(follower(5, direct(), heard));
        assert_eq!(driven.leader().loss.parts_per_million(), expected);
        assert!(opening.iter().all(|append| append.loss_ppm == expected), "{opening:?}");
    }
    let (mut driven, _) = elected(Driven::new(5, direct(), 1));
    assert_eq!(driven.leader().loss.parts_per_million(), 0, "nobody has told anything");
    driven.loses(9, 10);
    driven.propose();
    let batch = driven.wake(Micros(0));
    assert!(batch.iter().all(|append| append.loss_ppm == 500_000), "half at most: {batch:?}");
}

/// Rule R18: after a failed candidacy, the member hears from a candidate that cannot win. That also
/// shows that the candidate is reachable.
#[test]
fn r18_a_failed_candidate_campaigns_when_a_shorter_log_asks() {
    let mut driven = follower(5, direct(), append(1, 2));
    until_it_stands(&mut driven);
    retries_until_silent(&mut driven);
    let out = driven.receive(Member(4), pre_vote(2, (1, 1), Cause::Campaign));
    assert_eq!(answers(&out), [(4, 1, false)]);
    let before = driven.now;
    let mut causes = asked(&out);
    while !causes.contains(&Cause::Campaign) {
        causes.extend(asked(&driven.next()));
    }
    assert!(driven.now < before + ms(20), "it does not wait for an election timeout");
    assert!(driven.raft.core.is_reachable(Member(4)));
}

/// Runs until the retries stop.
fn retries_until_silent(driven: &mut Driven) {
    let is_asking = |driven: &Driven| match &driven.raft.role {
        Role::PreCandidate(candidacy) => candidacy.retry_at.is_some(),
        _ => false,
    };
    while is_asking(driven) {
        driven.next();
    }
}

/// It has asked all the time. Only those that it has not heard of late can change that.
#[test]
fn r28_a_leader_that_stepped_down_for_want_of_answers_asks_the_others_once() {
    let mut leading = Driven::leading(5, direct());
    (2..5).for_each(|rank| leading.leader().progress[rank].is_suspected = true);
    leading.propose();
    while leading.raft.is_leader() {
        let sent = appends(&leading.next());
        let to_first = sent.iter().find(|append| append.route.first() == Some(OTHER));
        to_first.into_iter().for_each(|append| drop(leading.answer(append)));
    }
    let mut out = Vec::new();
    while !asked(&out).contains(&Cause::Campaign) {
        out = leading.next();
    }
    assert_eq!(asked(&out), [Cause::Campaign; 3]);
    assert_eq!(retries(&mut leading), [0; 0]);
}

/// Rule R18: a shorter log is refused whether or not the leader is alive. Once the leader is given
/// up, the refusing member campaigns itself, unless a viable candidate has also asked.
#[test]
fn r18_a_candidate_with_a_shorter_log_is_refused_at_once_and_replaced() {
    // The logs of those that ask; the own one has two entries of term 1.
    let cases: [(&[(u8, u64)], bool); 4] = [
        (&[(2, 1)], true),
        (&[(2, 1), (3, 0)], true),
        (&[(2, 2)], false),
        (&[(2, 1), (3, 2)], false),
    ];
    for (requests, expected) in cases {
        let mut driven = follower(5, direct(), append(1, 2));
        for (from, index) in requests {
            let last = (u64::from(*index > 0), *index);
            let out = driven.receive(Member(*from), pre_vote(2, last, Cause::Campaign));
            let no = (*index < 2).then_some((*from, 1, false));
            assert_eq!(answers(&out), no.into_iter().collect::<Vec<_>>(), "{requests:?}");
        }
        let mut out = Vec::new();
        while !driven.raft.core.term_state.leader_timed_out {
            out = driven.next();
        }
        let equal = requests.iter().filter(|(_, index)| *index == 2);
        let yes: Vec<_> = equal.map(|(from, _)| (*from, 1, true)).collect();
        assert_eq!(answers(&out), yes, "{requests:?}");
        // Two members come before this one, which is the third in rank after member 2.
        let soon = driven.raft.deadline() == driven.now + Micros(2 * 750);
        assert_eq!(soon, expected, "{requests:?}");
        let stands = asked(&driven.next()).contains(&Cause::Campaign);
        assert!(!expected || stands, "{requests:?}");
    }
}

/// No candidate can win a term that has begun, so such a request causes no inquiry.
#[test]
fn r28_a_pre_vote_for_a_term_that_has_begun_is_refused_at_once_and_names_the_leader() {
    let mut driven = follower(5, direct(), append(1, 2));
    let out = driven.receive(Member(2), pre_vote(1, (0, 0), Cause::Campaign));
    let Some(Output::Send { message: Message::PreVoteReply(reply), .. }) = out.first() else {
        panic!("{out:?}");
    };
    assert_eq!((reply.granted, reply.term, reply.leader), (false, 1, Some(OTHER)));
    assert!(driven.raft.core.term_state.leader_check.is_none(), "its leader is not asked");
}

/// It has been away while others elected that one.
#[test]
fn r28_a_replica_that_learns_of_a_leader_of_a_later_term_asks_that_one() {
    let cases = [(Some(Member(3)), true), (Some(Member(0)), false), (None, false)];
    for (leader, expected) in cases {
        let mut driven = Driven::standing(5, direct(), 1);
        driven.receive(Member(2), pre_vote_reply((7, 1), false, Cause::Campaign, leader));
        assert_eq!(driven.raft.core.term, 7);
        let at = driven.now;
        let is_asked = asked(&driven.next()) == [Cause::Inquiry] && driven.now == at;
        assert_eq!(is_asked, expected, "{leader:?}");
        assert_eq!(driven.raft.leader(), leader.filter(|_| expected));
    }
}

/// A leader that was cut off has learned of the new term from an answer to an append, and no more.
/// The only follower that it asks for a pre-vote refuses its shorter log each time. (A fault
/// campaign found it: the other was never asked, and a client waited for five seconds.)
#[test]
fn r28_a_replica_without_a_leader_in_its_term_asks_the_one_that_a_refusal_names() {
    let is_asked = |known: Option<Member>, term| {
        let mut driven = Driven::standing(3, direct(), 1);
        (driven.raft.core.term, driven.raft.core.term_state.leader) = (4, known);
        driven.receive(OTHER, pre_vote_reply((term, 5), false, Cause::Campaign, Some(Member(2))));
        let at = driven.now;
        asked(&driven.next()) == [Cause::Inquiry] && driven.now == at
    };
    assert!(is_asked(None, 4));
    assert!(!is_asked(None, 3), "it may have led before");
    assert!(!is_asked(Some(OTHER), 4), "it was heard, and given up");
}

/// Those that are asked ask their leader first. One that was paused seems to be so far away that
/// the candidate would wait for them beyond its next candidacy, and refuse others all the time.
#[test]
fn r25_the_silent_are_asked_again_soon_also_if_the_leader_seemed_far_away() {
    let heard = Append { loss_ppm: 300_000, ..append(1, 0) };
    let mut driven = follower(5, direct(), heard);
    for sample in 0..9u64 {
        let began = ms(sample * 1_000);
        driven.raft.core.round_trips[1].sample(began, began + ms(900), 2);
    }
    until_it_stands(&mut driven);
    let stood_at = driven.now;
    assert_eq!(asked(&driven.next()), [Cause::Retry; 3]);
    assert_eq!(driven.now - stood_at, ms(3) + ms(4 * 3));
}

/// Otherwise each would grant the other's request and give up, and both would campaign again at the
/// same time.
#[test]
fn r25_of_two_that_have_just_asked_for_the_last_time_the_lower_rank_goes_on() {
    let mut driven = follower(5, direct(), append(1, 0));
    until_it_stands(&mut driven);
    retries_until_silent(&mut driven);
    let other = pre_vote(2, (0, 0), Cause::Retry);
    driven.now += ms(2);
    assert_eq!(answers(&driven.receive(Member(4), other.clone())), [(4, 1, false)]);
    driven.now += ms(2);
    assert_eq!(answers(&driven.receive(Member(4), other)), [(4, 1, true)], "nobody has answered");
}

/// Rule R28: after a grant from a member that it has not met, it immediately asks those that it has
/// met.
#[test]
fn r28_when_somebody_else_says_yes_to_a_repeated_candidacy_the_others_are_asked_at_once() {
    let mut driven = Driven::standing(5, direct(), 1);
    let says_yes = |driven: &mut Driven, from: u8| {
        let yes = driven.yes();
        driven.receive(Member(from), yes);
    };
    says_yes(&mut driven, 3);
    retries_until_silent(&mut driven);
    while !asked(&driven.next()).contains(&Cause::Campaign) {}
    says_yes(&mut driven, 2);
    let at = driven.now;
    assert_eq!(asked(&driven.next()), [Cause::Retry; 3]);
    assert_eq!(driven.now, at);
    let reachable = driven.raft.core.term_state.reachable.map(MemberSet::len);
    assert_eq!(reachable, Some(2), "they are a quorum with it");
}

/// The last leader has replied that it stepped down. Two members are dead, so its vote is needed.
#[test]
fn r28_a_leader_that_says_it_leads_no_more_is_asked_like_the_others() {
    let mut driven = follower(5, direct(), append(1, 0));
    until_it_stands(&mut driven);
    retries_until_silent(&mut driven);
    driven.receive(Member(4), pre_vote(2, (0, 0), Cause::Campaign));
    let mut out = Vec::new();
    while !asked(&out).contains(&Cause::Campaign) {
        out = driven.next();
        if asked(&out) == [Cause::Inquiry] {
            out = driven.receive(OTHER, pre_vote_reply((1, 2), false, Cause::Inquiry, None));
        }
    }
    let to = |output: &Output| match output {
        Output::Send { to: To::Member(to), .. } => Some(to.0),
        _ => None,
    };
    assert_eq!(out.iter().filter_map(to).collect::<Vec<_>>(), [1, 4], "those that it has met");
}

/// Otherwise the leader that was given up would never be asked.
#[test]
fn r25_the_last_retry_comes_before_the_next_candidacy() {
    let timeouts = |least: u64| Tuning {
        election_timeout_min_us: least,
        election_timeout_max_us: least + 1_000,
        heartbeat_interval_us: least - 10_000,
        resend_timeout_us: 50_000,
        ..unasked()
    };
    for (least, expected) in [(2_000_000, vec![3, 3, 4]), (300_000, vec![3, 4])] {
        let heard = Append { loss_ppm: 300_000, ..append(1, 0) };
        let mut driven = follower(5, timeouts(least), heard);
        driven.next();
        assert_eq!(retries(&mut driven), expected, "{least}");
    }
}

/// The first retry is delayed, because the voters check the old leader before they reply. With this
/// resend timeout, that delay alone would outlast the election timeout.
#[test]
fn r25_the_first_retry_comes_before_the_next_candidacy() {
    let tuning = Tuning {
        election_timeout_min_us: 300_000,
        election_timeout_max_us: 301_000,
        resend_timeout_us: 140_000,
        inquiries: 4,
        ..direct()
    };
    let mut driven = follower(5, tuning, append(1, 0));
    until_it_stands(&mut driven);

    assert_eq!(asked(&driven.next()), [Cause::Retry; 4]);
}

/// The members that `out` sends requests for votes or pre-votes to.
fn asked_members(out: &[Output]) -> Vec<u8> {
    let to = |output: &Output| match output {
        Output::Send {
            to: To::Member(to),
            message: Message::PreVote(_) | Message::Vote(_),
            ..
        } => Some(to.0),
        _ => None,
    };
    out.iter().filter_map(to).collect()
}

/// It says yes to two others, one after the other, and both find no quorum. The leader that it gave
/// up has said nothing, so it is asked at last (rule R25).
#[test]
fn r28_whom_it_has_said_yes_to_it_has_met_and_the_silent_leader_is_still_spared() {
    let heard = Append { loss_ppm: 300_000, ..append(1, 0) };
    let mut driven = follower(5, direct(), heard);
    while !driven.raft.core.term_state.leader_timed_out {
        driven.next();
    }
    driven.raft.role = Role::Follower;
    driven.raft.core.term_state.reachable = None;
    for from in [2, 3] {
        let out = driven.receive(Member(from), pre_vote(2, (0, 0), Cause::Campaign));
        assert_eq!(answers(&out), [(from, 1, true)]);
    }
    let expected = Some([Member(2), Member(3)].into_iter().collect());
    assert_eq!(driven.raft.core.term_state.reachable, expected);
    let mut out = Vec::new();
    while !asked(&out).contains(&Cause::Campaign) {
        out = driven.next();
    }
    assert_eq!(asked_members(&out), [2, 3]);
    assert_eq!(asked_members(&driven.next()), [2, 3, 4], "not yet the leader");
    for from in [2, 3] {
        driven.is_granted_by(Member(from));
    }
    assert!(matches!(driven.raft.role, Role::Candidate(_)));
    assert_eq!(asked_members(&driven.next()), [2, 3, 4], "for its vote neither");
}

/// Without inquiries, the leader's name is of no use.
#[test]
fn r28_a_leader_that_is_named_is_not_asked_by_who_asks_none() {
    let mut driven = Driven::standing(5, unasked(), 1);
    driven.receive(Member(2), pre_vote_reply((7, 1), false, Cause::Campaign, Some(Member(3))));
    assert_eq!((driven.raft.core.term, driven.raft.leader()), (7, None));
    assert!(driven.raft.core.term_state.leader_check.is_none());
}
