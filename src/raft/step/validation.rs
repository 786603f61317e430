//! Rejects messages that no correct member sends. Raft assumes honest members, but a stray or
//! corrupt datagram must not stop a replica or give it a huge term.

use crate::log::configuration::Configuration;
use crate::message::{Append, AppendReply, Message};
use crate::state::Core;
use crate::state::estimate::MAX_REPORTED_LOSS_PPM;
use crate::tuning::MAX_INQUIRIES;
use crate::types::{Entry, Index, Member, MemberSet, Micros, Term};

/// A message whose term is further than this above the replica's term is dropped as implausible.
const MAX_TERMS_AHEAD: Term = 1 << 20;
/// A message with an index further than this beyond the replica's log is dropped as implausible.
const MAX_ENTRIES_AHEAD: Index = 1 << 24;
/// An append that asks for a longer promise not to vote is dropped as implausible.
const MAX_PROMISE: Micros = Micros::from_seconds(120);
/// An append that advises a longer election timeout is dropped as implausible.
const MAX_ELECTION_TIMEOUT: Micros = Micros::from_seconds(120);

/// Whether a correct member could have sent `message` to this one.
pub(crate) fn is_plausible(core: &Core, from: Member, message: &Message) -> bool {
    if from == core.me || from.rank() >= core.member_count {
        return false;
    }
    if message.term() > core.term.saturating_add(MAX_TERMS_AHEAD) || message.term() == 0 {
        // Term 0 has no leaders and no candidates. Only answers may still carry it.
        let answer = matches!(message, Message::PreVoteReply(_) | Message::VoteReply(_));
        return answer && message.term() == 0;
    }
    // With snapshots, a new member can be any distance behind.
    let ahead = if core.policies.has_snapshots() { Index::MAX / 4 } else { MAX_ENTRIES_AHEAD };
    let reachable = core.log.last_index() + ahead;
    match message {
        Message::Append(append) => is_plausible_append(core, from, append, reachable),
        Message::AppendReply(reply) => is_plausible_reply(core, reply, reachable),
        Message::PreVote(request) => {
            request.last.index <= reachable && request.last.term < request.term
        }
        Message::Vote(request) => {
            request.last.index <= reachable && request.last.term < request.term
        }
        Message::VoteReply(reply) => reply.heard_commit <= reachable,
        Message::PreVoteReply(_) => true,
    }
}

fn is_plausible_append(core: &Core, from: Member, append: &Append, reachable: Index) -> bool {
    let all = MemberSet(core.peers().0 | MemberSet::only(core.me).0);
    let route = append.route.members();
    let to_me = append.route.first().is_none_or(|first| first == core.me);
    let members = to_me
        && append.leader != core.me
        && append.leader.rank() < core.member_count
        && route.is_subset_of(all)
        && append.accepted.is_subset_of(all)
        && !route.contains(append.leader)
        && route.0 & append.accepted.0 == 0
        && !append.accepted.contains(core.me)
        // The first follower of a chain gets the append from the leader, and each later one from a
        // follower that has accepted it.
        && (from == append.leader || append.accepted.contains(from));
    let previous = append.previous;
    let terms = append.entries.iter().map(|entry| entry.term);
    let rising = std::iter::once(previous.term).chain(terms).is_sorted();
    let led = append.entries.first().is_none_or(|entry| entry.term > 0);
    // A configuration must not name an unknown member. This replica must first be restarted with
    // that member's ID (rule R41).
    let knows = |entry: &Entry| {
        Configuration::decode(&entry.command).is_none_or(|found| found.ranks() <= core.member_count)
    };
    let newest = append.entries.last().map_or(previous.term, |entry| entry.term);
    members
        && append.promise <= MAX_PROMISE
        && append.election_timeout <= MAX_ELECTION_TIMEOUT
        && append.inquiries <= MAX_INQUIRIES
        && append.loss_ppm <= MAX_REPORTED_LOSS_PPM
        && append.round_trip <= MAX_ELECTION_TIMEOUT
        && append.round > 0
        && (previous.index == 0) == (previous.term == 0)
        && rising
        && led
        && append.entries.iter().all(knows)
        && newest <= append.term
        && previous.index <= reachable
        && append.commit <= reachable
}

fn is_plausible_reply(core: &Core, reply: &AppendReply, reachable: Index) -> bool {
    let hint_in_order = reply.refusal.is_none_or(|refusal| {
        let hint = refusal.hint;
        hint.first <= hint.last && hint.last <= refusal.refused && refusal.refused <= reply.through
    });
    let is_repeat = reply.repeated.is_none_or(|repeated| {
        repeated.members.is_subset_of(core.peers())
            // The repeated acknowledgement is of another append than the one answered. That append
            // may be the newer one, if it overtook the resend (rule R32).
            && repeated.round != reply.round
            && repeated.through <= reachable
            && reply.refusal.is_none()
    });
    is_repeat
        && reply.members.is_subset_of(core.peers())
        && reply.through <= reachable
        && hint_in_order
}
