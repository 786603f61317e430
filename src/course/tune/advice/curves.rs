//! What a setting does over a range of its values: the frontier, and a curve for each setting.

use laconic_advice::{Curve, Evaluator, Frontier, Measure, Point, Price};
use laconic_budget::{Chart, adjust, curve_chart};
use laconic_raft::Tuning;
use laconic_util::words::{capital, counted, setting_value};
use serde_json::Value;

use super::candidates::{LATENCIES, changed, set_election_timeout};
use super::choice::Advice;
use super::words::change_in_words;
use crate::judge::Judge;

/// A curve is flat if its messages differ by less than this share, and no point has a price.
const FLAT_SHARE: f64 = 0.05;
/// The frontier's points have at most this many seeds. Only its marks have all.
const FRONTIER_SEEDS: usize = 5;
const HEARTBEAT: &str = "heartbeat_interval_us";
const ELECTION_TIMEOUT: &str = "election_timeout_min_us";
const LINGER: &str = "linger_us";

/// A setting that gets a curve.
struct Axis {
    /// Its name in a profile.
    setting: &'static str,
    /// Its name for people.
    title: &'static str,
    /// The figures that are drawn as its price, if the scenario has them.
    prices: &'static [Measure],
    /// The values to try, given the present one and the round trip in microseconds.
    values: fn(u64, u64) -> Vec<u64>,
}

const TIMEOUTS: Axis = Axis {
    setting: ELECTION_TIMEOUT,
    title: "election timeout",
    prices: &Measure::FAILOVERS,
    values: timeouts,
};
const WAITS: Axis = Axis {
    setting: LINGER,
    title: "batch wait",
    prices: LATENCIES,
    values: |_, _| vec![0, 500, 2_000, 10_000, 50_000],
};
const AXES: [Axis; 6] = [
    Axis {
        setting: HEARTBEAT,
        title: "heartbeat interval",
        prices: &Measure::FAILOVERS,
        values: |present, _| [1, 2, 8, 16].map(|quarters| present * quarters / 4).into(),
    },
    TIMEOUTS,
    WAITS,
    Axis {
        setting: "batch_most_entries",
        title: "batch size in entries",
        prices: LATENCIES,
        values: |_, _| vec![1, 4, 16, 256],
    },
    Axis {
        setting: "batch_most_bytes",
        title: "batch size in bytes",
        prices: LATENCIES,
        values: |_, _| vec![4_000, 16_000, 60_000],
    },
    Axis {
        setting: "pipeline_window",
        title: "pipeline's depth",
        prices: LATENCIES,
        values: |_, _| vec![1, 2, 4, 16, 64],
    },
];

/// Timeouts around the `present` one. Where the round trip is near, they reach from below it to
/// well above it. On a fast network, so short a timeout would mean millions of heartbeats.
fn timeouts(present: u64, round_trip_us: u64) -> Vec<u64> {
    let is_near = round_trip_us * 16 > present;
    let least = if is_near { (present / 2).min(round_trip_us / 3) } else { present / 4 };
    let most = (4 * present).max(8 * round_trip_us);

    let doublings = (0..12).map(|power| (present << power) / 32);
    doublings.filter(|us| (least..=most).contains(us)).collect()
}

impl Axis {
    fn get(&self, tuning: &Tuning) -> u64 {
        serde_json::json!(tuning)[self.setting].as_u64().unwrap_or_default()
    }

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

    /// The settings of its curve through `centre`. They include the `marked` values.
    fn settings(&self, centre: &Tuning, marked: &[u64], round_trip_us: u64) -> Vec<Tuning> {
        let mut values = (self.values)(self.get(centre), round_trip_us);
        // A value next to a marked one would only crowd the axis.
        values.retain(|value| marked.iter().all(|other| value.abs_diff(*other) * 5 > *other));
        values.extend(marked);
        values.sort_unstable();
        values.dedup();
        values.into_iter().filter_map(|value| self.set(centre, value)).collect()
    }

    fn curve(&self, judge: &Judge, points: Vec<Point>) -> Curve {
        let prices = self.prices.iter().copied().filter(|figure| judge.has(*figure)).collect();
        Curve { setting: self.setting.to_owned(), title: self.title.to_owned(), prices, points }
    }
}

/// The figures that a point of a frontier has. The first is the cost.
pub fn shown_figures(judge: &Judge) -> Vec<Measure> {
    let has_commits = judge.value(judge.base(), Measure::MessagesPerCommit).is_some();
    let cost = if has_commits { Measure::MessagesPerCommit } else { Measure::MessagesPerSecond };
    let mut figures = [&[cost, Measure::Messages], LATENCIES, &Measure::FAILOVERS].concat();
    figures.retain(|figure| judge.has(*figure));
    figures
}

