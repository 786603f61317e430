//! Builds the keys from a stream of versions, and writes their values to files as they arrive.

use std::io;
use std::sync::Arc;

use super::keys::Keys;
use crate::api::KeyValue;
use crate::chunks::invalid;
use crate::values::{Copier, Revision, Source, Values, Vault, Version};

/// No index, term or revision gets this large. Larger ones could overflow later.
pub(crate) const MAX_NUMBER: u64 = 1 << 60;

/// Keys under construction. If it is dropped, so are its files.
pub struct Restorer {
    keys: Keys,
    copier: Option<Copier>,
}

impl Restorer {
    /// Starts keys whose history before `compacted` is dropped; -1: none is. Without a vault, the
    /// values stay in memory.
    ///
    /// # Errors
    /// Any I/O error, or if `compacted` is out of range.
    pub fn new(compacted: Revision, vault: Option<&Arc<Vault>>) -> io::Result<Restorer> {
        if !(-1..=MAX_NUMBER as i64).contains(&compacted) {
            return Err(invalid("the snapshot's compacted revision is out of range"));
        }
        let mut keys = Keys::new(compacted);
        keys.values = vault.map(Values::in_vault).unwrap_or_default();
        Ok(Restorer { keys, copier: vault.map(Copier::new).transpose()? })
    }

    /// Adds the next version. Those before the compacted revision come first, and the others by
    /// revision. A deletion has version 0.
    ///
    /// # Errors
    /// Any I/O error, or if the version is out of order.
    pub fn add(&mut self, whole: KeyValue) -> io::Result<()> {
        let version = Version::of(&whole);
        self.link(version.clone())?;
        match &mut self.copier {
            _ if whole.value.is_empty() => {}
            Some(copier) => copier.add(&version, &whole.value)?,
            None => self.keys.values.keep(&version, whole.value),
        }
        Ok(())
    }

    /// The same for a version whose value has its place.
    pub(crate) fn link(&mut self, version: Version) -> io::Result<()> {
        let (keys, revision) = (&mut self.keys, version.revision());
        if revision > keys.next_revision() {
            keys.close_revision(Source::default());
            // The compacted revision may have no changes left.
            keys.closed = keys.closed.max(keys.compacted());
        }
        if revision > keys.next_revision() {
            return Err(invalid(&format!("the snapshot lacks revision {}", keys.next_revision())));
        }
        let is_base = (1..keys.compacted().max(2)).contains(&revision);
        let is_next =
            revision == keys.next_revision() || (is_base && keys.revision() == keys.closed);
        if !is_next || !(0..=MAX_NUMBER as i64).contains(&version.numbers().version) {
            return Err(invalid("the snapshot's revisions are out of order"));
        }
        keys.link(version);
        Ok(())
    }

    /// The keys. Their values are synced.
    ///
    /// # Errors
    /// Any I/O error.
    pub fn finish(mut self) -> io::Result<Keys> {
        self.copier.iter_mut().try_for_each(Copier::finish_file)?;
        self.copier = None;
        let mut keys = std::mem::take(&mut self.keys);
        keys.close_revision(Source::default());
        keys.closed = keys.closed.max(keys.compacted());
        keys.tidy(usize::MAX);
        Ok(keys)
    }
}

impl Drop for Restorer {
    fn drop(&mut self) {
        self.copier.iter_mut().for_each(Copier::discard);
    }
}
