//! Statistics of the requests of a member's clients, in a fixed amount of memory.

use std::collections::VecDeque;
use std::sync::Arc;

use laconic_mvcc::Operation;
use laconic_raft::Micros;

use crate::counts::table::Table;
use crate::counts::{
    Exchange, Histogram, MAX_ARRIVALS, NotableEvent, Observation, Span, StageTimes, Tally,
    longest_prefix, prefixes, printable,
};
use crate::errors::{Failures, RequestError};
use crate::events::Event;
use crate::evidence::MemberHistory;
use crate::period::Period;
use crate::served::{ReadHashes, ServedRequest, Timing};
use crate::slice::{Slice, SlowRequests};
use crate::uses::{Sender, UsageRow, UsageTable};

const MAX_EVENTS: usize = 64;
const MAX_SPANS: usize = 512;
/// How many recent reads are remembered, to find those that are repeated.
const MAX_REMEMBERED_READS: usize = 4_096;

/// How much an observation contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StatsDetailLevel {
    /// Sums and notable events.
    Summary,
    /// Also the latest arrivals and spans, which are much larger.
    Full,
}

/// Statistics of the requests of a member's clients.
#[derive(Default)]
pub struct Usage {
    /// The latency goal, or `None` for the default.
    latency_goal: Option<Micros>,
    /// The part of the next time slice that is updated for each request.
    open_slice: OpenSlice,
    /// The latest requests, which are not yet counted in the tables and in `open_slice.sources`.
    pending_row: Option<PendingRow>,
    /// The counters for all requests. Like `latencies`, they lack the requests that are still in
    /// `open_slice`.
    total: Tally,
    clients: Table,
    prefixes: Table,
    operations: Table,
    latencies: Histogram,
    /// The stage times of the requests, indexed by the [`stage_bucket`] of a request's latency.
    stage_times: Vec<StageTimes>,
    /// The hashes of the latest reads, each in the slot that the hash of its request selects.
    read_hashes: Vec<ReadHashes>,
    // Each kind of event has its own ring, so that frequent ones do not push out rare ones.
    leader_events: VecDeque<(Micros, NotableEvent)>,
    member_events: VecDeque<(Micros, NotableEvent)>,
    request_events: VecDeque<(Micros, NotableEvent)>,
    arrivals: VecDeque<((Micros, Option<u32>), Exchange)>,
    spans: VecDeque<Span>,
}

#[derive(Default)]
struct OpenSlice {
    slice: Slice,
    sources: UsageTable,
    keys: UsageTable,
}

/// The sum of the latest requests, which all count in the same rows. Under load many such requests
/// follow each other, and their rows are looked up only once.
struct PendingRow {
    client: Arc<str>,
    controller: Option<Arc<str>>,
    operation: Operation,
    prefix: Vec<u8>,
    tally: Tally,
}

impl PendingRow {
    fn new(served: &ServedRequest, tally: Tally) -> PendingRow {
        PendingRow {
            client: served.client.clone(),
            controller: served.controller.clone(),
            operation: served.operation,
            prefix: longest_prefix(&served.key).to_vec(),
            tally,
        }
    }

    fn is_continued_by(&self, served: &ServedRequest) -> bool {
        let is_same_sender = self.client == served.client && self.controller == served.controller;
        is_same_sender
            && self.operation == served.operation
            && self.prefix == longest_prefix(&served.key)
    }
}

/// The index of the latency bucket for a request that took `time_us`. Each doubling of the time has
/// four buckets.
fn stage_bucket(time_us: u64) -> usize {
    let shift = time_us.max(4).ilog2() - 2;
    (4 * u64::from(shift) + (time_us >> shift)) as usize
}

/// The shortest time in the latency bucket with the index `place`.
const fn shortest_time_at(place: u64) -> u64 {
    if place < 4 { place } else { (4 + place % 4) << (place / 4 - 1) }
}

fn push_bounded<T>(ring: &mut VecDeque<T>, max: usize, item: T) {
    if ring.len() == max {
        ring.pop_front();
    }
    ring.push_back(item);
}

impl Usage {
    /// Empty statistics. A request that takes longer than `latency_goal` counts as slow.
    pub fn new(latency_goal: Micros) -> Usage {
        Usage { latency_goal: Some(latency_goal), ..Usage::default() }
    }

