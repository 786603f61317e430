//! Rules of single parts that a simulated cluster seldom puts to the test.

use laconic_raft::{Member, MemberSet, Micros};

use super::Repairs;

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
