//! How much work may be in progress at once.

use laconic_raft::Micros;

/// A window suits a cluster whose quickest request takes at most this long.
const SHORT_PATH: Micros = Micros::from_millis(10);
/// The window grows to at most what the cluster finishes in this time. On a saturated link, more
/// would only delay the renewals of leases, which can expire after 2 s.
const LONGEST_BACKLOG: Micros = Micros::from_millis(400);
/// On a slow disk, a write needs longer than that: it waits for the sync in progress, for its own,
/// and at times for the end of a segment. So the backlog may be this many syncs.
const SYNCS_IN_A_ROW: u64 = 3;
/// This many small writes in progress keep a CPU busy.
const WRITES_PER_CPU: u64 = 32;
const MAX_WRITES: u64 = 4_096;
/// The quickest request is measured anew after this time.
const PERIOD: Micros = Micros::from_millis(100);

/// The cost that may be in progress. It keeps the CPUs busy, and leaves little to queue up in the
/// log. A slow disk, a long link or a batch wait delays even the quickest request, and needs that
/// much more in progress for the same rate.
#[derive(Debug)]
pub struct Window {
    min: u64,
    max: u64,
    size: u64,
    /// The quickest request that has ended in this period.
    quickest: Micros,
    /// How long a sync of the log usually takes.
    sync: Micros,
    /// The cost of the requests that have ended in this period.
    ended: u64,
    period_began: Micros,
}

impl Window {
    /// A window of a size from `min` to `max`.
    pub const fn new(min: u64, max: u64) -> Window {
        let zero = Micros(0);
        Window {
            min,
            max,
            size: min,
            quickest: Micros::NEVER,
            sync: zero,
            ended: 0,
            period_began: zero,
        }
    }

    /// A window that keeps this `size`.
    pub const fn fixed(size: u64) -> Window {
        Window::new(size, size)
    }

    /// The window for the writes of a member with this many `cpus`.
    pub fn for_writes(cpus: u64) -> Window {
        Window::new(MAX_WRITES.min(cpus * WRITES_PER_CPU), MAX_WRITES)
    }

    /// Its size now.
    pub const fn size(&self) -> u64 {
        self.size
    }

    /// The member's syncs now take this long. A disk that is slow for many bytes must not make the
    /// window grow without end, so this has a bound.
    pub fn set_sync_time(&mut self, sync: Micros) {
        self.sync = sync.min(LONGEST_BACKLOG);
    }

    /// A request of this `cost` has ended `now`, after it `took` this long from its admission.
    pub fn on_ended(&mut self, now: Micros, took: Micros, cost: u64) {
        self.quickest = self.quickest.min(took);
        self.ended += cost;
        let period = now.since(self.period_began);
        // Requests end in batches, so a rate needs the time of a whole request.
        if period < PERIOD.max(self.quickest) {
            return;
        }
        let for_syncs = SYNCS_IN_A_ROW * self.sync.0;
        let wanted = self.min.saturating_mul(self.quickest.0 + for_syncs) / SHORT_PATH.0;
        let backlog = self.ended * LONGEST_BACKLOG.0.max(for_syncs) / period.0;
        // One stall must not let a whole flood in.
        self.size = wanted.min(backlog).min(2 * self.size).clamp(self.min, self.max);
        self.quickest = Micros::NEVER;
        self.ended = 0;
        self.period_began = now;
    }
}
