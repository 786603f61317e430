//! The records of a run as somebody outside would have seen it: one message after the other, each
//! with its end.

use std::collections::VecDeque;

use laconic_raft::{Disposition, Event, Index, Kind, Micros, Why};
use laconic_replica::record::{Ends, Fact, Fate, MessageEnd, MessageId, Record};
use rustc_hash::FxHashMap;

use super::log::Line;
use super::message::Message;

/// A message of which nothing was heard for so long never ends.
const FORGOTTEN_AFTER: Micros = Micros::from_seconds(90);

/// A line that waits for its turn.
#[derive(Debug)]
enum Slot {
    /// A message whose end is not known yet.
    Open(Message, Ends),
    Ready(Line),
}

/// What a message was sent for: the number of the message that a member handles, and the commit
/// index that this one told.
type Handled = (u64, Index);

/// Turns records, in order of time, into lines, in order of time.
#[derive(Debug)]
pub struct Observer {
    replicas: usize,
    slots: VecDeque<Slot>,
    /// How many lines have gone before the first slot.
    gone: u64,
    /// The place of each message that has not ended.
    open: FxHashMap<MessageId, u64>,
    /// The highest number of each sender that the simulator has read.
    read: Vec<u64>,
    commits: Vec<Index>,
    handling: Vec<Option<Handled>>,
    unacknowledged: Vec<Option<Handled>>,
}

impl Observer {
    /// For a run of `replicas` replicas.
    pub fn new(replicas: usize) -> Observer {
        Observer {
            replicas,
            slots: VecDeque::new(),
            gone: 0,
            open: FxHashMap::default(),
            read: vec![0; replicas],
            commits: vec![0; replicas],
            handling: vec![None; replicas],
            unacknowledged: vec![None; replicas],
        }
    }

    /// Takes in a record. Lines that are complete go to `lines`.
    pub fn record(&mut self, record: &Record, lines: &mut Vec<Line>) {
        if let Some(handling) = self.handling.get_mut(record.source.rank())
            && record.fact.begins_step()
        {
            *handling = None;
        }
        if let Some((id, end)) = MessageEnd::of(record) {
            self.on_end(record.at, id, end);
        } else if let Fact::Sent { .. } = record.fact {
            self.on_sent(record);
        } else {
            if let Fact::State(Event::Committed { through }) = record.fact {
                self.commits[record.source.rank()] = through;
            }
            self.slots.push_back(Slot::Ready(Line::Fact(*record)));
        }
        self.let_go(record.at, lines);
    }

    /// The run is over: what is left goes to `lines`.
    pub fn finish(mut self, lines: &mut Vec<Line>) {
        while let Some(slot) = self.slots.pop_front() {
            lines.push(self.close(slot));
        }
    }

    fn on_sent(&mut self, record: &Record) {
        let Fact::Sent { to, number, kind, why, term, first, entries, bytes } = record.fact else {
            return;
        };
        let from = record.source;
        let rank = from.rank();
        let handled = match why {
            Why::Own(_) => None,
            Why::Ack(_) => self.handling[rank].or_else(|| self.unacknowledged[rank].take()),
            Why::Relay(_) | Why::Reject(_) => self.handling[rank],
        };
        let is_append = kind == Kind::Append;
        let told = if let Why::Relay(_) = why {
            handled.map(|(_, commit)| commit)
        } else {
            Some(self.commits[rank])
        };
        for to in to.receivers(from, self.replicas).iter() {
            let message = Message {
                kind: Some(kind),
                number: Some(number),
                term: Some(term),
                index: Some(if is_append { first.saturating_sub(1) } else { first }),
                entries: is_append.then_some(entries),
                commit: told.filter(|_| is_append),
                yes: match why {
                    Why::Ack(_) => Some(true),
                    Why::Reject(_) => Some(false),
                    Why::Own(_) | Why::Relay(_) => None,
                },
                answers: handled.map(|(number, _)| number).filter(|_| !is_append),
                bytes: Some(bytes),
                why: Some(why),
                ..Message::new(record.at, from, to)
            };
            self.open.insert(MessageId { from, number, to }, self.gone + self.slots.len() as u64);
            self.slots.push_back(Slot::Open(message, Ends::default()));
        }
    }

