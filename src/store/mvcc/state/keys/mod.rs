//! The keys with all their uncompacted versions. The lists share structure, so a clone takes
//! constant time and is not affected by later writes.
//!
//! This file has the lists, `reading` searches them, `writing` adds versions, and `compaction`
//! drops them again.

mod compaction;
mod reading;
mod writing;

use std::sync::Arc;

use crate::list::{List, Summarised};
use crate::values::{DamageTracker, Generation, Revision, ValueFiles, Values, Version};

/// The bytes that a version counts for besides its key and value. They cover the version's memory,
/// and its framing in the log and in snapshots. The read limit of a request follows from this
/// number, so it must never change.
pub const OVERHEAD_BYTES: u64 = 400;
/// The bytes that a version or a deletion counts towards the quota besides its key and value.
/// etcd's database needs at least as much, so a store that fits a quota in etcd fits it here
/// (rule R76).
pub const QUOTA_OVERHEAD_BYTES: u64 = 36;
/// The approximate size of a version in a state file, besides its key.
const RECORD_BYTES: u64 = 24;

/// The compacted revision before the first compaction. etcd's API and our files have this number.
pub const NEVER_COMPACTED: Revision = -1;

/// Whether `key` is in a range as etcd writes it. An empty `end` means only `start`, and a zero
/// byte means no upper end.
pub fn in_range(key: &[u8], start: &[u8], end: &[u8]) -> bool {
    match end {
        [] => key == start,
        [0] => key >= start,
        _ => start <= key && key < end,
    }
}

/// The change of one key. A deletion has version 0.
#[derive(Clone, Debug)]
pub struct Change {
    /// The key after the change.
    pub new: Version,
    /// The key before the change, if it existed.
    pub old: Option<Version>,
}

impl Change {
    /// The revision in which the change happened.
    pub fn revision(&self) -> Revision {
        self.new.revision()
    }
}

/// The position at which the current version of a key is, or would be inserted. It saves a write a
/// second search, and is valid only until the next write.
#[derive(Debug, PartialEq, Eq)]
pub struct KeyPosition {
    position: usize,
    key_exists: bool,
}

/// An earlier version of a key.
#[derive(Clone, Debug)]
struct ReplacedVersion {
    version: Version,
    /// The revision that overwrote or deleted the version.
    replaced_at: Revision,
}

/// A current version that has a lease. Its list is not sorted by key.
#[derive(Clone, Debug)]
struct LeasedVersion(Version);

impl LeasedVersion {
    fn is_before(&self, lease: i64, key: &[u8]) -> bool {
        (self.0.lease(), self.0.key()) < (lease, key)
    }
}

impl Summarised for LeasedVersion {
    type Summary = ();

    fn summary(&self) {}
}

impl Summarised for Change {
    type Summary = ();

    fn summary(&self) {}
}

/// A read of an earlier revision skips the versions that were already replaced by then.
impl Summarised for ReplacedVersion {
    type Summary = Revision;

    fn summary(&self) -> Revision {
        self.replaced_at
    }

    fn sort_key(&self) -> Option<&[u8]> {
        Some(self.version.key())
    }
}

/// The keys and their history.
#[derive(Clone, Debug, Default)]
pub struct Keys {
    /// The current versions, by key.
    live_versions: List<Version>,
    /// The earlier versions, by key and revision. Reads of earlier revisions need them.
    replaced_versions: List<ReplacedVersion>,
    /// The changes in the order in which they happened. Watchers need them.
    history: List<Change>,
    /// The current versions that have leases, by lease and key.
    leased_versions: List<LeasedVersion>,
    values: Values,

    /// The last revision that is complete.
    last_complete_revision: Revision,
    /// Whether the revision after `last_complete_revision` has changes already.
    has_open_revision: bool,

    compacted: Revision,
    history_from: Revision,
    /// The number of changes at the front of `history` whose old version has been removed from
    /// `replaced_versions`.
    swept_changes: usize,

    bytes: u64,
    state_file_bytes: u64,
    quota_bytes: u64,
    compacted_deletion_bytes: u64,
    /// The wrapping sum of the digests of `live_versions`. A sum needs no pass over the other keys.
    live_digest: u64,
}

/// The bytes that `version` counts towards the quota.
pub fn quota_bytes(version: &Version) -> u64 {
    version.key().len() as u64 + version.metadata().value_bytes + QUOTA_OVERHEAD_BYTES
}

/// The approximate size of `version` in a state file.
fn record_bytes(version: &Version) -> u64 {
    version.key().len() as u64 + RECORD_BYTES
}

impl Keys {
    /// Creates an empty key space whose history before `compacted` is dropped. The values will be
    /// in `files`, or else in memory.
    pub fn new(compacted: Revision, files: Option<&Arc<ValueFiles>>) -> Keys {
        Keys {
            values: files.map(Values::on_disk).unwrap_or_default(),
            // The changes of the compacted revision can still be watched, and are restored next. So
            // start one revision before it.
            last_complete_revision: (compacted - 1).max(1),
            compacted,
            history_from: compacted,
            ..Keys::default()
        }
    }

