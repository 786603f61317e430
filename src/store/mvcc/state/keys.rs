//! The keys with all their uncompacted versions. The lists share structure, so a clone takes
//! constant time and is not affected by later writes.

use std::io;
use std::ops::Range;
use std::sync::Arc;

use crate::api::{Bytes, KeyValue};
use crate::error::Error;
use crate::list::{List, Marked};
use crate::values::{Revision, Source, Values, Vault, Version};

/// What a version costs towards the quota besides its key and value. It covers the version's
/// memory, and its framing in the log and in snapshots.
pub const OVERHEAD_BYTES: u64 = 400;
/// About what a version takes in a state file, besides its key.
const RECORD_BYTES: u64 = 24;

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

/// An earlier version, and the revision that replaced it.
#[derive(Clone, Debug)]
struct Replaced(Version, Revision);

impl Marked for Change {
    type Mark = ();

    fn mark(&self) {}
}

impl Marked for Replaced {
    type Mark = Revision;

    fn mark(&self) -> Revision {
        self.1
    }
}

/// The keys and their history.
#[derive(Clone, Debug, Default)]
pub struct Keys {
    /// By key.
    live: List<Version>,
    /// By key and revision.
    replaced: List<Replaced>,
    /// In the order in which they happened.
    history: List<Change>,
    /// The live versions with leases, by lease and key.
    leased: List<Version>,
    pub(crate) values: Values,
    /// Whether the revision after `closed` is in progress.
    is_open: bool,
    pub(super) closed: Revision,
    compacted: Revision,
    history_from: Revision,
    /// For this many changes in `history`, a compaction has dropped the replaced version.
    swept: usize,
    bytes: u64,
    pub(crate) index_bytes: u64,
    /// The size of all versions that this state has ever dropped.
    pub(crate) dropped_bytes: u64,
    digest: u64,
}

fn size_of(version: &Version) -> u64 {
    version.key().len() as u64 + version.numbers().value_bytes + OVERHEAD_BYTES
}

/// The positions in `list` of the keys in a range ([`in_range`]).
fn span<T: Marked>(list: &List<T>, key: fn(&T) -> &[u8], start: &[u8], end: &[u8]) -> Range<usize> {
    let (first, _) = list.search(|item| key(item) < start);
    let (last, _) = list.search(|item| key(item) < start || in_range(key(item), start, end));
    first..last
}

impl Keys {
    /// No keys, with the history before `compacted` dropped. -1: nothing is compacted.
    pub fn new(compacted: Revision) -> Keys {
        let closed = (compacted - 1).max(1);
        Keys { closed, compacted, history_from: compacted, ..Keys::default() }
    }

    /// No keys, and no history. The values will be in `vault`.
    pub fn in_vault(vault: &Arc<Vault>) -> Keys {
        Keys { values: Values::in_vault(vault), ..Keys::new(-1) }
    }

    /// Differs from that of an earlier clone if this state has dropped versions since.
    pub fn age(&self) -> impl Eq + use<> {
        self.values.home.as_ref().map(|home| *home.pin)
    }

    /// The files of the values, unless all are in memory.
    pub fn vault(&self) -> Option<&Arc<Vault>> {
        self.values.home.as_ref().map(|home| &home.vault)
    }

    /// The current revision, including the changes of a transaction in progress.
    pub fn revision(&self) -> Revision {
        self.closed + Revision::from(self.is_open)
    }

    /// The revision that a write gets now.
    pub fn next_revision(&self) -> Revision {
        self.closed + 1
    }

    /// The oldest revision that can be read; -1 before the first compaction.
    pub fn compacted(&self) -> Revision {
        self.compacted
    }

    /// The oldest revision whose changes are kept. It follows [`Keys::compacted`] with a delay.
    pub fn history_from(&self) -> Revision {
        self.history_from
    }

    /// The size of all stored versions, for the quota.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The number of live keys.
    pub fn count(&self) -> usize {
        self.live.len()
    }

    /// A hash of the revision and all live keys.
    pub fn digest(&self) -> u64 {
        self.digest.wrapping_add(self.closed as u64)
    }

    /// A hash of all keys at `revision`.
    pub fn digest_at(&self, revision: Revision) -> u64 {
        self.range(&[], &[0], revision).map(Version::digest).fold(0, u64::wrapping_add)
    }

    /// The current version of `key`.
    pub fn get(&self, key: &[u8]) -> Option<&Version> {
        self.live.search(|version| version.key() < key).1.filter(|version| version.key() == key)
    }

    /// The value of one of this state's versions.
    ///
    /// # Errors
    /// If it is damaged, or the disk fails.
    pub fn value(&self, version: &Version) -> Result<Bytes, Error> {
        self.values.read(version).map_err(|_| Error::Unreadable)
    }

    /// The same with its key and numbers.
    ///
    /// # Errors
    /// See [`Keys::value`].
    pub fn load(&self, version: &Version) -> Result<KeyValue, Error> {
        Ok(version.with_value(self.value(version)?))
    }

