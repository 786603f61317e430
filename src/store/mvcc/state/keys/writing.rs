//! Adds versions. All changes of one log entry get one revision, which stays in progress until the
//! entry is applied.

use super::{Change, KeyPosition, Keys, LeasedVersion, ReplacedVersion, quota_bytes, record_bytes};
use crate::api::{Bytes, KeyValue};
use crate::values::{SourceEntry, Version};

impl Keys {
    /// The position of `key` among the current versions, and its current version.
    pub(crate) fn slot(&self, key: &[u8]) -> (KeyPosition, Option<&Version>) {
        let (position, next) = self.find_live(key);
        let current = next.filter(|version| version.key() == key);
        (KeyPosition { position, key_exists: current.is_some() }, current)
    }

    /// Stores a version, or deletes its key if it has version 0. Returns the previous version.
    pub(crate) fn set(&mut self, slot: KeyPosition, new: KeyValue) -> Option<Version> {
        assert_eq!(new.mod_revision, self.next_revision(), "a write has the wrong revision");
        let version = Version::of(&new);
        self.values.add(&version, new.value);
        self.insert(slot, version)
    }

    /// Stores a version that has the same value as `old`, which it replaces.
    pub(crate) fn set_with_same_value(
        &mut self,
        slot: KeyPosition,
        new: KeyValue,
        old: &Version,
    ) -> Option<Version> {
        assert_eq!(new.mod_revision, self.next_revision(), "a write has the wrong revision");
        let version = Version::of(&new);
        self.values.add_with_same_value(&version, new.value, old);
        self.insert(slot, version)
    }

    /// Stores a version that would have the same value as `old`, if that were not lost.
    pub(crate) fn set_with_lost_value(
        &mut self,
        slot: KeyPosition,
        new: &KeyValue,
        old: &Version,
    ) -> Option<Version> {
        let version = Version::with_lost_value(new, old);
        self.report_if_missing(&version);
        self.insert(slot, version)
    }

    /// Starts the repair of a version that comes without its value, and without a location.
    pub(in crate::state) fn report_if_missing(&self, version: &Version) {
        let is_missing = version.location().is_none() && version.metadata().value_bytes > 0;
        if let Some(storage) = self.values.storage().filter(|_| is_missing) {
            storage.report(version, None);
        }
    }

    /// Deletes `key`, which must exist.
    pub(crate) fn delete(&mut self, key: Bytes) {
        let (slot, _) = self.slot(&key);
        let deletion = KeyValue { key, mod_revision: self.next_revision(), ..KeyValue::default() };
        let old = self.set(slot, deletion);
        assert!(old.is_some(), "a missing key is deleted");
    }

    /// Enters a version into all lists. The caller takes care of its value. Returns the previous
    /// version of its key.
    pub(in crate::state) fn insert(&mut self, slot: KeyPosition, new: Version) -> Option<Version> {
        let numbers = new.metadata();
        let old = self.update_live(slot, &new, numbers.is_deletion());
        let mut kept = None;
        if let Some(old) = &old {
            self.remove_from_indexes(old);
            kept = self.keep_or_drop(old, &new);
        }
        if !numbers.is_deletion() {
            self.live_digest = self.live_digest.wrapping_add(new.digest());
            self.count_added(&new);
            if numbers.lease != 0 {
                self.leased_versions
                    .insert(self.position_in_leased(&new), LeasedVersion(new.clone()));
            }
        }

        // A snapshot also restores versions from before its history. Those versions are not added
        // to the history.
        if new.revision() > self.last_complete_revision {
            // A transaction can change a key twice. Both changes then name the version from before
            // the transaction, which the first one has put into `replaced_versions`.
            if kept.is_none() && self.has_open_revision {
                let (_, earlier) = self.find_replaced(new.key(), new.revision());
                kept = earlier.cloned();
            }
            if numbers.is_deletion() {
                self.state_file_bytes += record_bytes(&new);
                self.quota_bytes += quota_bytes(&new);
            }
            self.history.push(Change { old: kept, new });
            self.has_open_revision = true;
        }
        old
    }

    /// Makes `new` the current version of its key, or removes the key. Returns the previous one.
    fn update_live(
        &mut self,
        slot: KeyPosition,
        new: &Version,
        is_deletion: bool,
    ) -> Option<Version> {
        debug_assert_eq!(slot, self.slot(new.key()).0, "a slot is outdated");
        let KeyPosition { position, key_exists: is_taken } = slot;
        match (is_taken, is_deletion) {
            (true, false) => Some(self.live_versions.replace(position, new.clone())),
            (true, true) => Some(self.live_versions.remove(position)),
            (false, false) => {
                self.live_versions.insert(position, new.clone());
                None
            }
            // A snapshot can begin with a deletion whose key was compacted away.
            (false, true) => None,
        }
    }

    /// Takes a version that is no longer current out of the digest and off its lease.
    fn remove_from_indexes(&mut self, old: &Version) {
        self.live_digest = self.live_digest.wrapping_sub(old.digest());
        if old.lease() != 0 {
            let LeasedVersion(removed) = self.leased_versions.remove(self.position_in_leased(old));
            assert!(removed.key() == old.key(), "a key is missing from its lease");
        }
    }

    /// Keeps `old` if a read of an earlier revision can still see it, and returns it in that case.
    fn keep_or_drop(&mut self, old: &Version, new: &Version) -> Option<Version> {
        let at = new.revision();
        // No read sees a version that its own transaction has replaced.
        let was_visible = old.revision() < at;
        // A change at or before the compacted revision occurs only while a snapshot is restored.
        let is_compacted = at <= self.compacted;
        if !was_visible || is_compacted {
            self.count_dropped(old);
            return None;
        }
        let (position, _) = self.find_replaced(old.key(), at);
        self.replaced_versions
            .insert(position, ReplacedVersion { version: old.clone(), replaced_at: at });
        Some(old.clone())
    }

    fn position_in_leased(&self, version: &Version) -> usize {
        let (lease, key) = (version.lease(), version.key());
        let (position, _) = self.leased_versions.search(|other| other.is_before(lease, key));
        position
    }

    /// Ends the revision in progress. An entry that has changed nothing makes no revision. The
    /// values came from `source`.
    pub(crate) fn close_revision(&mut self, source: SourceEntry) {
        if self.has_open_revision {
            self.has_open_revision = false;
            self.last_complete_revision += 1;
            self.values.close_revision(self.last_complete_revision, source);
        }
    }

    /// Ends a revision that was read from a snapshot.
    pub(in crate::state) fn close_restored_revision(&mut self) {
        self.close_revision(SourceEntry::default());
        // The store's revision is at least the compacted revision, even if the snapshot has none of
        // that revision's changes.
        self.last_complete_revision = self.last_complete_revision.max(self.compacted);
    }

    /// Whether the revision after the last complete one has changes already.
    pub(in crate::state) const fn has_open_revision(&self) -> bool {
        self.has_open_revision
    }
}
