//! Converts log lines to records, so that every command can read another program's run.

mod silence;
mod unknowns;

use std::collections::{BTreeMap, BTreeSet};

use laconic_raft::{Deposed, Disposition, Event, Index, Kind, Member, Micros, Term, To};
use laconic_records::archive::{Ground, Unknown};
use laconic_records::{
    ClientRequest, Fact, Fate, OperationKind, Record, SIMULATOR, Sink, request_id,
};

use super::infer::{Inference, Inferred, Timing};
use super::log::{Line, Request};
use super::message::SeenMessage;
use super::pace::Pace;
use super::states::States;
use super::symptoms::{Fields, Symptom, SymptomKind, Symptoms};

pub use silence::Silences;
use unknowns::Unknowns;

/// The maximum number of non-Raft message types that are counted separately.
const MAX_NAMES: usize = 50;

/// Totals of a log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    /// Raft messages, by the evidence for their causes.
    pub grounds: BTreeMap<Ground, u64>,
    /// Other messages that the network saw, by what their program calls them.
    pub others: BTreeMap<String, u64>,
    /// Their bytes, as far as these are known.
    pub others_bytes: BTreeMap<String, u64>,
    /// Messages that the network saw.
    pub counted: u64,
    /// When the last thing happened.
    pub ended_at: Micros,
    /// Clients' requests.
    pub requests: u64,
    /// How many of them were gets.
    pub gets: u64,
}

/// An event that happens after the time of its line.
#[derive(Debug)]
enum Later {
    Ended { message: SeenMessage, sent_for: Inferred, number: u64 },
    Answered(Request),
}

/// Turns lines, in time order, into records, in time order.
#[derive(Debug)]
pub struct Importer {
    inference: Inference,
    /// `None` if the log includes every state change.
    states: Option<States>,
    /// The coming events by time, and then by `sequence`, the order in which they were added.
    pending: BTreeMap<(Micros, u64), Later>,
    sequence: u64,
    numbers: Vec<u64>,
    /// The leader and the number of its leadership, where messages name no terms.
    unnamed: (Option<Member>, Term),
    /// The newest term that each replica has named.
    named: Vec<Term>,
    now: Micros,
    tally: Tally,
    pace: Pace,
    symptoms: Symptoms,
    fields: Fields,
    unknowns: Unknowns,
}

/// The result of analysing a program's messages.
#[derive(Clone, Debug)]
pub struct Learnt {
    /// Its message totals.
    pub tally: Tally,
    /// Its timers.
    pub pace: Pace,
    /// Its bugs and inefficiencies, worst first.
    pub symptoms: Vec<Symptom>,
    /// What its messages leave out.
    pub unknown: BTreeSet<Unknown>,
}

/// A sink that also reports leader changes to the symptom checks.
struct Watched<'a, S> {
    records: &'a mut S,
    symptoms: &'a mut Symptoms,
}

impl<S: Sink> Sink for Watched<'_, S> {
    fn record(&mut self, record: &Record) {
        self.symptoms.on_record(record);
        self.records.record(record);
    }
}

impl Importer {
    /// For `replicas` replicas. `states` is true if the log includes every state change.
    pub fn new(replicas: usize, timing: Timing, states: bool) -> Importer {
        Importer {
            inference: Inference::new(replicas, timing),
            states: (!states).then(|| States::new(replicas)),
            pending: BTreeMap::new(),
            sequence: 0,
            numbers: vec![0; replicas],
            unnamed: (None, 0),
            named: vec![0; replicas],
            now: Micros(0),
            tally: Tally::default(),
            pace: Pace::new(replicas),
            symptoms: Symptoms::new(replicas),
            fields: Fields::default(),
            unknowns: Unknowns::default(),
        }
    }

    /// Findings use the program's own names for the parts of an append.
    #[must_use]
    pub fn in_words_of(self, fields: Fields) -> Importer {
        Importer { fields, ..self }
    }

    /// Converts a line to `records`. For a request, returns the client's view of it. An
    /// out-of-order line gets the time of the previous line.
    ///
    /// `cause` is the line's cause, if [`hindsight`](super::hindsight) has found it.
    pub fn take_in(
        &mut self,
        line: Line,
        cause: Option<Inferred>,
        records: &mut impl Sink,
    ) -> Option<ClientRequest> {
        self.now = self.now.max(line.at());
        self.until(self.now, records);
        match line {
            Line::Message(message) => self.on_message(message, cause, records),
            Line::Request(request) => return Some(self.on_request(request, records)),
            Line::Fact(record) => self.on_fact(Record { at: self.now, ..record }, records),
        }
        None
    }

