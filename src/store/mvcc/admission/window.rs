//! An adaptive concurrency limit (the *window*) for the requests that a member admits.

use laconic_raft::Micros;

use super::own_latency::OwnLatencies;
use super::period::{Period, RESIZE_PERIOD};
use super::write::{CompletedWrite, WritePath};

/// The smallest window is large enough for a cluster whose quickest request takes at most this
/// long.
const MAX_BASE_LATENCY: Micros = Micros::from_millis(10);
/// The window grows to at most what the cluster finishes in this time. On a saturated link, more
/// would only delay the renewals of leases, which can expire after 2 s.
const MAX_BACKLOG_TIME: Micros = Micros::from_millis(400);
/// On a slow disk, a write needs longer than `MAX_BACKLOG_TIME`: it waits for the fsync in
/// progress, for its own, and at times for the closing of a segment. So the backlog may last this
/// many fsyncs.
const MAX_BACKLOG_SYNCS: u64 = 3;
/// A path is long if even its quickest write takes this time.
const LONG_PATH: Micros = Micros::from_millis(50);
/// This many small writes in progress keep a CPU busy.
const WRITES_PER_CPU: u64 = 32;
const MAX_WRITES: u64 = 4_096;
/// The most *excess cost* in progress, which is the cost of each write beyond that of a small
/// write. This much is about the 7 MB that can be in flight to a follower (rule R52). More would
/// only wait at the leader for a further fsync, and delay every client with a light load.
const MAX_EXCESS_COST: u64 = 1_200;
/// With the smallest window, a request is assumed to take at most this many times its latency
/// without load. Any further delay shows that the disk or the network has become slower.
const MAX_SLOWDOWN: u64 = 4;

/// An adaptive limit on the total cost of the requests in progress. The limit keeps the CPUs busy,
/// and leaves little to queue up in the log. A slow disk, a long link or a batching delay slows
/// even the quickest request, so more must be in progress for the same throughput.
///
/// Under overload, even the quickest request waits behind the others in the window, and each fsync
/// has more bytes. A window that followed those latencies would grow on its own backlog, so it
/// keeps the latencies from before the overload.
#[derive(Debug)]
pub struct ConcurrencyLimit {
    min: u64,
    max: u64,
    max_excess_cost: u64,
    size: u64,
    /// Whether writes cross several links, and those are long.
    has_long_pipeline: bool,
    period: Period,
    own_latencies: OwnLatencies,
    /// How long a write takes when it waits behind no other, and its [`WritePath::batch_time`]
    /// then.
    base_latency: Micros,
    batch_time: Micros,
    /// The estimated latency of a write of the present overload if the window had its smallest
    /// size.
    overloaded_base_latency: Micros,
}

impl ConcurrencyLimit {
    /// A window of a size from `min` to `max`.
    pub const fn new(min: u64, max: u64) -> ConcurrencyLimit {
        ConcurrencyLimit {
            min,
            max,
            max_excess_cost: max,
            size: min,
            has_long_pipeline: false,
            period: Period::starting_at(Micros(0)),
            own_latencies: OwnLatencies::UNKNOWN,
            base_latency: Micros(0),
            batch_time: Micros(0),
            overloaded_base_latency: Micros(0),
        }
    }

    /// A window that keeps this `size`.
    pub const fn fixed(size: u64) -> ConcurrencyLimit {
        ConcurrencyLimit::new(size, size)
    }

    /// The window for the writes of a member with this many `cpus`.
    pub fn for_writes(cpus: u64) -> ConcurrencyLimit {
        let min = MAX_WRITES.min(cpus * WRITES_PER_CPU);
        ConcurrencyLimit {
            max_excess_cost: MAX_EXCESS_COST,
            ..ConcurrencyLimit::new(min, MAX_WRITES)
        }
    }

    /// The window's size now.
    pub const fn size(&self) -> u64 {
        self.size
    }

    /// The window's size while a write of the cost `largest` is in progress. One large write can
    /// fill the window, but only one link at a time. So on a long path the next write may follow it
    /// at once, because the first one's result would adapt the window only seconds later.
    pub fn size_beside(&self, largest: u64) -> u64 {
        if self.has_long_pipeline { self.size.max(self.min + largest) } else { self.size }
    }

