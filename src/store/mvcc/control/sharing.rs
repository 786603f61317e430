//! Decides whether the writes of a window could share their batches (rules R59 and R85).
//!
//! Independent writes overlap about as often as one is in flight. Evenly spaced ones overlap only
//! by accident, just like those of a busy client beside a rare one. A trial tells these apart: once
//! evenly spaced writes wait, they do overlap.

use laconic_raft::Micros;

use super::forecast::Load;

/// If writes overlap less than this fraction of what independent writes would, they mostly come
/// from one serial client.
const MIN_OVERLAP_SHARE: f64 = 0.3;
/// If independent writes would overlap fewer times than this, a lack of overlaps proves nothing.
const SIGNIFICANT_OVERLAPS: f64 = 3.0;
/// The time between two trials of delaying writes doubles from the minimum to the maximum.
const MIN_BACKOFF: Micros = Micros::from_seconds(8);
const MAX_BACKOFF: Micros = Micros::from_seconds(300);

/// Whether the writes of a measurement window came from concurrent clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriterConcurrency {
    /// There are several writers, or it is worth delaying writes as a trial to find out.
    Several,
    /// Nearly all writes are those of one serial client.
    Serial,
    /// There were too few writes to tell.
    Unknown,
}

/// Detects concurrent writers, and schedules the trials in which writes are delayed to expose them.
#[derive(Debug, Default)]
pub struct ConcurrencyDetector {
    backoff: Micros,
    next_trial_at: Micros,
}

impl ConcurrencyDetector {
    /// Classifies the `load` of a window that ends now. Writes are delayed as a trial only if the
    /// leader `should_save` resources.
    pub fn classify(&mut self, now: Micros, load: &Load, should_save: bool) -> WriterConcurrency {
        let by_chance = load.writes * load.busy_share;
        if load.overlapping_writes > MIN_OVERLAP_SHARE * by_chance {
            *self = ConcurrencyDetector::default();
            WriterConcurrency::Several
        } else if load.overlapping_writes > 0.0 && should_save && now >= self.next_trial_at {
            self.backoff = (self.backoff + self.backoff).clamp(MIN_BACKOFF, MAX_BACKOFF);
            self.next_trial_at = now + self.backoff;
            WriterConcurrency::Several
        } else if by_chance >= SIGNIFICANT_OVERLAPS {
            WriterConcurrency::Serial
        } else {
            WriterConcurrency::Unknown
        }
    }
}
