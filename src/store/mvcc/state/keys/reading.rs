//! Finds keys, as they are now or as they were at an earlier revision.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::{Range, RangeInclusive};

use super::{Change, Keys, in_range, quota_bytes};
use crate::api::{Bytes, KeyValue};
use crate::error::{BlockedOnValue, Error};
use crate::list::{KeyFilter, Keyed, List, Summarised};
use crate::values::{DamageTracker, FileId, Revision, Version};

/// The positions in `list` of the keys in a range ([`in_range`]).
fn positions_in_range<T: Summarised>(
    list: &List<T>,
    key: fn(&T) -> &[u8],
    start: &[u8],
    end: &[u8],
) -> Range<usize> {
    let (first, _) = list.search_key(start, |item| key(item) < start);
    let (last, _) = list.search(|item| key(item) < start || in_range(key(item), start, end));
    first..last
}

impl Keyed for Change {
    fn key(&self) -> &[u8] {
        self.new.key()
    }
}

impl Keys {
    /// The current version of `key`.
    pub fn get(&self, key: &[u8]) -> Option<&Version> {
        let (_, current) = self.slot(key);
        current
    }

    /// One of this state's versions with its value, for a client.
    ///
    /// # Errors
    /// [`Error::Repairing`] or [`Error::Unreadable`], if the value is damaged or the disk fails.
    pub fn load(&self, version: &Version) -> Result<KeyValue, Error> {
        Ok(version.with_value(self.values.read(version)?))
    }

    /// The first few of `versions` with their values, if a single read of the disk gets those.
    pub fn load_run(&self, versions: &[&Version]) -> Vec<KeyValue> {
        let values = self.values.read_run(versions);
        versions.iter().zip(values).map(|(version, value)| version.with_value(value)).collect()
    }

    /// Like [`Keys::load`], unless that would wait for the disk.
    pub fn load_if_quick(&self, version: &Version) -> Option<KeyValue> {
        let from_cache = || self.values.storage()?.read_cached(version);
        Some(version.with_value(self.values.in_memory(version).or_else(from_cache)?))
    }

    /// The uncompacted versions of which no member has sent a good copy, oldest first.
    pub fn lost_versions(&self) -> Vec<Version> {
        let mut lost = self.damage().map(DamageTracker::lost_versions).unwrap_or_default();
        lost.retain(|version| {
            let revision = version.revision().max(self.compacted);
            self.range(version.key(), &[], revision).any(|it| it.digest() == version.digest())
        });
        lost
    }

    /// Reads a value on which the effect of a write depends. If the value is unreadable, the write
    /// is blocked.
    pub(crate) fn required_value(&self, version: &Version) -> Result<Bytes, BlockedOnValue> {
        self.values
            .read(version)
            .map_err(|unavailable| BlockedOnValue(version.clone(), unavailable))
    }

    /// The version of `key` from `revision` that has this `digest`, if it is still stored.
    pub(crate) fn find(&self, key: &[u8], revision: Revision, digest: u64) -> Option<&Version> {
        let is_wanted = |version: &&Version| version.digest() == digest;
        self.range(key, &[], revision).find(is_wanted).or_else(|| {
            // Fall back on the history. Only it has the versions that are compacted, or that were
            // overwritten within their own transaction.
            let changes = self.history(revision).take_while(|change| change.revision() == revision);
            changes.map(|change| &change.new).find(is_wanted)
        })
    }

    /// The key at this `position` among the current ones.
    pub(crate) fn key_at(&self, position: usize) -> Option<&[u8]> {
        self.live_versions.get(position).map(Version::key)
    }

    /// All stored versions of `count` current keys from `start` on, and of the deleted keys between
    /// them. Also the next key, unless there is none.
    pub(crate) fn versions_of_keys(
        &self,
        start: &[u8],
        count: usize,
    ) -> (Vec<&Version>, Option<&[u8]>) {
        let (first, _) = self.find_live(start);
        let next = self.key_at(first + count);
        let end = next.unwrap_or(&[0]);
        let replaced = self.replaced_versions.range(positions_in_range(
            &self.replaced_versions,
            |old| old.version.key(),
            start,
            end,
        ));
        let live = self.live_versions.iter_from(first).take(count);
        (live.chain(replaced.map(|old| &old.version)).collect(), next)
    }

