//! How a member that begins finds out whether its disk is the latest that it had (rule R43). It
//! tells the others which of its lives this is and where its log ends. Whoever knows more of it
//! says so, and then it must not go on.

use super::core::{Context, Core};
use super::event::{Output, To};
use super::life::{Life, Lives, Objection};
use super::message::{Cause, Message, PreVote, Why};
use super::types::{Member, Micros};

/// How often the others are asked in the shortest election timeout. So long a member waits for them
/// before it votes. Who has not answered by then is asked again when it is heard.
const ASKS_A_TIMEOUT: u8 = 4;

impl Core {
    /// When to ask the others again.
    pub fn asks_others_at(&self) -> Micros {
        let Lives { silent, asked, asked_at, .. } = &self.lives;
        let between = self.tuning.election_timeout_min_us / u64::from(ASKS_A_TIMEOUT);
        match *asked {
            _ if silent.is_empty() => Micros::NEVER,
            0 => *asked_at,
            asked if asked < ASKS_A_TIMEOUT => *asked_at + Micros(between),
            _ => Micros::NEVER,
        }
    }
}

/// Asks all that have not answered.
pub(super) fn ask(context: &mut Context<'_>) {
    let Context { core, now, out } = context;
    let Lives { silent, asked, asked_at, .. } = &mut core.lives;
    (*asked, *asked_at) = (*asked + 1, *now);
    let silent = *silent;
    let question = question(core);
    if silent == core.peers() {
        let why = Why::Own(Cause::Inquiry);
        out.push(Output::Send { to: To::Everyone, message: question, why });
    } else {
        silent.iter().for_each(|member| context.send(member, question.clone()));
    }
}

fn question(core: &Core) -> Message {
    let (term, last, cause) = (core.term + 1, core.log.last(), Cause::Inquiry);
    Message::PreVote(PreVote { term, last, cause, question: core.lives.own.to_question() })
}

/// `from`, which has not answered yet, has sent `message`. If that is no answer, it is there now
/// and is asked again.
pub(super) fn on_heard(context: &mut Context<'_>, from: Member, message: &Message) {
    let Context { core, now, .. } = context;
    if !core.lives.silent.contains(from) {
        return;
    }
    let answers = match message {
        Message::PreVoteReply(reply) => reply.cause == Cause::Inquiry,
        Message::Append(append) => append.question == core.lives.own.to_question(),
        _ => false,
    };
    if answers {
        core.lives.silent.remove(from);
    } else if *now >= core.lives.asked_at + core.usual_timeout() {
        core.lives.asked_at = *now;
        let question = question(core);
        context.send(from, question);
    }
}

/// Another member knows more of this one than its disk has. Who has a new disk knows that it lacks
/// the log, until it is taken in (rule R39).
pub(super) fn on_objection(context: &mut Context<'_>, from: Member, objection: Objection) {
    let core = &mut context.core;
    let Life { number: own, mark } = core.lives.own;
    let known = match objection {
        Objection::Lived { life, asked } => (asked == mark).then_some(life),
        Objection::Held(index) => (core.log.last_index() < index && core.may_vote()).then_some(own),
    };
    if let Some(life) = known.filter(|_| own > 0) {
        core.lives.outdated.get_or_insert((from, life));
    }
}
