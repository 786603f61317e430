//! A member with a new disk asks to join. It has lost votes and entries that others rely on, so the
//! leader first invalidates its earlier incarnations in the log (rule R39).

use super::core::Context;
use super::event::{Output, To};
use super::message::{Cause, Message, PreVote, Why};
use super::question::Question;
use super::types::Micros;

/// Join requests in one minimum election timeout.
const ASKS_A_TIMEOUT: u64 = 4;

/// Sends a request to join.
pub(super) fn ask(context: &mut Context<'_>) {
    let Context { core, now, .. } = context;
    if core.may_lead() {
        core.asks_at = Micros::NEVER;
        return;
    }
    core.asks_at = *now + Micros(core.tuning.election_timeout_min_us / ASKS_A_TIMEOUT);
    if core.policies.caller_decides_members() && core.may_vote() {
        // It may stay a learner for good, so it asks again only after an election timeout.
        core.asks_at = Micros::NEVER;
    }
    let question = Question::Join(core.joined_in);
    ask_leader(context, question);
}

/// Asks the leader, or everyone if none is known, for a change of members.
pub(super) fn ask_leader(context: &mut Context<'_>, question: Question) {
    let Context { core, now, out } = context;
    let term = core.term + 1;
    let last = core.log.last();
    let cause = Cause::Inquiry;
    let message = Message::PreVote(PreVote { term, last, cause, question: question.encode() });
    let is_heard = *now < core.heard_at + core.believed_for();
    let to = core.leader.filter(|_| is_heard).map_or(To::Everyone, To::Member);
    out.push(Output::Send { to, message, why: Why::Own(cause) });
}
