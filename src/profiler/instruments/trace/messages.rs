//! Messages between replicas, from their sending to their end: an arrow for each receiver.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;

use laconic_raft::{Kind, Member, Micros, Why};
use laconic_records::{Ends, Fact, Fate, MessageEnd, MessageId, Record, type_name};

use super::arrows::Arrows;
use super::chrome::{Arrow, ChromeFile, LostArrow, Slice, Tip};
use super::periods::Period;
use super::traffic::{Topic, Traffic, Trip};

/// A message in flight.
#[derive(Debug)]
struct Flight {
    id: MessageId,
    topic: Topic,
    arrow: Arrow,
    sent_at: Micros,
    /// Whether it is a leader's own append, which never waits for a disk (rule R35).
    is_own_append: bool,
    ends: Ends,
}

/// All messages of a run.
#[derive(Debug, Default)]
pub(super) struct Messages {
    replicas: u8,
    flights: BTreeMap<MessageId, Flight>,
    /// By sender, the highest number so far.
    newest: BTreeMap<Member, u64>,
    /// Messages that were received before they were sent, by clocks that disagree.
    early: BTreeSet<MessageId>,
    killed: BTreeMap<Member, Micros>,
    arrows: Arrows,
    traffic: Traffic,
}

impl Messages {
    /// Of `replicas` replicas.
    pub fn new(replicas: u8) -> Messages {
        Messages { replicas, ..Messages::default() }
    }

    /// Starts an arrow for each receiver in the slice of the sending.
    pub fn on_sent<W: Write>(
        &mut self,
        record: &Record,
        slice: &mut Slice,
        chrome: &mut ChromeFile<W>,
    ) {
        let Fact::Sent { to, number, kind, why, .. } = record.fact else {
            return;
        };
        let from = record.source;
        self.newest.insert(from, number);
        for id in MessageId::each(from, number, to, self.replicas.into()) {
            let arrow = chrome.new_arrow("message", format!("{} {}", type_name(kind, why), why));
            slice.tips.push(Tip { arrow: arrow.clone(), starts: true });
            let flight = Flight {
                id,
                topic: (type_name(kind, why), why.cause()),
                arrow,
                sent_at: record.at,
                is_own_append: kind == Kind::Append && matches!(why, Why::Own(_)),
                ends: Ends::default(),
            };
            if self.early.remove(&id) {
                self.on_clock_skew(record.at, flight, chrome);
            } else {
                self.flights.insert(id, flight);
            }
        }
    }

    /// If the message of `arrow` waited for the sync that ended at `at`, moves its send time there
    /// and returns true. A message that was already routed or received did not wait.
    pub fn leaves_late(&mut self, arrow: &Arrow, at: Micros) -> bool {
        let waits = |flight: &&mut Flight| {
            flight.arrow == *arrow && !flight.is_own_append && flight.ends.last_seen_at().is_none()
        };
        let late = self.flights.values_mut().find(waits);
        late.map(|flight| flight.sent_at = at).is_some()
    }

    /// The receiver or the simulator recorded something of a message. The arrow ends in the slice
    /// of the receipt, or where the message was lost. A copy of a message has no arrow, because the
    /// arrow went to the first one.
    pub fn on_end<W: Write>(
        &mut self,
        record: &Record,
        slice: Option<&mut Slice>,
        chrome: &mut ChromeFile<W>,
    ) {
        let Some((id, end)) = MessageEnd::of(record) else {
            return;
        };
        let Some(flight) = self.flights.get_mut(&id) else {
            let newest = self.newest.get(&id.from);
            if slice.is_some() && newest.is_none_or(|newest| *newest < id.number) {
                self.early.insert(id);
            }
            return;
        };
        flight.ends.take_in(record.at, end);
        // A message that was only forwarded so far is still in flight.
        let fate = flight.ends.fate().filter(|fate| *fate != Fate::UnreadByReceiver);
        let Some(fate) = fate else {
            return;
        };
        let Some(flight) = self.flights.remove(&id) else {
            return;
        };
        match slice {
            Some(slice) if flight.sent_at < record.at => {
                *self.arrows.of(fate) += 1;
                self.add_trip(&flight, record.at, false);
                slice.tips.push(Tip { arrow: flight.arrow, starts: false });
            }
            Some(_) => self.on_clock_skew(record.at, flight, chrome),
            None => {
                *self.arrows.of(fate) += 1;
                self.add_trip(&flight, record.at, true);
                chrome.lose(LostArrow::Message(fate), flight.sent_at, record.at, flight.arrow);
            }
        }
    }

    fn add_trip(&mut self, flight: &Flight, until: Micros, is_lost: bool) {
        let trip = Trip { from: flight.id.from, to: flight.id.to, is_lost };
        self.traffic.add(flight.topic, Period::new(flight.sent_at, until, trip));
    }

    fn on_clock_skew<W: Write>(&mut self, at: Micros, flight: Flight, chrome: &mut ChromeFile<W>) {
        self.arrows.against_the_clock += 1;
        self.add_trip(&flight, at, false);
        chrome.lose(LostArrow::AgainstTheClock, flight.sent_at, at, flight.arrow);
    }

    /// Notes that the sockets of `member` are closed.
    pub fn on_killed(&mut self, at: Micros, member: Member) {
        self.killed.insert(member, at);
    }

    /// Ends the arrows that are left: what is still on its way at the run's `end` has not arrived.
    /// Only a simulator can say where it was lost.
    pub fn finish<W: Write>(
        mut self,
        end: Micros,
        has_simulator: bool,
        chrome: &mut ChromeFile<W>,
    ) -> (Arrows, Traffic) {
        let closed = |member: Member| self.killed.get(&member).copied().unwrap_or(end);
        let mut lost: Vec<(Micros, Fate, Flight)> = std::mem::take(&mut self.flights)
            .into_iter()
            .map(|(id, flight)| match flight.ends.fate() {
                Some(fate) => (closed(id.to), fate, flight),
                None if has_simulator => (closed(id.from), Fate::UnreadBySimulator, flight),
                None => (flight.sent_at, Fate::UnreadBySimulator, flight),
            })
            .collect();
        lost.sort_by_key(|(at, ..)| *at);
        for (at, fate, flight) in lost {
            *self.arrows.of(fate) += 1;
            // It is known to have been in flight only until it was last seen.
            self.add_trip(&flight, flight.ends.last_seen_at().unwrap_or(flight.sent_at), true);
            let loss =
                if has_simulator { LostArrow::Message(fate) } else { LostArrow::Unexplained };
            chrome.lose(loss, flight.sent_at, at, flight.arrow);
        }
        (self.arrows, self.traffic)
    }
}
