//! What a replica keeps on its disk, so that it may die and come back (rules R34 to R36).
//!
//! # How to read it
//!
//! - [`Store`]: batches in segments, written in turn and read again at a start;
//! - `batch`: a batch as bytes; `segment`: a segment's header;
//! - [`Snapshot`]: what is left of the first segments when the log was cleaned (rule R37);
//! - [`Files`]: the few things that are asked of a file system, and what a crash may do to
//!   them; [`Folder`]: the machine's, with `blocks` to write past the system's cache. The virtual
//!   engine has one of its own, which loses all that a crash may take.
//!
//! # What it rests on
//!
//! A batch is one write and one sync, and no batch is written before the sync of the last has
//! returned. So of all batches a crash can hurt the last alone. Each names the checksum of the one
//! before. A batch that is not whole with none behind it is *torn*: it was told to nobody, and is
//! written over. With a good one behind it, it was whole once and has *rotted*: then nothing is
//! changed, and the replica does not start.
//!
//! A segment is written through with zeros, and synced with its folder, before the first batch goes
//! into it: to sync a file that does not grow costs less. Then the segment before is *closed*: its
//! last batch says that there is another one. So a segment that is missing at the end, or has been
//! cut off, is seen (rule R44), and is no segment that was being made when the power failed.
//!
//! After a sync that failed nobody knows what the disk holds, and a second one may say that all is
//! well. So the store is never used again.

mod batch;
mod blocks;
mod error;
mod files;
mod owner;
mod segment;
mod snapshot;
#[cfg(test)]
mod tests;

use std::io;
use std::sync::Arc;

use laconic_raft::{Entry, Index, Stored, Unstored};

use batch::Batch;
use segment::Header;

pub use error::StoreError;
pub use files::{Files, Folder, Room};
pub use owner::Owner;
pub use snapshot::Snapshot;

/// Bytes of a segment. One that has no room for a batch is followed by another.
pub const SEGMENT_BYTES: usize = 4 << 20;

/// What was found when a store was opened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Opened {
    /// What the replica begins with.
    pub stored: Stored,
    /// How often the replica has begun, this time included.
    pub life: u32,
    /// Where the last batch began that a crash had torn; `None`: it was whole.
    pub torn: Option<(String, usize)>,
}

/// The batches of one replica, in files.
#[derive(Debug)]
pub struct Store<F> {
    files: F,
    header: Header,
    /// Least size of the segments that are made from now on, in bytes.
    segment_bytes: usize,
    /// The current segment's size, and where the next batch goes.
    size: usize,
    end: usize,
    /// The next batch's number, and the checksum of the one before.
    number: u64,
    before: u64,
    life: u32,
    /// The last batch, its segment, and where it stands there.
    encoded: Vec<u8>,
    last: (u64, usize),
    /// What that batch has left, without entries.
    state: Unstored,
    /// The segments that are needed, oldest first, each with the last index written into it.
    segments: Vec<(u64, Index)>,
}

impl<F: Files> Store<F> {
    /// Opens the store of `owner`, or begins one. `id` is a random number that the batches of a new
    /// store are known by. `joins_in` is the first life of a new store whose replica had another
    /// one before, and is later than all that it lived then (rule R39); `None`: it had none.
    ///
    /// # Errors
    /// If the files are another's, damaged, or cannot be read or written.
    pub fn open(
        files: F,
        owner: &Owner,
        (id, joins_in): (u64, Option<u32>),
        segment_bytes: usize,
    ) -> Result<(Store<F>, Opened), StoreError> {
        let joined_in = joins_in.unwrap_or(0);
        let first = (1, 0);
        let header = Header { owner: owner.clone(), id, segment: 0, first, joined_in, size: 0 };
        let mut store = Store {
            files,
            header,
            segment_bytes,
            size: 0,
            end: 0,
            number: 1,
            before: 0,
            life: joined_in.saturating_sub(1),
            encoded: Vec::new(),
            last: (0, 0),
            state: state_of(&Stored::default()),
            segments: Vec::new(),
        };
        let (mut stored, torn) = store.read()?;
        stored.joined_in = store.header.joined_in;
        let (begun_with, count) = (store.header.owner.ids().len(), owner.ids().len());
        stored.begun_with = if begun_with < count { begun_with } else { 0 };
        let known = stored.log.configuration(Index::MAX).map_or(0, |(_, said)| said.ranks());
        if known > count {
            return Err(StoreError::TooFewIds { folder: store.files.path(""), known });
        }
        let said = stored.log.configuration(stored.commit);
        if said.is_some_and(|(_, said)| said.has_let_go(owner.member(), stored.joined_in)) {
            return Err(StoreError::Dismissed { folder: store.files.path("") });
        }
        store.life += 1;
        stored.life = store.life;
        if torn.is_some() {
            // What is left of it would stand behind a shorter batch.
            let rest = vec![0; store.size - store.end];
            store.overwrite((store.header.segment, store.end), &rest)?;
            store.sync()?;
        }
        if !store.encoded.is_empty() {
            // The process alone may have failed. Then what was read may never have been synced; or
            // a sync had failed, after which the system takes for written what is not. Only the
            // last batch can be concerned, so it is written again.
            let last = std::mem::take(&mut store.encoded);
            store.overwrite(store.last, &last)?;
            store.sync_segment(store.last.0)?;
            store.files.sync_folder().map_err(|source| store.failed("", source))?;
        }
        store.tidy()?;
        // The new life is known before it says anything.
        store.write(&state_of(&stored))?;
        store.sync()?;
        let life = store.life;
        Ok((store, Opened { stored, life, torn }))
    }

