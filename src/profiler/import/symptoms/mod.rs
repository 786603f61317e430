//! Finds a program's bugs and inefficiencies in its messages. The findings address the program's
//! author.
//!
//! - `symptom`: helpers for findings; `wrong`: incorrect answers; `lost`: acknowledged puts that
//!   are lost; `trouble`: elections and redirects; `waiting`: needless delays of puts;
//! - `waste`: messages that could be left out; `heartbeats`: those among them that are heartbeats.

mod heartbeats;
mod lost;
mod symptom;
mod trouble;
mod waiting;
mod waste;
mod wrong;

use laconic_raft::{Event, Kind, Member, Micros};
use laconic_records::{Fact, Record};

use super::infer::Inferred;
use super::log::Request;
use super::message::SeenMessage;
use super::pace::Pace;

pub use symptom::{Fields, Symptom, SymptomKind};
pub(super) use symptom::{seconds, symptom};

/// Runs all checks over a stream of events.
#[derive(Clone, Debug)]
pub struct Symptoms {
    waste: waste::Waste,
    trouble: trouble::Trouble,
    wrong: wrong::Wrong,
    waiting: waiting::Waiting,
    messages: u64,
}

impl Symptoms {
    /// For `replicas` replicas.
    pub fn new(replicas: usize) -> Symptoms {
        Symptoms {
            waste: waste::Waste::new(replicas),
            trouble: trouble::Trouble::new(replicas),
            wrong: wrong::Wrong::new(replicas),
            waiting: waiting::Waiting::new(replicas),
            messages: 0,
        }
    }

    /// A message was sent.
    pub fn on_sent(&mut self, message: &SeenMessage, sent_for: Inferred) {
        self.messages += 1;
        self.waste.on_sent(message, sent_for);
        self.trouble.on_sent(message, sent_for);
        if message.kind == Some(Kind::Append) {
            self.waiting.on_entries(message.entries.unwrap_or_default());
        }
    }

    /// A message was received.
    pub fn on_received(&mut self, message: &SeenMessage, sent_for: Inferred) {
        self.waste.on_received(message, sent_for);
    }

    /// A client's request came to a replica.
    pub fn on_request(&mut self, request: &Request) {
        self.waiting.on_request(request);
        self.waste.on_request(request);
    }

    /// A replica's state has changed, or a fault has happened.
    pub fn on_record(&mut self, record: &Record) {
        let Record { at, source, fact } = *record;
        self.trouble.reign.record(record);
        if let Fact::State(Event::BecameLeader { term, .. }) = fact {
            self.trouble.on_leader(at, source);
            self.wrong.on_leader(at, source, term);
        } else if let Fact::Killed { member, .. } = fact {
            self.trouble.on_killed(at, member);
            self.wrong.on_killed(at, member);
            self.waiting.on_killed(at, member);
        }
    }

    /// A request was answered by `by`. `holders`: if it is a put that was answered `ok`, how many
    /// others had been sent it by then.
    pub fn on_answered(
        &mut self,
        at: Micros,
        by: Member,
        request: &Request,
        holders: Option<usize>,
    ) {
        self.trouble.on_answered(at, by, request);
        self.wrong.on_answered(at, by, request, holders);
    }

    /// All that was found, the worst first, with the program's own names for its `fields`.
    pub fn finish(self, fields: &Fields, end: Micros, pace: &Pace, others: u64) -> Vec<Symptom> {
        let messages = self.messages + others;
        let mut found = self.wrong.finish();
        found.extend(self.trouble.finish(end, messages, pace));
        found.extend(self.waiting.finish(pace.heartbeat_interval()));
        found.extend(self.waste.finish(pace, others, fields));
        // A saving of one message in fifty is not worth a change.
        found.retain(|symptom| match symptom.disease {
            SymptomKind::OtherMessages => others * 50 >= messages,
            disease => !disease.is_waste() || symptom.saving * 50 >= messages,
        });
        worst_first(&mut found);
        found
    }
}

/// Sorts findings in the order in which they should be fixed.
pub fn worst_first(found: &mut [Symptom]) {
    found.sort_by_key(|found| (found.disease.rank(), std::cmp::Reverse(found.saving)));
}
