//! Reads the values of one state: the newest from memory, and the others from their files.
//!
//! A member may apply an entry before its own log has it. So a new value stays in memory until its
//! location is known, and then for as long as it is among the latest.

use std::sync::Arc;

use laconic_raft::{Index, Term};

use super::damage::UnavailableReason;
use super::files::ValueFiles;
use super::positions::LogPositions;
use super::storage::ValueStorage;
use super::version::{Revision, Version};
use crate::api::Bytes;
use crate::list::{List, Summarised};

/// The memory for values that are also on disk, in multiples of the smallest segment.
const CACHE_SEGMENTS: usize = 4;
/// The memory that a value takes in that cache, besides its bytes.
const CACHE_OVERHEAD_BYTES: usize = 200;

/// The log entry from which values were decoded. They are slices of its command. The default is
/// for changes that come from no entry.
#[derive(Clone, Debug, Default)]
pub struct SourceEntry {
    pub(crate) index: Index,
    pub(crate) term: Term,
    pub(crate) command: Bytes,
}

impl SourceEntry {
    /// Where `value` begins in the command; `None` if it comes from elsewhere.
    ///
    /// This compares addresses, so a value must never be copied between its decoding and its put.
    /// A copy would stay correct, but the next snapshot would write it to disk a second time.
    fn offset_of(&self, value: &Bytes) -> Option<usize> {
        let is_inside = self.command.as_ptr_range().contains(&value.as_ptr());
        is_inside.then(|| value.as_ptr().addr() - self.command.as_ptr().addr())
    }
}

/// A value in memory.
#[derive(Clone, Debug)]
struct CachedValue {
    version: Version,
    value: Bytes,
}

impl CachedValue {
    fn has_location(&self) -> bool {
        self.version.location().is_some()
    }

    /// Whether this value's version comes before `other` by revision and key.
    fn is_before(&self, other: &Version) -> bool {
        (self.version.revision(), self.version.key()) < (other.revision(), other.key())
    }

    fn belongs_to(&self, version: &Version) -> bool {
        self.version.digest() == version.digest()
    }
}

/// The values that one revision has written.
#[derive(Debug)]
struct CachedRevision {
    revision: Revision,
    source: SourceEntry,
    /// The revision's values, sorted by key.
    values: Vec<CachedValue>,
}

impl Summarised for CachedValue {
    type Summary = ();

    fn summary(&self) {}
}

impl Summarised for Arc<CachedRevision> {
    type Summary = ();

    fn summary(&self) {}
}

impl CachedRevision {
    /// The revision's memory. The values keep their whole command alive.
    fn bytes(&self) -> usize {
        let values = self.values.iter().map(|cached| &cached.value);
        let others = values.filter(|value| self.source.offset_of(value).is_none());
        let other_bytes: usize = others.map(Bytes::len).sum();
        self.source.command.len() + other_bytes + self.values.len() * CACHE_OVERHEAD_BYTES
    }

    /// Gives the values their file locations, if the log has written their entry. Returns whether
    /// no value still waits for the log.
    fn locate(&self, positions: &LogPositions) -> bool {
        let Some(command_at) = positions.find(self.source.index, self.source.term) else {
            let has_no_entry = self.source.command.is_empty();
            return has_no_entry || self.values.iter().all(CachedValue::has_location);
        };
        for CachedValue { version, value } in &self.values {
            if let Some(offset) = self.source.offset_of(value) {
                version.set_first_location(command_at.advanced(offset));
            }
        }
        true
    }
}