    /// Writes into a segment, from a place on, over what is there.
    fn overwrite(&mut self, (segment, at): (u64, usize), bytes: &[u8]) -> Result<(), StoreError> {
        let name = segment::name(segment);
        self.files.write(&name, at, bytes).map_err(|source| self.failed(&name, source))
    }

    /// The numbers in the names of files, in order.
    fn numbers(&mut self, number: fn(&str) -> Option<u64>) -> Result<Vec<u64>, StoreError> {
        let names = self.files.names().map_err(|source| self.failed("", source))?;
        let mut numbers: Vec<u64> = names.iter().filter_map(|name| number(name)).collect();
        numbers.sort_unstable();
        Ok(numbers)
    }

    /// The first segment that is needed, and what stands for those before it.
    fn read_snapshot(&mut self) -> Result<(u64, Stored), StoreError> {
        let Some(segment) = self.numbers(snapshot::number)?.pop() else {
            return Ok((1, Stored::default()));
        };
        let name = snapshot::name(segment);
        let content = self.files.read(&name).map_err(|source| self.failed(&name, source))?;
        let file = self.files.path(&name);
        let header = Header::decode(&file, &content, &self.header.owner)?;
        let log = header.and_then(|header| snapshot::decode(&content, header.id));
        let log = log.ok_or(StoreError::Damaged { file, at: segment::HEADER_BYTES })?;
        Ok((segment, Stored::of_cleaned(log)))
    }

    /// Reads what is stored. Returns it, and where a batch is torn.
    fn read(&mut self) -> Result<(Stored, Option<(String, usize)>), StoreError> {
        let (first, mut stored) = self.read_snapshot()?;
        let segments = self.numbers(segment::number)?;
        let segments: Vec<u64> = segments.into_iter().filter(|one| *one >= first).collect();
        if segments.is_empty() && first > 1 {
            let file = self.files.path(&segment::name(first));
            return Err(StoreError::Missing { file });
        }
        let (mut torn, mut is_closed) = (None, false);
        for (segment, expected) in segments.iter().zip(first..) {
            let name = segment::name(expected);
            let path = self.files.path(&name);
            if *segment != expected {
                return Err(StoreError::Missing { file: path });
            }
            let content = self.files.read(&name).map_err(|source| self.failed(&name, source))?;
            let is_last = segments.last() == Some(segment);
            let has_batches = content.iter().skip(segment::HEADER_BYTES).any(|byte| *byte != 0);
            let may_be_new = !is_closed && (expected > first || first == 1);
            if is_last && !has_batches && may_be_new {
                // It was being made, and is made again when it is needed.
                break;
            }
            if let Some((file, at)) = torn {
                // Nothing is written behind a batch before that one is stored.
                return Err(StoreError::Damaged { file, at });
            }
            self.begin_reading(expected, expected == first, &path, &content)?;
            while let Some((batch, length)) = self.find(&content) {
                stored.take_in(&batch.unstored);
                self.note(&batch.unstored);
                (self.life, self.before) = (batch.life, batch.checksum);
                (self.last, is_closed) = ((expected, self.end), batch.closes);
                self.number += 1;
                self.end += length;
                self.encoded.clear();
                self.encoded.extend(&content[self.end - length..self.end]);
            }
            if self.has_later(&content) {
                return Err(StoreError::Damaged { file: path, at: self.end });
            }
            // Also far behind, where what is left of a torn batch would stand in the way later.
            let is_clean = content.iter().skip(self.end).all(|byte| *byte == 0);
            torn = (!is_clean).then_some((path, self.end));
        }
        if is_closed && self.last.0 == self.header.segment {
            let file = self.files.path(&segment::name(self.last.0 + 1));
            return Err(StoreError::Missing { file });
        }
        self.state = state_of(&stored);
        Ok((stored, torn))
    }