    /// The storage of the versions' values.
    pub(crate) const fn values(&self) -> &Values {
        &self.values
    }

    pub(crate) const fn values_mut(&mut self) -> &mut Values {
        &mut self.values
    }

    /// The state's generation, which differs from that of an earlier clone if this state has
    /// dropped versions since. `None` if all values are in memory.
    pub fn generation(&self) -> Option<Generation> {
        Some(self.values.storage()?.generation())
    }

    /// The files of the values, unless all are in memory.
    pub fn files(&self) -> Option<&Arc<ValueFiles>> {
        Some(self.values.storage()?.files())
    }

    /// The current revision, including the changes of a transaction in progress.
    pub fn revision(&self) -> Revision {
        if self.has_open_revision { self.next_revision() } else { self.last_complete_revision }
    }

    /// The revision that a write gets now.
    pub fn next_revision(&self) -> Revision {
        self.last_complete_revision + 1
    }

    /// The oldest revision that can be read, or [`NEVER_COMPACTED`].
    pub fn compacted(&self) -> Revision {
        self.compacted
    }

    /// The oldest revision whose changes are kept. It follows [`Keys::compacted`] with a delay.
    pub fn history_from(&self) -> Revision {
        self.history_from
    }

    /// The size of all stored versions, with their memory and their framing.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The approximate size of the stored versions in a state file, which has no values.
    pub(crate) const fn state_file_bytes(&self) -> u64 {
        self.state_file_bytes
    }

    /// The bytes that the stored versions, and the deletions in the history, count towards the
    /// quota.
    pub(crate) const fn quota_bytes(&self) -> u64 {
        self.quota_bytes
    }

    /// The part of the quota bytes that belongs to compacted deletions. The deletions of the
    /// compacted revision stay for watchers, until a later revision is compacted.
    pub const fn compacted_deletion_bytes(&self) -> u64 {
        self.compacted_deletion_bytes
    }

    /// The memory of the values that are not only on disk. This looks at each of them.
    pub fn value_memory_bytes(&self) -> usize {
        self.values.memory_bytes()
    }

    /// The values that could not be read, unless all are in memory.
    pub(crate) fn damage(&self) -> Option<&DamageTracker> {
        Some(self.values.storage()?.damage())
    }

    /// The number of live keys.
    pub fn count(&self) -> usize {
        self.live_versions.len()
    }

    /// The length of the history.
    pub(crate) const fn history_len(&self) -> usize {
        self.history.len()
    }

    /// A hash of the revision and all live keys.
    pub fn digest(&self) -> u64 {
        self.live_digest.wrapping_add(self.last_complete_revision as u64)
    }

    /// Where `live_versions` has, or would have, `key`. Also the version at that position.
    fn find_live(&self, key: &[u8]) -> (usize, Option<&Version>) {
        self.live_versions.search_key(key, |version| version.key() < key)
    }

    /// Where `replaced_versions` has, or would have, the version of `key` that `revision` has
    /// replaced. Also that version.
    fn find_replaced(&self, key: &[u8], revision: Revision) -> (usize, Option<&Version>) {
        let wanted = (key, revision);
        let is_before = |old: &ReplacedVersion| (old.version.key(), old.replaced_at) < wanted;
        let (position, next) = self.replaced_versions.search_key(key, is_before);
        let found = next.filter(|old| (old.version.key(), old.replaced_at) == wanted);
        (position, found.map(|old| &old.version))
    }

    /// Counts a version that is now stored.
    fn count_added(&mut self, version: &Version) {
        let bytes = quota_bytes(version);
        self.quota_bytes += bytes;
        self.bytes += bytes + (OVERHEAD_BYTES - QUOTA_OVERHEAD_BYTES);
        self.state_file_bytes += record_bytes(version);
    }

    /// Counts a version that is no longer stored.
    fn count_dropped(&mut self, version: &Version) {
        let bytes = quota_bytes(version);
        assert!(bytes <= self.quota_bytes, "a version is dropped twice");
        self.quota_bytes -= bytes;
        self.bytes -= bytes + (OVERHEAD_BYTES - QUOTA_OVERHEAD_BYTES);
        self.state_file_bytes -= record_bytes(version);
    }

    /// Asserts the invariants that hold between two entries, in constant time.
    pub(crate) fn assert_consistent(&self) {
        assert!(!self.has_open_revision, "an entry has left its revision open");
        assert!(self.compacted <= self.last_complete_revision, "a future revision is compacted");
        assert!(self.history_from <= self.compacted, "history is dropped before its compaction");
        assert!(
            self.swept_changes <= self.history.len(),
            "the sweep has passed the end of the history"
        );
        assert!(
            self.leased_versions.len() <= self.live_versions.len(),
            "a deleted key is still on its lease"
        );
        let is_empty = self.live_versions.is_empty() && self.replaced_versions.is_empty();
        assert_eq!(is_empty, self.bytes == 0, "the size does not match the stored versions");
    }
}
