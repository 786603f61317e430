//! Writes the log's own small snapshot, its *front*, beside the log's writes. That takes two syncs,
//! for which no client should wait.

use std::sync::{Arc, Mutex};

use laconic_wal::Snapshot;

use super::saving::Saved;
use crate::lock::locked;
use crate::values::ValueFiles;

/// A front that is not written yet.
#[derive(Debug)]
pub struct Front {
    snapshot: Snapshot,
    installs: Installs,
    installs_before: u64,
}

/// Counts the snapshots from a leader. Each writes a front too, and must not meet an older one.
#[derive(Clone, Debug, Default)]
pub(super) struct Installs(Arc<Mutex<u64>>);

impl Installs {
    /// Waits for a front that is being written, and cancels any other.
    pub fn begin(&self) {
        *locked(&self.0) += 1;
    }

    pub fn plan(&self, snapshot: Snapshot) -> Front {
        Front { snapshot, installs: self.clone(), installs_before: *locked(&self.0) }
    }
}

impl Front {
    /// Writes the front, and notes that in `saved`. After a failure, [`super::Disk::retire`] tries
    /// again and reports the error.
    pub fn write(self, values: &ValueFiles, saved: &mut Saved) {
        let installs = locked(&self.installs.0);
        if *installs == self.installs_before
            && let Ok(mut files) = values.volume().files()
            && self.snapshot.write(&mut files).is_ok()
        {
            saved.front = Some(self.snapshot);
        }
    }
}
