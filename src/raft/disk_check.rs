//! A starting member checks that its disk is not outdated (rule R43). It sends the others its
//! incarnation and the end of its log. A member that knows a later state objects, and the starting
//! member must stop.

use super::core::{Context, Core};
use super::event::{Output, To};
use super::incarnation::{Incarnation, Incarnations, Objection};
use super::loss::{Integrity, Loss};
use super::message::{Cause, Message, PreVote, Why};
use super::question::Question;
use super::types::{Member, Micros};

/// How often the others are asked during one minimum election timeout. After that time this member
/// may vote. A member that has not replied is asked again when it sends something.
const ASKS_A_TIMEOUT: u8 = 4;

impl Core {
    /// When to ask the others again.
    pub fn asks_others_at(&self) -> Micros {
        let Incarnations { silent, asked, asked_at, .. } = &self.incarnations;
        let between = self.tuning.election_timeout_min_us / u64::from(ASKS_A_TIMEOUT);
        if silent.is_empty() || *asked >= ASKS_A_TIMEOUT {
            Micros::NEVER
        } else if *asked == 0 {
            *asked_at
        } else {
            *asked_at + Micros(between)
        }
    }
}

/// Asks all that have not answered.
pub(super) fn ask(context: &mut Context<'_>) {
    let Context { core, now, out } = context;
    let Incarnations { silent, asked, asked_at, .. } = &mut core.incarnations;
    *asked += 1;
    *asked_at = *now;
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
    let term = core.term + 1;
    let last = core.log.last();
    let cause = Cause::Inquiry;
    Message::PreVote(PreVote {
        term,
        last,
        cause,
        question: Question::Started(core.incarnations.own).encode(),
    })
}

/// Notes a confirmation from `from`. Any other message shows that it is reachable now, so it is
/// asked again.
pub(super) fn on_heard(context: &mut Context<'_>, from: Member, message: &Message) {
    let Context { core, now, .. } = context;
    if !core.incarnations.silent.contains(from) {
        return;
    }
    let answers = match message {
        Message::PreVoteReply(reply) => reply.cause == Cause::Inquiry,
        Message::Append(append) => {
            append.question == Question::Started(core.incarnations.own).encode()
        }
        _ => false,
    };
    if answers {
        core.incarnations.silent.remove(from);
    } else if *now >= core.incarnations.asked_at + core.usual_timeout() {
        core.incarnations.asked_at = *now;
        let question = question(core);
        context.send(from, question);
    }
}

/// Handles an objection to this member's disk. A joining member expects to lack the log until it is
/// readmitted (rule R39), and a damaged one until it has recovered (rule R67).
pub(super) fn on_objection(context: &mut Context<'_>, from: Member, objection: Objection) {
    let core = &mut context.core;
    let Incarnation { number: own, mark } = core.incarnations.own;
    let known = match objection {
        Objection::Used { incarnation, asked } => (asked == mark).then_some(incarnation),
        Objection::Held(index) if core.log.last_index() >= index => None,
        Objection::Held(_) => match core.integrity {
            Integrity::Whole => core.may_vote().then_some(own),
            Integrity::Torn => {
                let through = Loss::end_of_term(core.term);
                core.begin_recovery(Loss { through, fragments: Vec::new() });
                core.store_loss();
                None
            }
            Integrity::Lost { .. } => None,
        },
    };
    if let Some(incarnation) = known.filter(|_| own > 0) {
        core.incarnations.outdated.get_or_insert((from, incarnation));
    }
}
