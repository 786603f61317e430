//! The keys with all their uncompacted versions. The maps share structure, so a clone takes
//! constant time and is not affected by later writes.

use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::api::{Bytes, KeyValue};
use crate::error::Error;

/// The number of a change of the keys. An empty store has revision 1.
pub type Revision = i64;

/// What a version costs towards the quota besides its key and value: roughly its memory.
pub const OVERHEAD_BYTES: u64 = 400;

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
#[derive(Clone, Debug, PartialEq)]
pub struct Change {
    /// The key after the change.
    pub new: Arc<KeyValue>,
    /// The key before the change, if it existed.
    pub old: Option<Arc<KeyValue>>,
}

/// The keys and their history.
#[derive(Clone, Debug, Default)]
pub struct Keys {
    live: OrdMap<Bytes, Arc<KeyValue>>,
    /// Earlier versions, by key and the revision that replaced them.
    replaced: OrdMap<(Bytes, Revision), Arc<KeyValue>>,
    /// The changes of each revision.
    history: OrdMap<Revision, Arc<[Change]>>,
    /// The changes of the revision in progress.
    open: Vec<Change>,
    /// The keys of each lease.
    leased: OrdSet<(i64, Bytes)>,
    closed: Revision,
    compacted: Revision,
    history_from: Revision,
    bytes: u64,
    digest: u64,
}

fn size_of(version: &KeyValue) -> u64 {
    (version.key.len() + version.value.len()) as u64 + OVERHEAD_BYTES
}

fn digest_of(version: &KeyValue) -> u64 {
    let numbers = [version.create_revision, version.mod_revision, version.version, version.lease];
    let numbers = numbers.map(i64::to_le_bytes);
    let parts = [numbers.as_flattened(), &version.key, &version.value];
    parts.into_iter().fold(0, |seed, part| xxh3_64_with_seed(part, seed))
}

impl Keys {
    /// No keys, with the history before `compacted` dropped. -1: nothing is compacted.
    pub fn new(compacted: Revision) -> Keys {
        Keys {
            closed: (compacted - 1).max(1),
            compacted,
            history_from: compacted,
            ..Keys::default()
        }
    }

