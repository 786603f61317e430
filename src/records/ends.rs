//! Matches the records of a message. The sender records the sending, the simulator the routing, and
//! the receiver the receipt, in any order.
//!
//! [`MessageId`] is the key that joins them, [`Ends`] combines them into a fate, and [`Trigger`]
//! links a reply to the message that it answers. The ledger, the log exporter, traces and
//! postmortems share these rules. They differ in how long they keep a message.

use std::collections::BTreeMap;

use laconic_raft::{Disposition, Kind, Member, Micros, To, Why};

use super::fact::{Fact, Fate, Record, SIMULATOR};

/// One message to one receiver. A message to several receivers counts once for each of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MessageId {
    /// Sender.
    pub from: Member,
    /// The sender's running count.
    pub number: u64,
    /// Receiver.
    pub to: Member,
}

impl MessageId {
    /// The messages of one datagram in a cluster of `replicas`: one for each receiver.
    pub fn each(from: Member, number: u64, to: To, replicas: usize) -> impl Iterator<Item = Self> {
        to.receivers(from, replicas).iter().map(move |to| MessageId { from, number, to })
    }
}

/// Finds the received message that a replica's next message answers or relays. `T` is the
/// caller's data about a received message.
#[derive(Clone, Debug)]
pub struct Trigger<T> {
    /// The message that began the current step.
    handling: Option<T>,
    /// The newest append that was not rejected. A later step may acknowledge it.
    unacknowledged: Option<T>,
    /// Each candidate's newest request. A later step may answer it too.
    candidacies: BTreeMap<Member, T>,
}

impl<T: Clone> Trigger<T> {
    /// The state of a replica that has received nothing.
    pub const NONE: Self =
        Trigger { handling: None, unacknowledged: None, candidacies: BTreeMap::new() };

    /// The replica begins a new step.
    pub fn begin_step(&mut self) {
        self.handling = None;
    }

    /// The replica received `message`. `receipt` is its record of that.
    pub fn on_received(&mut self, message: T, from: Member, kind: Kind, receipt: MessageEnd) {
        match kind {
            Kind::Append if receipt != MessageEnd::Received(Disposition::Rejected) => {
                self.unacknowledged = Some(message.clone());
            }
            Kind::PreVote | Kind::Vote => {
                self.candidacies.insert(from, message.clone());
            }
            _ => {}
        }
        self.handling = Some(message);
    }

    /// The replica sends a message because of `why`. Returns the message that triggered it.
    pub fn on_sent(&mut self, to: To, kind: Kind, why: Why) -> Option<T> {
        match (why, kind, to) {
            (Why::Own(_), ..) => None,
            (_, Kind::PreVoteReply | Kind::VoteReply, To::Member(candidate)) => {
                self.candidacies.get(&candidate).cloned()
            }
            (Why::Ack(_), ..) => self.handling.clone().or_else(|| self.unacknowledged.take()),
            (Why::Relay(_) | Why::Reject(_), ..) => self.handling.clone(),
        }
    }
}

/// The range of message numbers between two restarts of a replica.
const NUMBERS_PER_INCARNATION: u64 = 1 << 32;

/// The base of a replica's message numbers in its `incarnation` (1 for the first start). Numbers
/// are thus unique across restarts, and the first incarnation counts from 1.
pub const fn numbers_before(incarnation: u32) -> u64 {
    (incarnation as u64).saturating_sub(1) * NUMBERS_PER_INCARNATION
}

/// The incarnation in which a replica sent its message `number`, from 1.
pub const fn incarnation_of(number: u64) -> u32 {
    (number.saturating_sub(1) / NUMBERS_PER_INCARNATION) as u32 + 1
}

/// The routing or the receipt of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MessageEnd {
    /// The simulator read it, with this result.
    Routed(Fate),
    /// Its receiver received it.
    Received(Disposition),
}

impl MessageEnd {
    /// The message that `record` is about, and what it says. `None` if the record is about no
    /// routing or receipt, or if its source cannot know.
    pub fn of(record: &Record) -> Option<(MessageId, MessageEnd)> {
        let by_simulator = record.source == SIMULATOR;
        match record.fact {
            Fact::Routed { from, to, number, fate, .. } if by_simulator => {
                Some((MessageId { from, number, to }, MessageEnd::Routed(fate)))
            }
            Fact::Received { from, number, disposition, .. } if !by_simulator => {
                let to = record.source;
                Some((MessageId { from, number, to }, MessageEnd::Received(disposition)))
            }
            _ => None,
        }
    }
}

