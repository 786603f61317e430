//! What a cluster does, observed or replayed.

use std::ops::RangeInclusive;

use laconic_advice::{Measure, Scorecard};
use laconic_history::counts::part;
use laconic_raft::Micros;
use laconic_store_sim::{Replay, ReplayResult};
use laconic_util::percentile::of_sorted;
use serde::Serialize;

use super::observed::ObservedCluster;

/// A cluster fails its clients if this share of their requests times out.
pub const FAILING_SHARE: f64 = 0.01;

/// The median is considered to lie within this distance of the 50th percentile, because chance
/// moves about this share of a few hundred requests across it.
const MEDIAN_SLACK: f64 = 0.04;

/// The traffic from one member to another.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct LinkBytes {
    /// The sender's name.
    pub from: String,
    /// The receiver's name.
    pub to: String,
    /// The bytes of the messages, without the headers of TCP and TLS.
    pub bytes_per_second: f64,
}

/// What a cluster spends, and how fast it is.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Figures {
    /// The messages between the members.
    pub messages_per_second: f64,
    /// The syncs of their logs.
    pub syncs_per_second: f64,
    /// The writes and the confirmed reads that succeed.
    pub answers_per_second: f64,
    /// The same for the clients that wait for their answers. Only a replay of such clients has it.
    pub waiting_answers_per_second: Option<f64>,
    /// The bytes of the messages.
    pub bytes_per_second: f64,
    /// The same for each link. Only a replay has them.
    pub links: Vec<LinkBytes>,
    /// The median time of the writes and the confirmed reads; `None` if there are none.
    pub p50_us: Option<Micros>,
    /// Their 99th percentile.
    pub p99_us: Option<Micros>,
    /// The times between which a predicted median lies.
    pub p50_range_us: Option<[Micros; 2]>,
    /// The same for the 99th percentile.
    pub p99_range_us: Option<[Micros; 2]>,
    /// The share of the requests that fail.
    pub failed_share: f64,
    /// The longest time until a silent leader is replaced; `None` if it was not replayed, or if no
    /// other leader is elected.
    pub failover_us: Option<Micros>,
}

/// Where the median of the `sorted` times may lie if a few requests differ. Writes at followers
/// take a round trip more than the others, so the median can jump if about half are of that kind.
pub fn median_range(sorted: &[Micros]) -> Option<RangeInclusive<Micros>> {
    Some(of_sorted(sorted, 0.5 - MEDIAN_SLACK)?..=of_sorted(sorted, 0.5 + MEDIAN_SLACK)?)
}

impl Figures {
    /// The figures by which settings are judged.
    pub fn scorecard(&self) -> Scorecard {
        let us = |time: Option<Micros>| time.map(|time| time.0 as f64);
        Scorecard::from([
            (Measure::MessagesPerSecond, Some(self.messages_per_second)),
            (Measure::SyncsPerSecond, Some(self.syncs_per_second)),
            (Measure::AnswersPerSecond, Some(self.answers_per_second)),
            (Measure::P50LatencyUs, us(self.p50_us)),
            (Measure::P99LatencyUs, us(self.p99_us)),
            (Measure::SilentFailoverUs, us(self.failover_us)),
        ])
    }

    /// The figures of `replayed`, which is the result of `replay`, without the failover.
    pub(super) fn replayed(replay: &Replay, replayed: &ReplayResult) -> Figures {
        let rate = |count: u64| count as f64 / replayed.length.as_seconds();
        let latency = |share| of_sorted(&replayed.latencies, share);
        let has_waiting_clients = !replay.load.clients.is_empty();
        let link = |(&(from, to), bytes): (&(usize, usize), &u64)| LinkBytes {
            from: replay.machines[from].name.clone(),
            to: replay.machines[to].name.clone(),
            bytes_per_second: rate(*bytes),
        };
        Figures {
            messages_per_second: rate(replayed.messages),
            syncs_per_second: rate(replayed.syncs),
            answers_per_second: rate(replayed.latencies.len() as u64 - replayed.failed),
            waiting_answers_per_second: has_waiting_clients
                .then(|| rate(replayed.waiting_requests)),
            bytes_per_second: rate(replayed.bytes.values().sum()),
            links: replayed.bytes.iter().map(link).collect(),
            p50_us: latency(0.5),
            p99_us: latency(0.99),
            failed_share: part(replayed.failed, replayed.latencies.len() as u64),
            ..Figures::default()
        }
    }

    /// What the members have counted.
    pub(super) fn observed(ObservedCluster { totals, latencies, .. }: &ObservedCluster) -> Figures {
        let tally = &totals.tally;
        let rate = |count: u64| count as f64 / totals.seconds;
        Figures {
            messages_per_second: rate(totals.sent.iter().map(|row| row.messages).sum()),
            syncs_per_second: rate(totals.spent.log_syncs),
            answers_per_second: rate(tally.commits.saturating_add(tally.reads)),
            bytes_per_second: rate(totals.sent.iter().map(|row| row.bytes).sum()),
            p50_us: of_sorted(latencies, 0.5),
            p99_us: of_sorted(latencies, 0.99),
            failed_share: part(tally.failed, tally.requests),
            ..Figures::default()
        }
    }
}
