//! The latencies of one member's clients, and whether a leadership transfer has made them worse.

use laconic_raft::Micros;

/// Clients are worse off if this many requests in a row are slow, for at least this long. So a
/// single stall or lost packet does not undo a leadership transfer.
const REGRESSION_MIN_REQUESTS: u32 = 5;
const REGRESSION_MIN_DURATION: Micros = Micros::from_seconds(2);
/// A request is slow if it takes a quarter longer than before the leadership transfer, plus this
/// margin.
const SLOW_MARGIN: Micros = Micros::from_millis(5);
/// After this many requests, the moving average of their latency no longer reflects the former
/// leader.
const REQUESTS_TO_MEASURE_TRANSFER: u64 = 32;

/// The kind of a client request. Reads and writes take different paths, so a leadership transfer
/// can help one kind and harm the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RequestKind {
    /// A linearizable read, or a query that the leader must answer.
    Read,
    /// A write.
    Write,
}

/// The effect of a leadership transfer on the requests of one kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransferOutcome {
    /// The requests' usual time has gone from `before` to `after`.
    Measured { before: Micros, after: Micros },
    /// The requests are steadily slower.
    Slower,
}

/// The requests of one kind since a leadership transfer, which show whether the transfer has
/// helped.
#[derive(Clone, Copy, Debug, Default)]
struct TransferTrial {
    latency_before: Micros,
    requests: u64,
    /// How many of the latest requests were all slow, and when the first of those ended.
    slow_requests: u32,
    slow_since: Micros,
}

#[derive(Debug, Default)]
struct RequestStats {
    /// The requests since the last report.
    unreported_requests: u64,
    /// A moving average of the requests' latency, in which the newest counts for an eighth.
    average_latency: Option<Micros>,
    trial: TransferTrial,
}

/// The requests of this member's own clients.
#[derive(Debug, Default)]
pub struct ClientLatencies {
    /// The statistics of each kind of request, indexed by [`RequestKind`].
    stats_by_kind: [RequestStats; 2],
}

impl ClientLatencies {
    /// A request has ended.
    pub fn on_request(&mut self, kind: RequestKind, took: Micros) {
        let group = &mut self.stats_by_kind[kind as usize];
        group.unreported_requests += 1;
        group.average_latency =
            Some(group.average_latency.map_or(took, |usual| Micros((7 * usual.0 + took.0) / 8)));
    }

    /// How many requests of this kind have ended since the last call.
    pub fn take_count(&mut self, kind: RequestKind) -> u64 {
        std::mem::take(&mut self.stats_by_kind[kind as usize].unreported_requests)
    }

    /// Begins to evaluate a leadership transfer. Clients that appear only later are compared with
    /// the cluster's `mean` latency.
    pub fn begin_trial(&mut self, mean: Micros) {
        for group in &mut self.stats_by_kind {
            group.trial = TransferTrial {
                latency_before: group.average_latency.unwrap_or(mean),
                ..TransferTrial::default()
            };
        }
    }

    /// Compares a request that has finished at `now` with the requests before the leadership
    /// transfer.
    pub fn evaluate_transfer(
        &mut self,
        now: Micros,
        kind: RequestKind,
        took: Micros,
    ) -> Option<TransferOutcome> {
        let RequestStats { average_latency: usual, trial, .. } =
            &mut self.stats_by_kind[kind as usize];
        trial.requests += 1;

        let is_slow =
            took > trial.latency_before + Micros(trial.latency_before.0 / 4) + SLOW_MARGIN;
        trial.slow_requests = if is_slow { trial.slow_requests + 1 } else { 0 };
        if trial.slow_requests == 1 {
            trial.slow_since = now;
        }
        if trial.slow_requests >= REGRESSION_MIN_REQUESTS
            && now >= trial.slow_since + REGRESSION_MIN_DURATION
        {
            trial.slow_requests = 0;
            return Some(TransferOutcome::Slower);
        }

        let after = usual.filter(|_| trial.requests == REQUESTS_TO_MEASURE_TRANSFER)?;
        Some(TransferOutcome::Measured { before: trial.latency_before, after })
    }
}
