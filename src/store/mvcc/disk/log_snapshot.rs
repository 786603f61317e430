//! Writes the *log snapshot*, which replaces the log's oldest segments, concurrently with the log's
//! writes. Writing it takes two fsyncs, for which no client should wait.

use std::sync::{Arc, Mutex};

use laconic_util::lock::locked;
use laconic_wal::Snapshot;

use super::saving::SavedSnapshot;
use crate::values::ValueFiles;

/// A log snapshot that is not written yet.
#[derive(Debug)]
pub struct LogSnapshot {
    snapshot: Snapshot,
    installs: InstallCounter,
    installs_before: u64,
}

/// Counts the snapshots installed from a leader. Each installation writes a log snapshot too, so it
/// must cancel the writing of an older one.
#[derive(Clone, Debug, Default)]
pub(super) struct InstallCounter(Arc<Mutex<u64>>);

impl InstallCounter {
    /// Waits for a log snapshot that is being written, and cancels any other.
    pub fn begin(&self) {
        *locked(&self.0) += 1;
    }

    pub fn plan(&self, snapshot: Snapshot) -> LogSnapshot {
        LogSnapshot { snapshot, installs: self.clone(), installs_before: *locked(&self.0) }
    }
}

impl LogSnapshot {
    /// Writes the log snapshot, and notes that in `saved`. After a failure, [`super::Disk::retire`]
    /// tries again and reports the error.
    pub fn write(self, values: &ValueFiles, saved: &mut SavedSnapshot) {
        let installs = locked(&self.installs.0);
        if *installs == self.installs_before
            && let Ok(mut files) = values.volume().files()
            && self.snapshot.write(&mut files).is_ok()
        {
            saved.log_snapshot = Some(self.snapshot);
        }
    }
}
