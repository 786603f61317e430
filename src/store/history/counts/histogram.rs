//! A histogram of durations.

use std::collections::BTreeMap;

use laconic_raft::Micros;
use laconic_util::percentile;
use serde::{Deserialize, Serialize};

/// `time`, rounded up by at most an eighth.
fn bucket(time: u64) -> u64 {
    time.next_multiple_of(1 << time.max(8).ilog2().saturating_sub(3))
}

/// The number of durations in each bucket, by the bucket's upper end in microseconds. A bucket is
/// at most an eighth as wide as that.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Histogram(BTreeMap<u64, u64>);

impl FromIterator<(u64, u64)> for Histogram {
    fn from_iter<T: IntoIterator<Item = (u64, u64)>>(buckets: T) -> Histogram {
        Histogram(buckets.into_iter().collect())
    }
}

impl Histogram {
    /// Counts one duration.
    pub fn add(&mut self, took: Micros) {
        *self.0.entry(bucket(took.0)).or_default() += 1;
    }

    /// Adds the durations of `other`.
    pub fn merge(&mut self, other: &Histogram) {
        for (end, count) in &other.0 {
            let own = self.0.entry(*end).or_default();
            *own = own.saturating_add(*count);
        }
    }

    /// Subtracts the counts of `before`, an earlier copy of this histogram.
    pub fn subtract(&mut self, before: &Histogram) {
        self.0.retain(|end, count| {
            *count = count.saturating_sub(before.0.get(end).copied().unwrap_or(0));
            *count > 0
        });
    }

    /// How many durations the histogram has counted.
    pub fn count(&self) -> u64 {
        self.0.values().copied().fold(0, u64::saturating_add)
    }

    /// How many durations were certainly longer than `time`.
    pub fn count_longer_than(&self, time: Micros) -> u64 {
        self.0.range(bucket(time.0) + 1..).map(|(_, count)| count).sum()
    }

    /// Whether the histogram has counted nothing.
    pub fn is_empty(&self) -> bool {
        self.count() == 0
    }

    /// The upper end of the bucket that contains the quantile `share`, from 0 to 1.
    pub fn quantile_bound(&self, share: f64) -> Option<Micros> {
        let buckets = self.0.iter().map(|(end, count)| (Micros(*end), *count as f64));
        Some(percentile::of_histogram(buckets, share)?.bucket)
    }

    /// The quantile `share`, as the middle of its bucket.
    pub fn quantile(&self, share: f64) -> Option<Micros> {
        let Micros(end) = self.quantile_bound(share)?;
        let width = 1 << (end.saturating_sub(1).max(8).ilog2() - 3);
        Some(Micros(end - width / 2))
    }
}

#[test]
fn a_quantile_is_within_a_sixteenth_and_ignores_what_came_before() {
    let mut times = Histogram::default();
    times.add(Micros::from_seconds(9));
    let before = times.clone();
    (1..=100).for_each(|millis| times.add(Micros::from_millis(millis)));
    times.subtract(&before);

    for (share, exact_us) in [(0.0, 1_000), (0.5, 50_000), (1.0, 100_000)] {
        let found = times.quantile(share).unwrap();
        assert!(found.0.abs_diff(exact_us) <= exact_us / 16, "{found} at {share}");
    }
    assert_eq!(Histogram::default().quantile(0.5), None);
}
