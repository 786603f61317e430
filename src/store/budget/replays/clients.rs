//! Turns the members' sample of requests into the load of a replay, and describes that load.

use laconic_campaign::random_stream::RandomStream;
use laconic_history::Operation;
use laconic_history::counts::{Exchange, MAX_ARRIVALS, Observation, Tally, part, table};
use laconic_raft::{Member, MemberSet, Micros};
use laconic_store_sim::{Arrival, Load, Request};
use laconic_util::percentile::of_sorted;
use laconic_util::words::{percent, size};
use serde::Serialize;

use crate::totals::{ObservedArrival, Totals, arrivals};

/// A replay has at most this many requests and bytes, so that a report can afford a dozen.
const MAX_REQUESTS: usize = 3_000;
const MAX_BYTES: u64 = 300_000_000;
const SHORTEST_SPAN: Micros = Micros::from_millis(100);
/// From this size on, the bytes of a write take a noticeable time.
pub const LARGE_WRITE_BYTES: u64 = 10_000;

/// What the members have recorded about single requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Sample {
    /// Their times, their senders and their durations.
    Full,
    /// Only their times, as up to version 0.6.0.
    Times,
    /// Nothing, as in a history.
    Rates,
}

/// The clients of the members in `all`.
pub struct Clients<'a> {
    pub all: &'a [Observation],
    pub totals: &'a Totals,
    /// The voters in the order of their places in a replay.
    pub ranks: &'a [u8],
}

/// The last of the `seen` arrivals that a replay has room for, and their span.
fn latest(
    mut seen: Vec<ObservedArrival>,
    length: Micros,
    longest: Micros,
) -> (Vec<ObservedArrival>, Micros) {
    let (mut start, mut bytes) = (length.since(longest), 0);
    for (count, arrival) in (1..).zip(seen.iter().rev()) {
        bytes += u64::from(arrival.write_bytes.unwrap_or(0));
        if count == MAX_REQUESTS || bytes >= MAX_BYTES {
            start = start.max(arrival.at);
            break;
        }
    }

    seen.retain(|arrival| (start..=length).contains(&arrival.at));
    seen.iter_mut().for_each(|arrival| arrival.at = arrival.at.since(start));
    (seen, length.since(start).max(SHORTEST_SPAN))
}

