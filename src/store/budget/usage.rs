//! What a member's clients have done, in a fixed amount of memory.

use std::collections::{BTreeMap, VecDeque};

use laconic_raft::Micros;

use super::observation::{NotableEvent, Observation, Span};
use super::prefix::prefixes;
use super::served::{ReadHashes, ServedRequest, Timing};
use super::table::Table;
use super::tally::Tally;

const MAX_EVENTS: usize = 64;
pub const MAX_ARRIVALS: usize = 8_192;
const MAX_SPANS: usize = 512;
/// How many recent reads are remembered, to find those that are repeated.
const READS: usize = 4_096;

/// How much an observation contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Detail {
    /// Sums and notable events.
    Summary,
    /// Also the latest arrivals and spans, which are much larger.
    Full,
}

/// What a member's clients have done.
#[derive(Debug, Default)]
pub struct Usage {
    total: Tally,
    clients: Table,
    prefixes: Table,
    operations: Table,
    latencies: BTreeMap<u64, u64>,
    /// The latest reads, each in the slot that its question's hash selects.
    reads: Vec<ReadHashes>,
    // Each kind of event has its own ring, so that frequent ones do not push out rare ones.
    leader_events: VecDeque<(Micros, NotableEvent)>,
    member_events: VecDeque<(Micros, NotableEvent)>,
    request_events: VecDeque<(Micros, NotableEvent)>,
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
    /// Counts a request.
    pub fn add(&mut self, served: &ServedRequest) {
        let mut tally = served.tally;
        if let Some(read) = served.read_hashes {
            // The first read allocates the slots.
            self.reads.resize(READS, ReadHashes::default());
            let slot = &mut self.reads[read.question as usize % READS];
            tally.polls = u64::from(*slot == read);
            *slot = read;
        }
        match served.timing {
            Timing::Timed => *self.latencies.entry(bucket(tally.busy_us)).or_default() += 1,
            Timing::Untimed => tally.busy_us = 0,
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
        for prefix in prefixes(key) {
            self.prefixes.add(prefix, weight(tally), tally);
        }
    }

    /// Keeps a notable event.
    pub fn note(&mut self, at: Micros, event: NotableEvent) {
        let ring = match event {
            NotableEvent::LeaderChanged(_) => &mut self.leader_events,
            NotableEvent::Paused(_) | NotableEvent::Adjusted(_) => &mut self.member_events,
            NotableEvent::Slow(_) | NotableEvent::HugeRead(_) | NotableEvent::HugeWrite(_) => {
                &mut self.request_events
            }
        };
        keep(ring, MAX_EVENTS, (at, event));
    }

    /// Keeps a sampled request.
    pub fn keep_span(&mut self, span: Span) {
        keep(&mut self.spans, MAX_SPANS, span);
    }

    /// How many requests and events there have been.
    pub const fn activity(&self) -> u64 {
        self.total.requests + self.total.events
    }

    /// The part of an observation that is about the clients.
    pub fn observe(&self, detail: Detail) -> Observation {
        let rings = [&self.leader_events, &self.member_events, &self.request_events];
        let mut events = Vec::from_iter(rings.into_iter().flatten().cloned());
        events.sort_by_key(|(at, _)| *at);
        let mut observation = Observation {
            total: self.total,
            clients: self.clients.rows(),
            prefixes: self.prefixes.rows(),
            operations: self.operations.rows(),
            latencies: self.latencies.clone(),
            events,
            ..Observation::default()
        };
        if detail == Detail::Full {
            observation.arrivals.extend(&self.arrivals);
            observation.spans.extend(self.spans.iter().cloned());
        }
        observation
    }
}

/// How much a tally counts for keeping its row: a kilobyte as much as a request.
const fn weight(tally: &Tally) -> u64 {
    tally.requests + tally.events + (tally.bytes_written + tally.bytes_returned) / 1_000
}
