//! Gives each message at least a microsecond in transit. An imported run often has only one time
//! for the sending and the receipt, but an arrow must end after it starts.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::iter;

use laconic_raft::{Member, Micros};
use laconic_records::{Fact, MessageEnd, Record};

/// Delays each end of a message that has the time of its sending. The following records of the
/// same source keep their order. Returns each record with the time at which to draw it.
pub(super) fn with_transit(
    records: impl Iterator<Item = Record>,
) -> impl Iterator<Item = (Micros, Record)> {
    let mut records = records.peekable();
    let mut due = Due::default();
    let mut now = Micros(0);

    let moments = iter::from_fn(move || {
        now = if due.queues.is_empty() { records.peek()?.at } else { now + Micros(1) };
        while let Some(record) = records.next_if(|record| record.at <= now) {
            due.add(record);
        }
        Some(iter::repeat(now).zip(due.release()))
    });
    moments.flatten()
}

/// The records whose time has come.
#[derive(Default)]
struct Due {
    /// By source. No queue is empty.
    queues: BTreeMap<Member, VecDeque<Record>>,
    /// The sender and the number of each sending in those queues.
    unsent: BTreeSet<(Member, u64)>,
}

impl Due {
    fn add(&mut self, record: Record) {
        self.unsent.extend(sending(&record));
        self.queues.entry(record.source).or_default().push_back(record);
    }

    /// Takes the records that wait for no sending.
    fn release(&mut self) -> Vec<Record> {
        let waits = |record: &Record| {
            MessageEnd::of(record)
                .is_some_and(|(id, _)| self.unsent.contains(&(id.from, id.number)))
        };
        let mut released = Vec::new();
        for queue in self.queues.values_mut() {
            let ready = queue.iter().position(waits).unwrap_or(queue.len());
            released.extend(queue.drain(..ready));
        }
        self.queues.retain(|_, queue| !queue.is_empty());

        for message in released.iter().filter_map(sending) {
            self.unsent.remove(&message);
        }
        // Sources that wait for each other have records that contradict each other.
        if released.is_empty() {
            self.unsent.clear();
        }
        released
    }
}

fn sending(record: &Record) -> Option<(Member, u64)> {
    match record.fact {
        Fact::Sent { number, .. } => Some((record.source, number)),
        _ => None,
    }
}