/// The values of one state. By default it has no files, and all values stay in memory.
///
/// A value passes from `open_revision_values` to `recent_revisions`. When it leaves that cache, it
/// is either in a file or in `memory_only`. So every value can always be read.
#[derive(Clone, Debug, Default)]
pub struct Values {
    storage: Option<ValueStorage>,
    /// The values of the revision in progress.
    open_revision_values: Vec<CachedValue>,
    /// The latest revisions, oldest first.
    recent_revisions: List<Arc<CachedRevision>>,
    /// How many of the recent revisions no longer wait for the log. Only they may be evicted.
    located_revisions: usize,
    /// The memory of the recent revisions whose values have file locations.
    located_bytes: usize,
    /// The evicted values that are in no log entry, by revision and key. A put with `ignore_value`
    /// creates such a value if the old value has no location to share yet. These values stay here
    /// until the next snapshot has copied them to a file.
    memory_only: List<CachedValue>,
    total_memory_only_bytes: u64,
}

impl Values {
    /// Creates the empty values of a state that descends from no other. The values will be stored
    /// in `files`.
    pub fn on_disk(files: &Arc<ValueFiles>) -> Values {
        Values { storage: Some(ValueStorage::new(files)), ..Values::default() }
    }

    /// The storage on disk. `None` if all values stay in memory.
    pub const fn storage(&self) -> Option<&ValueStorage> {
        self.storage.as_ref()
    }

    pub const fn storage_mut(&mut self) -> Option<&mut ValueStorage> {
        self.storage.as_mut()
    }

    /// The total size of the values in memory. This visits each of them.
    pub fn memory_bytes(&self) -> usize {
        let recent = self.recent_revisions.iter().flat_map(|revision| &revision.values);
        recent.chain(self.memory_only.iter()).map(|cached| cached.value.len()).sum()
    }

    /// The size of all values that have ever had to wait in memory for a snapshot. It only grows.
    pub const fn total_memory_only_bytes(&self) -> u64 {
        self.total_memory_only_bytes
    }

    /// Adds a value of the revision in progress.
    pub fn add(&mut self, version: &Version, value: Bytes) {
        // An empty value needs neither memory nor a location.
        if !value.is_empty() {
            self.open_revision_values.push(CachedValue { version: version.clone(), value });
        }
    }

    /// Adds a version of the revision in progress that has the same `value` as `old`.
    pub fn add_with_same_value(&mut self, version: &Version, value: Bytes, old: &Version) {
        // Do not share the old version's file location if its value was repaired, because that
        // location still holds the damaged bytes.
        let storage = self.storage.as_ref().filter(|storage| !storage.damage().is_repaired(old));
        match storage.and_then(|storage| storage.files().share_location(old, version.revision())) {
            Some(location) => version.set_first_location(location),
            None => self.add(version, value),
        }
    }

    /// Ends the revision in progress. Its values were decoded from `source`.
    pub fn close_revision(&mut self, revision: Revision, source: SourceEntry) {
        let mut values = std::mem::take(&mut self.open_revision_values);
        if values.is_empty() {
            return;
        }
        values.shrink_to_fit();
        values.sort_by(|one, other| one.version.key().cmp(other.version.key()));
        self.recent_revisions.push(Arc::new(CachedRevision { revision, source, values }));
    }

    /// Keeps a value that no entry has, until a snapshot copies it to a file.
    pub fn keep_in_memory(&mut self, version: &Version, value: Bytes) {
        let (at, _) = self.memory_only.search(|cached| cached.is_before(version));
        self.total_memory_only_bytes += value.len() as u64;
        self.memory_only.insert(at, CachedValue { version: version.clone(), value });
    }

    /// Prepares a snapshot: gives a file location to every value that the log has written. Returns
    /// the values that still have none, which the snapshot must copy.
    pub fn locate_all(&self) -> Vec<(Version, Bytes)> {
        if let Some(storage) = &self.storage {
            for revision in self.recent_revisions.iter() {
                revision.locate(storage.positions());
            }
        }
        let recent = self.recent_revisions.iter().flat_map(|revision| &revision.values);
        let memory_only =
            self.memory_only.iter().chain(recent).filter(|cached| !cached.has_location());
        memory_only.map(|cached| (cached.version.clone(), cached.value.clone())).collect()
    }