/// The trade-off around the settings of `advice`, for a network with this round trip.
pub fn frontier(judge: &Judge, advice: &Advice, round_trip_us: u64) -> Frontier {
    let centre = advice.settings().unwrap_or(judge.base());
    let figures = shown_figures(judge);
    let mark = judge.point(centre, &figures);

    let few = judge.at_most(FRONTIER_SEEDS);
    let curve = |axis: &Axis| {
        let settings = axis.settings(centre, &[axis.get(centre)], round_trip_us);
        few.prepare(&settings);
        let point = |it: &Tuning| if it == centre { mark.clone() } else { few.point(it, &figures) };
        axis.curve(judge, settings.iter().map(point).collect())
    };
    let title = "heartbeat interval".to_owned();
    let heartbeats = Curve { setting: HEARTBEAT.to_owned(), title, ..curve(&TIMEOUTS) };
    let has_requests = mark.figure(Measure::P50LatencyUs).is_some();
    let waits = has_requests.then(|| curve(&WAITS));

    let minimum = judge.minimum_share(centre).zip(mark.figure(figures[0]));
    let premise =
        if advice.recommended.is_some() { "at the recommended timers" } else { "at these timers" };
    Frontier {
        cost: figures[0],
        prices: vec![Measure::P50LatencyUs, Measure::SilentFailoverUs],
        present: Some(judge.point(judge.base(), &figures)),
        recommended: advice.settings().map(|_| mark.clone()),
        is_searched: advice.searched,
        changes: main_changes(advice),
        minimum: minimum.map(|(share, cost)| (share * cost, premise)),
        curves: waits.into_iter().chain([heartbeats]).collect(),
    }
}

/// The recommended changes that fit into a legend. Those of the frontier's settings come first.
fn main_changes(advice: &Advice) -> Vec<String> {
    const MAX_LISTED: usize = 4;
    let mut changes = Vec::from_iter(advice.recommended.iter().flat_map(|choice| &choice.changes));
    let main = [HEARTBEAT, LINGER, "fan_out", "reads", ELECTION_TIMEOUT, "batch_most_entries"];
    changes
        .sort_by_key(|it| main.iter().position(|name| *name == it.setting).unwrap_or(main.len()));

    let mut words = Vec::from_iter(changes.iter().take(MAX_LISTED).map(|it| change_in_words(it)));
    let others = (changes.len() - words.len()) as u64;
    words.extend((others > 0).then(|| counted(others, "more setting", "more settings")));
    words
}

/// Whether the setting of `curve` makes no difference.
fn is_flat(curve: &Curve) -> bool {
    let is_worse = |one: &Point, other: &Point| {
        let has_price = |figure: &Measure| match (other.figure(*figure), one.figure(*figure)) {
            (Some(before), Some(after)) => Price::of(*figure, before, after).is_some(),
            (before, after) => before != after,
        };
        let [more, fewer] = [one, other].map(|it| it.figure(Measure::Messages).unwrap_or(0.0));
        more > fewer * (1.0 + FLAT_SHARE)
            || one.failure != other.failure
            || curve.prices.iter().any(has_price)
    };
    !curve.points.iter().any(|one| curve.points.iter().any(|other| is_worse(one, other)))
}

/// A chart for each setting around the `recommended` ones, on the first seed of `judge`. Also
/// returns the titles of the settings that make no difference, and get no chart.
pub fn setting_charts(
    judge: &Judge,
    recommended: &Tuning,
    round_trip_us: u64,
) -> (Vec<Chart>, Vec<&'static str>) {
    let once = judge.screening();
    let (mut charts, mut flat) = (Vec::new(), Vec::new());
    for axis in &AXES {
        let marked = [judge.base(), recommended].map(|tuning| axis.get(tuning));
        let settings = axis.settings(recommended, &marked, round_trip_us);
        once.prepare(&settings);
        let figures = [&[Measure::Messages], axis.prices].concat();
        let curve = axis.curve(judge, settings.iter().map(|it| once.point(it, &figures)).collect());
        if is_flat(&curve) {
            flat.push(axis.title);
            continue;
        }

        let [present, advised] = marked.map(Value::from);
        let [from, to] = [&present, &advised].map(|value| setting_value(axis.setting, value));
        let works = curve.points.iter().any(|point| point.failure.is_none());
        let advice = match (works, present == advised) {
            (false, _) => "every value fails".to_owned(),
            (true, true) => format!("keep {from}"),
            (true, false) => format!("{from} → {to}"),
        };
        let marked = [Some(&present), works.then_some(&advised)];
        let title = format!("{}: {advice}", capital(axis.title));
        charts.push(curve_chart(axis.setting, &title, &curve, Measure::Messages, marked));
    }
    (charts, flat)
}

#[test]
fn each_curve_can_show_the_value_of_any_profile_among_the_settings_of_any_other() {
    let mut profiles = Vec::from_iter(super::candidates::built_in().map(|(_, tuning)| tuning));
    let patient = |it: &mut Tuning| it.resend_timeout_us = it.heartbeat_interval_us / 2;
    profiles.extend(Vec::from_iter(profiles.iter().filter_map(|it| changed(it, patient))));

    for axis in &AXES {
        for value in profiles.iter().map(|it| axis.get(it)) {
            for advised in &profiles {
                let shown = axis.set(advised, value).map(|it| axis.get(&it));
                assert_eq!(shown, Some(value), "{} in {advised:?}", axis.setting);
            }
        }
    }
}
