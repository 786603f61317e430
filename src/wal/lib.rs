//! A replica's write-ahead log and snapshots (rules R34 to R36).
//!
//! # How to read it
//!
//! - [`Store`]: batches in segments, written in turn and read again at a start;
//! - `batch`: a batch as bytes; `segment`: a segment's header; `torn`: what a power loss can do;
//! - [`Snapshot`]: replaces the first segments after the log was cleaned (rule R37);
//! - [`Files`]: the file system operations. [`Folder`] is the real implementation, with direct I/O
//!   in `blocks`. The simulator has one that loses everything a crash may lose.
//!
//! # Crash safety
//!
//! A batch is one write and one sync, and the next batch waits for that sync. So a crash can damage
//! only the last batch. Each batch contains the checksum of the previous one.
//!
//! A last batch that lacks sectors is *torn*. It was never acknowledged, so it is overwritten. Any
//! other bad batch is corruption: the replica changes nothing and does not start (rule R55).
//!
//! A new segment is filled with zeros and synced before its first batch, because syncing a file
//! that does not grow is cheaper. Then a last batch *closes* the previous segment. This
//! distinguishes a deleted or truncated newest segment from one that a crash left half-made (rule
//! R44).
//!
//! After a failed sync the disk's content is unknown, and a second sync may wrongly succeed. So the
//! store is never used again.

mod batch;
mod blocks;
mod error;
mod files;
mod owner;
mod segment;
mod snapshot;
#[cfg(test)]
mod tests;
mod torn;

use std::io;
use std::sync::Arc;

use laconic_raft::{Entry, Incarnation, Index, Micros, Stored, Term, Unstored};

use batch::Batch;
use segment::Header;

pub use error::StoreError;
pub use files::{Files, Folder, Room, syncs};
pub use owner::Owner;
pub use snapshot::Snapshot;

/// Bytes of a segment. One that has no room for a batch is followed by another.
pub const SEGMENT_BYTES: usize = 4 << 20;

/// What was found when a store was opened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Opened {
    /// The replica's restored state.
    pub stored: Stored,
    /// How often the replica has started, including this time.
    pub life: u32,
    /// The file and offset of a torn last batch, if there was one.
    pub torn: Option<(String, usize)>,
}

/// The cost of one write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Written {
    /// How much was written, in bytes.
    pub bytes: usize,
    /// The time until the write was synced.
    pub took: Micros,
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
    incarnation: u32,
    /// The last batch, and its segment and offset.
    encoded: Vec<u8>,
    last: (u64, usize),
    /// The state after that batch, without entries.
    state: Unstored,
    /// The latest known incarnation of each member, and the value that was last written.
    incarnations: Arc<[Incarnation]>,
    written_incarnations: Arc<[Incarnation]>,
    /// The segments that are needed, oldest first, each with the last index written into it.
    segments: Vec<(u64, Index)>,
}