    /// The keys attached to `lease`, in order, from `start` on.
    pub fn of_lease(&self, lease: i64, start: &[u8]) -> impl Iterator<Item = &[u8]> + use<'_> {
        let (first, _) = self.leased.search(|it| (it.lease(), it.key()) < (lease, start));
        let own = self.leased.iter(first..usize::MAX).take_while(move |it| it.lease() == lease);
        own.map(Version::key)
    }

    /// The revision that a request for `asked` reads. Zero or less means the current one.
    ///
    /// # Errors
    /// If it is compacted or in the future.
    pub fn resolve(&self, asked: Revision) -> Result<Revision, Error> {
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

    /// The versions in a range that were replaced after `revision`, whenever they were written.
    fn replaced_after<'a>(
        &'a self,
        start: &[u8],
        end: &[u8],
        revision: Revision,
    ) -> impl Iterator<Item = &'a Version> + use<'a> {
        let positions = (revision < self.revision())
            .then(|| span(&self.replaced, |replaced| replaced.0.key(), start, end));
        let near = self.replaced.marked(positions.unwrap_or(0..0), move |until| *until > revision);
        near.filter(move |replaced| replaced.1 > revision).map(|replaced| &replaced.0)
    }

    /// The keys in a range ([`in_range`]) as they were at `revision`, in order.
    pub fn range<'a>(
        &'a self,
        start: &[u8],
        end: &'a [u8],
        revision: Revision,
    ) -> impl Iterator<Item = &'a Version> + use<'a> {
        let (first, next) = self.live.search(|version| version.key() < start);
        let last = match end {
            [] => first + usize::from(next.is_some_and(|version| version.key() == start)),
            _ => usize::MAX,
        };
        let inside = move |version: &&Version| matches!(end, [] | [0]) || version.key() < end;
        let existed = move |version: &&Version| version.revision() <= revision;
        let mut live = self.live.iter(first..last).take_while(inside).filter(existed).peekable();
        let mut old = self.replaced_after(start, end, revision).filter(existed).peekable();
        std::iter::from_fn(move || {
            let is_first =
                |version: &&Version| live.peek().is_none_or(|next| version.key() < next.key());
            old.next_if(is_first).or_else(|| live.next())
        })
    }

    /// The length of [`Keys::range`], and how many versions had to be looked at for it. Those are
    /// only the ones that have changed since `revision`.
    pub fn count_range(&self, start: &[u8], end: &[u8], revision: Revision) -> (usize, usize) {
        let live = span(&self.live, Version::key, start, end);
        let near = self.live.marked(live.clone(), |newest| *newest > revision);
        let newer = near.filter(|version| version.revision() > revision).count();
        let (mut count, mut visits) = (live.len() - newer, newer);
        for version in self.replaced_after(start, end, revision) {
            count += usize::from(version.revision() <= revision);
            visits += 1;
        }
        (count, visits)
    }

    /// The length of the history.
    pub(crate) const fn changes(&self) -> usize {
        self.history.len()
    }

    /// The changes from revision `first` on.
    pub fn history(&self, first: Revision) -> impl Iterator<Item = &Change> {
        let (at, _) = self.history.search(|change| change.new.revision() < first);
        self.history.iter(at..usize::MAX)
    }

    /// Stores a version, or deletes its key if it has version 0. Returns the previous version.
    pub fn set(&mut self, new: KeyValue) -> Option<Version> {
        let version = Version::of(&new);
        self.values.add(&version, new.value);
        self.link(version)
    }

    /// The same for a version whose value has its place.
    pub(super) fn link(&mut self, new: Version) -> Option<Version> {
        let (key, revision, numbers) = (new.key(), new.revision(), new.numbers());
        let (at, next) = self.live.search(|version| version.key() < key);
        let old = match (next.is_some_and(|next| next.key() == key), numbers.version > 0) {
            (true, true) => Some(self.live.replace(at, new.clone())),
            (true, false) => Some(self.live.remove(at)),
            (false, is_put) => is_put.then(|| self.live.insert(at, new.clone())).and(None),
        };
        let mut before = old.clone().filter(|old| old.revision() < revision);
        if let Some(old) = &old {
            self.digest = self.digest.wrapping_sub(old.digest());
            if old.lease() != 0 {
                self.leased.remove(self.place_in_leased(old));
            }
            if before.is_some() && revision > self.compacted {
                let (at, _) = self.find_replaced(key, revision);
                self.replaced.insert(at, Replaced(old.clone(), revision));
            } else {
                self.forget(old);
                before = None;
            }
        }
        if numbers.version > 0 {
            self.digest = self.digest.wrapping_add(new.digest());
            self.bytes += size_of(&new);
            self.index_bytes += key.len() as u64 + RECORD_BYTES;
            if numbers.lease != 0 {
                self.leased.insert(self.place_in_leased(&new), new.clone());
            }
        }
        // A snapshot also restores versions from before its history.
        if revision > self.closed {
            // A transaction can change a key twice. Both changes name the version before it.
            let is_again = before.is_none() && (old.is_some() || self.is_open);
            let earlier = is_again.then(|| self.find_replaced(key, revision).1.cloned());
            self.history.push(Change { old: before.or(earlier.flatten()), new });
            self.is_open = true;
        }
        old
    }

    fn place_in_leased(&self, version: &Version) -> usize {
        let own = (version.lease(), version.key());
        self.leased.search(|other| (other.lease(), other.key()) < own).0
    }

    /// The position of the version of `key` that `revision` has replaced, and that version.
    fn find_replaced(&self, key: &[u8], revision: Revision) -> (usize, Option<&Version>) {
        let (at, next) = self.replaced.search(|it| (it.0.key(), it.1) < (key, revision));
        (at, next.filter(|it| (it.0.key(), it.1) == (key, revision)).map(|it| &it.0))
    }

    fn forget(&mut self, version: &Version) {
        self.bytes -= size_of(version);
        self.index_bytes -= version.key().len() as u64 + RECORD_BYTES;
        self.dropped_bytes += size_of(version);
    }

    /// Deletes `key`, which must exist.
    pub fn delete(&mut self, key: Bytes) -> Option<Version> {
        self.set(KeyValue { key, mod_revision: self.next_revision(), ..KeyValue::default() })
    }

    /// Ends the revision in progress, if anything has changed. Its values came from `source`.
    pub(crate) fn close_revision(&mut self, source: Source) {
        if std::mem::take(&mut self.is_open) {
            self.closed += 1;
            self.values.close(self.closed, source);
        }
    }

    /// The versions that count for the quota, each with its size and whether it is current.
    pub fn stored(&self) -> impl Iterator<Item = (&Version, u64, bool)> {
        let live = self.live.iter(0..usize::MAX).map(|version| (version, size_of(version), true));
        let old = self.replaced.iter(0..usize::MAX);
        live.chain(old.map(|replaced| (&replaced.0, size_of(&replaced.0), false)))
    }

    /// Every version that this state can still read.
    pub(crate) fn readable(&self) -> impl Iterator<Item = &Version> {
        let first = self.history.get(0).map_or(Revision::MAX, |change| change.new.revision());
        let swept = self.history.iter(0..self.swept).flat_map(|change| &change.old);
        let known = self.stored().map(|(version, ..)| version).chain(swept);
        // The oldest revision may be partly dropped, so its versions can come twice.
        let older = known.filter(move |version| version.revision() <= first);
        older.chain(self.history.iter(0..usize::MAX).map(|change| &change.new))
    }

    /// Hides the versions that were replaced at or before `revision`. [`Keys::tidy`] drops them.
    ///
    /// # Errors
    /// If that is done already, or the revision is in the future.
    pub fn compact(&mut self, revision: Revision) -> Result<(), Error> {
        if revision <= self.compacted {
            return Err(Error::Compacted);
        }
        self.resolve(revision)?;
        self.compacted = revision;
        Ok(())
    }

    /// Hides the changes before the compacted `revision`. This is separate from compaction, so that
    /// a watcher which is only a moment behind is not cancelled.
    pub fn release_history(&mut self, revision: Revision) {
        self.history_from = self.history_from.max(revision);
    }

    /// Whether compacted versions still count towards [`Keys::bytes`].
    pub fn is_compacting(&self) -> bool {
        self.history.get(self.swept).is_some_and(|next| next.new.revision() <= self.compacted)
    }

    /// Whether [`Keys::tidy`] has work.
    pub fn is_untidy(&self) -> bool {
        self.is_compacting()
            || self.history.get(0).is_some_and(|first| first.new.revision() < self.history_from)
    }

    /// Drops up to `steps` hidden versions and changes. Small steps let writes pass in between.
    pub fn tidy(&mut self, steps: usize) {
        if !self.is_untidy() {
            return;
        }
        for _ in 0..steps {
            let next = self.history.get(self.swept);
            if let Some(change) = next.filter(|next| next.new.revision() <= self.compacted) {
                let (key, revision) = (change.new.key(), change.new.revision());
                if let Some((at, Some(_))) =
                    change.old.as_ref().map(|_| self.find_replaced(key, revision))
                {
                    let Replaced(version, _) = self.replaced.remove(at);
                    self.forget(&version);
                }
                self.swept += 1;
            } else if self.is_untidy() {
                self.history.remove(0);
                self.swept -= 1;
            } else {
                break;
            }
        }
        self.values.age();
    }

    /// The versions from before the history, by key.
    pub(crate) fn base(&self) -> impl Iterator<Item = &Version> {
        let base = (self.compacted > 0).then(|| self.range(&[], &[0], self.compacted));
        base.into_iter().flatten().filter(|version| version.revision() < self.compacted)
    }

    /// The versions that follow [`Keys::base`], in order.
    pub(crate) fn uncompacted(&self) -> impl Iterator<Item = &Version> {
        self.history(self.compacted).map(|change| &change.new)
    }

    /// All versions by revision, from which a [`super::Restorer`] rebuilds this state.
    pub fn versions(&self) -> impl Iterator<Item = io::Result<KeyValue>> {
        let mut base = Vec::from_iter(self.base());
        base.sort_by_key(|version| version.revision());
        let all = base.into_iter().chain(self.uncompacted());
        all.map(|version| Ok(version.with_value(self.values.read(version)?)))
    }
}
