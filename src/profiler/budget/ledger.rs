//! The ledger: every message from its sending to its end, matched by (sender, number), and the
//! sums. A message is dropped as soon as its fate is known, so the memory needed is that of the
//! messages in flight, however long the run.

mod seconds;

use std::collections::VecDeque;
use std::rc::Rc;

use laconic_raft::{Cause, Kind, Member, MemberSet, Micros, To, Why};
use laconic_records::{Ends, Fact, Fate, MessageEnd, MessageId, Record, Trigger, numbers_before};
use rustc_hash::FxHashMap;
use smallvec::SmallVec;

use super::excerpt::Excerpt;
use super::message::{Hop, Sending};
use super::phases::Phase;

pub use seconds::{ByCause, Seconds};

/// An event that concerns a received message.
#[derive(Clone, Debug)]
pub enum Delivery {
    /// The message was received. This is its hop, with the hops that led to it.
    Received(Rc<Hop>),
    /// An answer or a relay was sent for the message.
    SentFor(Rc<Hop>),
}

#[derive(Clone, Debug, Default)]
struct Slot {
    sending: Option<Sending>,
    /// The receivers that the sender names.
    addressed: MemberSet,
    /// What was recorded of the way to each receiver.
    legs: SmallVec<(Member, Ends), 1>,
    before: Option<Rc<Hop>>,
}

/// A sender's datagrams in flight. The first slot is that of number `base`.
#[derive(Clone, Debug)]
struct Sender {
    base: u64,
    slots: VecDeque<Slot>,
    /// The last number in the sender's records, and the highest that the simulator read.
    sent: u64,
    read: u64,
    trigger: Trigger<Rc<Hop>>,
}

/// The key by which messages are counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Cell {
    /// The message's kind.
    pub kind: Kind,
    /// The reason for the message.
    pub why: Why,
    /// Sender.
    pub from: Member,
    /// Receiver.
    pub to: Member,
    /// The cluster's phase when the message was sent.
    pub phase: Phase,
    /// The message's fate.
    pub fate: Fate,
}

/// A number of messages and their bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MessageCount {
    /// Number of messages, one for each receiver.
    pub count: u64,
    /// Length of their datagrams, in bytes.
    pub bytes: u64,
}

/// A message whose fate is known, where messages are shown one by one.
#[derive(Clone, Copy, Debug)]
pub struct Ended {
    /// The key by which the message is counted.
    pub cell: Cell,
    /// When the message was last seen: received, or else routed, or else sent.
    pub last_seen_at: Micros,
    /// The sender's record of the message.
    pub sending: Sending,
    /// The message that it answers or passes on.
    pub before: Option<MessageId>,
}

/// The ledger of a run.
#[derive(Debug)]
pub struct Ledger {
    senders: Vec<Sender>,
    cells: FxHashMap<Cell, MessageCount>,
    seconds: Seconds,
    /// Contradictions between records, one line each.
    faults: Vec<String>,
    ended: Excerpt<Ended>,
}

/// The maximum number of contradictions that are listed one by one.
const MAX_FAULTS: usize = 20;

impl Ledger {
    /// For `replicas` replicas. The first `max_ended` messages are kept one by one.
    pub fn new(replicas: usize, max_ended: usize) -> Ledger {
        let sender =
            Sender { base: 1, slots: VecDeque::new(), sent: 0, read: 0, trigger: Trigger::NONE };
        Ledger {
            senders: vec![sender; replicas],
            cells: FxHashMap::default(),
            seconds: Seconds::new(),
            faults: Vec::new(),
            ended: Excerpt::new(max_ended),
        }
    }

    /// Keeps the messages around this moment one by one too.
    pub fn on_event(&mut self) {
        self.ended.on_event();
    }

    /// Processes a record. Returns the received message that it concerns, if any.
    pub fn record(&mut self, record: &Record, phase: Phase) -> Option<Delivery> {
        if record.fact.begins_step()
            && let Some(source) = self.senders.get_mut(record.source.rank())
        {
            source.trigger.begin_step();
        }
        if let Fact::Began { life, .. } = record.fact {
            self.begin_incarnation(record.source, life);
        }

        if let Fact::Sent { to, number, kind, why, term, first, entries, bytes } = record.fact {
            let at = record.at;
            let sending = Sending { at, number, kind, why, term, first, entries, bytes, phase };
            return self.on_sent(record.source, to, sending);
        }

        let (id, end) = MessageEnd::of(record)?;
        let hop = self.on_end(record.at, id, end)?;
        let trigger = &mut self.senders[id.to.rank()].trigger;
        trigger.on_received(hop.clone(), id.from, hop.sending.kind, end);
        Some(Delivery::Received(hop))
    }