impl Clients<'_> {
    /// The place of `rank`. A learner's requests count as those of the last voter.
    pub fn machine_index(&self, rank: u8) -> usize {
        self.ranks.iter().position(|it| *it == rank).unwrap_or(self.ranks.len() - 1)
    }

    /// The share of all writes of which the member `rank` must hear at once. The leader knows only
    /// the prefixes that are watched, so that is each write under a prefix with events.
    fn watched_share(&self, rank: u8) -> f64 {
        let Some(own) = self.all.iter().find(|one| one.rank == rank) else { return 0.0 };
        let row = |(name, tally): (&String, &Tally)| {
            let events = own.prefixes.get(name).map_or(0, |row| row.tally.events);
            (name.clone(), Tally { commits: tally.commits, events, ..Tally::default() })
        };
        let rows = self.totals.prefixes.iter().map(row).collect();
        let watched = table::longest(rows, |it| it.events > 0);

        // Watchers of keys without a slash are reported to the leader under the empty prefix, which
        // matches every write.
        let events: u64 =
            watched.iter().filter(|it| it.0.contains('/')).map(|it| it.1.events).sum();
        if events < own.total.events {
            return 1.0;
        }
        part(watched.iter().map(|(_, tally)| tally.commits).sum(), self.totals.tally.commits)
    }

    /// The requests for the `seen` arrivals. Those are only writes and confirmed reads, so the sums
    /// decide which of them are watched, and which are renewals.
    fn requests(&self, seen: &[ObservedArrival]) -> Vec<Arrival> {
        let shares = Vec::from_iter(self.ranks.iter().map(|it| self.watched_share(*it)));
        let mut random = RandomStream::new(0, "requests", 0);

        let arrival = |seen: &ObservedArrival| {
            let observer = &self.all[seen.observer];
            let drawn = part(random.below(1 << 20), 1 << 20);
            let renewals = observer.operations.get(Operation::KeepAlive.name());
            let renewals = renewals.map_or_default(|row| row.tally);
            // With authentication, one lease renewal counts as two linearizable reads, but as only
            // one arrival.
            let other_reads = observer.total.reads.saturating_sub(renewals.reads);
            let renewed = renewals.requests.min(renewals.reads);

            let request = match seen.write_bytes {
                Some(bytes) => {
                    let places = (0..).zip(&shares).filter(|(_, share)| drawn < **share);
                    let watchers: MemberSet = places.map(|(place, _)| Member(place)).collect();
                    Request::Write { bytes: bytes.into(), watchers }
                }
                None if drawn < part(renewed, renewed + other_reads) => {
                    Request::Renewal { has_users: 2 * renewals.reads > 3 * renewals.requests }
                }
                None => Request::Read,
            };
            Arrival { at: seen.at, member: self.machine_index(observer.rank), request }
        };
        seen.iter().map(arrival).collect()
    }

    /// Arrivals at random times, at the members' mean rates, and the length of their period.
    fn random_arrivals(&self, longest: Micros) -> (Vec<ObservedArrival>, Micros) {
        let Totals { tally, seconds, .. } = *self.totals;
        let requests = tally.commits.saturating_add(tally.reads);
        let share =
            part(MAX_REQUESTS as u64, requests).min(longest.as_seconds() / seconds).min(1.0);
        let span = Micros((seconds * share * 1e6) as u64).max(Micros(1));

        let mut random = RandomStream::new(0, "arrivals", 0);
        let mut arrivals = Vec::new();
        for (observer, one) in self.all.iter().enumerate() {
            let size = one.total.bytes_written.checked_div(one.total.commits).unwrap_or(0) as u32;
            for (count, write_bytes) in [(one.total.commits, Some(size)), (one.total.reads, None)] {
                for _ in 0..(count as f64 * share).round() as u64 {
                    let at = Micros(random.below(span.0));
                    arrivals.push(ObservedArrival { at, observer, write_bytes, exchange: None });
                }
            }
        }
        arrivals.sort();
        (arrivals, span)
    }

    /// The load of at most the last `longest` time, and the kind of sample that it comes from.
    pub fn load(&self, longest: Micros) -> (Load, Sample) {
        let tally = &self.totals.tally;
        let (mut seen, mut length) = arrivals(self.all);
        let has_times = !seen.is_empty() || tally.commits + tally.reads == 0;
        if !has_times {
            (seen, length) = self.random_arrivals(longest);
        }
        let (seen, span) = latest(seen, length, longest);
        let requests = self.requests(&seen);
        if !has_times {
            return (Load::independent(requests, span), Sample::Rates);
        }

        // Without the senders, assume that requests of one size are of one kind, and that each has
        // taken the usual time.
        let usual = of_sorted(&self.latencies(), 0.5).unwrap_or_default();
        let assumed = |seen: &ObservedArrival| Exchange {
            took_us: usual.0.try_into().unwrap_or(u32::MAX),
            prefix: seen.write_bytes.unwrap_or(0),
            ..Exchange::default()
        };
        let exchanges = seen.iter().map(|it| it.exchange.unwrap_or_else(|| assumed(it)));
        let load = Load::of_sample(&Vec::from_iter(requests.into_iter().zip(exchanges)), span);

        let is_full = seen.iter().all(|it| it.exchange.is_some());
        (load, if is_full { Sample::Full } else { Sample::Times })
    }

    /// The times of the sampled writes, in ascending order.
    pub fn write_latencies(&self) -> Vec<Micros> {
        let sample = self.all.iter().flat_map(|one| one.arrivals.iter().zip(&one.exchanges));
        let writes = sample.filter(|((_, bytes), _)| bytes.is_some());
        let mut times = Vec::from_iter(writes.map(|(_, exchange)| exchange.took()));
        times.sort_unstable();
        times
    }

    /// The times of the writes and the confirmed reads, in ascending order.
    pub fn latencies(&self) -> Vec<Micros> {
        let is_whole = |one: &Observation| {
            one.exchanges.len() == one.arrivals.len() && one.arrivals.len() < MAX_ARRIVALS
        };
        let exchanges = self.all.iter().flat_map(|one| &one.exchanges);
        let mut times = Vec::from_iter(exchanges.map(|it| it.took()));
        if !times.is_empty() && self.all.iter().all(is_whole) {
            times.sort_unstable();
            return times;
        }

        // The histogram has the other requests too. They need no other member, so assume that they
        // are the fastest ones.
        let Totals { tally, latencies, .. } = self.totals;
        let replayed = part(tally.commits.saturating_add(tally.reads), latencies.count()).min(1.0);
        let above = (0..1_000).rev().map(|place| replayed * (f64::from(place) + 0.5) / 1e3);
        above.filter(|share| *share > 0.0).filter_map(|it| latencies.quantile(1.0 - it)).collect()
    }
}

/// The mean size of the writes of `load`, if that is large.
fn large_size(load: &Load) -> Option<u64> {
    let mean = load.write_sizes().sum::<u64>().checked_div(load.write_sizes().count() as u64);
    mean.filter(|bytes| *bytes >= LARGE_WRITE_BYTES)
}

/// Whether most requests of `load` arrive in bursts.
pub fn has_bursts(load: &Load) -> bool {
    load.share_in_bursts() > 0.5
}

/// Whether `load` has bursts or large values, which may not fit into TCP's window.
pub fn sends_much_at_once(load: &Load) -> bool {
    has_bursts(load) || large_size(load).is_some()
}

/// The `load` in one sentence, and what is assumed about it for want of a full `sample`.
pub fn describe(load: &Load, sample: Sample) -> String {
    let all = load.requests().count() as u64;
    let waiting_share = part(load.waiting_requests().count() as u64, all);
    let one = "one client that waits for its answers";
    let waiting = match load.clients.len() {
        1 => one.to_owned(),
        count => format!("{count} clients that wait for their answers"),
    };
    let busiest = load.clients.iter().map(|client| client.request_count()).max().unwrap_or(0);
    let independent = if has_bursts(load) { "bursts of requests" } else { "independent requests" };

    let kind = match waiting_share {
        _ if all == 0 => return "The load has no writes and no confirmed reads.".to_owned(),
        _ if (0.6..0.95).contains(&part(busiest as u64, all)) => format!("mostly {one}"),
        0.95.. => waiting,
        0.5.. => format!("mostly {waiting}"),
        0.05.. => format!("mostly {independent}, and {} from {waiting}", percent(waiting_share)),
        _ => independent.to_owned(),
    };
    let large = large_size(load).map_or_default(|it| format!(", with writes of {}", size(it)));

    let lacking = match sample {
        Sample::Full => return format!("The load is {kind}{large}."),
        Sample::Times => "members up to 0.6.0 record only the times and sizes of requests",
        Sample::Rates => "only the rates of the requests are known",
    };
    format!("The load is assumed to be {kind}{large}, because {lacking}.")
}