/// All that was recorded of a message after its sending.
#[derive(Clone, Copy, Debug, Default)]
pub struct Ends {
    routed: Option<(Micros, Fate)>,
    received: Option<(Micros, Disposition)>,
}

impl Ends {
    /// How long to wait for the records of a message. No simulated network delays one this long.
    pub const TIMEOUT: Micros = Micros::from_seconds(90);

    /// The final fate of message `number`, if the simulator has read its sender's messages up to
    /// `last_read`. A gap below that number was lost in the socket.
    pub fn final_fate(&self, number: u64, last_read: u64) -> Fate {
        let unseen = if number < last_read { Fate::LostInSocket } else { Fate::UnreadBySimulator };
        self.fate().unwrap_or(unseen)
    }

    /// Adds a routing or receipt at the time `at`. If several copies arrive, the first receipt
    /// counts.
    pub fn take_in(&mut self, at: Micros, end: MessageEnd) {
        match end {
            MessageEnd::Routed(fate) => self.routed = Some((at, fate)),
            MessageEnd::Received(disposition) => {
                self.received.get_or_insert((at, disposition));
            }
        }
    }

    /// Whether nothing more can come: it was lost, or both ends have been recorded.
    pub fn is_over(&self) -> bool {
        match self.routed {
            Some((_, Fate::Delivered)) => self.received.is_some(),
            Some(_) => true,
            None => false,
        }
    }

    /// Its fate according to the records so far, if there are any. The receiver's record overrides
    /// the simulator's.
    pub fn fate(&self) -> Option<Fate> {
        match (self.received, self.routed) {
            (Some((_, disposition)), _) => Some(Fate::of(disposition)),
            (None, Some((_, Fate::Delivered))) => Some(Fate::UnreadByReceiver),
            (None, routed) => routed.map(|(_, fate)| fate),
        }
    }

    /// When it was last seen after its sending: received, or else routed.
    pub fn last_seen_at(&self) -> Option<Micros> {
        self.received.map(|(at, _)| at).or(self.routed.map(|(at, _)| at))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ends(told: &[MessageEnd]) -> Ends {
        let mut ends = Ends::default();
        told.iter().zip(1..).for_each(|(end, at)| ends.take_in(Micros(at), *end));
        ends
    }

    #[test]
    fn the_ends_tell_the_fate_in_any_order() {
        use Disposition::{Accepted, Duplicate};
        use MessageEnd::{Received, Routed};
        let told = |told: &[MessageEnd]| (ends(told).fate(), ends(told).is_over());
        assert_eq!(told(&[]), (None, false));
        assert_eq!(told(&[Routed(Fate::Dropped)]), (Some(Fate::Dropped), true));
        assert_eq!(told(&[Routed(Fate::Delivered)]), (Some(Fate::UnreadByReceiver), false));
        assert_eq!(told(&[Received(Accepted)]), (Some(Fate::Delivered), false));
        let (first, copy) = (Received(Accepted), Received(Duplicate));
        assert_eq!(told(&[first, copy, Routed(Fate::Delivered)]), (Some(Fate::Delivered), true));
        assert_eq!(told(&[copy, Routed(Fate::Delivered)]), (Some(Fate::Duplicate), true));
        let seen = ends(&[first, Routed(Fate::Delivered), copy]).last_seen_at();
        assert_eq!(seen, Some(Micros(1)));
    }

    #[test]
    fn a_late_vote_answers_its_request_and_no_append() {
        let receipt = MessageEnd::Received(Disposition::Accepted);
        let mut trigger = Trigger::NONE;
        trigger.on_received("append", Member(0), Kind::Append, receipt);
        trigger.on_received("request of 1", Member(1), Kind::PreVote, receipt);
        trigger.on_received("request of 2", Member(2), Kind::PreVote, receipt);
        trigger.begin_step();

        let (to, yes) = (To::Member(Member(1)), Why::Ack(laconic_raft::Cause::Campaign));
        assert_eq!(trigger.on_sent(to, Kind::PreVoteReply, yes), Some("request of 1"));
    }

    #[test]
    fn only_who_knows_tells_of_an_end() {
        let (from, to) = (Member(0), Member(1));
        let fact = Fact::Routed { from, to, number: 7, fate: Fate::Dead, bytes: 1 };
        let told = |source| MessageEnd::of(&Record { at: Micros(1), source, fact });
        let id = MessageId { from, number: 7, to };
        assert_eq!(told(SIMULATOR), Some((id, MessageEnd::Routed(Fate::Dead))));
        assert_eq!(told(to), None);
    }
}