    /// Gives new values their locations, and frees the memory of the oldest. Call this between two
    /// entries, when all up to `applied` are applied.
    pub fn locate_and_evict(&mut self, applied: Index) {
        assert!(self.open_revision_values.is_empty(), "a revision is still in progress");
        let Some(storage) = &self.storage else { return };

        // The log writes in order, so the first entry that it lacks ends the search.
        let mut first_awaited = applied + 1;
        for revision in self.recent_revisions.iter_from(self.located_revisions) {
            if !revision.locate(storage.positions()) {
                first_awaited = revision.source.index;
                break;
            }
            self.located_revisions += 1;
            self.located_bytes += revision.bytes();
        }
        storage.positions().forget_before(first_awaited);

        let max_bytes = CACHE_SEGMENTS * storage.files().segment_bytes();
        while self.located_bytes > max_bytes {
            self.evict_oldest_revision();
        }

        // A snapshot has copied these values to a file meanwhile.
        while self.memory_only.first().is_some_and(CachedValue::has_location) {
            self.memory_only.remove(0);
        }
    }

    fn evict_oldest_revision(&mut self) {
        assert!(self.located_revisions > 0, "a value leaves memory before the log has it");
        let oldest = self.recent_revisions.remove(0);
        self.located_revisions -= 1;
        self.located_bytes -= oldest.bytes();
        for cached in &oldest.values {
            if !cached.has_location() {
                self.keep_in_memory(&cached.version, cached.value.clone());
            }
        }
    }

    /// See [`ValueStorage::next_generation`].
    pub fn next_generation(&mut self) {
        if let Some(storage) = &mut self.storage {
            storage.next_generation();
        }
    }

    /// The value of `version`, unless only a file has it.
    pub fn in_memory(&self, version: &Version) -> Option<Bytes> {
        if version.metadata().value_bytes == 0 {
            return Some(Bytes::new());
        }
        let cached = self
            .find_recent(version)
            .or_else(|| self.find_memory_only(version))
            .or_else(|| self.find_in_progress(version));
        Some(cached?.value.clone())
    }

    /// The value of `version`. This may wait for the disk.
    pub fn read(&self, version: &Version) -> Result<Bytes, UnavailableReason> {
        match self.in_memory(version) {
            Some(value) => Ok(value),
            None => self.storage.as_ref().ok_or(UnavailableReason::Lost)?.read(version),
        }
    }

    /// Reads several adjacent values at once: see [`ValueStorage::read_run`]. The result is empty
    /// if the first value may be in memory.
    pub fn read_run(&self, versions: &[&Version]) -> Vec<Bytes> {
        match (&self.storage, versions.first()) {
            (Some(storage), Some(first)) if !self.may_be_recent(first) => {
                storage.read_run(versions)
            }
            _ => Vec::new(),
        }
    }

    fn may_be_recent(&self, version: &Version) -> bool {
        self.recent_revisions.first().is_some_and(|oldest| oldest.revision <= version.revision())
    }

    fn find_recent(&self, version: &Version) -> Option<&CachedValue> {
        // Most reads of a large store are for older values, and need no search.
        if !self.may_be_recent(version) {
            return None;
        }
        let revision = version.revision();
        let (_, found) = self.recent_revisions.search(|recent| recent.revision < revision);
        let values = &found?.values;
        let at = values.partition_point(|cached| cached.is_before(version));
        values.get(at).filter(|cached| cached.belongs_to(version))
    }

    fn find_memory_only(&self, version: &Version) -> Option<&CachedValue> {
        let (_, found) = self.memory_only.search(|cached| cached.is_before(version));
        found.filter(|cached| cached.belongs_to(version))
    }

    fn find_in_progress(&self, version: &Version) -> Option<&CachedValue> {
        if self.open_revision_values.first()?.version.revision() != version.revision() {
            return None;
        }
        self.open_revision_values.iter().find(|cached| cached.belongs_to(version))
    }
}
