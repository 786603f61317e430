//! Builds the keys from a stream of versions, and writes their values to files as they arrive. So a
//! snapshot need not fit into memory.
//!
//! The stream comes from a disk or from another member. Any defect in the stream is returned as an
//! error, and never causes a panic.

use std::io;
use std::sync::Arc;

use super::keys::{Keys, NEVER_COMPACTED};
use crate::api::KeyValue;
use crate::chunks::invalid_data_error;
use crate::values::{Revision, ValueCopier, ValueFiles, Version};

/// No index, term or revision gets this large. Larger ones could overflow later.
pub(crate) const MAX_NUMBER: u64 = 1 << 60;

/// Builds the keys of a snapshot. If the builder is dropped before it has finished, its files are
/// deleted.
pub struct Restorer {
    keys: Keys,
    /// Writes the values to files. `None` if the values stay in memory, and after the last value is
    /// synced.
    copier: Option<ValueCopier>,
}

impl Restorer {
    /// Starts keys whose history before `compacted` is dropped. Without `files`, the values stay in
    /// memory.
    ///
    /// # Errors
    /// Any I/O error, or if `compacted` is out of range.
    pub fn new(compacted: Revision, files: Option<&Arc<ValueFiles>>) -> io::Result<Restorer> {
        if !(NEVER_COMPACTED..=MAX_NUMBER as i64).contains(&compacted) {
            return Err(invalid_data_error("the snapshot's compacted revision is out of range"));
        }
        let keys = Keys::new(compacted, files);
        let copier = files.map(ValueCopier::new).transpose()?;
        Ok(Restorer { keys, copier })
    }

    /// Adds the next version with its value. Those before the compacted revision come first, and
    /// the others by revision. A deletion has version 0.
    ///
    /// # Errors
    /// Any I/O error, or if the version is out of order.
    pub fn add(&mut self, whole: KeyValue) -> io::Result<()> {
        let version = Version::of(&whole);
        self.insert(version.clone())?;
        if whole.value.is_empty() {
            return Ok(());
        }
        match &mut self.copier {
            Some(copier) => copier.add([&version], &whole.value)?,
            None => self.keys.values_mut().keep_in_memory(&version, whole.value),
        }
        Ok(())
    }

    /// Adds the next version, and only the checksum of its value. Such keys can be compared, but
    /// not read.
    ///
    /// # Errors
    /// If the version is out of order.
    pub fn add_for_comparison(&mut self, whole: &KeyValue) -> io::Result<()> {
        self.insert(Version::of(whole))
    }

    /// Adds the next version without its value. The value is in a file already, or must be
    /// repaired.
    pub(crate) fn add_without_value(&mut self, version: Version) -> io::Result<()> {
        self.keys.report_if_missing(&version);
        self.insert(version)
    }

    fn insert(&mut self, version: Version) -> io::Result<()> {
        let keys = &mut self.keys;
        let revision = version.revision();
        if revision > keys.next_revision() {
            keys.close_restored_revision();
        }
        if revision > keys.next_revision() {
            let missing = keys.next_revision();
            return Err(invalid_data_error(&format!("the snapshot lacks revision {missing}")));
        }
        // Revision 1 is that of the empty store, so it is before every history.
        let is_before_history = (1..keys.compacted().max(2)).contains(&revision);
        let is_in_base = is_before_history && !keys.has_open_revision();
        let is_in_order = is_in_base || revision == keys.next_revision();
        let has_valid_version = (0..=MAX_NUMBER as i64).contains(&version.metadata().version);
        if !is_in_order || !has_valid_version {
            return Err(invalid_data_error("the snapshot's revisions are out of order"));
        }
        let (slot, _) = keys.slot(version.key());
        keys.insert(slot, version);
        Ok(())
    }

    /// Syncs the values, and returns the keys.
    ///
    /// # Errors
    /// Any I/O error.
    pub fn finish(mut self) -> io::Result<Keys> {
        if let Some(copier) = &mut self.copier {
            copier.finish_file()?;
        }
        // The files are complete, so dropping `self` must not delete them.
        self.copier = None;
        let mut keys = std::mem::replace(&mut self.keys, Keys::new(NEVER_COMPACTED, None));
        keys.close_restored_revision();
        keys.sweep(usize::MAX);
        Ok(keys)
    }
}

impl Drop for Restorer {
    fn drop(&mut self) {
        if let Some(copier) = self.copier.take() {
            copier.discard();
        }
    }
}