    /// Makes the segment with this `content` the current one, if it is whole.
    fn begin_reading(
        &mut self,
        segment: u64,
        is_first: bool,
        path: &str,
        content: &[u8],
    ) -> Result<(), StoreError> {
        let Some(header) = Header::decode(path, content, &self.header.owner)? else {
            return Err(StoreError::Damaged { file: path.to_owned(), at: 0 });
        };
        let made = if header.size == 0 { self.segment_bytes } else { header.size as usize };
        if content.len() < made {
            let (file, found) = (path.to_owned(), content.len());
            return Err(StoreError::Shortened { file, found, made });
        }
        if is_first {
            (self.number, self.before) = header.first;
        }
        self.header = header;
        self.segments.push((segment, 0));
        (self.size, self.end) = (content.len(), segment::HEADER_BYTES);
        Ok(())
    }

    /// Removes what nobody needs any more, and what was not finished.
    fn tidy(&mut self) -> Result<(), StoreError> {
        let Some((first, _)) = self.segments.first().copied() else {
            return Ok(());
        };
        let names = self.files.names().map_err(|source| self.failed("", source))?;
        let is_before = |number: Option<u64>| number.is_some_and(|number| number < first);
        for name in names {
            let is_old = is_before(segment::number(&name)) || is_before(snapshot::number(&name));
            if is_old || name == snapshot::UNFINISHED {
                self.files.remove(&name).map_err(|source| self.failed(&name, source))?;
            }
        }
        Ok(())
    }

    /// The current segment has what `unstored` has.
    fn note(&mut self, unstored: &Unstored) {
        let through = unstored.after + unstored.entries.len() as Index;
        if let Some((_, last)) = self.segments.last_mut().filter(|_| !unstored.entries.is_empty()) {
            *last = through.max(*last);
        }
    }

    /// What can stand for the first segments when the front of the log was cleaned, of which these
    /// `rows` are left, each with the last index for which it stands; `None`: no segment would be
    /// free. To be written by [`Snapshot::write`], and then to be told to [`Store::retire`].
    pub fn snapshot(&self, rows: Vec<(Index, Entry)>) -> Option<Snapshot> {
        let through = rows.last().map_or(0, |(through, _)| *through);
        let is_needed = |(_, last): &&(u64, Index)| *last > through;
        let (needed, _) = self.segments.iter().find(is_needed).or(self.segments.last())?;
        let is_news = self.segments.first().is_some_and(|(first, _)| first < needed);
        let header = Header { segment: *needed, ..self.header.clone() };
        is_news.then_some(Snapshot { header, rows })
    }

    /// `snapshot` is written: removes what it stands for.
    ///
    /// # Errors
    /// If the system refuses.
    pub fn retire(&mut self, snapshot: &Snapshot) -> Result<(), StoreError> {
        self.segments.retain(|(segment, _)| *segment >= snapshot.header.segment);
        self.tidy()
    }

    /// What stands where the next batch would.
    fn find(&self, content: &[u8]) -> Option<(Batch, usize)> {
        let rest = content.get(self.end..).unwrap_or_default();
        batch::decode(rest, self.header.id, self.number, self.before)
    }

    /// Whether a batch that is whole stands anywhere behind the place of the next.
    fn has_later(&self, content: &[u8]) -> bool {
        let mut places = (self.end..content.len()).step_by(batch::ALIGNED_BYTES);
        places.any(|at| batch::is_later(&content[at..], self.header.id, self.number))
    }

    /// Writes a batch. It is stored when [`Store::sync`] has returned. Returns its length in bytes.
    ///
    /// # Errors
    /// If the system refuses. Then this store must not be used again.
    pub fn write(&mut self, unstored: &Unstored) -> Result<usize, StoreError> {
        let is_as_before = unstored.lives.is_empty();
        let lives = if is_as_before { &self.state.lives } else { &unstored.lives }.clone();
        let unstored = &Unstored { lives, ..unstored.clone() };
        let mut encoded = std::mem::take(&mut self.encoded);
        let mut checksum = self.encode(unstored, false, &mut encoded);
        if self.end + encoded.len() + batch::CLOSING_BYTES > self.size {
            self.begin_segment(encoded.len())?;
            checksum = self.encode(unstored, false, &mut encoded);
        }
        let name = segment::name(self.header.segment);
        let written = self.files.append(&name, self.end, &encoded);
        written.map_err(|source| self.failed(&name, source))?;
        self.note(unstored);
        let after = unstored.after + unstored.entries.len() as Index;
        self.state = Unstored { after, entries: Arc::default(), ..unstored.clone() };
        let bytes = encoded.len();
        (self.last, self.encoded) = ((self.header.segment, self.end), encoded);
        self.before = checksum;
        self.end += bytes;
        self.number += 1;
        Ok(bytes)
    }

