//! Collects the actions of one turn, and numbers the messages.

use laconic_raft::{Member, Micros};
use laconic_records::{Fact, Record, numbers_before};

use crate::command::Origin;
use crate::node::action::Action;
use crate::state::RANKS;

/// The position in the list of actions where the record of a received message will be inserted.
#[must_use]
pub struct ReceiptSlot(usize);

/// The actions that have not been returned to the caller yet.
#[derive(Debug)]
pub struct Outbox {
    me: Member,
    actions: Vec<Action>,
    /// The number of the last message sent.
    last_message_number: u64,
    /// Whether this turn has a record already. Readers of records expect each step to begin with
    /// its reason.
    has_begun_step: bool,
    /// When this member last told each other one that it is alive.
    alive_sent_at: [Micros; RANKS],
}

impl Outbox {
    pub fn new(origin: Origin) -> Outbox {
        Outbox {
            me: origin.member,
            actions: Vec::new(),
            last_message_number: numbers_before(origin.incarnation),
            has_begun_step: false,
            alive_sent_at: [Micros(0); RANKS],
        }
    }

    pub fn push(&mut self, action: Action) {
        self.actions.push(action);
    }

    /// Ends the turn, and returns its actions.
    pub fn take_actions(&mut self) -> Vec<Action> {
        self.has_begun_step = false;
        // Actions are large, so preallocate the list to avoid copying them as it grows.
        let next = Vec::with_capacity(self.actions.len());
        std::mem::replace(&mut self.actions, next)
    }

    /// The number for a new message.
    pub const fn next_number(&mut self) -> u64 {
        self.last_message_number += 1;
        self.last_message_number
    }

    pub fn record(&mut self, now: Micros, fact: Fact) {
        // No message or request has arrived in this step, so record that a timer caused it.
        if !self.has_begun_step && !fact.begins_step() {
            self.push(self.record_of(now, Fact::Woken));
        }
        self.has_begun_step = true;
        self.push(self.record_of(now, fact));
    }

    /// Reserves a place for the record of a received message. That record must come before those of
    /// the message's effects, but says whether the message was accepted, which is known only
    /// afterwards.
    pub fn reserve_receipt(&mut self) -> ReceiptSlot {
        self.has_begun_step = true;
        ReceiptSlot(self.actions.len())
    }

    pub fn record_receipt(&mut self, slot: ReceiptSlot, now: Micros, fact: Fact) {
        self.actions.insert(slot.0, self.record_of(now, fact));
    }

    const fn record_of(&self, at: Micros, fact: Fact) -> Action {
        Action::Record(Record { at, source: self.me, fact })
    }

    pub const fn alive_sent_at(&self, to: Member) -> Micros {
        self.alive_sent_at[to.rank()]
    }

    pub const fn on_alive_sent(&mut self, now: Micros, to: Member) {
        self.alive_sent_at[to.rank()] = now;
    }
}