impl<F: Files> Store<F> {
    /// Opens or creates the store of `owner`. `id` is a random number that identifies a new store.
    /// For a replica that joins with a new disk, `joins_in` is its first incarnation, which must
    /// exceed all its earlier incarnations (rule R39).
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
            incarnation: joined_in.saturating_sub(1),
            encoded: Vec::new(),
            last: (0, 0),
            state: state_of(&Stored::default()),
            incarnations: Arc::default(),
            written_incarnations: Arc::default(),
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
        store.incarnation += 1;
        store.incarnations = store.written_incarnations.clone();
        if torn.is_some() {
            // Erase the torn batch, or its rest would remain after a shorter one. Its checksum goes
            // first, so that it still counts as torn after another power loss.
            for length in [size_of::<u64>(), store.size - store.end] {
                store.overwrite(store.header.segment, store.end, &vec![0; length])?;
                store.sync()?;
            }
        }
        if !store.encoded.is_empty() {
            // The last batch may exist only in the page cache, after a process crash or a failed
            // sync. So write and sync it again.
            let last = std::mem::take(&mut store.encoded);
            store.overwrite(store.last.0, store.last.1, &last)?;
            store.sync_segment(store.last.0)?;
            store.files.sync_folder().map_err(|source| store.failed("", source))?;
        }
        store.tidy()?;
        // Sync the new incarnation before the replica sends anything.
        store.write(&state_of(&stored))?;
        store.sync()?;
        let incarnation = store.incarnation;
        Ok((store, Opened { stored, life: incarnation, torn }))
    }

    /// Overwrites part of a segment, starting at `at`.
    fn overwrite(&mut self, segment: u64, at: usize, bytes: &[u8]) -> Result<(), StoreError> {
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

    /// The first needed segment, and the snapshot that replaces the earlier ones.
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
        // The end of the log before a batch that skipped entries. Only a snapshot can hold those.
        let mut gap_after = None;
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
                // A crash interrupted its creation. It is created again when needed.
                break;
            }
            if let Some((file, at)) = torn {
                // Only the last batch can be torn.
                return Err(StoreError::Damaged { file, at });
            }
            self.begin_reading(expected, expected == first, &path, &content)?;
            while let Some((batch, length)) = self.find(&content) {
                let whole_through = gap_after.unwrap_or(stored.log.last_index());
                gap_after = (batch.unstored.after > whole_through).then_some(whole_through);
                stored.take_in(&batch.unstored);
                self.note(&batch.unstored);
                if !batch.incarnations.is_empty() {
                    self.written_incarnations = batch.incarnations;
                }
                (self.incarnation, self.before) = (batch.incarnation, batch.checksum);
                (self.last, is_closed) = ((expected, self.end), batch.closes);
                self.number += 1;
                self.end += length;
                self.encoded.clear();
                self.encoded.extend(&content[self.end - length..self.end]);
            }
            // Check the whole rest, because any part of a torn batch may have reached the disk.
            let is_clean = content.iter().skip(self.end).all(|byte| *byte == 0);
            if !is_clean
                && (self.has_later(&content) || !torn::is_torn(&content, self.end, self.header.id))
            {
                return Err(StoreError::Damaged { file: path, at: self.end });
            }
            torn = (!is_clean).then_some((path, self.end));
        }
        if is_closed && self.last.0 == self.header.segment {
            let file = self.files.path(&segment::name(self.last.0 + 1));
            return Err(StoreError::Missing { file });
        }
        if gap_after.is_some() {
            return Err(StoreError::Missing { file: self.files.path(&snapshot::name(first)) });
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

    /// Removes obsolete and unfinished files.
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

    /// Updates the last index of the current segment.
    fn note(&mut self, unstored: &Unstored) {
        let through = unstored.after + unstored.entries.len() as Index;
        if let Some((_, last)) = self.segments.last_mut().filter(|_| !unstored.entries.is_empty()) {
            *last = through.max(*last);
        }
    }

    /// A snapshot of the cleaned `rows`, each given with its last index. `None` if it would free no
    /// segment. Write it with [`Snapshot::write`], then call [`Store::retire`].
    pub fn snapshot(&self, rows: Vec<(Index, Entry)>) -> Option<Snapshot> {
        let through = rows.last().map_or(0, |(through, _)| *through);
        let is_needed = |(_, last): &&(u64, Index)| *last > through;
        let (needed, _) = self.segments.iter().find(is_needed).or(self.segments.last())?;
        let is_news = self.segments.first().is_some_and(|(first, _)| first < needed);
        let header = Header { segment: *needed, ..self.header.clone() };
        is_news.then_some(Snapshot { header, rows })
    }

    /// Replaces the whole log with `rows`, the base of a snapshot from a member in `term` (R46).
    /// The caller must have synced that snapshot, and must repeat this after a crash.
    ///
    /// # Errors
    /// Any I/O error. The store must not be used again.
    pub fn replace_log(&mut self, term: Term, rows: Vec<(Index, Entry)>) -> Result<(), StoreError> {
        // First drop the uncommitted entries, or a restart would append them to the snapshot.
        let mut state =
            Unstored { after: self.state.commit.min(self.state.after), ..self.state.clone() };
        if term > state.term {
            (state.term, state.voted_for) = (term, None);
        }
        self.write(&state)?;
        self.sync()?;
        let snapshot = Snapshot { header: self.header.clone(), rows };
        snapshot.write(&mut self.files)?;
        self.retire(&snapshot)
    }

    /// Removes the files that the written `snapshot` replaces.
    ///
    /// # Errors
    /// Any I/O error.
    pub fn retire(&mut self, snapshot: &Snapshot) -> Result<(), StoreError> {
        self.segments.retain(|(segment, _)| *segment >= snapshot.header.segment);
        self.tidy()
    }

    /// Decodes the next batch.
    fn find(&self, content: &[u8]) -> Option<(Batch, usize)> {
        let rest = content.get(self.end..).unwrap_or_default();
        batch::decode(rest, self.header.id, self.number, self.before)
    }

    /// Whether a valid batch exists anywhere after the current position.
    fn has_later(&self, content: &[u8]) -> bool {
        let mut places = (self.end..content.len()).step_by(batch::ALIGNED_BYTES);
        places.any(|at| batch::is_later(&content[at..], self.header.id, self.number))
    }

    /// The latest known incarnation of each member (rule R43).
    pub fn lives(&self) -> Arc<[Incarnation]> {
        self.incarnations.clone()
    }

    /// Sets the incarnations, which the next write stores.
    pub fn set_lives(&mut self, incarnations: &Arc<[Incarnation]>) {
        self.incarnations.clone_from(incarnations);
    }

    /// Writes a batch. It is stored when [`Store::sync`] has returned. Returns its length in bytes.
    ///
    /// # Errors
    /// Any I/O error. Then this store must not be used again.
    pub fn write(&mut self, unstored: &Unstored) -> Result<usize, StoreError> {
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
        self.written_incarnations.clone_from(&self.incarnations);
        let bytes = encoded.len();
        (self.last, self.encoded) = ((self.header.segment, self.end), encoded);
        self.before = checksum;
        self.end += bytes;
        self.number += 1;
        Ok(bytes)
    }

    /// Encodes the next batch and returns its checksum. Incarnations are included when they change,
    /// and in each segment's first batch because earlier segments are removed eventually.
    fn encode(&self, unstored: &Unstored, closes: bool, encoded: &mut Vec<u8>) -> u64 {
        let is_first = self.end == segment::HEADER_BYTES;
        let is_needed = is_first || (!closes && self.incarnations != self.written_incarnations);
        let incarnations = if closes { &self.written_incarnations } else { &self.incarnations };
        let incarnations = if is_needed { incarnations.clone() } else { Arc::default() };
        let (incarnation, number, before) = (self.incarnation, self.number, self.before);
        let batch = Batch {
            incarnation,
            number,
            before,
            unstored: unstored.clone(),
            incarnations,
            closes,
            checksum: 0,
        };
        batch.encode(self.header.id, encoded, |bytes| torn::state_zeros(bytes, self.end))
    }

    /// Syncs the written batches to disk.
    ///
    /// # Errors
    /// Any I/O error. Then this store must not be used again.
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
        let least =
            segment::HEADER_BYTES + bytes + batch::MAX_INCARNATIONS_BYTES + batch::CLOSING_BYTES;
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
            self.overwrite(current, end, &closing)?;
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
/// Any I/O error.
pub fn set_aside(folder: &mut Folder) -> Result<String, StoreError> {
    let is_snapshot = |name: &str| snapshot::number(name).is_some();
    let moved = folder.make_folder(files::ASIDE).and_then(|aside| {
        let mut names = folder.names()?;
        names.retain(|name| is_snapshot(name) || segment::number(name).is_some());
        // Move the snapshot first, then the oldest segment. After an interruption, the rest cannot
        // be opened as a valid store.
        names.sort_by_key(|name| (!is_snapshot(name), name.clone()));
        names.iter().try_for_each(|name| folder.rename(name, &format!("{aside}/{name}")))?;
        folder.sync_folder()?;
        Ok(folder.path(&aside))
    });
    moved.map_err(|source| StoreError::System { file: folder.name(), source })
}

/// A write of the state in `stored`, without entries.
fn state_of(stored: &Stored) -> Unstored {
    Unstored {
        term: stored.term,
        voted_for: stored.voted_for,
        longest_promise: stored.longest_promise,
        commit: stored.commit,
        after: stored.log.last_index(),
        entries: Arc::default(),
    }
}
