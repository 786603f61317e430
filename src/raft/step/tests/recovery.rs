//! Members that start with a damaged or an outdated disk.

use super::driven::appends;
use super::*;
use crate::message::incarnation::Incarnation;
use crate::message::pre_vote_kind::PreVoteKind;
use crate::message::{Position, PreVote, Route};
use crate::{Loss, Stored};

/// Gives `message` to `raft`, and completes the write that its answer may wait for.
fn deliver(raft: &mut Raft, now: Micros, from: Member, message: Message) -> Vec<Output> {
    let mut out = Vec::new();
    raft.step(now, Input::Message { from, message }, &mut out);
    raft.take_unstored();
    raft.on_stored(now, &mut out);
    out
}

/// The member votes as if its log reached the bound. With a bound that is too low, it could elect a
/// leader that lacks a committed entry.
#[test]
fn r67_only_the_leaders_answer_bounds_a_loss_and_it_covers_all_entries_that_were_sent() {
    let mut leading = Driven::leading(3, Tuning { linger_us: 0, ..course() });
    let (term, now) = (leading.raft.core.term, leading.now);
    let ordinary = leading.put().remove(0);
    let last_sent = Position { term, index: ordinary.through() };

    let stored = Stored { term, ..Stored::default() };
    let mut damaged = Raft::restore(OTHER, 3, course(), 0, now, stored);
    damaged.manage();
    damaged.recover_from(Loss { through: Loss::end_of_term(term), fragments: Vec::new() });
    let bound = |raft: &Raft| raft.core.loss().map(|loss| loss.through);

    let to_damaged = Append { route: Route::direct(OTHER), ..ordinary };
    let sent = deliver(&mut damaged, now, Member(0), Message::Append(to_damaged));
    assert_eq!(bound(&damaged), Some(Loss::end_of_term(term)), "that append is no answer");

    let report = sent.into_iter().find_map(|output| match output {
        Output::Send { message: report @ Message::PreVote(_), .. } => Some(report),
        _ => None,
    });
    let message = report.expect("the member reports its loss");
    let answer = appends(&leading.step(Input::Message { from: OTHER, message })).remove(0);
    deliver(&mut damaged, now, Member(0), Message::Append(answer));
    assert_eq!(bound(&damaged), Some(last_sent));
}

#[test]
fn r43_a_member_with_an_outdated_disk_is_refused_until_it_announces_a_new_incarnation() {
    let now = Micros(0);
    let mut raft = Raft::restore(Member(0), 3, course(), 0, now, Stored::default());
    raft.manage();

    let mut is_refused_after = |number, mark| {
        let question = PreVoteKind::Started(Incarnation { number, mark }).encode();
        let last = Position::default();
        let announcement = PreVote { term: 1, last, cause: Cause::Inquiry, question };
        raft.change_members(now, OTHER, announcement, &mut Vec::new());
        raft.members_with_outdated_disk(now).contains(OTHER)
    };
    assert!(!is_refused_after(3, 5));
    assert!(is_refused_after(3, 7), "a copy of the disk repeats an incarnation");
    assert!(!is_refused_after(4, 8), "the member is back on its current disk");
}