    /// Counts a request.
    pub fn add(&mut self, served: &ServedRequest) {
        let mut tally = Tally { keys: served.keys, ..served.tally };
        if let Some(read) = served.read_hashes {
            // The first read allocates the slots.
            self.read_hashes.resize(MAX_REMEMBERED_READS, ReadHashes::default());
            let slot = &mut self.read_hashes[read.request_hash as usize % MAX_REMEMBERED_READS];
            tally.polls = u64::from(*slot == read);
            *slot = read;
        }
        match served.timing {
            Timing::Timed => self.add_latency(served, &mut tally),
            Timing::Untimed => tally.busy_us = 0,
        }
        if let Some(error) = &served.error {
            tally.failed = 1;
            self.add_error(served.sender(), served.operation, &served.key, error, 1);
        } else if let Some(admin_action) = served.admin_action {
            let who = printable(served.client.as_bytes());
            self.record(served.arrived_at, Event::Acted { who, act: admin_action });
        }
        if tally.commits + tally.reads > 0 {
            let size = (tally.commits > 0).then_some(tally.bytes_written as u32);
            let sample = ((served.arrived_at, size), served.exchange());
            push_bounded(&mut self.arrivals, MAX_ARRIVALS, sample);
        }
        self.open_slice.slice.total.add_measured(&tally);
        match &mut self.pending_row {
            Some(pending) if pending.is_continued_by(served) => pending.tally.add_measured(&tally),
            _ => {
                self.flush_pending_row();
                self.pending_row = Some(PendingRow::new(served, tally));
            }
        }
        if !served.key.is_empty() && served.keys <= 1 {
            let sender = Sender::controller_or_client(&served.client, served.controller.as_ref());
            self.open_slice.keys.add_key(sender, &served.key, &tally);
        }
    }

    fn flush_pending_row(&mut self) {
        let Some(pending) = self.pending_row.take() else { return };
        let sender = Sender::controller_or_client(&pending.client, pending.controller.as_ref());
        self.count(&pending.client, sender, pending.operation, &pending.prefix, &pending.tally);
    }

    fn add_latency(&mut self, served: &ServedRequest, tally: &mut Tally) {
        let took = tally.busy_us;
        self.open_slice.slice.latencies.add(Micros(took));
        let place = stage_bucket(took);
        if place >= self.stage_times.len() {
            self.stage_times.resize(place + 1, StageTimes::default());
        }
        served.count_stages(&mut self.stage_times[place]);

        let goal = self.latency_goal.unwrap_or(MemberHistory::DEFAULT_LATENCY_GOAL);
        if took > goal.0 && took > served.slow_threshold(goal).0 {
            // A failed request counts as failed and not as slow, but it still shows where the time
            // went.
            tally.slow = served.error.is_none().into();
            let slow =
                SlowRequests { wait: served.longest_wait(), count: tally.slow, longest_us: took };
            slow.add_to(&mut self.open_slice.slice.slow);
        }
    }

    /// Counts errors of the client `who`. Call this only for errors that end no request, such as
    /// rejected connections and refused watchers.
    pub fn add_error(
        &mut self,
        who: &str,
        operation: Operation,
        key: &[u8],
        error: &RequestError,
        count: u64,
    ) {
        let failures = Failures {
            kind: error.kind,
            text: error.text.chars().filter(|letter| !letter.is_control()).take(200).collect(),
            who: printable(who.as_bytes()),
            operation,
            what: printable(longest_prefix(key)),
            count,
        };
        failures.add_to(&mut self.open_slice.slice.errors);
    }

    /// Counts an action of `client` that is not a request, such as opening a connection or a
    /// watcher.
    pub fn add_action(&mut self, client: &Arc<str>, action: Operation, key: &[u8]) {
        let one = Tally { requests: 1, ..Tally::default() };
        self.open_slice.sources.add_source(
            Sender::client(client),
            action,
            longest_prefix(key),
            &one,
        );
    }

    /// Counts the events that a stream sends at once: the key and the size of each.
    pub fn add_events<'a>(
        &mut self,
        client: &Arc<str>,
        events: impl Iterator<Item = (&'a [u8], u64)>,
    ) {
        let mut events = events.peekable();
        while let Some((key, mut bytes_returned)) = events.next() {
            // Consecutive events mostly count in the same rows, which are then looked up only once.
            let prefix = longest_prefix(key);
            let is_alike =
                |(next, _): &(&[u8], u64)| *next == key || longest_prefix(next) == prefix;
            let mut count = 1;
            while let Some((_, bytes)) = events.next_if(is_alike) {
                bytes_returned += bytes;
                count += 1;
            }
            let tally = Tally { events: count, bytes_returned, ..Tally::default() };
            self.open_slice.slice.total.add_measured(&tally);
            self.count(client, Sender::client(client), Operation::Watch, prefix, &tally);
        }
    }