    /// The current revision, including the changes of a transaction in progress.
    pub fn revision(&self) -> Revision {
        self.closed + Revision::from(!self.open.is_empty())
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

    /// The size of all uncompacted versions, for the quota.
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

    /// A hash of all keys at `revision`, computed from their content.
    pub fn digest_at(&self, revision: Revision) -> u64 {
        self.range(&Bytes::new(), &[0], revision).map(digest_of).fold(0, u64::wrapping_add)
    }

    /// The current version of `key`.
    pub fn get(&self, key: &[u8]) -> Option<&KeyValue> {
        self.live.get(key).map(Arc::as_ref)
    }

    /// The keys attached to `lease`, in order.
    pub fn of_lease(&self, lease: i64) -> Vec<Bytes> {
        let pairs = self.leased.range((lease, Bytes::new())..);
        pairs.take_while(|(id, _)| *id == lease).map(|(_, key)| key.clone()).collect()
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

    /// The keys in a range ([`in_range`]) as they were at `revision`, in order.
    pub fn range<'a>(
        &'a self,
        start: &Bytes,
        end: &'a [u8],
        revision: Revision,
    ) -> impl Iterator<Item = &'a KeyValue> + use<'a> {
        let from = start.clone();
        let inside = move |version: &&KeyValue| in_range(&version.key, &from, end);
        let existed = move |version: &&KeyValue| version.mod_revision <= revision;
        let live = self.live.range(start.clone()..).map(|(_, version)| &**version);
        let mut live = live.take_while(inside.clone()).filter(existed).peekable();
        let old =
            (revision < self.revision()).then(|| self.replaced.range((start.clone(), revision)..));
        let old =
            old.into_iter().flatten().take_while(move |(_, version)| inside(&version.as_ref()));
        let old = old.filter(move |((_, until), _)| *until > revision);
        let mut old = old.map(|(_, version)| &**version).filter(existed).peekable();
        std::iter::from_fn(move || {
            let is_first =
                |version: &&KeyValue| live.peek().is_none_or(|next| version.key < next.key);
            old.next_if(is_first).or_else(|| live.next())
        })
    }

    /// The changes of each revision from `first` on.
    pub fn history(&self, first: Revision) -> impl Iterator<Item = (Revision, &[Change])> {
        self.history.range(first..).map(|(revision, changes)| (*revision, &**changes))
    }

    /// Stores a version, or deletes its key if it has version 0. Returns the previous version.
    pub fn set(&mut self, new: KeyValue) -> Option<Arc<KeyValue>> {
        let (key, revision, new) = (new.key.clone(), new.mod_revision, Arc::new(new));
        let old = if new.version == 0 {
            self.live.remove(&key)
        } else {
            self.live.insert(key.clone(), new.clone())
        };
        if let Some(old) = &old {
            self.digest = self.digest.wrapping_sub(digest_of(old));
            if old.lease != 0 {
                self.leased.remove(&(old.lease, key.clone()));
            }
            if old.mod_revision < revision && revision > self.compacted {
                self.replaced.insert((key.clone(), revision), old.clone());
            } else {
                self.bytes -= size_of(old);
            }
        }
        if new.version > 0 {
            self.digest = self.digest.wrapping_add(digest_of(&new));
            self.bytes += size_of(&new);
        }
        if new.lease != 0 {
            self.leased.insert((new.lease, key.clone()));
        }
        // A snapshot also restores versions from before its history.
        if revision > self.closed {
            let old = self.replaced.get(&(key, revision)).cloned();
            self.open.push(Change { new, old });
        }
        old
    }

    /// Deletes `key`, which must exist.
    pub fn delete(&mut self, key: Bytes) -> Option<Arc<KeyValue>> {
        self.set(KeyValue { key, mod_revision: self.next_revision(), ..KeyValue::default() })
    }

    /// Ends the revision in progress, if anything has changed.
    pub fn close_revision(&mut self) {
        if !self.open.is_empty() {
            self.closed += 1;
            self.history.insert(self.closed, std::mem::take(&mut self.open).into());
        }
    }

    /// The versions that count for the quota, each with its size and whether it is current.
    pub fn stored(&self) -> impl Iterator<Item = (&KeyValue, u64, bool)> {
        let live = self.live.values().map(|version| (&**version, size_of(version), true));
        live.chain(self.replaced.values().map(|version| (&**version, size_of(version), false)))
    }

    /// Drops the versions that were replaced at or before `revision`.
    ///
    /// # Errors
    /// If that is done already, or the revision is in the future.
    pub fn compact(&mut self, revision: Revision) -> Result<(), Error> {
        if revision <= self.compacted {
            return Err(Error::Compacted);
        }
        self.resolve(revision)?;
        for (at, changes) in self.history.range(self.compacted + 1..=revision) {
            for change in changes.iter().filter(|change| change.old.is_some()) {
                let dropped = self.replaced.remove(&(change.new.key.clone(), *at));
                self.bytes -= dropped.map_or(0, |version| size_of(&version));
            }
        }
        self.compacted = revision;
        Ok(())
    }

    /// Frees the changes before the compacted `revision`. This is separate from compaction, so that
    /// a watcher which is only a moment behind is not cancelled.
    pub fn release_history(&mut self, revision: Revision) {
        self.history_from = self.history_from.max(revision);
        while let Some(&(oldest, _)) = self.history.get_min().filter(|(at, _)| *at < revision) {
            self.history.remove(&oldest);
        }
    }

    /// All versions, in an order in which [`Keys::restore`] rebuilds this state.
    pub fn versions(&self) -> impl Iterator<Item = &KeyValue> {
        let base = self.range(&Bytes::new(), &[0], self.compacted);
        let changes = self.history(self.compacted).flat_map(|(_, changes)| changes);
        base.filter(|version| version.mod_revision < self.compacted)
            .chain(changes.map(|change| &*change.new))
    }

    /// Adds the next of [`Keys::versions`]. Call [`Keys::close_revision`] after the last.
    pub fn restore(&mut self, version: KeyValue) {
        if version.mod_revision > self.next_revision() {
            self.close_revision();
        }
        self.set(version);
    }
}