    /// Adapts the window to a write that has finished at `now`. `is_flooded` is set if more writes
    /// wait than the window can hold.
    pub fn on_write_completed(&mut self, now: Micros, ended: CompletedWrite, is_flooded: bool) {
        let own_latency = self.own_latencies.update(ended);
        self.period.add(now, ended, own_latency);
        if !self.period.has_ended(now) {
            return;
        }
        self.update_estimates(ended.path.batch_time, is_flooded);
        self.has_long_pipeline = ended.path.links > 1 && self.base_latency >= LONG_PATH;

        // The window size at which the excess cost of large writes reaches `max_excess_cost`, if
        // future writes resemble those of this period.
        let for_excess_cost = (self.max_excess_cost * self.period.cost)
            .checked_div(self.period.excess_cost)
            .unwrap_or(self.max);
        // At most double the size per period, so that a single stall cannot cause a whole overload
        // to be admitted. One write can be larger than the whole window.
        let doubled = 2 * self.size.max(ended.cost);
        let wanted =
            self.size_for_latency().min(self.max_backlog().max(self.size_for_overlap(ended.path)));
        self.size = wanted.min(for_excess_cost).min(doubled).clamp(self.min, self.max);
        self.period = Period::starting_at(now);
    }

    /// For how long a write may wait for fsyncs. The time of one fsync is capped, because larger
    /// windows make fsyncs slower, which would otherwise make the window grow without end.
    fn time_for_syncs(&self) -> Micros {
        Micros(MAX_BACKLOG_SYNCS * self.batch_time.min(MAX_BACKLOG_TIME).0)
    }

    /// The size that keeps the CPUs busy, given how long a write is under way.
    fn size_for_latency(&self) -> u64 {
        let loaded_latency = self.overloaded_base_latency.max(self.period.own_latency());
        let path = self.base_latency.0.max(loaded_latency.0 / MAX_SLOWDOWN);
        self.min.saturating_mul(path + self.time_for_syncs().0) / MAX_BASE_LATENCY.0
    }

    /// The size at which slow writes overlap. A large write on a long link can take longer than
    /// `MAX_BACKLOG_TIME` by itself, and then that limit alone would never admit a second write.
    fn size_for_overlap(&self, path: WritePath) -> u64 {
        let own_latency = self.period.own_latency();
        let growth = Micros(own_latency.0 / 2).min(MAX_BACKLOG_TIME);
        let wanted = self.period.cost_in(own_latency + growth);

        // Writes cannot overlap in the time for which their bytes occupy a link. So admit only as
        // many as wait at most `MAX_BACKLOG_TIME` for each other.
        let time_on_link = own_latency.since(self.own_latencies.of_small_writes()).0 / path.links;
        let Some(writes) = (own_latency + MAX_BACKLOG_TIME).0.checked_div(time_on_link) else {
            return wanted;
        };
        wanted.min(writes * self.period.usual_cost())
    }

    /// The most cost that may be in progress, so that a quiet client's write is not delayed for
    /// long.
    fn max_backlog(&self) -> u64 {
        let for_syncs = self.time_for_syncs();
        let backlog = self.period.cost_in(MAX_BACKLOG_TIME.max(for_syncs));
        if self.period.min_latency > for_syncs {
            return backlog;
        }

        // The writes wait only for fsyncs, so their throughput is limited by the window and says
        // nothing about the cluster's capacity. Assume that the cluster can finish the smallest
        // window in each period.
        backlog.max(self.max_excess_cost.min(self.min * for_syncs.0 / RESIZE_PERIOD.0))
    }

    /// Updates the estimated latencies. Under overload, a window of twice the smallest size may
    /// itself have doubled a measured time. So an estimate then rises only to the measurement
    /// divided by the window's growth. A shorter measurement always lowers the estimate.
    fn update_estimates(&mut self, batch_time: Micros, is_flooded: bool) {
        let follow =
            |known: Micros, new: Micros| known.clamp(Micros(new.0 * self.min / self.size), new);
        let min_latency = self.period.min_latency;
        if is_flooded {
            self.base_latency = self.base_latency.min(min_latency);
            self.overloaded_base_latency = follow(self.overloaded_base_latency, min_latency);
            self.batch_time = follow(self.batch_time, batch_time);
        } else {
            self.base_latency = min_latency;
            self.overloaded_base_latency = Micros(0);
            self.batch_time = batch_time;
        }
    }
}
