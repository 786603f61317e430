//! What a replica stores, and how long it waits for its disk.

use laconic_raft::Micros;

use super::exporter::Exporter;
use super::family::{STORED_BYTES, STORED_ENTRIES, SYNC_DURATION};
use super::tally::{Observations, Tally};

/// The metrics of a replica's disk. One without a disk has none.
pub(super) struct DiskMetrics {
    syncs: Observations,
    bytes: Tally,
    entries: Tally,
}

impl DiskMetrics {
    /// Starts with nothing stored.
    pub fn new(exporter: &Exporter) -> DiskMetrics {
        DiskMetrics {
            syncs: exporter.histogram(&SYNC_DURATION, &[]),
            bytes: exporter.counter(&STORED_BYTES, &[]),
            entries: exporter.counter(&STORED_ENTRIES, &[]),
        }
    }

    /// Notes that a batch was synced.
    pub fn on_stored(&mut self, entries: u32, bytes: u32, took: Micros) {
        self.syncs.observe_duration(took);
        self.bytes.add(bytes.into());
        self.entries.add(entries.into());
    }
}
