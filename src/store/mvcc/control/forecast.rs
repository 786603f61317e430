//! What the writes of one window would have cost at another batch rate. It replays their real
//! arrivals, so bursts and evenly spaced writes need no model.

use laconic_raft::Micros;

use super::budget::{Obstacle, Resource};
use super::pacing::BatchRate;

/// A gap of more than this many longest waits saves next to nothing more.
const MAX_GAP_IN_WAITS: u64 = 4;
/// The precision of a gap.
const GAP_STEP_US: u64 = 100;
/// A commit takes time too, so batches wait for at most this share of it.
const MAX_WAITING_SHARE: f64 = 0.99;

/// The spending on one resource.
#[derive(Clone, Copy, Debug)]
pub struct Cost {
    pub total: f64,
    /// The part that is taken to fall with the number of batches. It is rather too high, so the
    /// controller approaches its aim from one side, and does not swing around it.
    pub for_batches: f64,
}

/// What has arrived in one window, and what that has cost.
#[derive(Debug)]
pub struct Load {
    pub seconds: f64,
    pub arrivals: Vec<Micros>,
    pub writes: f64,
    pub overlaps: f64,
    /// The share of the time in which a write was in flight.
    pub busy_share: f64,
    pub own_syncs: f64,
    /// Per second.
    pub heartbeat_messages: f64,
    /// What has caused most of the messages that do not belong to a batch.
    pub main_message_source: Obstacle,
    /// By [`Resource`].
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

/// A load, and the batch rate at which it was served.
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
    /// The batches of `load` have `waited` that long in all.
    pub fn new(load: &Load, rate: BatchRate, waited: Micros, can_share: bool) -> Forecast<'_> {
        let waiting_share = (waited.as_seconds() / load.seconds).min(MAX_WAITING_SHARE);
        // Writes that arrive during a sync share the next one, without any gap.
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
        // Clients that wait for their answers would write sooner, which no replay shows.
        let freed = self.waiting_share * (1.0 - gap.0 as f64 / self.rate.gap.0 as f64);
        replayed.max(1.0 / (1.0 - freed))
    }

    /// What would be spent of `resource` with this `gap`.
    pub fn spending(&self, resource: Resource, gap: Micros) -> f64 {
        let Cost { total, for_batches } = self.load.cost(resource);
        total + for_batches * (self.batch_factor(gap) - 1.0)
    }

    const fn longest_gap(&self) -> Micros {
        Micros(MAX_GAP_IN_WAITS * self.rate.longest_wait.0)
    }

    /// The least that could be spent of `resource`.
    pub fn min_spending(&self, resource: Resource) -> f64 {
        self.spending(resource, self.longest_gap())
    }

    /// Why no less could be spent.
    pub fn obstacle(&self, resource: Resource) -> Obstacle {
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

    /// The shortest gap that spends at most `aim` of `resource`, or else the longest one.
    pub fn shortest_gap(&self, resource: Resource, aim: f64) -> Micros {
        let steps = (0..self.longest_gap().0).step_by(GAP_STEP_US as usize);
        let gaps = Vec::from_iter(steps.map(Micros));
        let first = gaps.partition_point(|gap| self.spending(resource, *gap) > aim);
        gaps.get(first).copied().unwrap_or(self.longest_gap())
    }
}
