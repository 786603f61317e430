//! Classifies the messages in TLS records by length and order.

use std::collections::VecDeque;

use rustc_hash::FxHashMap;

use super::lengths::{ALIVE, CHUNK, NOTICES, Stream};
use crate::etcd::frames::kind;
use crate::etcd::protobuf::RaftMessage;

/// The maximum number of questions that wait for an answer.
const MAX_ASKED: usize = 4_096;

/// What a leader has asked a follower.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Asked {
    /// To take entries up to this index.
    Append(u64),
    Heartbeat,
    /// To confirm leadership for this round of reads.
    Round(u64),
}

/// What went from one member to another.
#[derive(Clone, Debug, Default)]
struct Link {
    appended: u64,
    rounds: u64,
    asked: VecDeque<Asked>,
    has_voted: bool,
}

/// Classifies messages by length.
#[derive(Clone, Debug)]
pub struct Unsealer {
    /// What TLS adds to each record.
    overhead: u32,
    streams: FxHashMap<u64, Stream>,
    links: FxHashMap<(u64, u64), Link>,
    leader: u64,
    term: u64,
    committed: u64,
    /// The latest round of reads.
    round: u64,
}

impl Unsealer {
    /// For these streams, whose records are `overhead` bytes longer than what is in them.
    pub fn new(overhead: u32, streams: FxHashMap<u64, Stream>, leader: u64) -> Unsealer {
        let links = FxHashMap::default();
        Unsealer { overhead, streams, links, leader, term: 1, committed: 0, round: 0 }
    }

    /// The messages in a record of `length` bytes of a stream, each with its own length.
    pub fn read(&mut self, stream: u64, length: u32) -> Vec<(RaftMessage, u32)> {
        let Some(stream) = self.streams.get(&stream).copied() else {
            return Vec::new();
        };
        let length = length.saturating_sub(self.overhead);
        if length <= ALIVE[0] || (!stream.has_appends && length == ALIVE[1]) {
            return Vec::new();
        }
        let messages = if stream.has_appends {
            self.appends(stream, length)
        } else if stream.from == self.leader {
            self.questions(stream, length)
        } else if stream.to == self.leader {
            self.answers(stream, length)
        } else {
            vec![self.vote(stream)]
        };
        let each = length.saturating_sub(CHUNK) / messages.len().max(1) as u32;
        let ends = |message: RaftMessage| RaftMessage {
            from: stream.from,
            to: stream.to,
            term: self.term,
            ..message
        };
        messages.into_iter().map(|message| (ends(message), each)).collect()
    }

    fn link(&mut self, from: u64, to: u64) -> &mut Link {
        self.links.entry((from, to)).or_default()
    }

    fn ask(&mut self, Stream { from, to, .. }: Stream, question: Asked) {
        let asked = &mut self.link(from, to).asked;
        asked.push_back(question);
        if asked.len() > MAX_ASKED {
            asked.pop_front();
        }
    }

    /// Classifies a record of an append stream. Its sender is the leader.
    fn appends(&mut self, stream: Stream, length: u32) -> Vec<RaftMessage> {
        // Two keep-alives in one chunk.
        if length < NOTICES[0].0 {
            return Vec::new();
        }
        if stream.from != self.leader {
            (self.leader, self.term) = (stream.from, self.term + 1);
            let most = self.links.values().map(|link| link.appended).max().unwrap_or(0);
            self.links.values_mut().for_each(|link| {
                link.appended = most;
                link.asked.clear();
            });
        }
        let notices = NOTICES.iter().find(|(known, _)| *known == length).map(|(_, count)| *count);
        let link = self.link(stream.from, stream.to);
        link.appended += u64::from(notices.is_none());
        let last = link.appended;
        let mut append = RaftMessage { kind: kind::APPEND, index: last, ..RaftMessage::default() };
        if notices.is_some() {
            self.committed = self.committed.max(last);
        } else {
            (append.index, append.entries, append.writes) = (last - 1, 1, vec![last]);
        }
        append.commit = self.committed.min(last);
        let count = notices.unwrap_or(1);
        (0..count).for_each(|_| self.ask(stream, Asked::Append(last)));
        vec![append; count]
    }

