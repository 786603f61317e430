//! A time slice: all that one member has measured in one period. Members send it as JSON, and
//! directories store it, so a field must keep its name and its meaning.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};
use std::mem::discriminant;

use laconic_model::limits::Limits;
use laconic_mvcc::Operation;
use laconic_mvcc::control::Budget;
use laconic_raft::Micros;
use serde::{Deserialize, Serialize};

use crate::counts::{Histogram, Observation, Sent, Spent, Tally};
use crate::errors::Failures;
use crate::events::Event;
use crate::figures::{ClusterStatus, Disk, Link, Processor, Work, is_default};
use crate::levels::{HeldLock, LateStream, Level, ResourceKind};
use crate::period::Period;
use crate::uses::UsageRow;

/// A slice with a delay of this length is not merged with the calm time around it.
const NOTABLE_DELAY_US: u64 = 100_000;

/// How many rows each list keeps at least when slices are summed.
const MIN_ROWS_IN_SUM: usize = 128;

/// The stage in which a slow request has spent most of its time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Wait {
    /// The request's turn in a queue.
    Queue,
    /// The leader's answer, or an election.
    Leader,
    /// This member's disk.
    Disk,
    /// The answer of the follower with this rank.
    Follower(u8),
    /// The answers of a quorum, without one particular follower.
    Quorum,
    /// The entries that must be applied before the request.
    Apply,
    /// Reading keys.
    Read,
    /// The client, which did not take the response.
    Send,
    /// None of the other stages: receiving the request, checking its password, or waiting for a
    /// thread.
    Other,
}

/// The slow requests that waited for the same thing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SlowRequests {
    /// The thing that the requests waited for.
    pub wait: Wait,
    /// The number of requests.
    pub count: u64,
    /// The time of the slowest request.
    pub longest_us: u64,
}

impl SlowRequests {
    /// Adds these requests to the row with the same wait, or to a new row.
    pub fn add_to(self, rows: &mut Vec<SlowRequests>) {
        match rows.iter_mut().find(|row| row.wait == self.wait) {
            Some(row) => {
                row.count += self.count;
                row.longest_us = row.longest_us.max(self.longest_us);
            }
            None => rows.push(self),
        }
    }
}

/// The resources that a member's flags and profile allow its cluster to use. Only a restart changes
/// them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct StatedBudget {
    /// The limits that the member enforces while it is the leader.
    #[serde(skip_serializing_if = "is_default")]
    pub kept: Budget,
    /// The limits that are only reported, and not enforced.
    #[serde(skip_serializing_if = "is_default")]
    pub reported: Limits,
}

impl StatedBudget {
    /// The budget of a member in this `state`.
    pub const fn of(state: &Observation) -> StatedBudget {
        StatedBudget { kept: state.goals.budget, reported: state.limits }
    }
}

/// A time slice: all that one member has measured in one period. Two adjacent slices can be merged
/// into one.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Slice {
    /// The period that the slice covers.
    pub period: Period,
    /// All requests that ended in the period.
    #[serde(serialize_with = "Tally::without_zeros")]
    pub total: Tally,
    /// The latencies of the requests.
    #[serde(skip_serializing_if = "is_default")]
    pub latencies: Histogram,
    /// The requests that took longer than the latency goal.
    #[serde(skip_serializing_if = "is_default")]
    pub slow: Vec<SlowRequests>,
    /// The requests that failed, and the connections that were rejected.
    #[serde(skip_serializing_if = "is_default")]
    pub errors: Vec<Failures>,
    /// The watch streams that were late.
    #[serde(skip_serializing_if = "is_default")]
    pub late: Vec<LateStream>,
    /// The locks of this member's clients that other clients have long waited for.
    #[serde(skip_serializing_if = "is_default")]
    pub locks: Vec<HeldLock>,
    /// The kernel's figures for the addresses of clients whose network was slow, full or lossy.
    #[serde(skip_serializing_if = "is_default")]
    pub client_links: BTreeMap<String, Link>,
    /// The requests by operation.
    #[serde(skip_serializing_if = "is_default")]
    pub operations: Vec<UsageRow>,
    /// The requests of the busiest clients.
    #[serde(skip_serializing_if = "is_default")]
    pub clients: Vec<UsageRow>,
    /// The requests under the busiest prefixes. A key counts in all its prefixes.
    #[serde(skip_serializing_if = "is_default")]
    pub prefixes: Vec<UsageRow>,
    /// The busiest combinations of client or controller, operation and longest prefix. New
    /// connections and new watchers count here too.
    #[serde(skip_serializing_if = "is_default")]
    pub sources: Vec<UsageRow>,
    /// The busiest single keys, by client or controller.
    #[serde(skip_serializing_if = "is_default")]
    pub keys: Vec<UsageRow>,
    /// The resources that the member has used, such as syncs and written bytes.
    #[serde(serialize_with = "Spent::without_zeros")]
    pub spent: Spent,
    /// The messages that the member has sent.
    #[serde(skip_serializing_if = "is_default")]
    pub sent: Vec<Sent>,
    /// The member's leader, alarms, waiting requests and leases.
    pub standing: ClusterStatus,
    /// The figures that show whether the process got to run.
    pub processor: Processor,
    /// The writes of the log, each with its sync.
    pub syncs: Work,
    /// The disk's reads, and whether the member lacks room or its directory.
    pub disk: Disk,
    /// The jobs that apply entries.
    pub applying: Work,
    /// The connection to each other member, by rank.
    pub links: BTreeMap<u8, Link>,
    /// The fill level of each resource that can pile up or run out.
    pub levels: BTreeMap<ResourceKind, Level>,
    /// The member's budget in the period. Versions up to 0.4.0 did not record it.
    #[serde(skip_serializing_if = "is_default")]
    pub budget: Option<StatedBudget>,
    /// The member's events, oldest first.
    #[serde(skip_serializing_if = "is_default")]
    pub events: Vec<(Micros, Event)>,
}

