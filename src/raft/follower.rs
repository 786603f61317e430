//! How a follower handles an append (§5.3), and how it relays an append to the next follower of a
//! replication chain (rule R14).

use super::event::{Disposition, Event};
use super::message::{Append, AppendReply, Cause, Message, Refusal, Repeated, Route, Transfer};
use super::types::{Index, MemberSet, Micros};
use crate::election::inquiry;
use crate::state::mark::Mark;
use crate::state::{Context, Core};

/// Handles an append of the current term. The caller has made this replica a follower.
pub(super) fn on_append(context: &mut Context<'_>, mut append: Append) -> Disposition {
    on_leader_heard(context, &append);
    let core = &mut context.core;
    let before = (core.log.last(), core.commit);
    // Logs agree up to the commit index (§5.4.3), so nothing there needs to be checked.
    let fits = append.previous.index <= core.commit || core.log.holds(append.previous);
    if !fits {
        reject_append(context, &append);
        return Disposition::Rejected;
    }
    if !append_entries(context, &append) {
        return Disposition::Implausible;
    }
    let core = &mut context.core;
    if append.round > core.term_state.last_accepted_round {
        core.term_state.last_accepted_round = append.round;
        core.promise_not_to_vote(context.now, append.promise);
    } else {
        // This append was overtaken by a newer one, but may ask for a longer promise not to vote,
        // on which the leader's read lease will rely. It was sent before the newer append arrived,
        // so the promise can safely count from that arrival (rule R31).
        core.promise_not_to_vote(core.leader_heard_at, append.promise);
    }
    if core.counts_towards_quorum() {
        append.accepted.insert(core.me);
        record_chain_acks(core, &append);
    }
    // Commit no further than this append reaches, because later entries may differ from the
    // leader's (rule R11).
    context.commit_through(append.commit.min(append.through()));
    let is_new = before != (context.core.log.last(), context.core.commit);
    let is_duplicate = !append.entries.is_empty() && !is_new;
    relay_or_reply(context, append);
    if is_duplicate { Disposition::Duplicate } else { Disposition::Accepted }
}

/// Handles the append that announces a leadership transfer (rule R38). The follower is released
/// from its promise not to vote, and the successor starts an election.
pub(super) fn on_transfer(context: &mut Context<'_>, transfer: Transfer) {
    let Context { core, now, .. } = context;
    core.no_vote_until = core.no_vote_until.min(*now);
    core.term_state.leader_check = None;
    core.term_state.advised_timeout = Micros(0);
    core.reset_election_timer(*now);
    if transfer == Transfer::StartElection {
        core.election_at = *now;
    }
    if core.policies.has_streams() {
        core.term_state.transferred_by = core.term_state.leader;
    }
    let term = core.term;
    if let Some(leader) = core.term_state.leader.take() {
        context.emit(Event::LeaderGivenUp { leader, term });
    }
}

/// Handles the arrival of part of a large message from the leader (rule R53), which counts like a
/// heartbeat. The follower extends its promise not to vote, but need not persist the promise,
/// because the leader's lease does not rely on it.
pub(super) fn on_leader_bytes(context: &mut Context<'_>) {
    inquiry::on_leader_alive(context, 0);
    let Context { core, now, .. } = context;
    core.leader_heard_at = *now;
    core.no_vote_until = core.no_vote_until.max(*now + core.tuning.promise());
    core.reset_election_timer(*now);
}

/// Records the leader, its timeout and its commit index. An old round does not show that the leader
/// is alive, because the network may duplicate messages (rule R21).
fn on_leader_heard(context: &mut Context<'_>, append: &Append) {
    // This member may already know the leader from another member's hint. The store still needs
    // `LeaderHeard` when the leader's first append arrives.
    let is_first =
        context.core.term_state.last_received_round == 0 && context.core.policies.has_streams();
    if is_first || context.core.term_state.leader != Some(append.leader) {
        context.core.term_state.leader = Some(append.leader);
        context.emit(Event::LeaderHeard { leader: append.leader, term: append.term });
    }
    context.core.highest_known_commit = context.core.highest_known_commit.max(append.commit);
    if append.round > context.core.term_state.last_received_round {
        inquiry::on_leader_alive(context, append.question);
        let Context { core, now, .. } = context;
        core.term_state.last_received_round = append.round;
        core.leader_heard_at = *now;
        *core.appends_received += 1;
        core.adopt_election_timeout(append.election_timeout);
        core.term_state.advised_leader_checks = append.inquiries;
        core.reported_loss_ppm = Some(append.loss_ppm);
        core.adopt_round_trip(append.round_trip);
        core.reset_election_timer(*now);
    }
}

