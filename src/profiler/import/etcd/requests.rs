//! Infers client requests from the messages between members.
//!
//! A write lasts from the first append that carries it until the leader announces its commit.
//! Heartbeats for reads carry a round number. Each round counts as one get, which lasts until a
//! majority has replied.

use std::collections::{BTreeMap, VecDeque};

use laconic_raft::{Index, Member, Micros};
use laconic_records::{Address, AnswerKind, OperationKind, Text};

use super::frames::{Found, kind};
use crate::log::{Entry, Line, Request};
use crate::message::SeenMessage;

/// A placeholder: the real client is unknown.
const CLIENT: Address = Address(0x100);
/// After this time, a request counts as unanswered.
const PATIENCE: Micros = Micros::from_seconds(5);
/// The maximum number of lines that wait for answers.
const MAX_LINES: usize = 1 << 16;

/// Where a request waits among the lines.
type Place = u64;

/// Adds requests to messages. Lines wait, in time order, until the requests before them have their
/// answers.
#[derive(Debug, Default)]
pub struct Requests {
    others_needed: usize,
    lines: VecDeque<Line>,
    /// The number of lines already emitted.
    gone: Place,
    /// Writes that are not committed, by index.
    writes: BTreeMap<Index, Place>,
    newest: Index,
    /// How many writes there were, and how many of them came before others were committed.
    pub seen: (u64, u64),
    /// The newest round of reads: its number, its place, and who has answered.
    round: Option<(u64, Place, Vec<Member>)>,
}

impl Requests {
    /// For `replicas` members.
    pub fn new(replicas: usize) -> Requests {
        Requests { others_needed: replicas / 2, ..Requests::default() }
    }

    /// Adds `message`, the translation of `found`. Returns the lines that are complete.
    pub fn take_in(&mut self, message: SeenMessage, found: &Found) -> impl Iterator<Item = Line> {
        let SeenMessage { at, from, to, .. } = message;
        let etcd = &found.message;
        match etcd.kind {
            kind::APPEND => {
                self.commit(at, etcd.commit);
                for index in &etcd.writes {
                    if *index > self.newest {
                        self.newest = *index;
                        let is_overlapping = u64::from(!self.writes.is_empty());
                        self.seen = (self.seen.0 + 1, self.seen.1 + is_overlapping);
                        let entry = Some(Entry { index: *index, got: Vec::new() });
                        let mid = format!("write {}.{index}", etcd.term);
                        let place = self.ask(at, from, OperationKind::Put, mid, entry);
                        self.writes.insert(*index, place);
                    }
                    if let Some(request) =
                        self.writes.get(index).copied().and_then(|place| self.at(place))
                        && let Some(entry) = &mut request.entry
                        && entry.got.iter().all(|(_, member)| *member != to)
                    {
                        entry.got.push((at, to));
                    }
                }
            }
            kind::HEARTBEAT => {
                self.commit(at, etcd.commit);
                if let Some(number) = etcd.reads
                    && self.round.as_ref().is_none_or(|(known, ..)| *known != number)
                {
                    let mid = format!("reads {}.{number:x}", etcd.term);
                    let place = self.ask(at, from, OperationKind::Get, mid, None);
                    self.round = Some((number, place, Vec::new()));
                }
            }
            kind::HEARTBEAT_REPLY => {
                if let Some((number, place, answered)) = &mut self.round
                    && etcd.reads == Some(*number)
                    && !answered.contains(&from)
                {
                    answered.push(from);
                    if answered.len() == self.others_needed {
                        let place = *place;
                        self.answer(at, place);
                    }
                }
            }
            _ => {}
        }
        self.pass(message)
    }

    /// Adds a message that no request waits for. Returns the lines that are complete.
    pub fn pass(&mut self, message: SeenMessage) -> impl Iterator<Item = Line> {
        let now = message.at;
        self.lines.push_back(Line::Message(message));

        let is_complete = |line: &&Line| match line {
            Line::Request(request) => request.answer.is_some() || now.since(request.at) >= PATIENCE,
            _ => true,
        };
        let excess = (self.lines.len() + 1).saturating_sub(MAX_LINES);
        let released = excess + self.lines.range(excess..).take_while(is_complete).count();
        self.gone += released as Place;
        self.lines.drain(..released)
    }

    /// The capture is over. Returns the lines that are left.
    pub fn finish(self) -> impl Iterator<Item = Line> {
        self.lines.into_iter()
    }

    fn ask(
        &mut self,
        at: Micros,
        to: Member,
        operation: OperationKind,
        mid: String,
        entry: Option<Entry>,
    ) -> Place {
        self.lines.push_back(Line::Request(Request {
            at,
            client: CLIENT,
            mid: mid.into(),
            operation,
            key: Text::from(""),
            value: None,
            to: Some(to),
            answer: None,
            by: None,
            leader: None,
            entry,
        }));
        self.gone + self.lines.len() as Place - 1
    }

    /// The request at `place`, if it has not gone.
    fn at(&mut self, place: Place) -> Option<&mut Request> {
        match self.lines.get_mut(place.checked_sub(self.gone)? as usize)? {
            Line::Request(request) => Some(request),
            _ => None,
        }
    }

    fn answer(&mut self, at: Micros, place: Place) {
        if let Some(request) = self.at(place) {
            request.answer = Some((at, AnswerKind::Ok));
        }
    }

    /// The leader announces the commit index `index`.
    fn commit(&mut self, at: Micros, index: Index) {
        while let Some(first) = self.writes.first_entry()
            && *first.key() <= index
        {
            let place = first.remove();
            self.answer(at, place);
        }
    }
}