    /// The log is over.
    pub fn finish(mut self, records: &mut impl Sink) -> Learnt {
        self.until(Micros::NEVER, records);
        self.tally.ended_at = self.now;
        let Importer { tally, pace, symptoms, fields, unknowns, .. } = self;
        let others = tally.others.values().sum();
        let mut symptoms = symptoms.finish(&fields, tally.ended_at, &pace, others);
        if unknowns.are_causes_guessed() {
            symptoms.retain(|found| !needs_entries(found.disease));
        }
        Learnt { tally, pace, symptoms, unknown: unknowns.all() }
    }

    /// Processes the pending events up to `at`.
    fn until(&mut self, at: Micros, records: &mut impl Sink) {
        while let Some(first) = self.pending.first_entry().filter(|first| first.key().0 <= at) {
            let ((at, _), what) = first.remove_entry();
            self.now = self.now.max(at);
            match what {
                Later::Ended { message, sent_for, number } => {
                    self.on_ended(at, &message, sent_for, number, records);
                }
                Later::Answered(request) => self.on_answered(at, &request, records),
            }
        }
    }

    fn later(&mut self, at: Micros, what: Later) {
        self.sequence += 1;
        self.pending.insert((at.max(self.now), self.sequence), what);
    }

    fn on_message(
        &mut self,
        mut message: SeenMessage,
        cause: Option<Inferred>,
        records: &mut impl Sink,
    ) {
        let fate = message.fate.unwrap_or(Fate::Delivered);
        self.tally.counted += u64::from(fate.is_counted());
        message.at = self.now;
        self.unknowns.note(&message);
        let Some(kind) = message.kind else {
            if !fate.is_counted() {
                return;
            }
            let name = message.called.as_deref().unwrap_or("other");
            let is_new = !self.tally.others.contains_key(name);
            let name = if is_new && self.tally.others.len() >= MAX_NAMES { "others" } else { name };
            *self.tally.others.entry(name.to_owned()).or_default() += 1;
            if let Some(bytes) = message.bytes {
                *self.tally.others_bytes.entry(name.to_owned()).or_default() += u64::from(bytes);
            }
            return;
        };
        self.name_term(&mut message, kind);
        let sent_for = cause.unwrap_or_else(|| self.inference.on_sent(&message));
        *self.tally.grounds.entry(sent_for.ground).or_default() += 1;
        self.pace.on_sent(&message, sent_for.why);
        if let Some(states) = &mut self.states {
            let mut watched = Watched { records, symptoms: &mut self.symptoms };
            states.before_sent(&message, sent_for.why, &mut watched);
        }
        self.symptoms.on_sent(&message, sent_for);
        let number = &mut self.numbers[message.from.rank()];
        *number += 1;
        let number = *number;
        let first = message.index.map(|index| index + Index::from(kind == Kind::Append));
        // In place of an unknown number, the record has 0 (see `Unknown`).
        let sent = Fact::Sent {
            to: To::Member(message.to),
            number,
            kind,
            why: sent_for.why,
            term: message.term.unwrap_or_default(),
            first: first.unwrap_or_default(),
            entries: message.entries.unwrap_or_default(),
            bytes: message.bytes.unwrap_or_default(),
        };
        records.record(&Record { at: message.at, source: message.from, fact: sent });
        if fate.is_counted() {
            let ended_at = message.ended_at.unwrap_or(message.at);
            if ended_at <= self.now {
                // Most messages have no separate arrival time, so they skip the queue.
                self.on_ended(self.now, &message, sent_for, number, records);
            } else {
                self.later(ended_at, Later::Ended { message, sent_for, number });
            }
        }
    }

    /// Fills in a missing term. A reply gets the term of its receiver. If no message has a term,
    /// each new leader begins one.
    fn name_term(&mut self, message: &mut SeenMessage, kind: Kind) {
        if let Some(term) = message.term {
            let named = &mut self.named[message.from.rank()];
            *named = term.max(*named);
            return;
        }
        let asker = if message.question().is_some() { message.to } else { message.from };
        let newest = self.named.iter().copied().max();
        if let Some(newest) = newest.filter(|term| *term > 0) {
            let own = self.named[asker.rank()];
            message.term = Some(if own > 0 { own } else { newest });
            return;
        }
        let (leader, term) = &mut self.unnamed;
        if kind == Kind::Append && *leader != Some(message.from) {
            (*leader, *term) = (Some(message.from), *term + 1);
        }
        let stands = matches!(kind, Kind::PreVote | Kind::Vote | Kind::VoteReply);
        message.term = Some((*term + Term::from(stands)).max(1));
    }

