//! Each leader's appends, with what it knew when it sent them.

use laconic_raft::{Index, Kind, Member, Micros, Term, Why};
use laconic_records::{AnswerKind, OperationKind};

use super::contents::Content;
use crate::log::Line;
use crate::message::SeenMessage;

/// An append that a leader sent.
#[derive(Clone, Copy, Debug)]
pub(super) struct Append {
    /// Its place among the lines.
    pub place: usize,
    pub at: Micros,
    /// When the first append of its round was sent: the same to each follower, one after the other.
    pub round_at: Micros,
    pub to: Member,
    pub content: Content,
    /// Whether its commit index is new to the receiver.
    pub brings_commit: bool,
    /// Whether its receiver has refused an append that began later in the log.
    pub goes_back: bool,
    /// Whether it follows entries and then an append without any that begins before them.
    follows_cut: bool,
    /// Why it was sent, if its type says so.
    pub stated: Option<Why>,
}

/// A follower refused an append that follows the entry which it had confirmed last. In between it
/// got one without entries that begins earlier in the log.
#[derive(Clone, Copy, Debug)]
pub(super) struct Forgotten {
    pub by: Member,
    pub index: Index,
    pub confirmed_at: Micros,
    pub refused_at: Micros,
}

/// A get that came to a leader.
#[derive(Clone, Copy, Debug)]
pub(super) struct Read {
    pub asked_at: Micros,
    /// `None`: it was never answered.
    pub answered_at: Option<Micros>,
}

/// What a replica did as the leader of a term.
#[derive(Clone, Debug, Default)]
pub(super) struct Leadership {
    term: Option<Term>,
    /// Its appends, in time order.
    pub appends: Vec<Append>,
    /// When a majority had confirmed more than before.
    pub commits: Vec<Micros>,
    /// The gets that came to it, in time order.
    pub reads: Vec<Read>,
    /// When clients' requests came to it, in time order.
    pub requests: Vec<Micros>,
    /// Entries that followers had confirmed and then lacked.
    pub forgotten: Vec<Forgotten>,
    committed: Index,
    followers: Vec<Follower>,
}

/// What a leader knows of a follower.
#[derive(Clone, Copy, Debug, Default)]
struct Follower {
    /// The last index that it has confirmed, and when.
    confirmed: (Index, Micros),
    /// The last index that it was sent, and whether an append without entries that begins before
    /// that was sent since.
    sent: Index,
    is_cut: bool,
    /// It rejected the append after its confirmed entry. This counts only if it later accepts one
    /// in the same term, because a new leader also causes rejections.
    lacks: Option<Forgotten>,
    /// The highest commit index sent to it.
    told: Option<Index>,
    /// How many appends it has refused since the leader last went back, and where the last of them
    /// began.
    refused: (u64, Index),
}

/// The appends of a round are read this soon after each other.
const SAME_ROUND: Micros = Micros::from_millis(5);

/// The leaderships of a run. `contents` says what each append carries, `answers` has the place of
/// the message that each reply answers.
pub(super) fn read(
    lines: &[Line],
    contents: &[Option<Content>],
    answers: &[Option<usize>],
    replicas: usize,
) -> Vec<Leadership> {
    let mut all: Vec<Leadership> = Vec::new();
    // By replica: its newest leadership.
    let mut newest: Vec<Option<usize>> = vec![None; replicas];
    for (place, line) in lines.iter().enumerate() {
        match (line, contents[place]) {
            (Line::Message(message), Some(content)) => {
                let of = &mut newest[message.from.rank()];
                let goes_on =
                    |known: &usize| message.term.is_none() || all[*known].term == message.term;
                let known = of.filter(goes_on).unwrap_or_else(|| {
                    all.push(Leadership::new(message.term, replicas));
                    all.len() - 1
                });
                *of = Some(known);
                all[known].send(place, message, content);
            }
            (Line::Message(message), None) if message.kind == Some(Kind::AppendReply) => {
                let led = newest[message.to.rank()];
                if let (Some(led), Some(question)) = (led, answers[place])
                    && let Line::Message(asked) = &lines[question]
                {
                    all[led].hear(message, question, asked);
                }
            }
            (Line::Request(request), _) => {
                if let Some(led) = request.to.and_then(|to| newest[to.rank()]) {
                    all[led].requests.push(request.at);
                    let answer = request.answer;
                    if request.operation == OperationKind::Get
                        && answer.is_none_or(|(_, kind)| kind == AnswerKind::Ok)
                    {
                        let answered_at = answer.map(|(at, _)| at);
                        all[led].reads.push(Read { asked_at: request.at, answered_at });
                    }
                }
            }
            _ => {}
        }
    }
    all
}

impl Leadership {
    fn new(term: Option<Term>, replicas: usize) -> Leadership {
        Leadership { term, followers: vec![Follower::default(); replicas], ..<_>::default() }
    }

    fn send(&mut self, place: usize, message: &SeenMessage, content: Content) {
        let SeenMessage { at, to, index, commit, .. } = *message;
        let round_at = self.round_at(at, to, content);
        let follower = &mut self.followers[to.rank()];
        let (refusals, refused) = &mut follower.refused;
        let goes_back = *refusals > 0 && index.is_some_and(|index| index < *refused);
        *refusals -= u64::from(goes_back);
        let follows_cut = follower.is_cut;
        if content.has_entries() {
            (follower.sent, follower.is_cut) = (message.through().unwrap_or_default(), false);
        } else {
            follower.is_cut |= index.is_some_and(|index| index < follower.sent);
        }
        let brings_commit = commit.is_some() && commit > follower.told;
        follower.told = follower.told.max(commit);
        let stated = message.why;
        self.appends.push(Append {
            place,
            at,
            round_at,
            to,
            content,
            brings_commit,
            goes_back,
            follows_cut,
            stated,
        });
    }

    /// When the round began that an append sent now is part of.
    fn round_at(&self, at: Micros, to: Member, content: Content) -> Micros {
        let last = self
            .appends
            .last()
            .filter(|last| last.content == content && at.since(last.at) <= SAME_ROUND);
        let Some(last) = last else {
            return at;
        };
        let mut round =
            self.appends.iter().rev().take_while(|append| append.round_at == last.round_at);
        if round.any(|append| append.to == to) { at } else { last.round_at }
    }

    fn hear(&mut self, reply: &SeenMessage, place: usize, asked: &SeenMessage) {
        let question = self.appends.iter().rev().find(|append| append.place == place);
        let follows_cut = question.is_some_and(|append| append.follows_cut);
        let follower = &mut self.followers[reply.from.rank()];
        let (index, confirmed_at) = follower.confirmed;
        if reply.yes == Some(false) {
            follower.refused = (follower.refused.0 + 1, asked.index.unwrap_or_default());
            if index > 0 && asked.index == Some(index) && follows_cut {
                let (by, refused_at) = (reply.from, reply.at);
                let lacks = Forgotten { by, index, confirmed_at, refused_at };
                follower.lacks.get_or_insert(lacks);
            }
            return;
        }
        self.forgotten.extend(follower.lacks.take());
        if asked.entries.unwrap_or_default() > 0 {
            let through = asked.through().unwrap_or_default();
            if through >= index {
                follower.confirmed = (through, reply.at);
            }
        }
        let mut confirmed: Vec<Index> =
            self.followers.iter().map(|follower| follower.confirmed.0).collect();
        confirmed.sort_unstable_by(|one, other| other.cmp(one));
        let by_majority = confirmed[confirmed.len() / 2 - 1];
        if by_majority > self.committed {
            self.committed = by_majority;
            self.commits.push(reply.at);
        }
    }
}
