//! Adds up the observations of all members.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use laconic_history::counts::table::Rows;
use laconic_history::counts::{
    Exchange, Histogram, MAX_ARRIVALS, Observation, Sent, Spent, StageTimes, Tally,
};
use laconic_mvcc::measure::Purpose;
use laconic_raft::Micros;

use super::minimum::Coverage;

/// Members are observed at about the same time. If their clocks differ by more than this about that
/// time, the clocks are wrong.
const MAX_CLOCK_DIFFERENCE: u64 = 250_000;

/// The sums over a cluster.
pub struct Totals {
    /// The longest time for which a member was observed.
    pub seconds: f64,
    pub spent: Spent,
    /// Whether a voter is missing, so that the minimums in `spent` are lower than the real ones.
    pub lacks_voter: bool,
    pub tally: Tally,
    /// The sent messages by type and cause, the most frequent first.
    pub sent: Vec<Sent>,
    pub clients: BTreeMap<String, Tally>,
    pub prefixes: BTreeMap<String, Tally>,
    pub operations: BTreeMap<String, Tally>,
    /// The stage times of the requests, by the lower end of their latency bucket.
    pub stage_times: BTreeMap<u64, StageTimes>,
    /// The times of all requests.
    pub latencies: Histogram,
}

fn merged(all: &[Observation], rows: fn(&Observation) -> &Rows) -> BTreeMap<String, Tally> {
    let mut sums = BTreeMap::<String, Tally>::new();
    for (name, row) in all.iter().flat_map(rows) {
        sums.entry(name.clone()).or_default().add(&row.tally);
    }
    sums
}

impl Totals {
    pub fn of(all: &[Observation]) -> Totals {
        let mut spent = Spent::default();
        let mut tally = Tally::default();
        // A member that has restarted has several observations.
        let mut lengths = BTreeMap::<u8, f64>::new();
        let mut sent = Vec::new();
        let mut stage_times = BTreeMap::<u64, StageTimes>::new();
        let mut latencies = Histogram::default();
        for one in all {
            spent.add(&one.spent);
            tally.add(&one.total);
            *lengths.entry(one.rank).or_default() += one.length().as_seconds();
            one.sent.iter().for_each(|row| row.clone().add_to(&mut sent));
            one.stage_times.iter().for_each(|(at, it)| stage_times.entry(*at).or_default().add(it));
            latencies.merge(&one.latencies);
        }
        let coverage = Coverage::of(leader_of(all), &lengths);
        coverage.limit(&mut spent);
        sent.sort_by_key(|row| Reverse(row.messages));
        Totals {
            stage_times,
            latencies,
            // Rates divide by this, so it is never 0.
            seconds: lengths.into_values().fold(1e-6, f64::max),
            spent,
            lacks_voter: coverage.missing_voters > 0,
            tally,
            sent,
            clients: merged(all, |one| &one.clients),
            prefixes: merged(all, |one| &one.prefixes),
            operations: merged(all, |one| &one.operations),
        }
    }

    /// The time that all writes have taken together, in microseconds.
    pub fn write_time_us(&self) -> u64 {
        let writes = self.operations.values().filter(|row| row.commits > row.reads);
        writes.map(|row| row.busy_us).sum()
    }

    /// The messages for any of `purposes`.
    pub fn messages(&self, purposes: &[Purpose]) -> u64 {
        self.sent.iter().filter(|row| purposes.contains(&row.purpose)).map(|row| row.messages).sum()
    }
}

/// Whether the observation `one` belongs to its member's last start.
pub fn is_latest(one: &Observation, all: &[Observation]) -> bool {
    all.iter().all(|other| other.rank != one.rank || other.incarnation <= one.incarnation)
}

/// The member whose settings count: the leader, or else the one that started last.
pub fn leader_of(all: &[Observation]) -> Option<&Observation> {
    let latest = all.iter().filter(|one| is_latest(one, all));
    latest.max_by_key(|one| (one.is_leader, one.started_us))
}

/// A write or a linearizable read that a member has observed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ObservedArrival {
    /// The time since the start of the period.
    pub at: Micros,
    /// The index of the observation of the member that received the request.
    pub observer: usize,
    /// The size of a write; `None` for a read.
    pub write_bytes: Option<u32>,
    /// Its sender and its duration; `None` if its member does not record those.
    pub exchange: Option<Exchange>,
}

/// The arrivals of the last period for which every member still knows all of them, in order, and
/// the length of that period.
pub fn arrivals(all: &[Observation]) -> (Vec<ObservedArrival>, Micros) {
    let latest = || all.iter().enumerate().filter(|(_, one)| is_latest(one, all));
    // Find how far back each member's list of arrivals is complete. The members were observed at
    // about the same time, so these lengths are comparable.
    let known = latest().map(|(_, one)| match one.arrivals.first() {
        Some((first, _)) if one.arrivals.len() >= MAX_ARRIVALS => one.until.since(*first),
        _ => one.length(),
    });
    let length = known.min().unwrap_or_default();

    // A client's next request can be at another member within a millisecond, so prefer the clocks.
    let end_of = |one: &Observation| one.started_us.saturating_add(one.until.0);
    let first_end = latest().map(|(_, one)| end_of(one)).min().unwrap_or(0);
    let clocks_agree = latest().all(|(_, one)| end_of(one) - first_end <= MAX_CLOCK_DIFFERENCE);

    let mut arrivals = Vec::new();
    for (observer, one) in latest() {
        let later = Micros(if clocks_agree { end_of(one) - first_end } else { 0 });
        let start = one.until.since(later + length);
        let within = one.arrivals.iter().enumerate().filter(|(_, (at, _))| *at >= start);
        arrivals.extend(within.map(|(place, &(at, write_bytes))| ObservedArrival {
            at: at.since(start),
            observer,
            write_bytes,
            exchange: one.exchanges.get(place).copied(),
        }));
    }
    arrivals.sort();
    (arrivals, length)
}