    /// Classifies a leader's messages other than appends.
    fn questions(&mut self, stream: Stream, length: u32) -> Vec<RaftMessage> {
        let beat = |count: usize| vec![Asked::Heartbeat; count];
        let more = length.saturating_sub(stream.base);
        // A follower that has received the latest round now gets the next one.
        let has_had = self.link(stream.from, stream.to).rounds == self.round;
        let round = self.round + u64::from(has_had);
        let is_answer = |more: u32| (14..30).contains(&more);
        let mut told = Vec::new();
        let questions = match more {
            0..6 => beat(1),
            6..14 => vec![Asked::Round(round)],
            // The reply to a read that the follower forwarded.
            _ if is_answer(more) => Vec::new(),
            _ if is_answer(more.saturating_sub(stream.base + 10 - CHUNK)) => {
                vec![Asked::Round(round)]
            }
            _ => beat(several(stream.base, length).unwrap_or(1)),
        };
        if more >= 14 && several(stream.base, length).is_none() {
            told.push(RaftMessage { kind: READ_ANSWER, ..RaftMessage::default() });
        }
        for question in questions {
            self.ask(stream, question);
            let reads = if let Asked::Round(round) = question { Some(round) } else { None };
            if let Some(round) = reads {
                self.round = round;
                self.link(stream.from, stream.to).rounds = round;
            }
            let commit = self.committed.min(self.link(stream.from, stream.to).appended);
            told.push(RaftMessage { kind: kind::HEARTBEAT, reads, commit, ..Default::default() });
        }
        told
    }

    /// Classifies a follower's messages to its leader.
    fn answers(&mut self, stream: Stream, length: u32) -> Vec<RaftMessage> {
        let more = length.saturating_sub(stream.base);
        let is_round = |asked: &Asked| matches!(asked, Asked::Round(_));
        let asked = &self.link(stream.to, stream.from).asked;
        let rounds = asked.iter().filter(|asked| is_round(asked)).count();
        let others = asked.len() - rounds;
        // Several answers can be as long as a write that is passed on.
        let several = |base: u32, most: usize| several(base, length).filter(|count| *count <= most);
        match more {
            0..6 => vec![self.answer(stream, |asked| !is_round(asked))],
            6..14 => vec![self.confirmation(stream)],
            14..30 => vec![RaftMessage { kind: READ, ..RaftMessage::default() }],
            _ => match (several(stream.base, others), several(stream.base + 10, rounds)) {
                (Some(count), _) => {
                    (0..count).map(|_| self.answer(stream, |asked| !is_round(asked))).collect()
                }
                (_, Some(count)) => (0..count).map(|_| self.confirmation(stream)).collect(),
                _ => vec![RaftMessage { kind: PROPOSAL, ..RaftMessage::default() }],
            },
        }
    }

    /// The answer to a round of reads, of which only the length shows that it is one.
    fn confirmation(&mut self, stream: Stream) -> RaftMessage {
        let answer = self.answer(stream, |asked| matches!(asked, Asked::Round(_)));
        let latest = self.link(stream.to, stream.from).rounds;
        RaftMessage { reads: answer.reads.or(Some(latest)), ..answer }
    }

    /// The answer to the first question that `fits`, heartbeats before appends.
    fn answer(&mut self, stream: Stream, fits: impl Fn(&Asked) -> bool) -> RaftMessage {
        let asked = &mut self.link(stream.to, stream.from).asked;
        let fitting = || asked.iter().enumerate().filter(|(_, asked)| fits(asked));
        let beat = fitting().find(|(_, asked)| **asked == Asked::Heartbeat);
        let place = beat.or_else(|| fitting().next()).map(|(place, _)| place);
        let mut question = place.and_then(|place| asked.remove(place));
        if let Some(Asked::Round(_)) = question {
            // Confirming a round also confirms the earlier ones.
            while let Some(place) = asked.iter().position(|one| matches!(one, Asked::Round(_))) {
                question = asked.remove(place);
            }
        }
        let answer = RaftMessage { kind: kind::HEARTBEAT_REPLY, ..RaftMessage::default() };
        match question {
            Some(Asked::Append(index)) => {
                RaftMessage { kind: kind::APPEND_REPLY, index, ..RaftMessage::default() }
            }
            Some(Asked::Round(round)) => RaftMessage { reads: Some(round), ..answer },
            Some(Asked::Heartbeat) | None => answer,
        }
    }

    /// Messages between two non-leaders belong to an election.
    fn vote(&mut self, Stream { from, to, .. }: Stream) -> RaftMessage {
        let is_answer = std::mem::take(&mut self.link(to, from).has_voted);
        self.link(from, to).has_voted = !is_answer;
        let kind = if is_answer { kind::VOTE_REPLY } else { kind::VOTE };
        RaftMessage { kind, ..RaftMessage::default() }
    }
}

/// Types of messages that followers pass on, and of the answer to a read.
const PROPOSAL: u64 = 2;
const READ: u64 = 15;
const READ_ANSWER: u64 = 16;

/// How many messages of `base` bytes are in one chunk of `length`, if there are several.
fn several(base: u32, length: u32) -> Option<usize> {
    let each = base.saturating_sub(CHUNK).max(1);
    let count = (length.saturating_sub(CHUNK) + each / 2) / each;
    // Indexes take a byte or two more.
    let is_near = (length - CHUNK).abs_diff(count * each) <= 3 * count;
    ((2..5).contains(&count) && is_near).then_some(count as usize)
}
