//! Decides whether the writes of a window could share their batches (rules R59 and R85).
//!
//! Independent writes overlap about as often as one is in flight. Evenly spaced ones overlap only
//! by accident, just like those of a busy client beside a rare one. A trial tells these apart: once
//! evenly spaced writes wait, they do overlap.

use laconic_raft::Micros;

use super::forecast::Load;

/// Writes that overlap less than this share of what chance would bring are mostly one client's.
const MIN_OVERLAP_SHARE: f64 = 0.3;
/// If chance would bring fewer overlaps, their lack proves nothing.
const SIGNIFICANT_OVERLAPS: f64 = 3.0;
/// The time after a trial doubles, from the first of these to the second.
const MIN_BACKOFF: Micros = Micros::from_seconds(8);
const MAX_BACKOFF: Micros = Micros::from_seconds(300);

/// What a window shows about its writers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriterConcurrency {
    /// There are several writers, or that is worth a trial.
    Several,
    /// Nearly all writes are those of one serial client.
    Serial,
    /// There were too few writes to tell.
    Unknown,
}

/// The trials so far.
#[derive(Debug, Default)]
pub struct ConcurrencyDetector {
    backoff: Micros,
    next_trial_at: Micros,
}

impl ConcurrencyDetector {
    /// Judges the `load` of a window that ends now. Only one that `should_save` gets a trial.
    pub fn classify(&mut self, now: Micros, load: &Load, should_save: bool) -> WriterConcurrency {
        let by_chance = load.writes * load.busy_share;
        if load.overlaps > MIN_OVERLAP_SHARE * by_chance {
            *self = ConcurrencyDetector::default();
            WriterConcurrency::Several
        } else if load.overlaps > 0.0 && should_save && now >= self.next_trial_at {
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