    /// The keys attached to `lease`, in order, from `start` on.
    pub fn keys_of_lease(&self, lease: i64, start: &[u8]) -> impl Iterator<Item = &[u8]> + use<'_> {
        let (first, _) = self.leased_versions.search(|other| other.is_before(lease, start));
        let versions = self.leased_versions.iter_from(first).map(|leased| &leased.0);
        versions.take_while(move |version| version.lease() == lease).map(Version::key)
    }

    /// The revision that a request for `asked` reads. Zero or less means the current one.
    ///
    /// # Errors
    /// If it is compacted or in the future.
    pub fn resolve_revision(&self, asked: Revision) -> Result<Revision, Error> {
        if asked <= 0 {
            Ok(self.revision())
        } else if asked > self.revision() {
            Err(Error::FutureRevision)
        } else if asked < self.compacted {
            Err(Error::Compacted)
        } else {
            Ok(asked)
        }
    }

    /// The keys in a range ([`in_range`]) as they were at `revision`, in order.
    pub fn range<'a>(
        &'a self,
        start: &[u8],
        end: &'a [u8],
        revision: Revision,
    ) -> impl Iterator<Item = &'a Version> + use<'a> {
        // A version was current at `revision` if it was written by then, and not replaced by then.
        let was_written = move |version: &&Version| version.revision() <= revision;
        let mut live = self.live_in(start, end).filter(was_written).peekable();
        let mut replaced = self.replaced_after(start, end, revision).filter(was_written).peekable();
        // Both are sorted by key, and no key is in both.
        std::iter::from_fn(move || match (replaced.peek(), live.peek()) {
            (Some(old), Some(current)) if current.key() < old.key() => live.next(),
            (Some(_), _) => replaced.next(),
            (None, _) => live.next(),
        })
    }

    /// The current versions in a range. It searches only for the start, because most ranges are
    /// one key or have a limit.
    fn live_in<'a>(
        &'a self,
        start: &[u8],
        end: &'a [u8],
    ) -> impl Iterator<Item = &'a Version> + use<'a> {
        let (first, next) = self.find_live(start);
        let positions = match end {
            [] if next.is_some_and(|version| version.key() == start) => first..first + 1,
            [] => first..first,
            _ => first..self.live_versions.len(),
        };
        let has_upper_end = !matches!(end, [] | [0]);
        self.live_versions
            .range(positions)
            .take_while(move |version| !has_upper_end || version.key() < end)
    }

    /// The versions in a range that were replaced after `revision`, whenever they were written.
    fn replaced_after<'a>(
        &'a self,
        start: &[u8],
        end: &[u8],
        revision: Revision,
    ) -> impl Iterator<Item = &'a Version> + use<'a> {
        // Nothing was replaced after the current revision, so a usual read needs no search.
        let positions = if revision < self.revision() {
            positions_in_range(&self.replaced_versions, |old| old.version.key(), start, end)
        } else {
            0..0
        };
        let candidates =
            self.replaced_versions.pruned_by_summary(positions, move |latest| *latest > revision);
        candidates.filter(move |old| old.replaced_at > revision).map(|old| &old.version)
    }

    /// The number of keys in [`Keys::range`], and how many versions had to be visited to count
    /// them. Only the versions that have changed since `revision` are visited.
    pub fn count_range(&self, start: &[u8], end: &[u8], revision: Revision) -> (usize, usize) {
        let live = positions_in_range(&self.live_versions, Version::key, start, end);
        let candidates =
            self.live_versions.pruned_by_summary(live.clone(), |newest| *newest > revision);
        let newer = candidates.filter(|version| version.revision() > revision).count();
        let mut count = live.len() - newer;
        let mut visits = newer;
        for version in self.replaced_after(start, end, revision) {
            visits += 1;
            if version.revision() <= revision {
                count += 1;
            }
        }
        (count, visits)
    }

    /// A hash of all keys at `revision`.
    pub fn digest_at(&self, revision: Revision) -> u64 {
        self.range(&[], &[0], revision).map(Version::digest).fold(0, u64::wrapping_add)
    }

    /// The changes from revision `first` on.
    pub fn history(&self, first: Revision) -> impl Iterator<Item = &Change> {
        self.history.iter_from(self.changes_before(first))
    }

    /// The changes of a range ([`in_range`]) in these `revisions`. It skips nearly all changes of
    /// other keys, and adds those that it looks at to `steps`.
    pub fn history_of<'a>(
        &'a self,
        start: &'a [u8],
        end: &'a [u8],
        revisions: RangeInclusive<Revision>,
        steps: &'a Cell<u64>,
    ) -> impl Iterator<Item = &'a Change> {
        let (first, last) = revisions.into_inner();
        let positions = self.changes_before(first)..self.changes_before(last.saturating_add(1));
        let contains = move |key: &[u8]| in_range(key, start, end);
        self.history.with_keys(positions, KeyFilter { start, contains, steps })
    }

    /// The number of changes from the revision `first` on.
    pub fn changes_since(&self, first: Revision) -> usize {
        self.history.len() - self.changes_before(first)
    }

    fn changes_before(&self, revision: Revision) -> usize {
        let (position, _) = self.history.search(|change| change.revision() < revision);
        position
    }

    /// The versions that count for the quota, each with its size and whether it is current.
    pub fn stored_versions(&self) -> impl Iterator<Item = (&Version, u64, bool)> {
        let live = self.live_versions.iter().map(|version| (version, quota_bytes(version), true));
        let replaced = self.replaced_versions.iter().map(|old| &old.version);
        let changed = self.history.iter().map(|change| &change.new);
        let old = replaced.chain(changed.filter(|version| version.metadata().is_deletion()));
        live.chain(old.map(|version| (version, quota_bytes(version), false)))
    }

    /// The versions under `prefix` that are not compacted, each with the revision that has replaced
    /// it, if any has.
    pub(in crate::state) fn versions_under<'a>(
        &'a self,
        prefix: &'a [u8],
    ) -> impl Iterator<Item = (&'a Version, Option<Revision>)> {
        let is_under = move |version: &Version| version.key().starts_with(prefix);
        let live = self
            .live_versions
            .iter_from(self.find_live(prefix).0)
            .take_while(move |it| is_under(it));
        let replaced = self.replaced_versions.iter_from(self.find_replaced(prefix, 0).0);
        let replaced = replaced.take_while(move |old| is_under(&old.version));
        let visible = replaced.filter(|old| old.replaced_at > self.compacted);
        live.map(|it| (it, None)).chain(visible.map(|old| (&old.version, Some(old.replaced_at))))
    }

    /// Whether `key` was replaced or deleted this many `times` after `revision`, and after the
    /// compacted revision.
    pub(in crate::state) fn was_replaced(
        &self,
        key: &[u8],
        times: usize,
        revision: Revision,
    ) -> bool {
        let (first, _) = self.find_replaced(key, revision.max(self.compacted) + 1);
        self.replaced_versions.get(first + times - 1).is_some_and(|old| old.version.key() == key)
    }

    /// Every version that a read or a watcher can still get from this state. Garbage collection
    /// keeps the files that have their values.
    pub(crate) fn readable_versions(&self) -> impl Iterator<Item = &Version> {
        let stored = self.stored_versions().map(|(version, ..)| version);
        // These versions are compacted, but the history still offers them as previous values. As in
        // etcd, the changes of the history's first revision have no previous values.
        let offers_old = |change: &&Change| change.revision() > self.history_from;
        let swept =
            self.history.range(0..self.swept_changes).filter(offers_old).flat_map(|it| &it.old);
        // The changes of the history's oldest revision may be partly dropped. So that revision's
        // versions are taken from both the stored versions and the history, and can appear twice.
        let oldest = self.history.first().map_or(Revision::MAX, Change::revision);
        let older = stored.chain(swept).filter(move |version| version.revision() <= oldest);
        older.chain(self.history.iter().map(|change| &change.new))
    }

    /// How many bytes of each file the readable versions need.
    pub(crate) fn bytes_by_file(&self) -> BTreeMap<FileId, u64> {
        let oldest = self.history.first().map(Change::revision);
        let mut counted = BTreeSet::new();
        let mut used = BTreeMap::new();
        for version in self.readable_versions() {
            let Some(place) = version.location() else { continue };
            // Only the versions of the history's oldest revision can appear twice.
            if Some(version.revision()) != oldest || counted.insert((version.key(), place)) {
                *used.entry(place.file()).or_default() += version.metadata().value_bytes;
            }
        }
        used
    }

    /// The first part of a snapshot: the versions from before the compacted revision that were
    /// still current at it, by key.
    pub(crate) fn versions_before_compaction(&self) -> impl Iterator<Item = &Version> {
        let current = (self.compacted > 0).then(|| self.range(&[], &[0], self.compacted));
        current.into_iter().flatten().filter(|version| version.revision() < self.compacted)
    }

    /// The second part of a snapshot: all changes from the compacted revision on, in order.
    pub(crate) fn uncompacted_versions(&self) -> impl Iterator<Item = &Version> {
        self.history(self.compacted).map(|change| &change.new)
    }

    /// All versions by revision, from which a [`Restorer`](crate::state::Restorer) rebuilds this
    /// state.
    pub fn versions_by_revision(&self) -> impl Iterator<Item = &Version> {
        let mut base = Vec::from_iter(self.versions_before_compaction());
        base.sort_by_key(|version| version.revision());
        base.into_iter().chain(self.uncompacted_versions())
    }

    /// [`Keys::versions_by_revision`] with the values.
    pub fn versions(&self) -> impl Iterator<Item = io::Result<KeyValue>> {
        self.versions_by_revision().map(|version| self.load(version).map_err(io::Error::other))
    }
}
