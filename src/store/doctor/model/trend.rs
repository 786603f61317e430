//! Tells steady growth from a step or a burst, and says when a limit will be reached.

use laconic_history::{Period, ResourceKind, Slice};
use laconic_raft::Micros;
use laconic_util::percentile::median;

use super::thresholds::Percent;

/// The windows in which growth is looked for, in seconds before the end, the longest first.
const HORIZONS: [u64; 6] = [6 * 3_600, 3_600, 600, 120, 30, 10];
const SHORTEST_SECONDS: f64 = 6.0;
/// A forecast reaches at most this many times as far as the growth was seen.
const FORECAST_FACTOR: f64 = 1_000.0;
const DISK_FORECAST_FACTOR: f64 = 20.0;
/// Compactions count as stopped after this many of their usual intervals.
const OVERDUE_INTERVALS: u64 = 3;
const MAX_RECENT_INTERVALS: usize = 7;
/// Kubernetes compacts this often.
pub const USUAL_COMPACTION_INTERVAL: Micros = Micros::from_seconds(300);

/// The fill level of a resource at one time.
type Point = (Micros, u64);

/// Steady growth.
#[derive(Clone, Copy, Debug)]
pub struct Growth {
    /// When the growth was seen.
    pub period: Period,
    pub per_second: f64,
    /// The level at the end of the period.
    pub value: u64,
}

impl Growth {
    /// In how many seconds the level reaches `limit`, if that can be told.
    pub fn seconds_until(&self, limit: u64) -> Option<f64> {
        let seconds = limit.checked_sub(self.value)? as f64 / self.per_second;
        (seconds <= FORECAST_FACTOR * self.period.seconds()).then_some(seconds)
    }

    /// In how many seconds a disk reaches `limit`, if that is soon. Other programs may share the
    /// disk, and write in bursts of minutes, such as a download.
    pub fn seconds_until_disk_is_full(&self, limit: u64) -> Option<f64> {
        self.seconds_until(limit)
            .filter(|seconds| *seconds <= DISK_FORECAST_FACTOR * self.period.seconds())
    }
}

fn level_samples(slices: &[Slice], resource_kind: ResourceKind) -> Vec<Point> {
    let point = |slice: &Slice| Some((slice.period.until, slice.levels.get(&resource_kind)?.value));
    slices.iter().filter_map(point).collect()
}

/// The growth of `points`, if it is steady: each third of their time must contribute to it.
fn steady_growth(points: &[Point]) -> Option<Growth> {
    let (&(from, first), &(until, last)) = points.first().zip(points.last())?;
    let period = Period::new(from, until);
    let grown = last.checked_sub(first).filter(|grown| *grown > 0)?;
    let at_third = |third: u64| {
        let time = from + Micros(period.length().0 / 3 * third);
        points[points.partition_point(|(at, _)| *at < time)].1
    };
    let marks = [first, at_third(1), at_third(2), last];
    let is_steady =
        marks.windows(2).all(|pair| pair[1].saturating_sub(pair[0]) >= grown.div_ceil(8));
    let growth = Growth { period, per_second: grown as f64 / period.seconds(), value: last };
    (is_steady && period.seconds() >= SHORTEST_SECONDS).then_some(growth)
}

fn longest_steady(points: &[Point]) -> Option<Growth> {
    let (end, _) = *points.last()?;
    HORIZONS.into_iter().find_map(|seconds| {
        let from = end.since(Micros::from_seconds(seconds));
        steady_growth(&points[points.partition_point(|(at, _)| *at < from)..])
    })
}

/// How `resource_kind` has grown up to the end of `slices`, if steadily.
pub fn growth(slices: &[Slice], resource_kind: ResourceKind) -> Option<Growth> {
    longest_steady(&level_samples(slices, resource_kind))
}

/// When the history was compacted: the index of each slice that has fewer revisions than the one
/// before.
pub fn compactions(slices: &[Slice]) -> Vec<usize> {
    let history = |slice: &Slice| slice.levels.get(&ResourceKind::History).map(|level| level.value);
    (1..slices.len()).filter(|at| history(&slices[*at]) < history(&slices[at - 1])).collect()
}

/// The median time between the last of these `compactions`. An operator's compaction by hand must
/// not hide that the regular ones have stopped.
fn usual_interval(slices: &[Slice], compactions: &[usize]) -> Option<Micros> {
    let length = |pair: &[usize]| slices[pair[1]].period.until.since(slices[pair[0]].period.until);
    median(compactions.windows(2).rev().take(MAX_RECENT_INTERVALS).map(length))
}

/// The interval of regular compactions and the time since the last, if they are overdue.
pub fn stopped_compaction(slices: &[Slice]) -> Option<(Micros, Micros)> {
    let compactions = compactions(slices);
    let interval = usual_interval(slices, &compactions)?;
    let pause = slices.last()?.period.until.since(slices[*compactions.last()?].period.until);
    (pause.0 > OVERDUE_INTERVALS * interval.0).then_some((interval, pause))
}

/// The period at the end of `slices` in which the peak usage of `resource_kind` was always at least
/// this `share` of its limit.
pub fn time_above(slices: &[Slice], resource_kind: ResourceKind, share: Percent) -> Option<Period> {
    let is_high = |slice: &&Slice| {
        slice.levels.get(&resource_kind).is_some_and(|it| share.is_reached(it.peak, it.limit))
    };
    slices.iter().rev().take_while(is_high).map(|slice| slice.period).reduce(Period::joined)
}

/// How the quota or the disk fills up in the long run. What each compaction frees does not count,
/// unless `limit` is reached before the next one.
pub fn lasting_growth(slices: &[Slice], resource_kind: ResourceKind, limit: u64) -> Option<Growth> {
    let compactions = compactions(slices);
    let Some(&last) = compactions.last() else { return growth(slices, resource_kind) };
    let time_of = |place: usize| slices[place].period.until;
    let interval = usual_interval(slices, &compactions).unwrap_or(USUAL_COMPACTION_INTERVAL);
    let has_stopped =
        time_of(slices.len() - 1).since(time_of(last)) > Micros(OVERDUE_INTERVALS * interval.0);
    let is_too_fast =
        |growth: &Growth| growth.seconds_until(limit).is_some_and(|it| it < interval.as_seconds());
    let recent = growth(&slices[last..], resource_kind).filter(|it| has_stopped || is_too_fast(it));
    recent.or_else(|| {
        // The space is freed a moment after the compaction.
        let troughs = compactions.windows(2).filter_map(|pair| {
            level_samples(&slices[pair[0]..pair[1]], resource_kind)
                .into_iter()
                .min_by_key(|(_, value)| *value)
        });
        longest_steady(&Vec::from_iter(troughs)).filter(|_| !has_stopped)
    })
}
