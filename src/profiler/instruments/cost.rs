//! Measures what the instruments cost.

use std::time::{Duration, Instant};

/// One record in this many is timed, since reading the clock costs more than counting.
const SAMPLED: u64 = 64;

/// The measured cost of recording.
#[derive(Debug, Default)]
pub struct RecordingCost {
    records: u64,
    sampled: Duration,
}

impl RecordingCost {
    /// Counts a record. If it is to be timed, returns the time for [`RecordingCost::end`].
    pub fn begin(&mut self) -> Option<Instant> {
        self.records += 1;
        self.records.is_multiple_of(SAMPLED).then(Instant::now)
    }

    /// All instruments have taken the record.
    pub fn end(&mut self, began: Option<Instant>) {
        self.sampled += began.map_or(Duration::ZERO, |began| began.elapsed());
    }

    /// The time for all records in seconds, estimated from those that were timed.
    pub fn seconds(&self) -> f64 {
        match self.records / SAMPLED {
            0 => 0.0,
            timed => self.sampled.as_secs_f64() / timed as f64 * self.records as f64,
        }
    }
}