/// Puts the new entries into the log. An entry that is there already stays. Only a real conflict of
/// terms truncates, and never below the commit index (rule R12). False if the append contradicts
/// what is committed, which no correct leader does.
fn append_entries(context: &mut Context<'_>, append: &Append) -> bool {
    let core = &mut context.core;
    if append.previous.index <= core.commit && !core.log.holds(append.previous) {
        return false;
    }
    let first = append.previous.index + 1;
    let known = append
        .entries
        .iter()
        .zip(first..)
        .take_while(|(entry, index)| core.log.term_at(*index) == Some(entry.term))
        .count();
    let mut index = first + known as Index;
    if known == append.entries.len() {
        return true;
    }
    let last = core.log.last_index();
    let changed_at = |core: &Core| core.log.configuration(Index::MAX).map(|(index, _)| *index);
    let before = changed_at(core);
    if index <= last {
        if index <= core.commit {
            return false;
        }
        core.log.truncate_from(index);
        core.persistence.iter_mut().for_each(|persistence| persistence.truncate_from(index));
        context.emit(Event::Truncated { first: index, last });
    }
    for run in append.entries[known..].chunk_by(|one, next| one.term == next.term) {
        let through = index + run.len() as Index - 1;
        context.emit(Event::Appended { first: index, last: through, term: run[0].term });
        run.iter().for_each(|entry| context.core.log.push(entry.clone()));
        index = through + 1;
    }
    // Truncation can also restore an earlier configuration.
    if changed_at(context.core) != before {
        let (_, members) = context.core.configuration(Index::MAX);
        context.emit(members.event());
    }
    true
}

/// Records which earlier followers in the chain have accepted this append, so that this member can
/// repeat their acknowledgement if the chain's reply is lost (rule R32).
fn record_chain_acks(core: &mut Core, append: &Append) {
    let is_newest = core.term_state.chain_ack.is_none_or(|known| known.round < append.round);
    if append.accepted.len() > 1 && is_newest {
        let Append { round, accepted: members, .. } = *append;
        core.term_state.chain_ack = Some(Repeated { round, through: append.through(), members });
    }
}

/// The recorded acknowledgement of an earlier append, if it shows that all followers on the `rest`
/// of this resend's chain already hold the entries. This member can then reply for them instead of
/// relaying the resend (rule R32).
fn repeated_ack(core: &Core, append: &Append, rest: Route) -> Option<Repeated> {
    let serves = |known: &Repeated| {
        known.through >= append.through() && rest.members().is_subset_of(known.members)
    };
    let is_asked = append.cause == Cause::Resend && append.wants_answer && !rest.is_empty();
    core.term_state.chain_ack.filter(|known| is_asked && serves(known))
}

/// Relays the append to the next follower of the chain (rule R14). Replies to the leader instead if
/// this member is the last of the chain, or if the remaining followers have already accepted the
/// entries.
fn relay_or_reply(context: &mut Context<'_>, append: Append) {
    let rest = append.route.rest();
    if !context.core.may_vote() && append.route.len() > 1 {
        // A learner does not count towards a quorum, so it takes no part in a chain (rule R39).
        return;
    }
    let repeated = repeated_ack(context.core, &append, rest);
    if repeated.is_none()
        && let Some(next) = rest.first()
    {
        if !context.core.term_state.relayed_rounds.insert(append.round) {
            return context.mark(Mark::CopyNotPassedOn);
        }
        let relayed = Append { route: rest, ..append };
        return context.send(next, Message::Append(relayed));
    }
    if !append.wants_answer {
        return;
    }
    let reply = AppendReply { repeated, ..reply_to(context, &append, None) };
    let direct = repeated.is_none() && append.accepted == MemberSet::only(context.core.me);
    if direct && context.core.tuning.shared_acknowledgements {
        defer_ack(context, reply);
    } else {
        context.send(append.leader, Message::AppendReply(reply));
    }
}

/// Delays the acknowledgement until the socket is drained, and merges it with the others. The
/// result has the newest round and the highest index. This is safe because all appends of a term
/// come from one log (rule R13).
fn defer_ack(context: &mut Context<'_>, reply: AppendReply) {
    context.mark_if(context.core.term_state.pending_ack.is_some(), Mark::AcknowledgementsShared);
    let pending_ack = context.core.term_state.pending_ack.get_or_insert(reply);
    let through = pending_ack.through.max(reply.through);
    if reply.round > pending_ack.round {
        *pending_ack = reply;
    }
    pending_ack.through = through;
}

/// Sends the pending acknowledgement, after the caller has read all queued messages.
pub(super) fn acknowledge(context: &mut Context<'_>) {
    if let Some(reply) = context.core.term_state.pending_ack.take()
        && let Some(leader) = context.core.term_state.leader
    {
        context.send(leader, Message::AppendReply(reply));
    }
}

/// Rejects an append. The reply gives the leader a hint where the logs may match, and lists the
/// earlier followers of the chain that accepted the append (rules R13, R14).
pub(super) fn reject_append(context: &mut Context<'_>, append: &Append) {
    let refused = append.previous.index;
    let hint = context.core.log.hint_below(refused);
    let reply = reply_to(context, append, Some(Refusal { refused, hint }));
    context.send(append.leader, Message::AppendReply(reply));
}

/// Rejects an append from a leader of an earlier term. The reply has only the current term (rule
/// R7), and does not echo the append's round number. Round numbers restart in each term, so if that
/// member leads again, it could mistake the reply for a new one, and count entries that followers
/// may have dropped since (rule R13).
pub(super) fn refuse_lower_term(context: &mut Context<'_>, append: &Append) {
    let reply = AppendReply {
        term: context.core.term,
        round: 0,
        cause: append.cause,
        through: 0,
        members: MemberSet::EMPTY,
        refusal: Some(Refusal::default()),
        repeated: None,
    };
    context.send(append.leader, Message::AppendReply(reply));
}

fn reply_to(context: &Context<'_>, append: &Append, refusal: Option<Refusal>) -> AppendReply {
    AppendReply {
        term: context.core.term,
        round: append.round,
        cause: append.cause,
        through: append.through(),
        members: append.accepted,
        refusal,
        repeated: None,
    }
}
