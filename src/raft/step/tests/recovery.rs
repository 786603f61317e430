//! Members that start with a damaged or an outdated disk.

use std::sync::Arc;

use super::driven::appends;
use super::*;
use crate::message::incarnation::Incarnation;
use crate::message::{Position, PreVoteReply, Route};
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

/// The managed member 0 of three at the start of its `incarnation`, which is also its mark. `known`
/// has the incarnations that it has stored.
fn started(incarnation: u32, stored: Stored, known: Arc<[Incarnation]>, is_in_doubt: bool) -> Raft {
    let mut raft = Raft::restore(Member(0), 3, course(), 0, Micros(0), stored);
    raft.check_disk(incarnation, incarnation.into(), known);
    raft.manage();
    raft.begin_vote_restriction(Micros(0), is_in_doubt);
    raft
}

/// The other member replies that it has no objection to the start of `raft`.
fn confirm_start(raft: &mut Raft, now: Micros) -> Vec<Output> {
    let (term, cause) = (raft.term(), Cause::Inquiry);
    let reply = PreVoteReply { term, campaign_term: term + 1, granted: false, cause, leader: None };
    deliver(raft, now, OTHER, Message::PreVoteReply(reply))
}

/// Whether `raft` grants a pre-vote to the other member, whose log ends at `index`.
fn supports(raft: &mut Raft, now: Micros, index: Index) -> bool {
    let last = Position { term: 1, index };
    let request = Message::PreVote(PreVote { term: 2, last, cause: Cause::Campaign, question: 0 });
    electing::answers(&deliver(raft, now, OTHER, request)) == [(OTHER.0, 1, true)]
}

#[test]
fn r79_a_starting_member_supports_a_candidate_that_confirmed_it_and_has_the_known_commits() {
    let mut raft = started(2, Stored { term: 1, ..Stored::default() }, Arc::default(), false);
    assert!(!supports(&mut raft, ms(9_000), 1));
    confirm_start(&mut raft, ms(9_000));
    assert!(supports(&mut raft, ms(9_000), 1));
    raft.core.highest_known_commit = 2;
    assert!(!supports(&mut raft, ms(19_000), 1));
}

/// The leader's entries can reach an outdated directory just before its objection does.
#[test]
fn r80_a_starting_member_takes_no_entries_before_the_leader_has_confirmed_its_start() {
    let mut raft = started(2, Stored { term: 1, ..Stored::default() }, Arc::default(), false);
    let entries = [Entry { term: 1, command: Arc::default() }].into();
    let append = Message::Append(Append { entries, ..electing::append(1, 0) });

    deliver(&mut raft, ms(1), OTHER, append.clone());
    assert_eq!(raft.log().last_index(), 0);

    confirm_start(&mut raft, ms(2));
    deliver(&mut raft, ms(3), OTHER, append);
    assert_eq!(raft.log().last_index(), 1);
}

/// A copy of the directory from the first start would repeat the same announcement. So the peer
/// can refuse that copy only after it has heard a higher number.
#[test]
fn r80_a_repeated_announcement_is_followed_by_a_higher_one() {
    let first = started(1, Stored::default(), Arc::default(), false);
    let mut second = started(2, Stored::default(), first.lives().clone(), false);
    assert_eq!(second.core.incarnations.announced_to(OTHER), Incarnation { number: 1, mark: 1 });

    let sent = confirm_start(&mut second, ms(1));
    let higher = PreVoteKind::Started(Incarnation { number: 2, mark: 2 }).encode();
    let is_higher = |output: &Output| match output {
        Output::Send { message: Message::PreVote(request), .. } => request.question == higher,
        _ => false,
    };
    assert!(sent.iter().any(is_higher), "{sent:?}");
}

/// With an empty log, the new member sees only the initial membership, in which its rank is alone.
/// The others would refuse an incarnation from before it joined.
#[test]
fn r80_a_new_member_with_the_rank_of_a_lone_founder_announces_its_own_incarnation() {
    let stored = Stored { joined_in: 5, begun_with: 1, ..Stored::default() };
    let raft = started(5, stored, Arc::default(), false);
    assert_eq!(raft.core.incarnations.announced_to(OTHER).number, 5);
}

#[test]
fn r79_a_longer_log_does_not_renew_the_wait_for_an_absent_voter() {
    let mut raft = started(2, Stored { term: 1, ..Stored::default() }, Arc::default(), true);
    confirm_start(&mut raft, Micros(0));

    assert!(!supports(&mut raft, ms(9_000), 1), "the third member may yet appear");
    assert!(supports(&mut raft, ms(11_000), 2));
}
