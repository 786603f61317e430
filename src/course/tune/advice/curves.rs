//! What each setting does: the messages and their price, measured over a range of its values.

use laconic_raft::Tuning;
use laconic_util::words::{bytes, count, failed_check, time};

use super::candidates::{changed, scale_timers};
use super::descent::Descent;
use crate::judge::{Judge, Measure, Price};

/// A curve is flat if its messages differ by less than this share, and no point has a price.
const FLAT_SHARE: f64 = 0.02;
const LATENCIES: &[Measure] = &[Measure::P50LatencyUs, Measure::P99LatencyUs];

/// A setting that gets a curve.
pub struct Axis {
    /// Its name in a profile.
    pub setting: &'static str,
    /// Its name for people.
    pub title: &'static str,
    /// The figures that are drawn as its price.
    pub prices: &'static [Measure],
    /// A value with its unit.
    pub format: fn(u64) -> String,
    /// The values to try, given the present settings and the round trip in microseconds.
    values: fn(&Tuning, u64) -> Vec<u64>,
    get: fn(&Tuning) -> u64,
    set: fn(&mut Tuning, u64),
}

static AXES: [Axis; 5] = [
    Axis {
        setting: "election_timeout_min_us",
        title: "election timeout",
        prices: &[Measure::FailoverUs],
        format: |us| time(us as f64),
        values: timeouts,
        get: |it| it.election_timeout_min_us,
        set: |it, us| scale_timers(it, us as f64 / it.election_timeout_min_us as f64),
    },
    Axis {
        setting: "linger_us",
        title: "batch wait",
        prices: LATENCIES,
        format: |us| time(us as f64),
        values: |_, _| vec![0, 500, 2_000, 10_000, 50_000],
        get: |it| it.linger_us,
        set: |it, us| it.linger_us = us,
    },
    Axis {
        setting: "batch_most_entries",
        title: "batch size in entries",
        prices: LATENCIES,
        format: count,
        values: |_, _| vec![1, 4, 16, 256],
        get: |it| it.batch_most_entries,
        set: |it, entries| it.batch_most_entries = entries,
    },
    Axis {
        setting: "batch_most_bytes",
        title: "batch size in bytes",
        prices: LATENCIES,
        format: bytes,
        values: |_, _| vec![4_000, 16_000, 60_000],
        get: |it| it.batch_most_bytes,
        set: |it, bytes| it.batch_most_bytes = bytes,
    },
    Axis {
        setting: "pipeline_window",
        title: "pipeline's depth",
        prices: LATENCIES,
        format: count,
        values: |_, _| vec![1, 2, 4, 16, 64],
        get: |it| it.pipeline_window,
        set: |it, batches| it.pipeline_window = batches,
    },
];

/// Timeouts around the present one. Where the round trip is near, they reach from below it to well
/// above it. On a fast network, so short a timeout would mean millions of heartbeats.
fn timeouts(base: &Tuning, round_trip_us: u64) -> Vec<u64> {
    let present = base.election_timeout_min_us;
    let is_near = round_trip_us * 16 > present;
    let least = if is_near { (present / 2).min(round_trip_us / 3) } else { present / 4 };
    let most = (4 * present).max(8 * round_trip_us);

    let doublings = (0..12).map(|power| (present << power) / 32);
    doublings.filter(|us| (least..=most).contains(us)).collect()
}

/// One value of a setting, and what it has shown.
pub struct Point {
    /// The setting's value.
    pub value: u64,
    /// All settings of its runs.
    pub tuning: Tuning,
    /// The messages of the scenario.
    pub messages: f64,
    /// The value of each of [`Axis::prices`].
    pub prices: Vec<Option<f64>>,
    /// What went wrong, if the run failed.
    pub failure: Option<String>,
}

/// The measurements for one setting, while all others stay as they are.
pub struct Curve {
    /// The setting.
    pub axis: &'static Axis,
    /// The points, by rising value.
    pub points: Vec<Point>,
    /// The value in the user's run.
    pub present: u64,
    /// The recommended value. If the advice leaves the setting alone, the best one on this curve.
    pub advised: u64,
}

impl Curve {
    fn measure(
        axis: &'static Axis,
        judge: &Judge,
        recommended: &Tuning,
        round_trip_us: u64,
    ) -> Curve {
        let base = judge.base();
        let present = (axis.get)(base);
        let recommended = (axis.get)(recommended);
        let mut values = (axis.values)(base, round_trip_us);
        values.extend([present, recommended]);
        values.sort_unstable();
        values.dedup();

        let with_value = |value| changed(base, |tuning| (axis.set)(tuning, value));
        let tunings = Vec::from_iter(values.into_iter().filter_map(with_value));
        let once = judge.screening();
        once.prepare(&tunings);

        let advised = with_value(recommended).filter(|_| recommended != present);
        let advised = advised.unwrap_or_else(|| best_alone(axis, judge, &tunings));

        let point = |tuning: Tuning| Point {
            value: (axis.get)(&tuning),
            messages: once.messages(&tuning),
            prices: axis.prices.iter().map(|figure| once.value(&tuning, *figure)).collect(),
            failure: once.runs(&tuning)[0].failed.first().map(|it| failed_check(it).to_owned()),
            tuning,
        };
        let points = tunings.into_iter().map(point).collect();
        Curve { axis, points, present, advised: (axis.get)(&advised) }
    }

    /// Whether the setting makes no difference.
    pub fn is_flat(&self) -> bool {
        let is_worse = |one: &Point, other: &Point| {
            let mut prices = self.axis.prices.iter().enumerate().filter_map(|(place, figure)| {
                Price::of(*figure, other.prices[place]?, one.prices[place]?)
            });
            one.messages > other.messages * (1.0 + FLAT_SHARE)
                || one.failure != other.failure
                || prices.next().is_some()
        };
        let differs = |one| self.points.iter().any(|other| is_worse(one, other));
        self.advised == self.present && !self.points.iter().any(differs)
    }
}

/// The best of `tunings`, which differ only in the setting of `axis`.
fn best_alone(axis: &Axis, judge: &Judge, tunings: &[Tuning]) -> Tuning {
    // A value that barely works is a poor repair, so the lowest price is first.
    let once = judge.screening();
    let mut by_price = tunings.to_vec();
    by_price.sort_by_cached_key(|it| once.value(it, axis.prices[0]).map(|price| price as u64));

    let mut descent = Descent::new(judge);
    descent.repair(&by_price);
    descent.choose(tunings.to_vec());
    descent.best().clone()
}

/// The curve of each setting, for a network with this round trip. The curves mark the values of the
/// `recommended` settings, so that a page does not contradict itself.
pub fn curves(judge: &Judge, recommended: &Tuning, round_trip_us: u64) -> Vec<Curve> {
    AXES.iter()
        .map(|axis| Curve::measure(axis, &judge.quick(), recommended, round_trip_us))
        .collect()
}