    /// `from` has restarted and uses a new range of message numbers. Its earlier messages have
    /// arrived or are lost.
    fn begin_incarnation(&mut self, from: Member, life: u32) {
        self.end_all(from);
        if let Some(sender) = self.senders.get_mut(from.rank()) {
            sender.sent = numbers_before(life);
            sender.base = sender.sent + 1;
            sender.read = 0;
        }
    }

    fn on_sent(&mut self, from: Member, to: To, sending: Sending) -> Option<Delivery> {
        let addressed = to.receivers(from, self.senders.len());
        let receivers = addressed.len() as u64;
        self.seconds.add(sending.at, sending.why.cause(), receivers);

        // Each message carries its sender's running count, so a missing record shows here.
        let sender = &mut self.senders[from.rank()];
        let sent = sender.sent + receivers;
        sender.sent = sending.number;
        if sent != sending.number {
            self.faults.push(format!(
                "replica {from} counts {} messages, but its records show {sent}",
                sending.number
            ));
        }

        let before = sender.trigger.on_sent(to, sending.kind, sending.why);
        if let Some(slot) = sender.slot(sending.number) {
            slot.sending = Some(sending);
            slot.addressed = addressed;
            slot.before.clone_from(&before);
            for to in addressed.iter() {
                slot.leg(to);
            }
        }

        self.forget(from, sending.at);
        before.map(Delivery::SentFor)
    }

    /// The simulator or the receiver recorded something of a message. If that was the receipt,
    /// returns the hop with the hops that led to it.
    fn on_end(&mut self, at: Micros, id: MessageId, end: MessageEnd) -> Option<Rc<Hop>> {
        let MessageId { from, number, to } = id;
        let sender = &mut self.senders[from.rank()];
        let was_received = matches!(end, MessageEnd::Received(_));
        if !was_received {
            sender.read = sender.read.max(number);
        }

        // If there is no slot, this is a second copy of a message whose fate is known.
        let slot = sender.slot(number)?;
        let ends = slot.leg(to);
        let left_by = ends.last_seen_at().unwrap_or(at);
        ends.take_in(at, end);

        let hop = match slot.sending {
            Some(sending) if was_received => {
                let before = slot.before.clone();
                Some(Rc::new(Hop { from, to, sending, left_by, received_at: at, before }))
            }
            _ => None,
        };

        self.forget(from, at);
        hop
    }

    /// Drops messages of `from` whose fate is known, from the oldest on.
    fn forget(&mut self, from: Member, now: Micros) {
        while let Some(slot) = self.senders[from.rank()].slots.front() {
            let sent_at = slot.sending.map(|sending| sending.at);
            let old = sent_at.is_some_and(|at| now.since(at) > Ends::TIMEOUT);
            let is_over =
                slot.sending.is_some() && slot.legs.iter().all(|(_, ends)| ends.is_over());
            // A broadcast uses several numbers. All but the last stay empty.
            let skipped = slot.sending.is_none() && slot.legs.is_empty();
            let passed = self.senders[from.rank()].base < self.senders[from.rank()].sent;
            if !(old || is_over || (skipped && passed)) {
                return;
            }
            self.end_first(from);
        }
    }

    fn end_all(&mut self, from: Member) {
        while self.senders.get(from.rank()).is_some_and(|sender| !sender.slots.is_empty()) {
            self.end_first(from);
        }
    }

