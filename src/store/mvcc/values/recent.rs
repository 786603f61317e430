//! The values that a state keeps in memory, and the way to the others.
//!
//! A member may apply an entry before its own log has it. So a new value stays in memory until its
//! place is known, and then for as long as it is among the latest.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::sync::{Arc, Mutex};

use laconic_raft::{Entry, Index, Term};

use super::vault::{Pin, Vault, locked};
use super::version::{Place, Revision, Version};
use crate::api::Bytes;
use crate::list::{List, Marked};

/// The memory for values that are also on disk, in multiples of the smallest segment.
const CACHE_SEGMENTS: usize = 4;
/// The memory of a value in that cache, besides its bytes.
const HELD_BYTES: usize = 200;

/// Where the log has written the entries whose values have no places yet.
#[derive(Debug, Default)]
pub struct Positions(Mutex<BTreeMap<Index, (Term, Place)>>);

impl Positions {
    /// Notes that `entries` follow `after`, and that their commands begin at `places`.
    pub fn note(&self, after: Index, entries: &[Entry], places: impl Iterator<Item = Place>) {
        let found = entries.iter().zip(places).map(|(entry, place)| (entry.term, place));
        locked(&self.0).extend((after + 1..).zip(found));
    }

    /// The log was replaced.
    pub fn clear(&self) {
        locked(&self.0).clear();
    }
}

/// The entry from which values were decoded. They are slices of its command.
#[derive(Clone, Debug, Default)]
pub struct Source {
    pub index: Index,
    pub term: Term,
    pub command: Bytes,
}

#[derive(Clone, Debug)]
struct Held(Version, Bytes);

/// The values of one revision, by key.
#[derive(Debug)]
struct Written {
    revision: Revision,
    source: Source,
    values: Vec<Held>,
}

impl Marked for Held {
    type Mark = ();

    fn mark(&self) {}
}

impl Marked for Arc<Written> {
    type Mark = ();

    fn mark(&self) {}
}

impl Written {
    fn bytes(&self) -> usize {
        self.source.command.len() + self.values.len() * HELD_BYTES
    }

    /// Gives the values their places in the log. Returns false if it lacks the entry so far.
    fn locate(&self, positions: &BTreeMap<Index, (Term, Place)>) -> bool {
        let Source { index, term, command } = &self.source;
        let Some((_, place)) = positions.get(index).filter(|(written, _)| written == term) else {
            return command.is_empty() || self.values.iter().all(|held| held.0.place().is_some());
        };
        for Held(version, value) in &self.values {
            if command.as_ptr_range().contains(&value.as_ptr()) {
                let offset = value.as_ptr().addr() - command.as_ptr().addr();
                version.settle_at(Place(place.0 + offset as u64));
            }
        }
        true
    }
}

/// A state's access to its files.
#[derive(Clone, Debug)]
pub struct Home {
    pub vault: Arc<Vault>,
    pub positions: Arc<Positions>,
    pub pin: Arc<Pin>,
}

/// The values of one state. Without a home, all stay in memory.
#[derive(Clone, Debug, Default)]
pub struct Values {
    pub home: Option<Home>,
    /// The values of the revision in progress.
    open: Vec<Held>,
    recent: List<Arc<Written>>,
    /// How many of those are found in the log, and their memory.
    located: usize,
    located_bytes: usize,
    /// The older values that the log does not have, by revision and key. The next snapshot writes
    /// them. A put with `ignore_value` makes one.
    unplaced: List<Held>,
    /// The size of all values that ever were in that list.
    pub unplaced_bytes: u64,
}

fn order(version: &Version) -> (Revision, &[u8]) {
    (version.revision(), version.key())
}

impl Values {
    pub fn in_vault(vault: &Arc<Vault>) -> Values {
        let home = Home { vault: vault.clone(), positions: Arc::default(), pin: vault.pin(None) };
        Values { home: Some(home), ..Values::default() }
    }

    /// Adds a value of the revision in progress.
    pub fn add(&mut self, version: &Version, value: Bytes) {
        if !value.is_empty() {
            self.open.push(Held(version.clone(), value));
        }
    }