impl Slice {
    /// The sum of `slices`. Its lists can be longer than a history keeps them.
    pub fn sum<'a>(slices: impl IntoIterator<Item = &'a Slice>) -> Slice {
        let mut slices = slices.into_iter();
        let mut sum = slices.next().cloned().unwrap_or_default();
        for slice in slices {
            sum.merge(slice);
        }
        sum
    }

    /// A slice that has only the event of a start, and ends where the first real slice will begin.
    /// The marker stands in the file until that real slice is saved, so that an early crash leaves
    /// a trace.
    pub fn start_marker(until: Micros, started: Event) -> Slice {
        let period = Period::new(until.since(Micros(1)), until);
        Slice { period, events: vec![(period.from, started)], ..Slice::default() }
    }

    /// Whether [`Slice::start_marker`] has made this slice.
    pub fn is_start_marker(&self) -> bool {
        self.period.length() == Micros(1) && matches!(self.events[..], [(_, Event::Started { .. })])
    }

    fn merge(&mut self, later: &Slice) {
        self.period = self.period.joined(later.period);
        self.merge_requests(later);
        self.merge_tables(later);
        self.merge_resources(later);
        self.events.extend(later.events.iter().cloned());
    }

    fn merge_requests(&mut self, later: &Slice) {
        self.total.add(&later.total);
        self.latencies.merge(&later.latencies);

        for row in &later.slow {
            row.add_to(&mut self.slow);
        }
        for row in &later.errors {
            row.clone().add_to(&mut self.errors);
        }
        for row in &later.late {
            row.clone().add_to(&mut self.late);
        }
        for row in &later.locks {
            row.clone().add_to(&mut self.locks);
        }
    }

    fn merge_tables(&mut self, later: &Slice) {
        for (own, added) in self.tables_mut().into_iter().zip(later.tables()) {
            for row in added {
                row.add_to(own);
            }
        }

        // Each addition searches its list linearly, so an unbounded number of names must not make
        // the list long.
        if self.sources.len() > 2 * MIN_ROWS_IN_SUM {
            UsageRow::fold_smallest(&mut self.sources, MIN_ROWS_IN_SUM);
        }
        for rows in self.tables_mut().into_iter().filter(|rows| rows.len() > 2 * MIN_ROWS_IN_SUM) {
            UsageRow::keep_largest(rows, MIN_ROWS_IN_SUM);
        }
    }

    fn merge_resources(&mut self, later: &Slice) {
        self.spent.add(&later.spent);
        for row in &later.sent {
            row.clone().add_to(&mut self.sent);
        }
        self.budget = later.budget.or(self.budget);

        self.standing.merge(&later.standing);
        self.processor.merge(&later.processor);
        self.syncs.merge(&later.syncs);
        self.disk.merge(&later.disk);
        self.applying.merge(&later.applying);

        for (rank, link) in &later.links {
            self.links.entry(*rank).or_default().merge(link);
        }
        for (address, link) in &later.client_links {
            self.client_links.entry(address.clone()).or_default().merge(link);
        }
        for (resource_kind, level) in &later.levels {
            self.levels.entry(*resource_kind).or_default().merge(level);
        }
    }

    const fn tables(&self) -> [&Vec<UsageRow>; 5] {
        [&self.operations, &self.clients, &self.prefixes, &self.sources, &self.keys]
    }

    pub(super) const fn tables_mut(&mut self) -> [&mut Vec<UsageRow>; 5] {
        let Slice { operations, clients, prefixes, sources, keys, .. } = self;
        [operations, clients, prefixes, sources, keys]
    }

    /// Adds the `link` to the client at `address`, if the link is lossy, slow or saturated.
    pub fn add_client_link_if_degraded(
        &mut self,
        address: String,
        link: Link,
        latency_goal: Micros,
    ) {
        if link.tcp_retransmissions > 0
            || link.is_far_for_a_client(latency_goal)
            || link.is_saturated()
        {
            self.client_links.insert(address, link);
        }
    }

    /// Shortens the lists to what a history keeps.
    pub fn trim(&mut self) {
        let mut links = Vec::from_iter(std::mem::take(&mut self.client_links));
        links.sort_by_key(|(_, link)| Reverse(link.tcp_segments));
        self.client_links.extend(links.into_iter().take(4));

        UsageRow::keep_largest(&mut self.operations, 16);
        UsageRow::keep_largest(&mut self.clients, 8);
        UsageRow::keep_largest(&mut self.prefixes, 24);
        UsageRow::fold_smallest(&mut self.sources, 12);
        UsageRow::keep_largest(&mut self.keys, 8);

        // The newest events of each kind stay, so they are counted from the end.
        let mut seen = HashMap::new();
        self.events.reverse();
        self.events.retain(|(_, event)| {
            let count = seen.entry(discriminant(event)).or_insert(0);
            *count += 1;
            *count <= event.max_per_slice()
        });
        self.events.reverse();
    }

    /// How many errors the rows that are `chosen` have.
    pub fn count_errors(&self, chosen: impl Fn(&Failures) -> bool) -> u64 {
        self.errors.iter().filter(|row| chosen(row)).map(|row| row.count).sum()
    }

    /// The requests that failed. `total` lacks those that the member refused before it read them.
    pub fn failed_requests(&self) -> u64 {
        self.count_errors(|row| row.operation != Operation::Connect).max(self.total.failed)
    }

    /// The requests that were answered, failed or were refused.
    pub fn all_requests(&self) -> u64 {
        self.total.answered() + self.failed_requests()
    }

    /// Whether a request failed, was slow or is overdue, or a watcher was late.
    pub fn shows_client_impact(&self) -> bool {
        let is_overdue = self.standing.longest_wait_us >= NOTABLE_DELAY_US;
        is_overdue || !(self.slow.is_empty() && self.errors.is_empty() && self.late.is_empty())
    }

    /// Whether a diagnosis may need to know the exact time of this slice.
    pub fn is_notable(&self) -> bool {
        let longest = self.processor.longest_pause_us.max(self.syncs.longest_us);
        let has_bad_link = self.links.values().any(|link| link.down_us + link.closes > 0);
        let has_event = self.events.iter().any(|(_, event)| !event.is_routine());
        self.shows_client_impact() || longest >= NOTABLE_DELAY_US || has_bad_link || has_event
    }

    /// The ranks whose links should be probed, because something that may depend on them was slow.
    pub fn links_to_probe(&self, latency_goal: Micros) -> impl Iterator<Item = u8> {
        let is_suspicious = move |link: &Link| {
            let is_far = 4 * link.round_trip_us.max(link.tcp_round_trip_us) >= latency_goal.0;
            let is_used = link.sent_bytes > 0;
            (is_used && is_far) || link.tcp_retransmissions > 0 || !self.slow.is_empty()
        };
        self.links.iter().filter(move |(_, link)| is_suspicious(link)).map(|(rank, _)| *rank)
    }

    /// Merges `slices` into at most three: the notable time, and the calm time before and after it.
    pub fn condense(slices: &[Slice]) -> Vec<Slice> {
        let first = slices.iter().position(Slice::is_notable).unwrap_or(slices.len());
        let end = slices.iter().rposition(Slice::is_notable).map_or(first, |last| last + 1);

        let mut sums = Vec::new();
        for part in [&slices[..first], &slices[first..end], &slices[end..]] {
            if !part.is_empty() {
                let mut sum = Slice::sum(part);
                sum.trim();
                sums.push(sum);
            }
        }
        sums
    }
}
