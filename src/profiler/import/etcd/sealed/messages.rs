//! Classifies the messages in TLS records by length and order.

use std::collections::VecDeque;

use rustc_hash::FxHashMap;

use super::lengths::{ALIVE, CHUNK, FOR_READS, Mix, NOTICES, Stream};
use super::pieces::Pieces;
use crate::bounded::push_bounded;
use crate::etcd::frames::kind;
use crate::etcd::protobuf::{Estimate, RaftMessage};

/// The maximum number of questions that wait for an answer.
const MAX_ASKED: usize = 4_096;

/// What a leader has asked a follower.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Asked {
    Append,
    Heartbeat,
    /// To confirm leadership for this round of reads.
    Round(u64),
}

/// What went from one member to another.
#[derive(Clone, Debug, Default)]
struct Link {
    rounds: u64,
    /// How many rounds still await an answer. `asked` cannot tell: one answer clears all there.
    unconfirmed: usize,
    asked: VecDeque<Asked>,
    has_voted: bool,
}

/// Classifies messages by length.
#[derive(Clone, Debug)]
pub struct Unsealer {
    /// What TLS adds to each record.
    overhead: u32,
    streams: FxHashMap<u64, Stream>,
    /// The unfinished message of each stream.
    pieces: FxHashMap<u64, Pieces>,
    links: FxHashMap<(u64, u64), Link>,
    leader: u64,
    /// Counts the leaders. The real term is unknown.
    term: u64,
    /// The latest round of reads.
    round: u64,
}

impl Unsealer {
    /// For these streams, whose records are `overhead` bytes longer than what is in them.
    pub fn new(overhead: u32, streams: FxHashMap<u64, Stream>, leader: u64) -> Unsealer {
        let (pieces, links) = Default::default();
        Unsealer { overhead, streams, pieces, links, leader, term: 1, round: 0 }
    }

