//! Tells the threads that check a member's files which ones the log's thread uses now.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use laconic_raft::Index;
use laconic_util::lock::locked;

use super::location::FileId;
use super::open_file::OpenFile;

/// The older files that the next start needs, as of the last snapshot.
#[derive(Debug, Default)]
pub struct OlderFiles {
    /// The number of the log's first segment.
    pub first_segment: u64,
    /// The files with the values of the state file.
    pub value_files: BTreeSet<FileId>,
}

/// The files that the next start needs.
#[derive(Debug, Default)]
pub struct CurrentFiles {
    saved_index: Mutex<Option<Index>>,
    last_segment: Mutex<Option<FileId>>,
    older_files: Mutex<Arc<OlderFiles>>,
    /// The state file and the log snapshot, by name.
    open_files: Mutex<BTreeMap<String, OpenFile>>,
}

impl CurrentFiles {
    /// The index of the state file, if there is one.
    pub fn saved_index(&self) -> Option<Index> {
        *locked(&self.saved_index)
    }

    pub fn set_saved_index(&self, index: Option<Index>) {
        *locked(&self.saved_index) = index;
    }

    pub fn older_files(&self) -> Arc<OlderFiles> {
        locked(&self.older_files).clone()
    }

    /// Sets the older files that the next start needs. Call this before the files that are no
    /// longer among them can be removed.
    pub fn set_older_files(&self, first_segment: u64, value_files: BTreeSet<FileId>) {
        *locked(&self.older_files) = Arc::new(OlderFiles { first_segment, value_files });
    }

    /// The segment that the log writes to; `None` until the log is open.
    pub fn last_segment(&self) -> Option<FileId> {
        *locked(&self.last_segment)
    }

    pub fn set_last_segment(&self, segment: FileId) {
        *locked(&self.last_segment) = Some(segment);
    }

    pub fn if_open(&self, name: &str) -> Option<OpenFile> {
        locked(&self.open_files).get(name).cloned()
    }

    pub fn set_open(&self, name: &str, file: OpenFile) {
        locked(&self.open_files).insert(name.to_owned(), file);
    }

    /// Closes the state file and the log snapshot, because a new snapshot replaces them and needs
    /// their space.
    pub fn close(&self) {
        // Closing may wait for the disk, so it happens after the lock is released.
        let _closed = std::mem::take(&mut *locked(&self.open_files));
    }
}
