//! Requests to change the members (rules R39 to R41). Any member can make one, and the leader
//! carries it out (`changes`).
//!
//! A member with a new disk must ask to join. It has lost votes and entries that others rely on, so
//! the leader first invalidates its earlier incarnations in the log (rule R39).

use crate::event::{Output, To};
use crate::message::pre_vote_kind::PreVoteKind;
use crate::message::{Cause, Message, Position, PreVote, Why};
use crate::node::{Raft, Role};
use crate::state::{Context, Core};
use crate::types::{Member, Micros};

impl Raft {
    /// Removes `member` if this member leads. To remove itself, it transfers leadership first.
    pub(crate) fn remove_member(
        &mut self,
        now: Micros,
        member: Member,
        known: Position,
        out: &mut Vec<Output>,
    ) {
        match self {
            Raft { core, role: Role::Leader(_) } if core.me == member => self.hand_over(now, out),
            Raft { core, role: Role::Leader(leader) } => {
                leader.remove_member(&mut Context { core, now, out }, member, known);
            }
            _ => {}
        }
    }

    /// Requests the removal of `member`. A follower forwards the request to its leader. Repeat the
    /// call until [`Raft::configuration`] shows the removal.
    pub fn take_out(&mut self, now: Micros, member: Member, out: &mut Vec<Output>) {
        if self.is_leader() {
            self.remove_member(now, member, self.core.log.last(), out);
        } else {
            let context = &mut Context { core: &mut self.core, now, out };
            request_membership_change(context, PreVoteKind::Remove(member));
        }
    }

    /// Whether this member knows that its removal is committed. It can then exit.
    pub fn is_dismissed(&self) -> bool {
        let Core { me, commit, joined_in, log, .. } = &self.core;
        log.configuration(*commit).is_some_and(|(_, found)| found.has_let_go(*me, *joined_in))
    }
}

/// How many times a joining member repeats its request during one minimum election timeout.
const REQUESTS_PER_TIMEOUT: u64 = 4;

/// Sends a request to join.
pub(crate) fn send_join_request(context: &mut Context<'_>) {
    let Context { core, now, .. } = context;
    if core.may_lead() {
        core.join_request_at = Micros::NEVER;
        return;
    }
    core.join_request_at =
        *now + Micros(core.tuning.election_timeout_min_us / REQUESTS_PER_TIMEOUT);
    if core.policies.caller_decides_members() && core.may_vote() {
        // The caller decides when this learner is promoted, which may be never. So the learner
        // repeats its request only after an election timeout.
        core.join_request_at = Micros::NEVER;
    }
    let question = PreVoteKind::Join(core.joined_in);
    request_membership_change(context, question);
}

/// Asks the leader, or everyone if none is known, for a change of members.
pub(crate) fn request_membership_change(context: &mut Context<'_>, question: PreVoteKind) {
    let Context { core, now, out } = context;
    let term = core.term + 1;
    let last = core.log.last();
    let cause = Cause::Inquiry;
    let message = Message::PreVote(PreVote { term, last, cause, question: question.encode() });
    let is_heard = *now < core.leader_heard_at + core.leader_trust_period();
    let to = core.term_state.leader.filter(|_| is_heard).map_or(To::Everyone, To::Member);
    out.push(Output::Send { to, message, why: Why::Own(cause) });
}
