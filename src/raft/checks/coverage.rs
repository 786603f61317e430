//! Sets the coverage marks that follow from a step's input or outputs, so that the protocol code
//! need not mention them. Nothing here affects a decision. The remaining marks are single lines in
//! branches that cannot be seen from outside.

use crate::event::{Event, Input, Output};
use crate::message::{Append, Cause, Message, PreVote, PreVoteKind, Why};
use crate::node::Role;
use crate::state::Core;
use crate::state::mark::Mark::*;
use crate::state::mark::Marks;
use crate::tuning::FanOut;
use crate::types::{Index, Member, Micros};

pub(crate) fn before_step(role: &Role, core: &mut Core, now: Micros, input: &Input) {
    let mark = match (input, role) {
        (Input::Retune(new), _) if core.is_vote_blocked(now + new.promise()) => RetunedUnderPromise,
        (Input::Propose { .. }, Role::Leader(leader)) if leader.is_window_full(core) => WindowFull,
        (Input::Read { .. }, Role::Leader(leader)) => match leader.lease_until(core) {
            _ if core.commit < leader.noop_index => ReadBeforeOpening,
            None | Some(Micros(0)) => return,
            Some(until) if now < until => ReadUnderLease,
            Some(_) => LeaseLapsed,
        },
        _ => return,
    };
    core.marks.add(mark);
}

/// Sets the coverage marks for `message` before it is handled. The message's term is at most this
/// member's term.
pub(crate) fn on_message(role: &Role, core: &mut Core, from: Member, message: &Message) {
    let is_old = message.term() < core.term;
    let mark = match (message, role) {
        (Message::Append(_), _) if is_old => AppendOfLowerTerm,
        (Message::Vote(_), _) if is_old => VoteOfLowerTerm,
        _ if is_old => return,
        (Message::Append(_) | Message::AppendReply(_), Role::Leader(_)) => return,
        (Message::Append(append), _) => return on_append(role, core, append),
        (Message::AppendReply(_), _) => AnswerToOldLeadership,
        (Message::Vote(request), _) if core.may_vote() => {
            match (core.term_state.voted_for, core.term_state.leader) {
                (Some(other), _) if other != from => VoteRefusedAsGiven,
                (_, Some(_)) => VoteRefusedForLeader,
                (_, None) if request.last < core.log.last() => VoteRefusedByLog,
                (Some(_), None) => VoteRepeated,
                (None, None) => return,
            }
        }
        (Message::VoteReply(vote), Role::Candidate(_))
            if vote.heard_commit > core.highest_known_commit =>
        {
            VoteHintUsed
        }
        _ => return,
    };
    core.marks.add(mark);
}

fn on_append(role: &Role, core: &mut Core, append: &Append) {
    let Core { marks, log, .. } = core;
    if !matches!(role, Role::Follower) {
        let is_new = append.round > core.term_state.last_received_round;
        marks.add(if is_new { CampaignEndedByLeader } else { CampaignOutlivedOldCopy });
    }
    marks.add_if(append.previous.index < core.commit, AppendBelowCommit);
    if append.previous.index > core.commit && !log.holds(append.previous) {
        marks.add(AppendRefused);
        return marks.add_if(!append.accepted.is_empty(), ChainBroken);
    }
    marks.add_if(append.round <= core.term_state.last_accepted_round, OldRoundAccepted);
    marks.add_if(append.commit > append.through(), CommitHeldBack);
    if let (Some(first), Some(last)) = (append.entries.first(), append.entries.last())
        && log.term_at(append.previous.index + 1) == Some(first.term)
    {
        let has_all = log.term_at(append.through()) == Some(last.term);
        marks.add(if has_all { AppendRepeated } else { AppendPartlyKnown });
    }
}

pub(crate) fn on_refused_pre_vote(core: &mut Core, now: Micros, request: PreVote) {
    if core.is_vote_blocked(now) {
        return core.marks.add(PreVoteRefusedByPromise);
    }
    let by_term = request.term <= core.term;
    let by_log = request.last < core.log.last();
    core.marks.add_if(by_term, PreVoteRefusedByTerm);
    core.marks.add_if(by_log, PreVoteRefusedByLog);
    core.marks.add_if(!by_term && !by_log, PreVoteRefusedByTurn);
}

/// Sets the coverage marks that follow from a step's outputs. `commit` is the commit index before
/// the step.
pub(crate) fn after_step(role: &Role, core: &mut Core, now: Micros, commit: Index, out: &[Output]) {
    let mut marks = Marks::default();
    for output in out {
        match (output, role) {
            (Output::Send { message, why, .. }, _) => on_sent(role, message, *why, &mut marks),
            (Output::Refused(..), _) => marks.add(ReadsReleasedAtStepDown),
            (Output::ReadReady(_), Role::Leader(leader)) => {
                let has_lease = leader.has_lease(core, now);
                marks.add(if has_lease { ReadsReleasedByLease } else { ReadsReleasedByRound });
            }
            (Output::Commit { .. }, Role::Leader(leader)) => {
                marks.add_if(commit + 1 < leader.noop_index, OldTermCommitted);
            }
            (Output::Event(Event::BecameLeader { opened, .. }), Role::Leader(leader)) => {
                marks.add_if(commit + 1 < *opened, ElectedWithBacklog);
                let suspects = leader.progress.iter().any(|follower| follower.is_suspected);
                marks.add_if(suspects, SuspectedFromTheBeginning);
            }
            (Output::Event(event), Role::Leader(leader)) if leader.is_lossy(core) => match event {
                Event::BatchSent { .. } if core.tuning.fan_out == FanOut::Chain => {
                    marks.add(ChainFellApart)
                }
                Event::ResendTimeout { attempt: 1, .. } => marks.add(SilenceTakenForLoss),
                _ => {}
            },
            _ => {}
        }
    }
    core.marks.join(marks);
}

fn on_sent(role: &Role, message: &Message, why: Why, marks: &mut Marks) {
    match (message, why, role) {
        (_, Why::Relay(_), _) => marks.add(AppendRelayed),
        (_, Why::Own(Cause::Commit), _) => marks.add(CommitTold),
        (_, Why::Own(Cause::Retry), Role::PreCandidate(election) | Role::Candidate(election)) => {
            marks.add(CampaignAskedAgain);
            marks.add_if(election.retry_at.is_none(), CampaignGaveUpAsking);
        }
        (Message::Append(_), Why::Own(Cause::Inquiry), _) => marks.add(LifeShown),
        (Message::AppendReply(reply), Why::Ack(_), _) => {
            marks.add_if(reply.repeated.is_some(), AcknowledgementRepeated);
            marks.add_if(reply.repeated.is_some() || reply.members.len() > 1, ChainAcknowledged);
        }
        (Message::PreVote(request), ..) => {
            marks.add_if(matches!(request.asks(), Some(PreVoteKind::Inquiry(_))), LeaderAsked);
        }
        _ => {}
    }
}
