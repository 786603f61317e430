//! Which message each reply answers.
//!
//! The simulator sees what was delivered, and a replica handles its datagrams one after the other.
//! So replies come in the order of the messages that they answer, except that many programs answer
//! only some: most leave out appends without entries, or answer them only to refuse.

use std::collections::{BTreeMap, VecDeque};

use laconic_raft::{Kind, Member, Micros};
use strum::EnumCount;

use super::contents::Content;
use crate::log::{Line, messages};
use crate::message::SeenMessage;

/// After this long a silence between two replicas, no reply is outstanding.
const SILENCE: Micros = Micros::from_millis(50);

/// A message that was delivered, or a reply.
#[derive(Clone, Copy, Debug)]
struct Event {
    place: usize,
    at: Micros,
    what: What,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum What {
    /// `is_accepted`: a reply comes in any case, and not only to refuse.
    Question {
        is_accepted: bool,
    },
    Reply {
        is_yes: bool,
    },
}

/// For each line that is a reply: the place of the message that it answers, if there is one.
pub(super) fn matched(lines: &[Line], contents: &[Option<Content>]) -> Vec<Option<usize>> {
    let accepted = accepted(lines, contents);
    // By requester, responder and kind.
    let mut links: BTreeMap<(Member, Member, Kind), Vec<Event>> = BTreeMap::new();
    for (place, message) in messages(lines) {
        let SeenMessage { at, from, to, .. } = *message;
        let reply = What::Reply { is_yes: message.yes != Some(false) };
        let (link, what) = match (message.question(), message.kind) {
            (Some(question), _) => ((to, from, question), reply),
            (None, Some(kind)) if message.is_received() => {
                let is_accepted = contents[place].is_none_or(|of| accepted.contains(&of));
                if contents[place] == Some(Content::Stated) && !is_accepted {
                    // This is a notification and cannot be rejected.
                    continue;
                }
                ((from, to, kind), What::Question { is_accepted })
            }
            _ => continue,
        };
        links.entry(link).or_default().push(Event { place, at, what });
    }
    let mut answers = vec![None; lines.len()];
    for events in links.values() {
        let talks = events.chunk_by(|one, next| next.at.since(one.at) <= SILENCE);
        talks.for_each(|talk| match_talk(talk, &mut answers));
    }
    answers
}

/// Matches the replies in one burst between two replicas. A message that is answered only on
/// rejection gets a reply only if the other messages leave one over.
fn match_talk(talk: &[Event], answers: &mut [Option<usize>]) {
    let count = |is_such: fn(What) -> bool| talk.iter().filter(|event| is_such(event.what)).count();
    let mut due = count(|what| what == What::Question { is_accepted: true });
    let mut replies = count(|what| matches!(what, What::Reply { .. }));
    let mut open: VecDeque<(usize, bool)> = VecDeque::new();
    for event in talk {
        let is_yes = match event.what {
            What::Question { is_accepted } => {
                open.push_back((event.place, is_accepted));
                continue;
            }
            What::Reply { is_yes } => is_yes,
        };
        let has_more = replies > due;
        let found = open.iter().position(|(_, is_accepted)| *is_accepted || (!is_yes && has_more));
        if let Some(found) = found.or_else(|| open.len().checked_sub(1)) {
            answers[event.place] = Some(open[found].0);
            // Earlier unanswered messages stay unanswered.
            due -= open.drain(..=found).filter(|(_, is_accepted)| *is_accepted).count();
        }
        replies -= 1;
    }
}

/// Estimates from the reply counts which kinds of append are always answered. Many programs answer
/// an empty append only to reject it.
fn accepted(lines: &[Line], contents: &[Option<Content>]) -> Vec<Content> {
    let (mut yes, mut no) = (0, 0);
    let mut sent = [0; Content::COUNT];
    for (place, message) in messages(lines) {
        if let Some(content) = contents[place].filter(|_| message.is_received()) {
            sent[content as usize] += 1;
        } else if message.kind == Some(Kind::AppendReply) {
            *if message.yes == Some(false) { &mut no } else { &mut yes } += 1;
        }
    }
    let (mut accepted, mut explained) = (vec![Content::New], sent[Content::New as usize]);
    for content in [Content::Repeated, Content::Stated, Content::Nothing] {
        let replies = if content.has_entries() { yes + no } else { yes };
        if replies > explained + sent[content as usize] / 2 {
            accepted.push(content);
            explained += sent[content as usize];
        }
    }
    accepted
}
