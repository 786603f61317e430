//! How much work may be in progress at once.

use laconic_raft::Micros;

/// A window suits a cluster whose quickest request takes at most this long.
const SHORT_PATH: Micros = Micros::from_millis(10);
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
    period_ends: Micros,
}

impl Window {
    /// A window of a size from `min` to `max`.
    pub const fn new(min: u64, max: u64) -> Window {
        Window { min, max, size: min, quickest: Micros::NEVER, period_ends: Micros(0) }
    }

    /// Its size now.
    pub const fn size(&self) -> u64 {
        self.size
    }

    /// A request has ended `now`, after it `took` this long from its admission.
    pub fn on_ended(&mut self, now: Micros, took: Micros) {
        self.quickest = self.quickest.min(took);
        if now >= self.period_ends {
            let wanted = self.min.saturating_mul(self.quickest.0) / SHORT_PATH.0;
            // One stall must not let a whole flood in.
            self.size = wanted.clamp(self.min, self.max.min(2 * self.size));
            self.quickest = Micros::NEVER;
            self.period_ends = now + PERIOD;
        }
    }
}