    /// The messages that end in a record of `length` bytes of the stream `number`, each with its
    /// own length.
    pub fn read(&mut self, number: u64, length: u32) -> Vec<(RaftMessage, u32)> {
        let Some(stream) = self.streams.get(&number).copied() else {
            return Vec::new();
        };
        let content = length.saturating_sub(self.overhead);
        let pieces = self.pieces.entry(number).or_default();
        let Some(length) = pieces.join(stream, content, self.overhead) else {
            return Vec::new();
        };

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
            estimate: message.estimate.or(Some(Estimate::Empty)),
            ..message
        };
        messages.into_iter().map(|message| (ends(message), each)).collect()
    }

    fn link(&mut self, from: u64, to: u64) -> &mut Link {
        self.links.entry((from, to)).or_default()
    }

    fn ask(&mut self, Stream { from, to, .. }: Stream, question: Asked) {
        let asked = &mut self.link(from, to).asked;
        push_bounded(asked, question, MAX_ASKED);
    }

    /// Classifies a record of an append stream. Its sender is the leader.
    fn appends(&mut self, stream: Stream, length: u32) -> Vec<RaftMessage> {
        // Two keep-alives in one chunk.
        if length < NOTICES[0].0 {
            return Vec::new();
        }
        if stream.from != self.leader {
            (self.leader, self.term) = (stream.from, self.term + 1);
            self.links.values_mut().for_each(|link| {
                link.unconfirmed = 0;
                link.asked.clear();
            });
        }
        let notices = NOTICES.iter().find(|(known, _)| *known == length).map(|(_, count)| *count);
        let estimate = if notices.is_some() { Estimate::Empty } else { Estimate::WithEntries };
        let append =
            RaftMessage { kind: kind::APPEND, estimate: Some(estimate), ..RaftMessage::default() };
        let count = notices.unwrap_or(1);
        (0..count).for_each(|_| self.ask(stream, Asked::Append));
        vec![append; count]
    }

    /// Classifies a leader's messages other than appends.
    fn questions(&mut self, stream: Stream, length: u32) -> Vec<RaftMessage> {
        let more = length.saturating_sub(stream.base);
        let is_answer = |more: u32| (14..30).contains(&more);
        let one_round = Mix { plain: 0, for_reads: 1 };
        let one_heartbeat = Mix { plain: 1, for_reads: 0 };
        // A chunk can also have the reply to a read that the follower forwarded.
        let (has_answer, mix) = match more {
            0..6 => (false, one_heartbeat),
            6..14 => (false, one_round),
            _ if is_answer(more) => (true, Mix { plain: 0, for_reads: 0 }),
            _ if is_answer(more.saturating_sub(stream.base + FOR_READS - CHUNK)) => {
                (true, one_round)
            }
            _ => match Mix::nearest(stream.base, length, |_| true) {
                Some(mix) => (false, mix),
                None => (true, one_heartbeat),
            },
        };
        let mut told = Vec::new();
        if has_answer {
            told.push(RaftMessage { kind: READ_ANSWER, ..RaftMessage::default() });
        }
        let heartbeat = RaftMessage { kind: kind::HEARTBEAT, ..RaftMessage::default() };
        for _ in 0..mix.plain {
            self.ask(stream, Asked::Heartbeat);
            told.push(heartbeat.clone());
        }
        for _ in 0..mix.for_reads {
            let round = self.ask_to_confirm(stream);
            told.push(RaftMessage { reads: Some(round), ..heartbeat.clone() });
        }
        told
    }

    /// Notes that a follower is asked to confirm a round of reads, and returns that round.
    fn ask_to_confirm(&mut self, stream: Stream) -> u64 {
        // A follower that has received the latest round now gets the next one.
        if self.link(stream.from, stream.to).rounds == self.round {
            self.round += 1;
        }
        let round = self.round;
        self.ask(stream, Asked::Round(round));
        let link = self.link(stream.from, stream.to);
        link.rounds = round;
        link.unconfirmed += 1;
        round
    }

    /// Classifies a follower's messages to its leader.
    fn answers(&mut self, stream: Stream, length: u32) -> Vec<RaftMessage> {
        let is_plain = |asked: &Asked| !matches!(asked, Asked::Round(_));
        let link = self.link(stream.to, stream.from);
        let plain = link.asked.iter().filter(|asked| is_plain(asked)).count();
        // Several answers can be as long as a write that is passed on.
        let is_expected = |mix: &Mix| mix.plain <= plain && mix.for_reads <= link.unconfirmed;
        let mix = match length.saturating_sub(stream.base) {
            0..6 => Mix { plain: 1, for_reads: 0 },
            6..14 => Mix { plain: 0, for_reads: 1 },
            14..30 => return vec![RaftMessage { kind: READ, ..RaftMessage::default() }],
            _ => match Mix::nearest(stream.base, length, is_expected) {
                Some(mix) => mix,
                None => return vec![RaftMessage { kind: PROPOSAL, ..RaftMessage::default() }],
            },
        };
        let mut told = Vec::new();
        told.extend((0..mix.plain).map(|_| self.answer(stream, is_plain)));
        told.extend((0..mix.for_reads).map(|_| self.confirmation(stream)));
        told
    }

    /// The answer to a round of reads, of which only the length shows that it is one.
    fn confirmation(&mut self, stream: Stream) -> RaftMessage {
        let answer = self.answer(stream, |asked| matches!(asked, Asked::Round(_)));
        let link = self.link(stream.to, stream.from);
        link.unconfirmed = link.unconfirmed.saturating_sub(1);
        RaftMessage { reads: answer.reads.or(Some(link.rounds)), ..answer }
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
            Some(Asked::Append) => RaftMessage { kind: kind::APPEND_REPLY, ..answer },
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

#[cfg(test)]
mod tests {
    use super::*;

    const TO_FOLLOWER: u64 = 1;
    const TO_LEADER: u64 = 2;

    /// In etcd 3.4.23, a chunk with one heartbeat or answer has 61 bytes or a few more.
    fn leader_and_follower() -> Unsealer {
        let stream = |from, to| Stream { from, to, has_appends: false, base: 61 };
        let streams = [(TO_FOLLOWER, stream(1, 2)), (TO_LEADER, stream(2, 1))];
        Unsealer::new(0, streams.into_iter().collect(), 1)
    }

    /// The type of each message in a record, and whether it is for reads.
    fn read(unsealer: &mut Unsealer, stream: u64, length: u32) -> Vec<(u64, bool)> {
        let messages = unsealer.read(stream, length).into_iter();
        messages.map(|(message, _)| (message.kind, message.reads.is_some())).collect()
    }

    /// For each append that TLS 1.3 records with this much content complete: 1 if it has entries.
    fn entries_in(records: &[u32]) -> Vec<u32> {
        let stream = Stream { from: 1, to: 2, has_appends: true, base: 61 };
        let mut unsealer = Unsealer::new(17, [(TO_FOLLOWER, stream)].into_iter().collect(), 1);
        let appends = records.iter().flat_map(|length| unsealer.read(TO_FOLLOWER, length + 17));
        appends.map(|(append, _)| (append.estimate == Some(Estimate::WithEntries)).into()).collect()
    }

    /// Each write is followed by its commit notice. The lengths are from etcd 3.4.23.
    #[test]
    fn a_write_that_spans_several_records_is_one_append() {
        let on_a_new_connection = [4096, 14232, 15418, 16384, 16384, 16384, 16384, 785, 15, 23];
        for records in [
            &[4096, 981, 23][..],
            &[4096, 5968, 15, 23],
            &[4096, 16384, 587, 15, 23],
            &[4096, 16384, 587, 33],
            &on_a_new_connection,
        ] {
            assert_eq!(entries_in(&records.repeat(2)), [1, 0, 1, 0], "{records:?}");
        }
    }

    #[test]
    fn a_write_can_end_with_a_full_record_or_share_one_with_the_next_write() {
        assert_eq!(entries_in(&[4096, 16384, 15, 23]), [1, 0]);
        assert_eq!(entries_in(&[4096, 4096, 7, 23]), [1, 0]);
        assert_eq!(entries_in(&[4096, 5968, 4096, 5978, 15, 23]), [1, 1, 0]);
    }

    #[test]
    fn a_large_write_that_a_follower_passes_on_is_one_message() {
        let mut unsealer = leader_and_follower();
        let messages = [4096, 6007, 63].map(|length| read(&mut unsealer, TO_LEADER, length));
        assert_eq!(messages.concat(), [(PROPOSAL, false), (kind::HEARTBEAT_REPLY, false)]);
    }

    #[test]
    fn rounds_that_share_a_chunk_all_count() {
        let mut unsealer = leader_and_follower();
        assert_eq!(read(&mut unsealer, TO_FOLLOWER, 138), [(kind::HEARTBEAT, true); 2]);
        assert_eq!(read(&mut unsealer, TO_LEADER, 136), [(kind::HEARTBEAT_REPLY, true); 2]);
    }

    #[test]
    fn a_round_and_a_heartbeat_can_share_a_chunk() {
        let mut unsealer = leader_and_follower();
        let questions = [(kind::HEARTBEAT, false), (kind::HEARTBEAT, true)];
        assert_eq!(read(&mut unsealer, TO_FOLLOWER, 128), questions);
        let answers = [(kind::HEARTBEAT_REPLY, false), (kind::HEARTBEAT_REPLY, true)];
        assert_eq!(read(&mut unsealer, TO_LEADER, 126), answers);
    }

    #[test]
    fn a_follower_that_was_paused_confirms_many_rounds_at_once() {
        let mut unsealer = leader_and_follower();
        for _ in 0..6 {
            read(&mut unsealer, TO_FOLLOWER, 72);
        }
        assert_eq!(read(&mut unsealer, TO_LEADER, 71), [(kind::HEARTBEAT_REPLY, true)]);
        assert_eq!(read(&mut unsealer, TO_LEADER, 332), [(kind::HEARTBEAT_REPLY, true); 5]);
        // Nothing is left to answer, so the same length is a write that the follower passes on.
        assert_eq!(read(&mut unsealer, TO_LEADER, 332), [(PROPOSAL, false)]);
    }
}
