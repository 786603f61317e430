//! What each setting does: the messages and their price, measured over a range of its values.

use laconic_budget::adjust;
use laconic_raft::Tuning;
use laconic_util::words::{bytes, count, failed_check};

use super::candidates::{changed, set_election_timeout};
use crate::judge::{Harm, Judge, Measure, Price, Sample, short_time};

/// A curve is flat if its messages differ by less than this share, and no point has a price.
const FLAT_SHARE: f64 = 0.05;
const ELECTION_TIMEOUT: &str = "election_timeout_min_us";
const LATENCIES: &[Measure] = &[Measure::P50LatencyUs, Measure::P99LatencyUs];
const FAILOVERS: &[Measure] = &Measure::FAILOVERS;

/// A setting that gets a curve.
pub struct Axis {
    /// Its name in a profile.
    pub setting: &'static str,
    /// Its name for people.
    pub title: &'static str,
    /// The figures that are drawn as its price.
    prices: &'static [Measure],
    /// A value with its unit.
    pub format: fn(u64) -> String,
    /// The values to try, given the present settings and the round trip in microseconds.
    values: fn(&Tuning, u64) -> Vec<u64>,
    get: fn(&Tuning) -> u64,
}

impl Axis {
    /// `tuning` with this `value`, and with the timers that depend on it moved as `--set` does.
    fn set(&self, tuning: &Tuning, value: u64) -> Option<Tuning> {
        let mut start = tuning.clone();
        // A longer timeout saves messages only by the longer heartbeat interval that it allows.
        if self.setting == ELECTION_TIMEOUT {
            set_election_timeout(&mut start, value);
            start = changed(&start, |_| ()).unwrap_or(start);
        }
        Some(adjust(&start, &[(self.setting.into(), value.into())]).ok()?.tuning)
    }
}

static AXES: [Axis; 6] = [
    Axis {
        setting: "heartbeat_interval_us",
        title: "heartbeat interval",
        prices: FAILOVERS,
        format: |us| short_time(us as f64),
        values: |it, _| {
            [1, 2, 8, 16].map(|quarters| it.heartbeat_interval_us * quarters / 4).into()
        },
        get: |it| it.heartbeat_interval_us,
    },
    Axis {
        setting: ELECTION_TIMEOUT,
        title: "election timeout",
        prices: FAILOVERS,
        format: |us| short_time(us as f64),
        values: timeouts,
        get: |it| it.election_timeout_min_us,
    },
    Axis {
        setting: "linger_us",
        title: "batch wait",
        prices: LATENCIES,
        format: |us| short_time(us as f64),
        values: |_, _| vec![0, 500, 2_000, 10_000, 50_000],
        get: |it| it.linger_us,
    },
    Axis {
        setting: "batch_most_entries",
        title: "batch size in entries",
        prices: LATENCIES,
        format: count,
        values: |_, _| vec![1, 4, 16, 256],
        get: |it| it.batch_most_entries,
    },
    Axis {
        setting: "batch_most_bytes",
        title: "batch size in bytes",
        prices: LATENCIES,
        format: bytes,
        values: |_, _| vec![4_000, 16_000, 60_000],
        get: |it| it.batch_most_bytes,
    },
    Axis {
        setting: "pipeline_window",
        title: "pipeline's depth",
        prices: LATENCIES,
        format: count,
        values: |_, _| vec![1, 2, 4, 16, 64],
        get: |it| it.pipeline_window,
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
    /// The value of each of [`Curve::prices`].
    pub prices: Vec<Option<f64>>,
    /// What went wrong, if the run failed.
    pub failure: Option<String>,
}

/// The measurements for one setting, while all others have their recommended values.
pub struct Curve {
    /// The setting.
    pub axis: &'static Axis,
    /// The figures that are drawn as its price.
    pub prices: Vec<Measure>,
    /// The points, by rising value.
    pub points: Vec<Point>,
    /// The value in the user's run.
    pub present: u64,
    /// The recommended value.
    pub advised: u64,
}

impl Curve {
    fn measure(
        axis: &'static Axis,
        judge: &Judge,
        recommended: &Tuning,
        round_trip_us: u64,
    ) -> Curve {
        let [present, advised] = [judge.base(), recommended].map(axis.get);
        let mut values = (axis.values)(recommended, round_trip_us);
        // A value next to one of these two would only crowd the axis.
        let is_near = |value: u64, other: u64| value.abs_diff(other) * 5 <= other;
        values.retain(|value| !is_near(*value, present) && !is_near(*value, advised));
        values.extend([present, advised]);
        values.sort_unstable();
        values.dedup();

        let with_value = |value| axis.set(recommended, value);
        let tunings = Vec::from_iter(values.into_iter().filter_map(with_value));
        judge.prepare(&tunings);

        let mut prices = axis.prices.to_vec();
        if axis.prices == LATENCIES && judge.has(Measure::AnswersPerSecond) {
            prices.push(Measure::AnswersPerSecond);
        }
        let point = |tuning: Tuning| Point {
            value: (axis.get)(&tuning),
            messages: judge.messages(&tuning),
            prices: prices.iter().map(|figure| judge.value(&tuning, *figure)).collect(),
            failure: failure(&judge.runs(&tuning)[0]),
            tuning,
        };
        let points = tunings.into_iter().map(point).collect();
        Curve { axis, prices, points, present, advised }
    }

    /// Whether the setting makes no difference.
    pub fn is_flat(&self) -> bool {
        let is_worse = |one: &Point, other: &Point| {
            let mut prices = self.prices.iter().enumerate().filter_map(|(place, figure)| {
                Price::of(*figure, other.prices[place]?, one.prices[place]?)
            });
            one.messages > other.messages * (1.0 + FLAT_SHARE)
                || one.failure != other.failure
                || one.prices.contains(&None) != other.prices.contains(&None)
                || prices.next().is_some()
        };
        let differs = |one| self.points.iter().any(|other| is_worse(one, other));
        !self.points.iter().any(differs)
    }
}

/// What went wrong in `run`. Without one of its faults, a run would seem better than it is.
fn failure(run: &Sample) -> Option<String> {
    let check = run.failed.first().map(|check| failed_check(check).to_owned());
    check.or_else(|| (run.lost_faults > 0).then(|| Harm::LostFault.to_string()))
}

/// The curve of each setting around the `recommended` settings, on the first seed of `judge`, for a
/// network with this round trip.
pub fn curves(judge: &Judge, recommended: &Tuning, round_trip_us: u64) -> Vec<Curve> {
    let once = judge.screening();
    AXES.iter().map(|axis| Curve::measure(axis, &once, recommended, round_trip_us)).collect()
}

#[test]
fn each_curve_can_show_the_value_of_any_profile_among_the_settings_of_any_other() {
    let mut profiles = Vec::from_iter(super::candidates::built_in().map(|(_, tuning)| tuning));
    let patient = |it: &mut Tuning| it.resend_timeout_us = it.heartbeat_interval_us / 2;
    profiles.extend(Vec::from_iter(profiles.iter().filter_map(|it| changed(it, patient))));

    for axis in &AXES {
        for value in profiles.iter().map(axis.get) {
            for advised in &profiles {
                let shown = axis.set(advised, value).as_ref().map(axis.get);
                assert_eq!(shown, Some(value), "{} in {advised:?}", axis.setting);
            }
        }
    }
}
