//! Finds the watchers that a change concerns, so that the others cost nothing (rule R62).
//!
//! It notes only the first and the last such revision of each watcher. The stream reads the events
//! from the history when its client has room for them.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use crate::api::Bytes;
use crate::list::{List, Marked};
use crate::lock::locked;
use crate::state::{Keys, Revision};

/// The most changes that the core's thread notes by itself.
const QUICK_CHANGES: usize = 1_000;
/// The ID of a subscription, which is the only watcher of its stream.
const SUBSCRIBER: i64 = 0;

/// The revisions in which a watcher may have events.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Span {
    pub first: Revision,
    pub last: Revision,
}

impl Span {
    /// No revisions. A watcher with this span is polled only for its progress notification.
    pub const EMPTY: Span = Span { first: Revision::MAX, last: 0 };

    /// Adds the revisions of a span that was noted afterwards.
    pub fn extend(&mut self, later: Span) {
        self.first = self.first.min(later.first);
        self.last = later.last;
    }
}

/// The watchers of one stream that may have something to send, by ID.
pub(crate) type Due = BTreeMap<i64, Span>;

/// Names a watcher.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Owner {
    pub stream: u64,
    /// Its ID in that stream.
    pub id: i64,
}

/// Where a range ends. A range that reaches further sorts later.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum End {
    Before(Bytes),
    Unbounded,
}

impl Default for End {
    /// The lowest end, as the mark of an empty list.
    fn default() -> End {
        End::Before(Bytes::new())
    }
}

impl End {
    /// The end of a range as etcd writes it.
    fn of(start: &Bytes, end: &Bytes) -> End {
        match &**end {
            // The key that follows a single key has one more zero byte.
            [] => End::Before([&**start, &[0]].concat().into()),
            [0] => End::Unbounded,
            _ => End::Before(end.clone()),
        }
    }

    fn is_after(&self, key: &[u8]) -> bool {
        match self {
            End::Before(end) => key < &**end,
            End::Unbounded => true,
        }
    }
}

/// The range of one watcher.
#[derive(Clone, Debug)]
struct Interval {
    start: Bytes,
    end: End,
    owner: Owner,
}

/// A search for a key skips the intervals that end before it.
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
    fn note(&mut self, id: i64, span: Span) {
        // One call is enough until the stream has taken what is due.
        if self.due.is_empty() {
            (self.wake)();
        }
        self.due.entry(id).or_insert(Span::EMPTY).extend(span);
    }
}

#[derive(Default)]
pub(crate) struct Index {
    /// By start and owner.
    intervals: List<Interval>,
    streams: BTreeMap<u64, Stream>,
    last_stream: u64,
    /// All changes up to this revision are noted.
    through: Revision,
}

/// The watchers of all streams of one member. Clones share them.
#[derive(Clone, Default)]
pub struct WatchIndex(Arc<Mutex<Index>>);

impl WatchIndex {
    /// Wakes the streams that have events in the new revisions of `keys`.
    pub fn advance(&self, keys: &Keys) {
        self.lock().advance(keys);
    }

    /// Does what [`WatchIndex::advance`] does, if that needs no wait and takes little time. Returns
    /// whether it did.
    pub fn advance_if_quick(&self, keys: &Keys) -> bool {
        let Ok(mut index) = self.0.try_lock() else { return false };
        let has_watchers = !index.intervals.is_empty();
        if has_watchers && keys.history(index.through + 1).nth(QUICK_CHANGES).is_some() {
            return false;
        }
        index.advance(keys);
        true
    }

    /// Calls `wake` when a key in the range changes. [`Subscription::take`] lets it do so again.
    pub fn subscribe(
        &self,
        start: &Bytes,
        end: &Bytes,
        wake: impl Fn() + Send + 'static,
    ) -> Subscription {
        let mut index = self.lock();
        let owner = Owner { stream: index.open(Box::new(wake)), id: SUBSCRIBER };
        index.add(owner, start, end);
        Subscription { index: self.clone(), owner, start: start.clone() }
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, Index> {
        locked(&self.0)
    }
}

/// A watcher that needs no events.
pub struct Subscription {
    index: WatchIndex,
    owner: Owner,
    start: Bytes,
}

impl Subscription {
    /// The first revision that may have changed its range since the last call.
    pub fn take(&self) -> Option<Revision> {
        let due = self.index.lock().take_due(self.owner.stream);
        due.get(&SUBSCRIBER).map(|span| span.first)
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        let mut index = self.index.lock();
        index.remove(self.owner, &self.start);
        index.close(self.owner.stream);
    }
}

impl Index {
    /// The last revision whose changes are noted.
    pub const fn through(&self) -> Revision {
        self.through
    }

    /// Notes the changes that `keys` has after that revision. An older view changes nothing.
    pub fn advance(&mut self, keys: &Keys) {
        let new = Span { first: self.through + 1, last: keys.revision() };
        if new.first > new.last {
            return;
        }
        self.through = new.last;
        if self.intervals.is_empty() {
            return;
        }
        let mut note = |owner: Owner, span| {
            let stream = self.streams.get_mut(&owner.stream).expect("a watcher's stream is open");
            stream.note(owner.id, span);
        };
        if new.first < keys.history_from() {
            // A snapshot has skipped changes, and any watcher may have missed one.
            for interval in self.intervals.iter() {
                note(interval.owner, new);
            }
            return;
        }
        for change in keys.history(new.first) {
            let key = change.new.key();
            let (begun, _) = self.intervals.search(|interval| *interval.start <= *key);
            for interval in self.intervals.marked(0..begun, |end| end.is_after(key)) {
                if interval.end.is_after(key) {
                    note(
                        interval.owner,
                        Span { first: change.revision(), last: change.revision() },
                    );
                }
            }
        }
    }

    /// Adds a stream. `wake` is called when it gets something to do.
    pub fn open(&mut self, wake: Box<dyn Fn() + Send>) -> u64 {
        self.last_stream += 1;
        self.streams.insert(self.last_stream, Stream { due: Due::new(), wake });
        self.last_stream
    }

    /// Removes a stream. Its watchers must be removed first.
    pub fn close(&mut self, stream: u64) {
        self.streams.remove(&stream);
    }

    pub fn wake(&self, stream: u64) {
        if let Some(stream) = self.streams.get(&stream) {
            (stream.wake)();
        }
    }

    /// Takes what was noted for a stream since the last call.
    pub fn take_due(&mut self, stream: u64) -> Due {
        match self.streams.get_mut(&stream) {
            Some(stream) => std::mem::take(&mut stream.due),
            None => Due::new(),
        }
    }

    fn position(&self, start: &Bytes, owner: Owner) -> usize {
        let is_before = |other: &Interval| (&other.start, other.owner) < (start, owner);
        let (position, _) = self.intervals.search(is_before);
        position
    }

    /// Adds a watcher for a range as etcd writes it.
    pub fn add(&mut self, owner: Owner, start: &Bytes, end: &Bytes) {
        let interval = Interval { start: start.clone(), end: End::of(start, end), owner };
        self.intervals.insert(self.position(start, owner), interval);
    }

    /// Removes the watcher whose range begins at `start`.
    pub fn remove(&mut self, owner: Owner, start: &Bytes) {
        let removed = self.intervals.remove(self.position(start, owner));
        assert_eq!(removed.owner, owner, "another watcher is removed");
        if let Some(stream) = self.streams.get_mut(&owner.stream) {
            stream.due.remove(&owner.id);
        }
    }
}
