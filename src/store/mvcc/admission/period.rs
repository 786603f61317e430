//! Measures the writes from which a window computes its next size.

use laconic_raft::Micros;

use super::write::CompletedWrite;

/// The window's size is recomputed at this interval.
pub const RESIZE_PERIOD: Micros = Micros::from_millis(100);

/// The writes that have finished since the window's size was last computed.
#[derive(Debug)]
pub struct Period {
    began: Micros,
    pub min_latency: Micros,
    pub cost: u64,
    /// The part of `cost` that exceeds the cost of small writes.
    pub excess_cost: u64,
    /// The sum of each write's cost times its own latency.
    weighted_own_latency: u64,
    /// The sum of the squares of the writes' costs.
    weighted_cost: u64,
    /// For how long a write was in progress. Idle time says nothing about the cluster's capacity.
    busy_time: Micros,
    last_completed_at: Micros,
}

impl Period {
    pub const fn starting_at(began: Micros) -> Period {
        Period {
            began,
            min_latency: Micros::NEVER,
            cost: 0,
            excess_cost: 0,
            weighted_own_latency: 0,
            weighted_cost: 0,
            busy_time: Micros(0),
            last_completed_at: began,
        }
    }

    pub fn add(&mut self, now: Micros, write: CompletedWrite, own_latency: Micros) {
        self.min_latency = self.min_latency.min(write.latency);
        self.cost += write.cost;
        self.excess_cost += write.cost - 1;
        self.weighted_own_latency += write.cost * own_latency.0;
        self.weighted_cost += write.cost * write.cost;
        self.busy_time += write.latency.min(now.since(self.last_completed_at));
        self.last_completed_at = now;
    }

    /// Whether the period is long enough. Writes finish in batches, so the throughput must be
    /// measured over at least one write's latency.
    pub fn has_ended(&self, now: Micros) -> bool {
        now.since(self.began) >= RESIZE_PERIOD.max(self.min_latency)
    }

    /// The own latency of the writes that have made up most of the cost.
    pub const fn own_latency(&self) -> Micros {
        Micros(self.weighted_own_latency / self.cost)
    }

    /// The cost of one of those writes.
    pub const fn usual_cost(&self) -> u64 {
        self.weighted_cost / self.cost
    }

    /// The cost that the cluster finishes in `time`, at this period's throughput.
    pub fn cost_in(&self, time: Micros) -> u64 {
        self.cost * time.0 / self.busy_time.0.max(1)
    }
}