    /// The next batch as bytes. The lives of members are in it if they have changed, and in the
    /// first of each segment, since those before are removed one day. Returns its checksum.
    fn encode(&self, unstored: &Unstored, closes: bool, encoded: &mut Vec<u8>) -> u64 {
        let is_first = self.end == segment::HEADER_BYTES;
        let is_told = !is_first && unstored.lives == self.state.lives;
        let lives = if is_told { Arc::default() } else { unstored.lives.clone() };
        let unstored = Unstored { lives, ..unstored.clone() };
        let (life, number, before) = (self.life, self.number, self.before);
        let batch = Batch { life, number, before, unstored, closes, checksum: 0 };
        batch.encode(self.header.id, encoded)
    }

    /// Returns when what was written would survive a crash.
    ///
    /// # Errors
    /// If the system refuses. Then this store must not be used again.
    pub fn sync(&mut self) -> Result<(), StoreError> {
        self.sync_segment(self.header.segment)
    }

    fn sync_segment(&mut self, segment: u64) -> Result<(), StoreError> {
        let name = segment::name(segment);
        self.files.sync(&name).map_err(|source| self.failed(&name, source))
    }

    /// Makes the next segment, with room for a batch of `bytes`, and then closes the current one,
    /// if there is one with room for that.
    fn begin_segment(&mut self, bytes: usize) -> Result<(), StoreError> {
        let (current, end) = (self.header.segment, self.end);
        let mut closing = Vec::new();
        if end + batch::CLOSING_BYTES <= self.size {
            self.before = self.encode(&self.state, true, &mut closing);
            self.number += 1;
        }
        let least = segment::HEADER_BYTES + bytes + batch::MOST_LIVES_BYTES + batch::CLOSING_BYTES;
        let size = self.segment_bytes.max(least);
        self.header.segment += 1;
        self.header.first = (self.number, self.before);
        self.header.size = size as u32;
        let name = segment::name(self.header.segment);
        let header = self.header.encode();
        let made = self.files.create(&name, size).and_then(|()| {
            self.files.write(&name, 0, &header)?;
            self.files.sync(&name)?;
            self.files.sync_folder()
        });
        made.map_err(|source| self.failed(&name, source))?;
        if !closing.is_empty() {
            self.overwrite((current, end), &closing)?;
            self.sync_segment(current)?;
        }
        (self.size, self.end) = (size, segment::HEADER_BYTES);
        self.segments.push((self.header.segment, 0));
        Ok(())
    }

    fn failed(&self, name: &str, source: io::Error) -> StoreError {
        StoreError::System { file: self.files.path(name), source }
    }

    /// The folder, to write a snapshot beside the store.
    pub const fn files(&mut self) -> &mut F {
        &mut self.files
    }

    /// Closes the store, and gives back its files.
    pub fn into_files(self) -> F {
        self.files
    }
}

/// Moves all that is stored in `folder` into a new folder in it, so that a new store can begin.
/// Returns where that is.
///
/// # Errors
/// If the system refuses.
pub fn set_aside(folder: &mut Folder) -> Result<String, StoreError> {
    let is_snapshot = |name: &str| snapshot::number(name).is_some();
    let moved = folder.make_folder("aside").and_then(|aside| {
        let mut names = folder.names()?;
        names.retain(|name| is_snapshot(name) || segment::number(name).is_some());
        // First the snapshot, then the oldest segment: what is left if this is interrupted is no
        // store that could begin.
        names.sort_by_key(|name| (!is_snapshot(name), name.clone()));
        names.iter().try_for_each(|name| folder.rename(name, &format!("{aside}/{name}")))?;
        folder.sync_folder()?;
        Ok(folder.path(&aside))
    });
    moved.map_err(|source| StoreError::System { file: folder.name(), source })
}

/// What a batch has that stores nothing but the state in `stored`.
fn state_of(stored: &Stored) -> Unstored {
    Unstored {
        term: stored.term,
        voted_for: stored.voted_for,
        longest_promise: stored.longest_promise,
        commit: stored.commit,
        after: stored.log.last_index(),
        entries: Arc::default(),
        lives: stored.lives.clone(),
    }
}