    pub fn close(&mut self, revision: Revision, source: Source) {
        let mut values = std::mem::take(&mut self.open);
        if !values.is_empty() {
            values.shrink_to_fit();
            values.sort_by(|one, other| one.0.key().cmp(other.0.key()));
            self.recent.push(Arc::new(Written { revision, source, values }));
        }
    }

    /// Keeps a value that no entry has.
    pub fn keep(&mut self, version: &Version, value: Bytes) {
        let (at, _) = self.unplaced.search(|held| order(&held.0) < order(version));
        self.unplaced_bytes += value.len() as u64;
        self.unplaced.insert(at, Held(version.clone(), value));
    }

    /// The versions whose values are only in memory, after all that the log has have their places.
    pub fn locate_all(&self) -> Vec<Version> {
        let recent = || self.recent.iter(0..usize::MAX);
        if let Some(home) = &self.home {
            let positions = locked(&home.positions.0);
            recent().for_each(|written| _ = written.locate(&positions));
        }
        let all = self.unplaced.iter(0..usize::MAX).chain(recent().flat_map(|it| &it.values));
        all.filter(|held| held.0.place().is_none()).map(|held| held.0.clone()).collect()
    }

    /// Gives new values their places, and frees the oldest. All entries up to `applied` are in.
    pub fn settle(&mut self, applied: Index) {
        let Some(Home { vault, positions, .. }) = &self.home else { return };
        let (mut positions, mut needed) = (locked(&positions.0), applied + 1);
        for written in self.recent.iter(self.located..usize::MAX) {
            if !written.locate(&positions) {
                needed = written.source.index;
                break;
            }
            self.located += 1;
            self.located_bytes += written.bytes();
        }
        while let Some(first) = positions.first_entry().filter(|first| *first.key() < needed) {
            first.remove();
        }
        drop(positions);
        let max_bytes = CACHE_SEGMENTS * vault.segment_bytes;
        while self.located_bytes > max_bytes {
            let oldest = self.recent.remove(0);
            self.located -= 1;
            self.located_bytes -= oldest.bytes();
            let unplaced = oldest.values.iter().filter(|held| held.0.place().is_none());
            unplaced.for_each(|Held(version, value)| self.keep(version, value.clone()));
        }
        while self.unplaced.get(0).is_some_and(|held| held.0.place().is_some()) {
            self.unplaced.remove(0);
        }
    }

    /// The state has dropped versions that its earlier clones may still read.
    pub fn age(&mut self) {
        if let Some(home) = &mut self.home {
            home.pin = home.vault.pin(Some(*home.pin));
        }
    }

    fn in_memory(&self, version: &Version) -> Option<&Bytes> {
        let (revision, is_before) = (version.revision(), |it: &Held| order(&it.0) < order(version));
        let is_it = |held: &&Held| held.0.digest() == version.digest();
        let recent = || {
            self.recent.get(0).filter(|oldest| oldest.revision <= revision)?;
            let values = &self.recent.search(|written| written.revision < revision).1?.values;
            values.get(values.partition_point(is_before)).filter(is_it)
        };
        let found = recent().or_else(|| self.unplaced.search(is_before).1.filter(is_it));
        let is_open = self.open.first().is_some_and(|held| held.0.revision() == revision);
        found.or_else(|| self.open.iter().filter(|_| is_open).find(is_it)).map(|held| &held.1)
    }

    /// The value of `version`. Bytes from a file are checked (rule R61).
    pub fn read(&self, version: &Version) -> io::Result<Bytes> {
        let length = version.numbers().value_bytes as usize;
        if length == 0 {
            return Ok(Bytes::new());
        }
        if let Some(value) = self.in_memory(version) {
            return Ok(value.clone());
        }
        let mut value = vec![0; length];
        loop {
            let (home, place) =
                self.home.as_ref().zip(version.place()).ok_or(ErrorKind::NotFound)?;
            let error = match home.vault.read(place, &mut value) {
                Ok(()) if version.has_value(&value) => return Ok(value.into()),
                Ok(()) => io::Error::new(ErrorKind::InvalidData, "it is damaged"),
                Err(error) => error,
            };
            // Otherwise the value has just moved, and its old file is gone.
            if version.place() == Some(place) {
                return Err(home.vault.fail(place, &error));
            }
        }
    }
}
