//! The items of a long run that the space-time diagram draws: the first ones, and those around each
//! fault and election.

use std::collections::VecDeque;

/// How many items are kept before an event, and after it.
const BEFORE: usize = 300;
const AFTER: usize = 700;
/// The most items that are kept around all events together.
const MAX_AROUND_EVENTS: usize = 60_000;

/// Some of the items of a run, in the order in which they came.
#[derive(Debug)]
pub struct Excerpt<T> {
    kept: Vec<T>,
    /// The latest items that were not kept. An event may still need them.
    recent: VecDeque<T>,
    /// How many of the next items are kept.
    wanted: usize,
    max_kept: usize,
    seen: u64,
}

impl<T> Excerpt<T> {
    /// An excerpt that keeps the `first` items in any case.
    pub fn new(first: usize) -> Excerpt<T> {
        let max_kept = first + MAX_AROUND_EVENTS;
        Excerpt { kept: Vec::new(), recent: VecDeque::new(), wanted: first, max_kept, seen: 0 }
    }

    /// Takes the next item.
    pub fn push(&mut self, item: T) {
        self.seen += 1;
        if self.wanted > 0 {
            self.wanted -= 1;
            self.kept.push(item);
            return;
        }
        if self.recent.len() == BEFORE {
            self.recent.pop_front();
        }
        self.recent.push_back(item);
    }

    /// Keeps the items around this moment.
    pub fn on_event(&mut self) {
        if self.kept.len() < self.max_kept {
            self.kept.extend(self.recent.drain(..));
            self.wanted = self.wanted.max(AFTER);
        }
    }

    /// The kept items, and the number of the others.
    pub fn finish(self) -> (Vec<T>, u64) {
        let left_out = self.seen - self.kept.len() as u64;
        (self.kept, left_out)
    }
}