    fn on_ended(
        &mut self,
        at: Micros,
        message: &SeenMessage,
        sent_for: Inferred,
        number: u64,
        records: &mut impl Sink,
    ) {
        let fate = message.fate.unwrap_or(Fate::Delivered);
        let (from, to, bytes) = (message.from, message.to, message.bytes.unwrap_or_default());
        let is_lost = Fate::ROUTED.contains(&fate);
        let routed = if is_lost { fate } else { Fate::Delivered };
        let fact = Fact::Routed { from, to, number, fate: routed, bytes };
        records.record(&Record { at, source: SIMULATOR, fact });
        if !fate.is_received() {
            return;
        }
        let disposition = match fate {
            Fate::Stale => Disposition::Stale,
            Fate::Duplicate => Disposition::Duplicate,
            Fate::Implausible => Disposition::Implausible,
            _ => Disposition::Accepted,
        };
        let (kind, term) = (message.kind.unwrap_or(Kind::Append), message.term.unwrap_or_default());
        let why = sent_for.why;
        let fact = Fact::Received { from, number, kind, why, term, disposition };
        records.record(&Record { at, source: to, fact });
        self.inference.on_received(at, message, sent_for);
        self.pace.on_received(at, message);
        self.symptoms.on_received(message, sent_for);
        if let Some(states) = &mut self.states {
            let mut watched = Watched { records, symptoms: &mut self.symptoms };
            states.on_received(at, message, why, &mut watched);
        }
    }

    fn on_request(&mut self, request: Request, records: &mut impl Sink) -> ClientRequest {
        self.tally.requests += 1;
        self.tally.gets += u64::from(request.operation == OperationKind::Get);
        let told = client_request(&request);
        let at = self.now;
        if let Some(to) = request.to {
            self.symptoms.on_request(&request);
            let (client, operation) = (request.client, request.operation);
            let fact = Fact::Asked { client, request: told.request, operation };
            records.record(&Record { at, source: to, fact });
            self.inference.on_request(at, to, operation);
            if let Some(states) = &mut self.states
                && operation == OperationKind::Put
            {
                states.on_put(at, to, client, told.request, request.entry.as_ref(), records);
            }
            if let Some((answered_at, _)) = request.answer {
                self.later(answered_at, Later::Answered(request));
            }
        }
        told
    }

    fn on_answered(&mut self, at: Micros, request: &Request, records: &mut impl Sink) {
        let (Some(by), Some((_, outcome))) = (request.by.or(request.to), request.answer) else {
            return;
        };
        self.inference.on_answered(by, request.operation);
        let id = request_id(&request.mid);
        let is_put = request.operation == OperationKind::Put && outcome.name() == "ok";
        let states = self.states.as_mut().filter(|_| is_put);
        let (holders, (term, index)) = states.map_or((None, (0, 0)), |states| {
            let entry = request.entry.as_ref();
            (entry.map(|entry| entry.holders(at)), states.place_of(id, by))
        });
        self.symptoms.on_answered(at, by, request, holders);
        let fact = Fact::Answered { client: request.client, request: id, outcome, index, term };
        records.record(&Record { at, source: by, fact });
    }

    fn on_fact(&mut self, record: Record, records: &mut impl Sink) {
        self.symptoms.on_record(&record);
        match record.fact {
            Fact::Asked { operation, .. } => {
                self.inference.on_request(record.at, record.source, operation);
            }
            Fact::Answered { index: 0, .. } => {
                self.inference.on_answered(record.source, OperationKind::Get);
            }
            Fact::State(Event::SteppedDown { reason: Deposed::Silent, .. }) => {
                if let Some(states) = &mut self.states {
                    states.on_killed(record.source);
                }
            }
            Fact::Killed { member, .. } => {
                if let Some(states) = &mut self.states {
                    states.on_killed(member);
                }
            }
            _ => {}
        }
        records.record(&record);
    }
}

/// Whether a finding rests on knowing which appends carry which entries.
const fn needs_entries(kind: SymptomKind) -> bool {
    use SymptomKind::*;
    let is_of_batches =
        matches!(kind, WholeLog | OneEntryAtATime | LostWaiting | WaitsForTimer | MostWaitForTimer);
    is_of_batches || (kind.is_waste() && !matches!(kind, OtherMessages | AnswersToAll))
}

fn client_request(request: &Request) -> ClientRequest {
    ClientRequest {
        client: request.client,
        mid: request.mid.clone(),
        request: request_id(&request.mid),
        operation: request.operation,
        key: request.key.clone(),
        value: request.value.clone(),
        invoked_at_us: request.at.0,
        answered_at_us: request.answer.map(|(at, _)| at.0),
        answer: request.answer.map(|(_, answer)| answer),
    }
}
