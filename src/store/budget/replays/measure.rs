//! Compares a replay with the observation, which decides what the other replays may promise.

use laconic_raft::Micros;
use laconic_store_sim::{Replay, ReplayResult};
use serde::Serialize;

use super::figures::{Figures, median_range};
use super::observed::ObservedCluster;

/// A replay counts as accurate if its numbers of messages and fsyncs are within this share of the
/// observed ones.
const COUNT_ERROR: f64 = 0.2;
/// The edges of a period can add or hide this many messages or syncs.
const BOUNDARY_COUNT_ERROR: f64 = 12.0;
/// A replay's latency counts as accurate if its median is within this factor or this time of the
/// observed one. The next constant is the same for the p99.
const MEDIAN_ERROR: (f64, Micros) = (1.25, Micros::from_millis(1));
const P99_ERROR: (f64, Micros) = (2.0, Micros::from_millis(5));

/// How far the replay of the unchanged cluster is from the observation. Each error is the replayed
/// figure divided by the observed one, less 1. It is `None` if nothing was observed.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct Accuracy {
    /// The error of the messages.
    pub messages: Option<f64>,
    /// The error of the syncs.
    pub syncs: Option<f64>,
    /// The error of the median.
    pub p50: Option<f64>,
    /// The error of the 99th percentile.
    pub p99: Option<f64>,
    /// Whether the errors of the messages and the syncs are small.
    pub has_true_counts: bool,
    /// Whether all errors are small. Otherwise no replay states a latency.
    pub has_true_latency: bool,
    /// The two times between which a few requests would move the median, if those are far apart.
    /// The median of a true replay can then be either.
    pub unsteady_median_us: Option<(Micros, Micros)>,
    /// Whether the times of the requests are known. A history has only their rates.
    pub has_arrivals: bool,
}

fn relative_error(observed: f64, replayed: f64) -> Option<f64> {
    (observed > 0.0).then(|| replayed / observed - 1.0)
}

/// Whether two times differ by at most this factor or this time.
fn is_near(times: Option<(Micros, Micros)>, (factor, slack): (f64, Micros)) -> bool {
    times.is_none_or(|(one, other)| {
        let (short, long) = (one.min(other), one.max(other));
        long <= short + slack || long.0 as f64 <= short.0 as f64 * factor
    })
}

impl Accuracy {
    /// Compares a cluster with the replay of it, which decides what other replays may promise.
    pub(super) fn of(observed: &ObservedCluster, replayed: &ReplayResult) -> Accuracy {
        let overhead = observed.request_overhead;
        let real = &observed.figures;
        let ours = Figures::replayed(&observed.replay, replayed, overhead);

        let counts = [
            (real.messages_per_second, ours.messages_per_second),
            (real.syncs_per_second, ours.syncs_per_second),
        ];
        let edge = BOUNDARY_COUNT_ERROR / observed.totals.seconds;
        let has_true_counts =
            counts.iter().all(|(real, ours)| (real - ours).abs() <= edge.max(COUNT_ERROR * real));

        let (medians, tails) = (real.p50_us.zip(ours.p50_us), real.p99_us.zip(ours.p99_us));
        let range = median_range(&replayed.latencies);
        let range = range.map(|it| (*it.start() + overhead, *it.end() + overhead));
        let nearest =
            real.p50_us.zip(range).map(|(real, (low, high))| (real, real.clamp(low, high)));
        let has_true_latency =
            has_true_counts && is_near(nearest, MEDIAN_ERROR) && is_near(tails, P99_ERROR);

        let of_times =
            |(real, ours): (Micros, Micros)| relative_error(real.0 as f64, ours.0 as f64);
        let [messages, syncs] = counts.map(|(real, ours)| relative_error(real, ours));
        Accuracy {
            messages,
            syncs,
            p50: medians.and_then(of_times),
            p99: tails.and_then(of_times),
            has_true_counts,
            has_true_latency,
            unsteady_median_us: range.filter(|_| has_true_latency && !is_near(range, MEDIAN_ERROR)),
            has_arrivals: observed.has_arrivals,
        }
    }

    /// The figures of a replay of the `observed` cluster, without the times that it cannot promise.
    pub(super) fn promised(
        self,
        observed: &ObservedCluster,
        replay: &Replay,
        replayed: &ReplayResult,
    ) -> Figures {
        let figures = Figures::replayed(replay, replayed, observed.request_overhead);
        if self.has_true_latency {
            figures
        } else {
            Figures { p50_us: None, p99_us: None, ..figures }
        }
    }
}
