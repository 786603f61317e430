//! Rules of single parts that a simulated cluster seldom puts to the test.

use std::sync::Arc;

use laconic_raft::{Member, MemberSet, Micros};

use super::proposals::Proposals;
use super::{Proposal, Repairs};

/// A member that has answered without a copy counts as lacking the value. An answer to another
/// round says nothing about this round's values, so it could make them pass for lost.
#[test]
fn r61_a_late_answer_does_not_count_for_the_next_round_of_a_repair() {
    let (peer, until) = (Member(1), Micros::from_seconds(1));
    let mut repairs = Repairs::new(0);
    let first = repairs.begin_round(Vec::new(), MemberSet::only(peer), until);
    assert!(repairs.end_round(until, |_| true).is_some());
    let second = repairs.begin_round(Vec::new(), MemberSet::only(peer), until + until);

    repairs.on_answer(peer, first.round, 9);
    assert!(repairs.unanswered_fetch(peer).is_some());

    repairs.on_answer(peer, second.round, 9);
    assert!(repairs.unanswered_fetch(peer).is_none());
}

/// Each member numbers its own requests, so another member's write can have the same number.
#[test]
fn a_leader_withdraws_only_its_own_writes_whose_clients_have_left() {
    let proposal = |rank, request| Proposal {
        request,
        ..Proposal::new(Micros(0), Member(rank), Arc::default(), Micros::NEVER)
    };
    let mut proposals = Proposals::default();
    for (rank, request) in [(0, 1), (0, 2), (1, 2)] {
        proposals.push(proposal(rank, request));
    }

    assert_eq!(proposals.withdraw(proposal(0, 1).origin, |request| request == 2), [2]);
    let left = std::iter::from_fn(|| proposals.pop()).map(|it| (it.origin.member.0, it.request));
    assert_eq!(Vec::from_iter(left), [(0, 1), (1, 2)]);
}
