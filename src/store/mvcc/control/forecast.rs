//! Predicts what the writes of one measurement window would have cost at another batch rate. The
//! forecast replays their real arrival times, so bursts and evenly spaced writes need no model.

use laconic_raft::Micros;

use super::budget::{Obstacle, Resource};
use super::pacing::BatchRate;

/// The longest gap between batches, as a multiple of a write's longest wait. A longer gap saves
/// almost nothing more.
const MAX_GAP_IN_WAITS: u64 = 4;
/// The resolution of the search for a gap between batches.
const GAP_STEP_US: u64 = 100;
/// The largest fraction of the time that batches are assumed to wait. It is below 1 because commits
/// take time too.
const MAX_WAITING_SHARE: f64 = 0.99;

/// The spending on one resource.
#[derive(Clone, Copy, Debug)]
pub struct Cost {
    pub total: f64,
    /// The part of the total that is assumed to be proportional to the number of batches. The
    /// estimate errs on the high side, so the controller approaches its target from one side and
    /// does not oscillate.
    pub for_batches: f64,
}

/// The writes that arrived in one measurement window, and the resources that they used.
#[derive(Debug)]
pub struct Load {
    pub seconds: f64,
    pub arrivals: Vec<Micros>,
    pub writes: f64,
    pub overlapping_writes: f64,
    /// The share of the time in which a write was in flight.
    pub busy_share: f64,
    pub own_syncs: f64,
    /// The heartbeat messages per second.
    pub heartbeat_messages: f64,
    /// The cause of most of the messages that do not belong to a batch.
    pub main_message_source: Obstacle,
    /// The usage of each resource, indexed by [`Resource`].
    pub costs: [Cost; 3],
}

impl Load {
    pub const fn cost(&self, resource: Resource) -> Cost {
        self.costs[resource as usize]
    }

    pub const fn writes_per_second(&self) -> f64 {
        self.writes / self.seconds
    }
}

/// Predicts the resource usage at other batch rates, from a load and the rate at which it was
/// served.
pub struct Forecast<'a> {
    load: &'a Load,
    rate: BatchRate,
    /// Whether writes would join a batch that waits.
    has_concurrent_writers: bool,
    batches: f64,
    /// The share of the time in which a batch has waited.
    waiting_share: f64,
}

impl Forecast<'_> {
    /// Creates the forecast for `load`, whose batches have `waited` that long in total.
    pub fn new(load: &Load, rate: BatchRate, waited: Micros, can_share: bool) -> Forecast<'_> {
        let waiting_share = (waited.as_seconds() / load.seconds).min(MAX_WAITING_SHARE);
        // Cap the number of batches at the number of fsyncs, because writes that arrive during an
        // fsync share the next one even without pacing.
        let batches = rate.batches(&load.arrivals).min(load.own_syncs).max(1.0);
        Forecast { load, rate, has_concurrent_writers: can_share, batches, waiting_share }
    }

    /// The batches with this `gap`, as a multiple of the present ones.
    fn batch_factor(&self, gap: Micros) -> f64 {
        if !self.has_concurrent_writers {
            return 1.0;
        }
        let other = BatchRate { gap, ..self.rate };
        let replayed = other.batches(&self.load.arrivals) / self.batches;
        if gap >= self.rate.gap {
            return replayed.min(1.0);
        }
        // Closed-loop clients would write sooner with a shorter gap, which a replay of their
        // arrivals cannot show.
        let freed = self.waiting_share * (1.0 - gap.0 as f64 / self.rate.gap.0 as f64);
        replayed.max(1.0 / (1.0 - freed))
    }

    /// The predicted usage of `resource` with this `gap` between batches.
    pub fn predicted_usage(&self, resource: Resource, gap: Micros) -> f64 {
        let Cost { total, for_batches } = self.load.cost(resource);
        total + for_batches * (self.batch_factor(gap) - 1.0)
    }

    const fn longest_gap(&self) -> Micros {
        Micros(MAX_GAP_IN_WAITS * self.rate.longest_wait.0)
    }

    /// The lowest usage of `resource` that batching could reach.
    pub fn min_spending(&self, resource: Resource) -> f64 {
        self.predicted_usage(resource, self.longest_gap())
    }

    /// The reason why the usage of `resource` cannot fall any further.
    pub fn obstacle_to_saving(&self, resource: Resource) -> Obstacle {
        let Cost { total, for_batches } = self.load.cost(resource);
        if self.load.writes == 0.0 || total - for_batches > self.min_spending(resource) / 2.0 {
            if resource == Resource::Messages {
                self.load.main_message_source
            } else {
                Obstacle::FixedCosts
            }
        } else if self.has_concurrent_writers {
            Obstacle::LongestWait(self.rate.longest_wait)
        } else {
            Obstacle::SerialWrites
        }
    }

    /// The shortest interval between batches at which the predicted use of `resource` is at most
    /// `aim`. If there is none, this returns the longest interval that is allowed.
    pub fn shortest_gap(&self, resource: Resource, aim: f64) -> Micros {
        let steps = (0..self.longest_gap().0).step_by(GAP_STEP_US as usize);
        let gaps = Vec::from_iter(steps.map(Micros));
        let first = gaps.partition_point(|gap| self.predicted_usage(resource, *gap) > aim);
        gaps.get(first).copied().unwrap_or(self.longest_gap())
    }
}
