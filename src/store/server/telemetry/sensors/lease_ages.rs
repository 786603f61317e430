//! Measures how long the leases may live, and how many are much older than that.
//!
//! A lease has no time of day, only the index of its grant. So this remembers when the member had
//! applied which index.

use laconic_history::ClusterStatus;
use laconic_mvcc::state::State;
use laconic_raft::Micros;

/// Limits that bound the memory, and the work in each second.
const MAX_APPLY_TIMES: usize = 1_024;
const MAX_LEASES: usize = 5_000;

/// The member had applied an index at a time.
#[derive(Clone, Copy)]
struct AppliedAt {
    index: u64,
    at: Micros,
}

#[derive(Default)]
pub struct LeaseAges {
    /// When the member had applied which index, oldest first. Dropping one of these marks only
    /// makes some leases look younger.
    apply_times: Vec<AppliedAt>,
}

impl LeaseAges {
    /// Fills in the figures of the leases in `state`. Call it once a second.
    pub fn measure(&mut self, state: &State, now: Micros, status: &mut ClusterStatus) {
        if state.leases.is_empty() {
            return self.apply_times.clear();
        }
        self.record_apply_time(AppliedAt { index: state.index, at: now });
        let mut times = Vec::new();
        for lease in state.leases.iter().take(MAX_LEASES) {
            let ttl_us = lease.ttl.unsigned_abs().saturating_mul(1_000_000);
            if self.age_of(lease.granted, now).0 / 2 > ttl_us {
                status.aged_leases += 1;
            }
            times.push(ttl_us);
        }
        let middle = times.len() / 2;
        status.lease_ttl_us = *times.select_nth_unstable(middle).1;
    }

    fn record_apply_time(&mut self, mark: AppliedAt) {
        if self.apply_times.last().is_some_and(|last| last.index >= mark.index) {
            return;
        }
        if self.apply_times.len() == MAX_APPLY_TIMES {
            self.apply_times = self.apply_times.iter().copied().step_by(2).collect();
        }
        self.apply_times.push(mark);
    }

    /// The least time that has passed since the entry with this `index` was applied.
    fn age_of(&self, index: u64, now: Micros) -> Micros {
        let first = self.apply_times.partition_point(|mark| mark.index < index);
        self.apply_times.get(first).map_or(Micros(0), |mark| now.since(mark.at))
    }
}

#[test]
fn an_age_is_never_overstated() {
    let mut ages = LeaseAges::default();
    let now = Micros::from_seconds(5_000);
    for second in 0..5_000 {
        ages.record_apply_time(AppliedAt { index: 10 * second, at: Micros::from_seconds(second) });
    }
    assert!(ages.apply_times.len() <= MAX_APPLY_TIMES);
    assert_eq!(ages.age_of(49_900, now), Micros::from_seconds(10));
    assert!((3_000..=4_000).contains(&(ages.age_of(10_000, now).0 / 1_000_000)));
}