    fn end_first(&mut self, from: Member) {
        let sender = &mut self.senders[from.rank()];
        let number = sender.base;
        let Some(slot) = sender.slots.pop_front() else {
            return;
        };
        sender.base += 1;
        let read = sender.read;

        let Some(sending) = slot.sending else {
            if !slot.legs.is_empty() {
                self.faults.push(format!(
                    "message {number} of replica {from} was read, but that replica has no record \
                     of sending it"
                ));
            }
            return;
        };

        for (to, ends) in slot.legs {
            if !slot.addressed.contains(to) {
                self.faults.push(format!(
                    "message {number} of replica {from} reached {to}, which was not one of its \
                     receivers"
                ));
                continue;
            }

            let fate = ends.final_fate(number, read);
            let Sending { kind, why, phase, .. } = sending;
            let cell = Cell { kind, why, from, to, phase, fate };
            let tally = self.cells.entry(cell).or_default();
            tally.count += 1;
            tally.bytes += u64::from(sending.bytes);

            let last_seen_at = ends.last_seen_at().unwrap_or(sending.at);
            let before = slot.before.as_deref().map(Hop::id);
            self.ended.push(Ended { cell, last_seen_at, sending, before });
        }
    }

    /// All messages are over: closes the ledger.
    pub fn finish(mut self) -> Closed {
        (0..self.senders.len() as u8).for_each(|rank| self.end_all(Member(rank)));

        let mut cells: Vec<(Cell, MessageCount)> = self.cells.into_iter().collect();
        cells.sort_unstable_by_key(|(cell, _)| *cell);

        let omitted = self.faults.len().saturating_sub(MAX_FAULTS);
        self.faults.truncate(MAX_FAULTS);
        if omitted > 0 {
            self.faults.push(format!("and {omitted} more"));
        }

        let (mut ended, left_out) = self.ended.finish();
        ended.sort_by_key(|ended| (ended.sending.at, ended.cell, ended.sending.number));
        Closed { cells, seconds: self.seconds, faults: self.faults, ended, left_out }
    }
}

/// A ledger at the end of its run.
#[derive(Debug)]
pub struct Closed {
    /// All counts, in order.
    pub cells: Vec<(Cell, MessageCount)>,
    /// The messages sent over time.
    pub seconds: Seconds,
    /// Contradictions between records, one line each.
    pub faults: Vec<String>,
    /// The first messages and those around events, by time of sending.
    pub ended: Vec<Ended>,
    /// The number of messages that `ended` leaves out.
    pub left_out: u64,
}

impl Closed {
    /// The sum over the cells that `which` picks.
    pub fn sum(&self, which: impl Fn(&Cell) -> bool) -> MessageCount {
        let mut sum = MessageCount::default();
        for (_, tally) in self.cells.iter().filter(|(cell, _)| which(cell)) {
            sum.count += tally.count;
            sum.bytes += tally.bytes;
        }
        sum
    }

    /// The number of messages in the cells that `which` picks.
    pub fn count(&self, which: impl Fn(&Cell) -> bool) -> u64 {
        self.sum(which).count
    }

    /// The number of messages that are charged to `cause`.
    pub fn charged(&self, cause: Cause) -> u64 {
        self.count(|cell| cell.why.cause() == cause)
    }

    /// The messages that `which` picks, by cause, in the order of [`Cause::ALL`].
    pub fn by_cause(&self, which: impl Fn(&Cell) -> bool) -> Vec<u64> {
        let of = |cause| self.count(|cell| cell.why.cause() == cause && which(cell));
        Cause::ALL.map(of).to_vec()
    }
}

impl Sender {
    /// The slot of `number`; `None` if that message is over.
    fn slot(&mut self, number: u64) -> Option<&mut Slot> {
        let place = number.checked_sub(self.base)? as usize;
        // Numbers come one after the other. A number far off is wrong, and gets no memory.
        if place > self.slots.len() + MAX_AHEAD {
            return None;
        }

        if place >= self.slots.len() {
            self.slots.resize_with(place + 1, Slot::default);
        }
        self.slots.get_mut(place)
    }
}

impl Slot {
    /// The leg of the receiver `to`, which is a new one if nothing was recorded of it so far.
    fn leg(&mut self, to: Member) -> &mut Ends {
        let place = self.legs.iter().position(|leg| leg.0 == to).unwrap_or(self.legs.len());
        if place == self.legs.len() {
            self.legs.push((to, Ends::default()));
        }
        &mut self.legs[place].1
    }
}

/// How far above the known numbers a number may be.
const MAX_AHEAD: usize = 1 << 20;

#[cfg(test)]
mod tests;
