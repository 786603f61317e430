//! Compares the replay of the unchanged cluster with the observation. Each prediction allows for
//! their difference.

use laconic_history::counts::part;
use laconic_mvcc::measure::Purpose;
use laconic_raft::Micros;
use laconic_store_sim::{Replay, ReplayResult};
use laconic_util::percentile::of_sorted;
use serde::Serialize;

use super::clients::Sample;
use super::figures::{Figures, median_range};
use super::observed::ObservedCluster;
use crate::price::SlowestRequests;

/// TCP's initial window (RFC 6928), which doubles with each round trip.
const FIRST_WINDOW_BYTES: f64 = 14_600.0;
/// A steady stream of large values keeps the window open, so they wait for at most this many round
/// trips.
const MAX_WINDOW_TRIPS: f64 = 4.0;
/// A replay counts as accurate if its numbers of messages and fsyncs are within this share of the
/// observed ones.
const COUNT_ERROR: f64 = 0.1;
/// The edges of a period can add or hide this many messages or syncs.
const BOUNDARY_COUNT_ERROR: f64 = 12.0;
/// A replay's latency counts as accurate if its median is within this factor or this time of the
/// observed one. The next constant is the same for the p99.
const MEDIAN_ERROR: (f64, Micros) = (1.25, Micros::from_millis(1));
const P99_ERROR: (f64, Micros) = (1.5, Micros::from_millis(3));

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
    /// Whether the errors of the median and the p99 are small.
    pub has_true_latency: bool,
    /// The measured reason for a large error; `None` if there is no such error, or if its reason is
    /// unknown.
    pub reason: Option<&'static str>,
    /// The time that a usual request took beyond its replay. It is negative if the replay is
    /// slower.
    pub usual_extra_us: i64,
    /// The same at the 99th percentile.
    pub p99_extra_us: i64,
    /// The wait for TCP's window that the observed times include.
    #[serde(skip)]
    window_wait_us: f64,
    /// By how much the machine's noise may lengthen a p99, if the replay's own slow requests hide
    /// that noise.
    #[serde(skip)]
    hidden_noise: Micros,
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

/// How long the slowest requests of `replay` wait for TCP's window, which the simulator lacks.
///
/// A window is small after a pause, and whenever BBR measures the round trip. The estimate is the
/// time in which a new window lets a burst or a large value through.
fn window_wait_us(replay: &Replay) -> f64 {
    let own =
        replay.links.iter().filter(|((one, other), _)| [*one, *other].contains(&replay.leader));
    let round_trip = own.map(|(_, link)| link.round_trips.median()).max().unwrap_or_default();
    let trips = (1.0 + replay.load.bytes_at_once() as f64 / FIRST_WINDOW_BYTES).log2();
    trips.min(MAX_WINDOW_TRIPS) * round_trip.0 as f64
}

/// By how much the `real` times exceed `ours` at this percentile, in microseconds.
pub fn extra_us(real: &[Micros], ours: &[Micros], share: f64) -> i64 {
    let times = of_sorted(real, share).zip(of_sorted(ours, share));
    times.map_or(0, |(real, ours)| real.0 as i64 - ours.0 as i64)
}

fn plus(time: Micros, extra_us: i64) -> Micros {
    Micros(time.0.saturating_add_signed(extra_us))
}

/// A measurement that explains why the replay of `observed` is off.
fn reason(observed: &ObservedCluster, accuracy: &Accuracy) -> Option<&'static str> {
    let ObservedCluster { totals, replay, .. } = observed;
    let messages = totals.sent.iter().map(|row| row.messages).sum();
    let is_notable =
        |count| !accuracy.has_true_counts && part(count, messages) >= COUNT_ERROR / 2.0;
    let real_rate = (totals.tally.commits + totals.tally.reads) as f64 / totals.seconds;
    let rate = replay.load.requests().count() as f64 / replay.load.span.as_seconds();
    let slowest = SlowestRequests::of(totals).filter(|_| accuracy.p99_extra_us > 0);

    let reasons = [
        (totals.lacks_voter, "a voter was not observed"),
        (is_notable(totals.messages(&[Purpose::Election])), "the cluster held elections"),
        (
            (rate - real_rate).abs() > COUNT_ERROR * real_rate,
            "it has only the last requests, and their rate differs from that of the whole period",
        ),
        (
            is_notable(totals.spent.spare_messages),
            "late answers made the leader ask spare followers",
        ),
        (
            !accuracy.has_true_latency && slowest.is_some_and(|it| it.share_outside_node() >= 0.25),
            "the slowest requests spent at least a quarter of their time on work that it lacks, \
             such as reading keys or waiting for a CPU",
        ),
    ];
    let is_off = !accuracy.has_true_counts || !accuracy.has_true_latency;
    reasons.into_iter().find_map(|(applies, reason)| (is_off && applies).then_some(reason))
}

