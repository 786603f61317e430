//! An index of the puts in the log, to detect repeats (rule R42).

use std::collections::{BTreeSet, VecDeque};
use std::hash::BuildHasher;

use laconic_raft::log::Log;
use laconic_raft::{Entry, Index};
use rustc_hash::{FxBuildHasher, FxHashMap};

/// A repeated put is detected within this many entries from the end of the log.
pub const MAX_RECALLED: u64 = 65_536;
/// Cleaning keeps at most this many bytes of these entries.
pub(super) const MAX_BYTES: u64 = 8 << 20;

/// The latest puts of the log, and which of them were asked for again.
#[derive(Debug, Default)]
pub(super) struct Taken {
    /// The latest entry with each hash of a command.
    places: FxHashMap<u64, Index>,
    /// The hashes of the latest entries, the oldest first, and the index of the last.
    hashes: VecDeque<u64>,
    last: Index,
    /// Entries whose clients repeated the put. They are answered once the entries are applied.
    asked_again: BTreeSet<Index>,
}

fn hash(command: &[u8]) -> u64 {
    FxBuildHasher.hash_one(command)
}

impl Taken {
    /// The latest puts of `log`.
    pub fn of(log: &Log) -> Taken {
        let mut taken = Taken::default();
        let last = log.last_index();
        taken.last = last.saturating_sub(MAX_RECALLED);
        taken.extend(log, last);
        taken
    }

    /// The log has entries up to `last` now.
    pub fn extend(&mut self, log: &Log, last: Index) {
        for index in self.last + 1..=last {
            let hash = log.entry(index).map_or(0, |entry| hash(&entry.command));
            self.places.insert(hash, index);
            self.hashes.push_back(hash);
            if self.hashes.len() as u64 > MAX_RECALLED
                && let Some(oldest) = self.hashes.pop_front()
                && self.places.get(&oldest) == Some(&(index - MAX_RECALLED))
            {
                self.places.remove(&oldest);
            }
        }
        self.last = self.last.max(last);
    }

    /// The log was cut off from `first` on.
    pub fn truncate_from(&mut self, first: Index) {
        while self.last >= first {
            let hash = self.hashes.pop_back().unwrap_or_default();
            if self.places.get(&hash) == Some(&self.last) {
                self.places.remove(&hash);
            }
            self.last -= 1;
        }
        self.asked_again.split_off(&first);
    }

    /// The index at which `log` has this command.
    pub fn find(&self, log: &Log, command: &[u8]) -> Option<Index> {
        let has = |index: &Index| {
            let is_same = |entry: &Entry| *entry.command == *command;
            log.entry(*index).is_some_and(is_same)
        };
        self.places.get(&hash(command)).copied().filter(has)
    }

    /// The client of the entry at `index` has asked again.
    pub fn on_asked_again(&mut self, index: Index) {
        self.asked_again.insert(index);
    }

    /// Takes the oldest entry whose client repeated the put.
    pub fn next_asked_again(&mut self) -> Option<Index> {
        self.asked_again.pop_first()
    }

    /// The client of the entry at `index` has been answered.
    pub fn on_answered(&mut self, index: Index) {
        self.asked_again.remove(&index);
    }

    /// Whether a repeated put can be answered now.
    pub fn owes_answer(&self, applied: Index) -> bool {
        self.asked_again.first().is_some_and(|index| *index <= applied)
    }
}