    fn on_end(&mut self, at: Micros, id: MessageId, end: MessageEnd) {
        if let MessageEnd::Routed(_) = end {
            self.read[id.from.rank()] = self.read[id.from.rank()].max(id.number);
        }
        let Some(place) = self.open.get(&id).map(|place| (place - self.gone) as usize) else {
            return;
        };
        if let Some(Slot::Open(message, ends)) = self.slots.get_mut(place) {
            ends.take_in(at, end);
            if let MessageEnd::Received(disposition) = end {
                let handled = (id.number, message.commit.unwrap_or_default());
                self.handling[id.to.rank()] = Some(handled);
                if message.kind == Some(Kind::Append) && disposition != Disposition::Rejected {
                    self.unacknowledged[id.to.rank()] = Some(handled);
                }
            }
        }
    }

    fn let_go(&mut self, now: Micros, lines: &mut Vec<Line>) {
        while let Some(slot) = self.slots.pop_front() {
            if let Slot::Open(message, ends) = &slot
                && !ends.is_over()
                && now.since(message.at) <= FORGOTTEN_AFTER
            {
                self.slots.push_front(slot);
                return;
            }
            lines.push(self.close(slot));
        }
    }

    fn close(&mut self, slot: Slot) -> Line {
        self.gone += 1;
        match slot {
            Slot::Ready(line) => line,
            Slot::Open(mut message, ends) => {
                let (from, to) = (message.from, message.to);
                let number = message.number.unwrap_or_default();
                self.open.remove(&MessageId { from, number, to });
                let is_read = number < self.read[from.rank()];
                let untold = if is_read { Fate::LostInSocket } else { Fate::UnreadBySimulator };
                message.fate = Some(ends.fate().unwrap_or(untold));
                message.ended_at = ends.last_seen_at();
                Line::Message(message)
            }
        }
    }
}

/// The lines of a run whose `records` come in order of time.
pub fn observe(replicas: usize, records: impl IntoIterator<Item = Record>) -> Vec<Line> {
    let (mut observer, mut lines) = (Observer::new(replicas), Vec::new());
    records.into_iter().for_each(|record| observer.record(&record, &mut lines));
    observer.finish(&mut lines);
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use laconic_raft::{Cause, Member, To};
    use laconic_replica::record::SIMULATOR;

    #[test]
    fn a_message_is_one_line_with_its_end_and_lines_keep_their_order() {
        let (from, to) = (Member(0), Member(1));
        let at = |at, source, fact| Record { at: Micros(at), source, fact };
        let why = Why::Own(Cause::Replicate);
        let sent = Fact::Sent {
            to: To::Everyone,
            number: 2,
            kind: Kind::Append,
            why,
            term: 1,
            first: 4,
            entries: 3,
            bytes: 100,
        };
        let routed = |to, fate| Fact::Routed { from, to, number: 2, fate, bytes: 100 };
        let (kind, term, disposition) = (Kind::Append, 1, Disposition::Accepted);
        let received = Fact::Received { from, number: 2, kind, why, term, disposition };
        let killed = Fact::Killed { member: Member(2), by_itself: false };
        let lines = observe(
            3,
            [
                at(3, from, Fact::State(Event::Committed { through: 3 })),
                at(5, from, sent),
                at(6, SIMULATOR, killed),
                at(7, SIMULATOR, routed(to, Fate::Delivered)),
                at(8, SIMULATOR, routed(Member(2), Fate::Dead)),
                at(9, to, received),
            ],
        );
        let [Line::Fact(_), Line::Message(one), Line::Message(other), Line::Fact(last)] =
            &lines[..]
        else {
            panic!("{lines:?}");
        };
        assert_eq!((one.index, one.entries, one.commit), (Some(3), Some(3), Some(3)));
        assert_eq!((one.fate, one.ended_at), (Some(Fate::Delivered), Some(Micros(9))));
        assert_eq!((other.fate, other.ended_at), (Some(Fate::Dead), Some(Micros(8))));
        assert_eq!(last.fact, killed);
    }
}