    /// Counts `tally` under each of these names, and under the shorter prefixes.
    fn count(
        &mut self,
        client: &str,
        sender: Sender,
        operation: Operation,
        prefix: &[u8],
        tally: &Tally,
    ) {
        self.clients.add(client.as_bytes(), tally);
        self.operations.add(operation.name().as_bytes(), tally);
        prefixes(prefix).for_each(|prefix| self.prefixes.add(prefix, tally));
        self.open_slice.sources.add_source(sender, operation, prefix, tally);
    }

    /// Records an event for the history. `at` is on the member's own clock.
    pub fn record(&mut self, at: Micros, event: Event) {
        self.open_slice.slice.events.push((at, event));
        if self.open_slice.slice.events.len() > 2 * MAX_EVENTS {
            self.open_slice.slice.trim();
        }
    }

    /// Returns the clients' part of the time slice for `period`, with all that was counted since
    /// the last call. `started` is the Unix time at which the member's own clock showed 0.
    pub fn take_slice(&mut self, period: Period, started: Micros) -> Slice {
        self.flush_pending_row();
        let OpenSlice { mut slice, sources, keys } = std::mem::take(&mut self.open_slice);
        self.total.add(&slice.total);
        self.latencies.merge(&slice.latencies);
        slice.period = period;
        for (at, _) in &mut slice.events {
            *at = (started + *at).clamp(period.from, period.until);
        }
        if slice.total != Tally::default() {
            let row = |tally| UsageRow { tally, ..UsageRow::default() };
            let operations = self.operations.take_recent();
            slice.operations = operations
                .map(|(name, it)| UsageRow { operation: Operation::from_name(&name), ..row(it) })
                .collect();
            slice.clients =
                self.clients.take_recent().map(|(who, it)| UsageRow { who, ..row(it) }).collect();
            slice.prefixes = self
                .prefixes
                .take_recent()
                .map(|(what, it)| UsageRow { what, ..row(it) })
                .collect();
        }
        slice.sources = sources.into_rows();
        slice.keys = keys.into_rows();
        slice
    }

    /// Records a notable event.
    pub fn record_notable_event(&mut self, at: Micros, event: NotableEvent) {
        match event.clone() {
            NotableEvent::LeaderChanged(change) => self.record(at, Event::LeaderChanged { change }),
            NotableEvent::Slow(words) => self.record(at, Event::Slow { words }),
            NotableEvent::HugeRead(words) => self.record(at, Event::HugeRead { words }),
            NotableEvent::HugeWrite(words) => self.record(at, Event::HugeWrite { words }),
            // The history has figures for these events, so it need not list them.
            NotableEvent::Paused(_) | NotableEvent::Adjusted(_) => {}
        }
        let ring = match event {
            NotableEvent::LeaderChanged(_) => &mut self.leader_events,
            NotableEvent::Paused(_) | NotableEvent::Adjusted(_) => &mut self.member_events,
            NotableEvent::Slow(_) | NotableEvent::HugeRead(_) | NotableEvent::HugeWrite(_) => {
                &mut self.request_events
            }
        };
        push_bounded(ring, MAX_EVENTS, (at, event));
    }

    /// Keeps a sampled request.
    pub fn keep_span(&mut self, span: Span) {
        push_bounded(&mut self.spans, MAX_SPANS, span);
    }

    /// The number of requests and watch events so far.
    pub const fn activity(&self) -> u64 {
        let recent = &self.open_slice.slice.total;
        self.total.requests + self.total.events + recent.requests + recent.events
    }

    /// The part of an observation that is about the clients.
    pub fn observe(&mut self, detail: StatsDetailLevel) -> Observation {
        self.flush_pending_row();
        let rings = [&self.leader_events, &self.member_events, &self.request_events];
        let mut events = Vec::from_iter(rings.into_iter().flatten().cloned());
        events.sort_by_key(|(at, _)| *at);
        let stage_times = (0..).map(shortest_time_at).zip(self.stage_times.iter().copied());
        let mut observation = Observation {
            stage_times: stage_times.filter(|(_, times)| times.requests > 0).collect(),
            total: self.total,
            clients: self.clients.rows(),
            prefixes: self.prefixes.rows(),
            operations: self.operations.rows(),
            latencies: self.latencies.clone(),
            events,
            ..Observation::default()
        };
        observation.total.add(&self.open_slice.slice.total);
        observation.latencies.merge(&self.open_slice.slice.latencies);
        if detail == StatsDetailLevel::Full {
            (observation.arrivals, observation.exchanges) = self.arrivals.iter().copied().unzip();
            observation.spans.extend(self.spans.iter().cloned());
        }
        observation
    }
}
