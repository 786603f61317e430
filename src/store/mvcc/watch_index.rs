//! Finds the watchers that a change concerns, so that the others cost nothing (rule R62).
//!
//! It notes only the first and the last such revision of each watcher. The stream reads the events
//! from the history when its client has room for them.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use crate::api::Bytes;
use crate::list::{List, Marked};
use crate::state::{Keys, Revision};
use crate::values::locked;

const QUICK_CHANGES: usize = 1_000;

/// The revisions in which each of a stream's watchers may have events, from first to last.
pub(crate) type Due = BTreeMap<i64, (Revision, Revision)>;

/// Where a range ends, exclusively: whether it is open, and otherwise its bound.
type End = (bool, Bytes);

#[derive(Clone, Debug)]
struct Interval {
    start: Bytes,
    end: End,
    /// The stream, and the watcher's ID in it.
    owner: (u64, i64),
}

impl Marked for Interval {
    type Mark = End;

    fn mark(&self) -> End {
        self.end.clone()
    }
}

struct Stream {
    due: Due,
    wake: Box<dyn Fn() + Send>,
}

impl Stream {
    fn note(&mut self, id: i64, first: Revision, last: Revision) {
        if self.due.is_empty() {
            (self.wake)();
        }
        self.due.entry(id).or_insert((first, last)).1 = last;
    }
}

#[derive(Default)]
pub(crate) struct Index {
    /// By start and owner.
    intervals: List<Interval>,
    streams: BTreeMap<u64, Stream>,
    last_stream: u64,
    /// All changes up to this revision are noted.
    pub through: Revision,
}

/// The watchers of all streams of one member. Clones share them.
#[derive(Clone, Default)]
pub struct WatchIndex(Arc<Mutex<Index>>);

impl WatchIndex {
    /// Wakes the streams that have events in the new revisions of `keys`.
    pub fn advance(&self, keys: &Keys) {
        self.lock().advance(keys);
    }

    /// The same if that takes little time. Otherwise it returns false.
    pub fn advance_if_quick(&self, keys: &Keys) -> bool {
        let is_quick = |index: &MutexGuard<'_, Index>| {
            index.intervals.len() == 0
                || keys.history(index.through + 1).nth(QUICK_CHANGES).is_none()
        };
        self.0.try_lock().ok().filter(is_quick).map(|mut index| index.advance(keys)).is_some()
    }

    /// Calls `wake` when a key in the range changes. [`Subscription::take`] lets it do so again.
    pub fn subscribe(
        &self,
        start: &Bytes,
        end: &Bytes,
        wake: impl Fn() + Send + 'static,
    ) -> Subscription {
        let mut index = self.lock();
        let stream = index.open(Box::new(wake));
        index.add((stream, 0), start, end);
        Subscription { index: self.clone(), stream, start: start.clone() }
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, Index> {
        locked(&self.0)
    }
}

/// A watcher that needs no events.
pub struct Subscription {
    index: WatchIndex,
    stream: u64,
    start: Bytes,
}

impl Subscription {
    /// The first revision that may have changed its range since the last call.
    pub fn take(&self) -> Option<Revision> {
        self.index.lock().take_due(self.stream).pop_first().map(|(_, (first, _))| first)
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        let mut index = self.index.lock();
        index.remove((self.stream, 0), &self.start);
        index.close(self.stream);
    }
}

impl Index {
    pub fn advance(&mut self, keys: &Keys) {
        let (first, last) = (self.through + 1, keys.revision());
        self.through = self.through.max(last);
        if first > last || self.intervals.len() == 0 {
            return;
        }
        let mut note = |(stream, id), first, last| {
            self.streams.get_mut(&stream).into_iter().for_each(|it| it.note(id, first, last))
        };
        if first < keys.history_from() {
            // A snapshot has skipped changes, and any watcher may have missed one.
            return self.intervals.iter(0..usize::MAX).for_each(|it| note(it.owner, first, last));
        }
        for change in keys.history(first) {
            let (key, revision) = (change.new.key(), change.new.revision());
            let (begun, _) = self.intervals.search(|interval| *interval.start <= *key);
            let reaches = |(is_open, end): &End| *is_open || **end > *key;
            for interval in self.intervals.marked(0..begun, reaches).filter(|it| reaches(&it.end)) {
                note(interval.owner, revision, revision);
            }
        }
    }

    /// Adds a stream. `wake` is called when it gets something to do.
    pub fn open(&mut self, wake: Box<dyn Fn() + Send>) -> u64 {
        self.last_stream += 1;
        self.streams.insert(self.last_stream, Stream { due: Due::new(), wake });
        self.last_stream
    }

    /// Removes a stream. Its watchers must be removed too.
    pub fn close(&mut self, stream: u64) {
        self.streams.remove(&stream);
    }

    pub fn wake(&self, stream: u64) {
        self.streams.get(&stream).inspect(|stream| (stream.wake)());
    }

    pub fn take_due(&mut self, stream: u64) -> Due {
        self.streams.get_mut(&stream).map(|it| std::mem::take(&mut it.due)).unwrap_or_default()
    }

    fn position(&self, start: &Bytes, owner: (u64, i64)) -> usize {
        self.intervals.search(|other| (&other.start, other.owner) < (start, owner)).0
    }

    /// Adds a watcher for a range as etcd writes it.
    pub fn add(&mut self, owner: (u64, i64), start: &Bytes, end: &Bytes) {
        let end = match &**end {
            [] => (false, [&**start, &[0]].concat().into()),
            _ => (**end == [0], end.clone()),
        };
        let interval = Interval { start: start.clone(), end, owner };
        self.intervals.insert(self.position(start, owner), interval);
    }

    pub fn remove(&mut self, owner: (u64, i64), start: &Bytes) {
        self.intervals.remove(self.position(start, owner));
        self.streams.get_mut(&owner.0).map(|stream| stream.due.remove(&owner.1));
    }
}
