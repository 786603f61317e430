//! Converts a run's records to a message log: one line per message, with its fate.

use std::collections::{BTreeSet, VecDeque};

use laconic_raft::{Event, Index, Kind, Micros, Why};
use laconic_records::archive::Unknown;
use laconic_records::{Ends, Fact, MessageEnd, MessageId, Record, Trigger};
use rustc_hash::FxHashMap;

use super::log::Line;
use super::message::SeenMessage;

/// A line that waits for its turn.
#[derive(Debug)]
enum Slot {
    /// A message whose end is not known yet.
    Open(SeenMessage, Ends),
    Ready(Line),
}

/// The number and commit index of a received message.
type Handled = (u64, Index);

/// Turns records, in time order, into lines, in time order.
#[derive(Debug, Default)]
pub struct LogExporter {
    replicas: usize,
    slots: VecDeque<Slot>,
    /// The number of lines already emitted.
    gone: u64,
    /// The place of each message that has not ended.
    open: FxHashMap<MessageId, u64>,
    /// The highest number of each sender that the simulator has read.
    read: Vec<u64>,
    commits: Vec<Index>,
    triggers: Vec<Trigger<Handled>>,
    unknown: BTreeSet<Unknown>,
}

impl LogExporter {
    /// For a run of `replicas` replicas.
    pub fn new(replicas: usize) -> LogExporter {
        LogExporter {
            replicas,
            read: vec![0; replicas],
            commits: vec![0; replicas],
            triggers: vec![Trigger::NONE; replicas],
            ..LogExporter::default()
        }
    }

    /// Leaves out the numbers that an imported run does not know.
    #[must_use]
    pub fn without(self, unknown: BTreeSet<Unknown>) -> LogExporter {
        LogExporter { unknown, ..self }
    }

    /// Processes a record. Lines that are complete go to `lines`.
    pub fn record(&mut self, record: &Record, lines: &mut Vec<Line>) {
        if let Some(trigger) = self.triggers.get_mut(record.source.rank())
            && record.fact.begins_step()
        {
            trigger.begin_step();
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
        self.release(record.at, lines);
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
        let handled = self.triggers[rank].on_sent(to, kind, why);
        let is_append = kind == Kind::Append;
        let commit = if let Why::Relay(_) = why {
            handled.map(|(_, commit)| commit)
        } else {
            Some(self.commits[rank])
        };
        let is_known = |what, recorded: u64| recorded > 0 || !self.unknown.contains(&what);
        let index = if is_append { first.saturating_sub(1) } else { first };
        let index = is_known(Unknown::Indexes, first).then_some(index);
        let commit = commit.filter(|commit| is_append && is_known(Unknown::Batches, *commit));
        let entries = (is_append && is_known(Unknown::Entries, entries.into())).then_some(entries);
        let bytes = is_known(Unknown::Bytes, bytes.into()).then_some(bytes);
        let term = (!self.unknown.contains(&Unknown::Terms)).then_some(term);

        for id in MessageId::each(from, number, to, self.replicas) {
            let message = SeenMessage {
                kind: Some(kind),
                number: Some(number),
                term,
                index,
                entries,
                commit,
                yes: match why {
                    Why::Ack(_) => Some(true),
                    Why::Reject(_) => Some(false),
                    Why::Own(_) | Why::Relay(_) => None,
                },
                answers: handled.map(|(number, _)| number).filter(|_| !is_append),
                bytes,
                why: Some(why),
                ..SeenMessage::new(record.at, from, id.to)
            };
            self.open.insert(id, self.gone + self.slots.len() as u64);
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
            if let (MessageEnd::Received(_), Some(kind)) = (end, message.kind) {
                let handled = (id.number, message.commit.unwrap_or_default());
                self.triggers[id.to.rank()].on_received(handled, id.from, kind, end);
            }
        }
    }

    fn release(&mut self, now: Micros, lines: &mut Vec<Line>) {
        let is_ready = |slot: &mut Slot| match slot {
            Slot::Open(message, ends) => ends.is_over() || now.since(message.at) > Ends::TIMEOUT,
            Slot::Ready(_) => true,
        };
        while let Some(slot) = self.slots.pop_front_if(is_ready) {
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
                message.fate = Some(ends.final_fate(number, self.read[from.rank()]));
                message.ended_at = ends.last_seen_at();
                Line::Message(message)
            }
        }
    }
}

/// The lines of a run whose `records` come in time order.
pub fn observe(replicas: usize, records: impl IntoIterator<Item = Record>) -> Vec<Line> {
    let (mut exporter, mut lines) = (LogExporter::new(replicas), Vec::new());
    records.into_iter().for_each(|record| exporter.record(&record, &mut lines));
    exporter.finish(&mut lines);
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use laconic_raft::{Cause, Disposition, Member, To};
    use laconic_records::{Fate, SIMULATOR};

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