impl Accuracy {
    /// Compares a cluster with the replay of it.
    pub(super) fn of(observed: &ObservedCluster, replayed: &ReplayResult) -> Accuracy {
        let real = Figures::observed(observed);
        let ours = Figures::replayed(&observed.replay, replayed);

        let counts = [
            (real.messages_per_second, ours.messages_per_second),
            (real.syncs_per_second, ours.syncs_per_second),
        ];
        let edge = BOUNDARY_COUNT_ERROR / observed.totals.seconds;
        let has_true_counts =
            counts.iter().all(|(real, ours)| (real - ours).abs() <= edge.max(COUNT_ERROR * real));

        // One percentile can lie between two kinds of requests, so take the middle of several.
        let extra = |share| extra_us(&observed.latencies, &replayed.latencies, share);
        let mut extras = [0.3, 0.4, 0.5, 0.6, 0.7].map(extra);
        extras.sort_unstable();

        let (medians, tails) = (real.p50_us.zip(ours.p50_us), real.p99_us.zip(ours.p99_us));
        let range = median_range(&replayed.latencies).map(|it| it.into_inner());
        let nearest =
            real.p50_us.zip(range).map(|(real, (low, high))| (real, real.clamp(low, high)));

        let of_times =
            |(real, ours): (Micros, Micros)| relative_error(real.0 as f64, ours.0 as f64);
        let [messages, syncs] = counts.map(|(real, ours)| relative_error(real, ours));
        let hides_noise = !is_near(tails, P99_ERROR) && extra(0.99) < 0;
        let real_times = real.p50_us.zip(real.p99_us).filter(|_| hides_noise);
        let accuracy = Accuracy {
            messages,
            syncs,
            p50: medians.and_then(of_times),
            p99: tails.and_then(of_times),
            has_true_counts,
            has_true_latency: is_near(nearest, MEDIAN_ERROR) && is_near(tails, P99_ERROR),
            reason: None,
            usual_extra_us: extras[2],
            p99_extra_us: extra(0.99),
            window_wait_us: window_wait_us(&observed.replay),
            hidden_noise: real_times.map_or(Micros(0), |(median, tail)| tail.since(median)),
            unsteady_median_us: range
                .map(|(low, high)| (plus(low, extras[2]), plus(high, extras[2])))
                .filter(|range| !is_near(Some(*range), MEDIAN_ERROR)),
            has_arrivals: observed.sample != Sample::Rates,
        };
        Accuracy { reason: reason(observed, &accuracy), ..accuracy }
    }

    /// The figures of a replay, with the time that the replay of the unchanged cluster lacked.
    ///
    /// The range of a median allows for chance. That of a p99 reaches from a machine that is as
    /// quiet as the replay, to one that is as noisy as the observed one and waits twice as long for
    /// TCP's window.
    pub(super) fn predicted(&self, replay: &Replay, replayed: &ReplayResult) -> Figures {
        let figures = Figures::replayed(replay, replayed);
        let Some(((median, tail), range)) =
            figures.p50_us.zip(figures.p99_us).zip(median_range(&replayed.latencies))
        else {
            return figures;
        };

        let usual = |time| plus(time, self.usual_extra_us);
        let noisy = plus(tail, self.p99_extra_us).max(usual(median));

        let window_us = window_wait_us(replay) - self.window_wait_us;
        let least = noisy.min(usual(tail));
        let with_window = |factor: f64| plus(noisy, (factor * window_us) as i64).max(least);

        let tails = [usual(tail), noisy, with_window(2.0), usual(median) + self.hidden_noise];
        let most = tails.into_iter().fold(least, Micros::max);
        Figures {
            p50_us: Some(usual(median)),
            p99_us: Some(with_window(1.0)),
            p50_range_us: Some([*range.start(), *range.end()].map(usual)),
            p99_range_us: Some([least, most]),
            ..figures
        }
    }
}
