//! Finds the stalls in etcd's histograms, whose buckets are too wide to give their lengths alone.

use std::collections::BTreeMap;

use laconic_raft::Micros;

use crate::etcd::{LifetimeMetrics, Silence, SilenceKind};
use crate::figures::Work;
use crate::period::Period;

/// The first and the last bound of etcd's histograms of syncs and commits.
const FIRST_BOUND_US: u64 = 1_000;
const LAST_BOUND_US: u64 = 8_192_000;
/// The shortest sync that counts as a stall. Shorter ones are harmless with any usual election
/// timeout.
const MIN_STALL_US: u64 = 16_000;

/// For each bucket of long `jobs`: their count, their least length, and about their greatest.
fn stalls(jobs: &Work, counts_above: &BTreeMap<u64, u64>) -> Vec<(u64, Micros, Micros)> {
    let least_us = |(above, count): (&u64, &u64)| above.saturating_mul(*count);
    let least_us = counts_above.iter().map(least_us).fold(0, u64::saturating_add);
    let surplus_us = jobs.time_us.saturating_sub(least_us);

    // Each histogram bucket is as wide as its lower bound. The first bucket is not listed, so
    // derive its count. The last bucket has no upper bound, so it gets all the time that the others
    // cannot hold.
    let in_first =
        jobs.count.saturating_sub(counts_above.values().copied().fold(0, u64::saturating_add));
    let closed = counts_above.range(..LAST_BOUND_US).map(|(above, it)| above.saturating_mul(*it));
    let closed_us = closed.fold(in_first.saturating_mul(FIRST_BOUND_US), u64::saturating_add);

    let in_last = counts_above.get(&LAST_BOUND_US).copied().unwrap_or(0);
    let overflow_us = surplus_us.saturating_sub(closed_us).checked_div(in_last).unwrap_or(0);
    let last_width_us = LAST_BOUND_US.max(overflow_us.saturating_mul(2));
    let width_us = |above: u64| if above < LAST_BOUND_US { above } else { last_width_us };
    let room_us = closed_us.saturating_add(last_width_us.saturating_mul(in_last));

    let of_bucket = |(&above, &count): (&u64, &u64)| {
        // The sum of all jobs shows how far those of one bucket are above its lower bound: by at
        // most the whole surplus, and by at least what the other buckets have no room for.
        let own_room_us = width_us(above).saturating_mul(count);
        let most_us = surplus_us.min(own_room_us);
        let least_us = surplus_us.saturating_sub(room_us.saturating_sub(own_room_us)).min(most_us);
        let mean_us = least_us.midpoint(most_us) / count.max(1);
        // The longest job is assumed to exceed the bound by 1.5 times the mean excess of the
        // bucket's jobs.
        let width = (mean_us.saturating_mul(3) / 2).min(most_us).min(width_us(above));
        (count, Micros(above), Micros(above.saturating_add(width)))
    };
    counts_above.range(MIN_STALL_US..).map(of_bucket).collect()
}

impl LifetimeMetrics {
    /// The time that the metrics cover.
    pub const fn period(&self) -> Period {
        Period::new(self.from, self.from).widened(Micros(0), self.length)
    }

    /// The long syncs and commits of the member with this `rank`.
    pub fn silences(&self, rank: u8) -> Vec<Silence> {
        let mut all = Vec::new();
        for (kind, jobs, counts_above) in [
            (SilenceKind::Sync, &self.syncs, &self.syncs_above),
            (SilenceKind::Commit, &self.commits, &self.commits_above),
        ] {
            for (count, above, up_to) in stalls(jobs, counts_above) {
                all.push(Silence { rank, kind, period: self.period(), count, above, up_to });
            }
        }
        all
    }

    /// The middle of the bucket with the median sync. A few stalls would distort the mean.
    pub fn usual_sync(&self) -> Micros {
        let mut slower = 0_u64;
        for (above, count) in self.syncs_above.iter().rev() {
            slower = slower.saturating_add(*count);
            if slower > self.syncs.count / 2 {
                return Micros((above.saturating_mul(3) / 2).min(self.syncs.mean_us()));
            }
        }
        Micros(self.syncs.mean_us().min(FIRST_BOUND_US))
    }
}

#[test]
fn the_sum_of_a_histogram_narrows_its_buckets() {
    let longest_ms = |fast: u64, above_ms: u64, each_ms: u64| {
        let jobs = Work { count: fast + 10, time_us: fast * 500 + each_ms * 10_000, longest_us: 0 };
        stalls(&jobs, &BTreeMap::from([(above_ms * 1_000, 10)]))[0].2.0 / 1_000
    };
    assert_eq!(longest_ms(100, 2_048, 2_200), 2_276);
    assert_eq!(longest_ms(100, 8_192, 20_000), 25_904);
    // Among very many fast syncs, the sum says nothing.
    assert_eq!(longest_ms(10_000_000, 2_048, 2_200), 3_584);
}

#[test]
fn the_last_bucket_gets_only_the_time_that_the_fast_syncs_cannot_hold() {
    let longest_seconds = |fast: u64, slow_us: u64| {
        let jobs = Work { count: fast + 1, time_us: fast * 3_000 + slow_us, ..Work::default() };
        stalls(&jobs, &BTreeMap::from([(2_000, fast), (LAST_BOUND_US, 1)]))[0].2.as_seconds()
    };
    assert!((9.0..=16.4).contains(&longest_seconds(3_000_000, 9_000_000)));
    assert!((39.0..=41.0).contains(&longest_seconds(100, 40_000_000)));
}
