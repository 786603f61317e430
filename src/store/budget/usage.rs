//! What a member's clients have done, in a fixed amount of memory.

use std::collections::{BTreeMap, VecDeque};

use laconic_raft::Micros;

use super::observation::{Happening, Observation, Span};
use super::prefix::prefixes;
use super::served::Served;
use super::table::Table;
use super::tally::Tally;

const MAX_HAPPENINGS: usize = 64;
pub const MAX_ARRIVALS: usize = 8_192;
const MAX_SPANS: usize = 512;
/// How many recent reads are remembered, to find those that are repeated.
const READS: usize = 4_096;

/// What a member's clients have done.
#[derive(Debug, Default)]
pub struct Usage {
    total: Tally,
    clients: Table,
    prefixes: Table,
    operations: Table,
    latencies: BTreeMap<u64, u64>,
    /// The fingerprints of questions and answers, in the slot of the question.
    reads: Vec<(u64, u64)>,
    /// Requests are kept apart from other happenings, which they would push out.
    happenings: [VecDeque<(Micros, Happening)>; 3],
    arrivals: VecDeque<(Micros, Option<u32>)>,
    spans: VecDeque<Span>,
}

fn keep<T>(ring: &mut VecDeque<T>, max: usize, item: T) {
    if ring.len() == max {
        ring.pop_front();
    }
    ring.push_back(item);
}

/// `time`, rounded up by at most an eighth.
fn bucket(time: u64) -> u64 {
    time.next_multiple_of(1 << time.max(8).ilog2().saturating_sub(3))
}

impl Usage {
    /// Counts a request. `is_timed` is false if it waits on purpose, as for a lock.
    pub fn add(&mut self, served: &Served, is_timed: bool) {
        let mut tally = served.tally;
        if let Some(read @ (question, _)) = served.fingerprints {
            self.reads.resize(READS, (0, 0));
            let known = std::mem::replace(&mut self.reads[question as usize % READS], read);
            tally.polls = (known == read).into();
        }
        if is_timed {
            *self.latencies.entry(bucket(tally.busy_us)).or_default() += 1;
        } else {
            tally.busy_us = 0;
        }
        if tally.commits + tally.reads > 0 {
            let size = (tally.commits > 0).then_some(tally.bytes_written as u32);
            keep(&mut self.arrivals, MAX_ARRIVALS, (served.began, size));
        }
        self.count(&served.client, served.operation, &tally);
        self.count_key(&served.key, &tally);
    }

    /// Counts the events of one response to a watcher: the key and the size of each.
    pub fn add_events<'a>(&mut self, client: &str, events: impl Iterator<Item = (&'a [u8], u64)>) {
        let mut sum = Tally::default();
        for (key, bytes_returned) in events {
            let tally = Tally { events: 1, bytes_returned, ..Tally::default() };
            self.count_key(key, &tally);
            sum.add(&tally);
        }
        self.count(client, "watch", &sum);
    }

    fn count(&mut self, client: &str, operation: &str, tally: &Tally) {
        self.total.add(tally);
        self.clients.add(client.as_bytes(), weight(tally), tally);
        self.operations.add(operation.as_bytes(), weight(tally), tally);
    }

    fn count_key(&mut self, key: &[u8], tally: &Tally) {
        prefixes(key).for_each(|prefix| self.prefixes.add(prefix, weight(tally), tally));
    }

    /// Keeps a notable event.
    pub fn note(&mut self, at: Micros, happening: Happening) {
        let ring = match happening {
            Happening::LeaderChanged(_) => 0,
            Happening::Paused(_) | Happening::Adjusted(_) => 1,
            _ => 2,
        };
        keep(&mut self.happenings[ring], MAX_HAPPENINGS, (at, happening));
    }

    /// Keeps a sampled request.
    pub fn keep_span(&mut self, span: Span) {
        keep(&mut self.spans, MAX_SPANS, span);
    }

    /// How many requests and events there have been.
    pub const fn activity(&self) -> u64 {
        self.total.requests + self.total.events
    }

    /// The part of an observation that is about the clients. Arrivals and spans are `details`.
    pub fn observe(&self, has_details: bool) -> Observation {
        let mut happenings = Vec::from_iter(self.happenings.iter().flatten().cloned());
        happenings.sort_by_key(|(at, _)| *at);
        Observation {
            total: self.total,
            clients: self.clients.rows(),
            prefixes: self.prefixes.rows(),
            operations: self.operations.rows(),
            latencies: self.latencies.clone(),
            happenings,
            arrivals: self.arrivals.iter().filter(|_| has_details).copied().collect(),
            spans: self.spans.iter().filter(|_| has_details).cloned().collect(),
            ..Observation::default()
        }
    }
}

/// How much a tally counts for keeping its row: a kilobyte as much as a request.
const fn weight(tally: &Tally) -> u64 {
    tally.requests + tally.events + (tally.bytes_written + tally.bytes_returned) / 1_000
}
