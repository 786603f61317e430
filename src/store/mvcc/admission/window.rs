//! An adaptive concurrency limit (the *window*) for the requests that a member admits.

use laconic_raft::Micros;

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
/// This many small writes in progress keep a CPU busy.
const WRITES_PER_CPU: u64 = 32;
const MAX_WRITES: u64 = 4_096;
/// The most *excess cost* in progress, which is the cost of each write beyond that of a small
/// write. This much is about the 7 MB that can be in flight to a follower (rule R52). More would
/// only wait at the leader for a further fsync, and delay every client with a light load.
const MAX_EXCESS_COST: u64 = 1_200;
/// The window's size is recomputed at this interval.
const RESIZE_PERIOD: Micros = Micros::from_millis(100);
/// With the smallest window, a request is assumed to take at most this many times its latency
/// without load. Any further delay shows that the disk or the network has become slower.
const MAX_SLOWDOWN: u64 = 4;

/// A write that has succeeded.
#[derive(Clone, Copy, Debug)]
pub struct CompletedWrite {
    /// The cost of the write.
    pub cost: u64,
    /// The write's time since its admission.
    pub latency: Micros,
    /// How long a batch can now wait for more writes, plus the usual time of its sync.
    pub batch_time: Micros,
}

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
    /// The lowest latency of a request that has finished in this period.
    min_latency: Micros,
    /// How long a write takes when it waits behind no other, and its [`CompletedWrite::batch_time`]
    /// then.
    base_latency: Micros,
    batch_time: Micros,
    /// The estimated latency of a write of the present overload if the window had its smallest
    /// size.
    overloaded_base_latency: Micros,
    /// The total cost of the requests that have finished in this period, and the part of it that
    /// exceeds the cost of small writes.
    completed_cost: u64,
    completed_excess_cost: u64,
    period_began: Micros,
}

impl ConcurrencyLimit {
    /// A window of a size from `min` to `max`.
    pub const fn new(min: u64, max: u64) -> ConcurrencyLimit {
        ConcurrencyLimit {
            min,
            max,
            max_excess_cost: max,
            size: min,
            min_latency: Micros::NEVER,
            base_latency: Micros(0),
            batch_time: Micros(0),
            overloaded_base_latency: Micros(0),
            completed_cost: 0,
            completed_excess_cost: 0,
            period_began: Micros(0),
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

    /// Adapts the window to a write that has finished at `now`. `is_flooded` is set if more writes
    /// wait than the window can hold.
    pub fn on_write_completed(&mut self, now: Micros, ended: CompletedWrite, is_flooded: bool) {
        let CompletedWrite { cost, latency: took, batch_time } = ended;
        self.min_latency = self.min_latency.min(took);
        self.completed_cost += cost;
        self.completed_excess_cost += cost.saturating_sub(1);
        let period = now.since(self.period_began);
        // Requests finish in batches, so the throughput must be measured over at least one
        // request's latency.
        if period < RESIZE_PERIOD.max(self.min_latency) {
            return;
        }
        self.update_estimates(batch_time, is_flooded);
        let path = self.base_latency.0.max(self.overloaded_base_latency.0 / MAX_SLOWDOWN);
        // Cap the fsync time. Larger windows make fsyncs slower, which would otherwise make the
        // window grow without end.
        let for_syncs = MAX_BACKLOG_SYNCS * self.batch_time.min(MAX_BACKLOG_TIME).0;
        let wanted = self.min.saturating_mul(path + for_syncs) / MAX_BASE_LATENCY.0;
        let mut backlog = self.completed_cost * MAX_BACKLOG_TIME.0.max(for_syncs) / period.0;
        if self.min_latency.0 <= for_syncs {
            // The writes wait only for fsyncs, so their throughput is limited by the window and
            // says nothing about the cluster's capacity. Assume that the cluster can finish the
            // smallest window in each period.
            backlog = backlog.max(self.max_excess_cost.min(self.min * for_syncs / RESIZE_PERIOD.0));
        }
        // The window size at which the excess cost of large writes reaches `max_excess_cost`, if
        // future writes resemble those of this period.
        let for_excess_cost = (self.max_excess_cost * self.completed_cost)
            .checked_div(self.completed_excess_cost)
            .unwrap_or(self.max);
        // At most double the size per period, so that a single stall cannot cause a whole overload
        // to be admitted.
        self.size =
            wanted.min(backlog).min(for_excess_cost).min(2 * self.size).clamp(self.min, self.max);
        self.min_latency = Micros::NEVER;
        self.completed_cost = 0;
        self.completed_excess_cost = 0;
        self.period_began = now;
    }

    /// Updates the estimated latencies. Under overload, a window of twice the smallest size may
    /// itself have doubled a measured time. So an estimate then rises only to the measurement
    /// divided by the window's growth. A shorter measurement always lowers the estimate.
    fn update_estimates(&mut self, batch_time: Micros, is_flooded: bool) {
        let follow =
            |known: Micros, new: Micros| known.clamp(Micros(new.0 * self.min / self.size), new);
        if is_flooded {
            self.base_latency = self.base_latency.min(self.min_latency);
            self.overloaded_base_latency = follow(self.overloaded_base_latency, self.min_latency);
            self.batch_time = follow(self.batch_time, batch_time);
        } else {
            self.base_latency = self.min_latency;
            self.overloaded_base_latency = Micros(0);
            self.batch_time = batch_time;
        }
    }
}
