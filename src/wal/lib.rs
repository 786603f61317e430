//! A replica's write-ahead log and snapshots (rules R34 to R36).
//!
//! # How to read it
//!
//! - [`Store`]: batches in segments, written in turn (`writing`) and read at a start (`reading`);
//! - `batch`: a batch as bytes; `segment`: a segment's header; `torn`: what a power loss can do to
//!   a write;
//! - [`Snapshot`]: replaces the first segments after the log was compacted (rule R37);
//! - `parity`: what protects the store's segments from bad `pages`. [`trailer`] does the same for a
//!   file that is written once (rule R78), and a [`locator`] finds one damaged byte;
//! - [`repair`]: what a start does about damage. `term_file` outlives the log's end, [`aside`]
//!   quarantines damaged files, and [`checking`] looks for damage while the log is in use;
//! - [`names`]: what each file is called, and [`claims`]: which files of a shared directory are
//!   ours;
//! - [`Files`]: the file system operations. [`Directory`] is the real implementation, with direct
//!   I/O in `blocks`. The simulator has one that loses everything a crash may lose.
//!
//! # Crash safety
//!
//! A batch is one write and one sync, and the next batch waits for that sync. So a crash can damage
//! only the pages of the last batch. Each batch contains the checksum of the previous one.
//!
//! A last batch that lacks sectors is *torn*. It was never acknowledged, so it is overwritten. Any
//! other bad batch is corruption: the store changes nothing and does not open (rule R55).
//!
//! A new segment reads as zeros, and is synced before its first batch. Then a last batch *closes*
//! the previous segment. This distinguishes a deleted or truncated newest segment from one that a
//! crash left half-made (rule R44). A segment can be made during the sync of the previous segment's
//! last batch with entries, so that no write waits for its creation.
//!
//! After a failed sync the disk's content is unknown, and a second sync may wrongly succeed. So the
//! store is never used again.

pub mod aside;
mod batch;
mod blocks;
pub mod checking;
pub mod claims;
mod error;
mod files;
mod flag;
pub mod locator;
pub mod names;
mod owner;
mod pages;
mod parity;
mod reading;
pub mod repair;
mod room;
mod segment;
mod snapshot;
mod term_file;
mod term_keeping;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod tests_repair;
mod torn;
pub mod trailer;
mod volume;
mod writing;

use std::io;
use std::sync::Arc;

use laconic_raft::{Entry, Incarnation, Index, Micros, Stored, Term, Unstored};

use batch::Extension;
use names::{SEGMENT, SNAPSHOT};
use parity::Parity;
use segment::Header;
use term_file::TermFile;

pub use aside::set_aside;
pub use batch::command_offsets;
pub use error::{StoreError, is_damage};
pub use files::{Directory, Files, syncs};
pub use flag::Flag;
pub use owner::Owner;
pub use pages::{PAGE_BYTES, Pages};
pub use room::Room;
pub use snapshot::Snapshot;
pub use volume::{
    FileStamp, OPEN_FILES_DIVISOR, ReadAt, ReadStats, Volume, max_open_files, take_reads,
};

/// The size of a segment. A batch that does not fit goes into the next segment.
pub const SEGMENT_BYTES: usize = 4 << 20;

type OnBatch<'a> = Option<&'a mut dyn FnMut(&mut Stored, (u64, usize), &Unstored)>;

/// The state that was recovered when a store was opened.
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

/// A replica's write-ahead log: a series of checksummed batches in segment files.
#[derive(Debug)]
pub struct Store<F> {
    files: F,
    header: Header,
    /// The minimum size of new segments, in bytes.
    segment_bytes: usize,
    /// The current segment's size, and the offset of the next batch.
    size: usize,
    end: usize,
    /// The parity of the current segment, if it has any.
    parity: Option<Parity>,
    /// The header of the next segment, if that is durable already. The next batch goes there.
    prepared_segment: Option<Header>,
    /// Whether this start has read a segment without parity.
    lacks_parity: bool,
    /// Whether the last batch is not synced yet.
    is_unsynced: bool,
    /// The next batch's number, and the checksum of the one before.
    next_batch_number: u64,
    previous_checksum: u64,
    incarnation: u32,
    /// The last batch, and its segment and offset.
    last_batch_bytes: Vec<u8>,
    last_batch_at: (u64, usize),
    /// The state after the last batch, without entries.
    state: Unstored,
    /// The latest known incarnation of each member, and the value that was last written.
    incarnations: Arc<[Incarnation]>,
    written_incarnations: Arc<[Incarnation]>,
    /// The segments that are needed, oldest first, each with the last index written into it.
    segments: Vec<(u64, Index)>,
    /// Whether the caller removes the segments that the log no longer needs. Only such a log has
    /// parity, and is repaired.
    keeps_segments: bool,
    /// The extension of the last batch that was read, and then of the batches to write.
    extension: Option<Extension>,
    /// The content of the term file, once this start has written it.
    term_file: Option<TermFile>,
    /// Whether this start has found the term file damaged or missing.
    had_bad_term_file: bool,
}

impl<F: Files> Store<F> {
    /// Opens or creates the store of `owner`. `id` is a random number that identifies a new store.
    /// For a replica that joins with a new disk, `joins_in` is its first incarnation, which must
    /// exceed all its earlier incarnations (rule R39).
    ///
    /// # Errors
    /// If the files belong to another replica, are damaged, or cannot be read or written.
    pub fn open(
        files: F,
        owner: &Owner,
        identity: (u64, Option<u32>),
        segment_bytes: usize,
    ) -> Result<(Store<F>, Opened), StoreError> {
        Store::open_with(files, owner, identity, segment_bytes, None)
    }

    /// Opens a log whose caller reads commands from the segments, and so removes them itself.
    /// `on_batch` gets the state after each batch, the batch's segment and offset, and the batch.
    /// Call [`repair::parity_repair::repair_from_parity`] first.
    ///
    /// # Errors
    /// See [`Store::open`].
    pub fn open_keeping(
        files: F,
        owner: &Owner,
        identity: (u64, Option<u32>),
        segment_bytes: usize,
        mut on_batch: impl FnMut(&mut Stored, (u64, usize), &Unstored),
    ) -> Result<(Store<F>, Opened), StoreError> {
        Store::open_with(files, owner, identity, segment_bytes, Some(&mut on_batch))
    }

    /// Creates the state of a store that has read no file yet.
    fn unopened(
        files: F,
        owner: &Owner,
        (id, joins_in): (u64, Option<u32>),
        segment_bytes: usize,
    ) -> Store<F> {
        let joined_in = joins_in.unwrap_or(0);
        let first = (1, 0);
        let header = Header {
            owner: owner.clone(),
            id,
            segment: 0,
            first,
            joined_in,
            size: 0,
            parity_page_bytes: 0,
        };
        Store {
            files,
            header,
            segment_bytes,
            size: 0,
            end: 0,
            parity: None,
            prepared_segment: None,
            lacks_parity: false,
            is_unsynced: false,
            next_batch_number: 1,
            previous_checksum: 0,
            incarnation: joined_in.saturating_sub(1),
            last_batch_bytes: Vec::new(),
            last_batch_at: (0, 0),
            state: state_of(&Stored::default()),
            incarnations: Arc::default(),
            written_incarnations: Arc::default(),
            segments: Vec::new(),
            keeps_segments: false,
            extension: None,
            term_file: None,
            had_bad_term_file: false,
        }
    }

    fn open_with(
        files: F,
        owner: &Owner,
        identity: (u64, Option<u32>),
        segment_bytes: usize,
        on_batch: OnBatch<'_>,
    ) -> Result<(Store<F>, Opened), StoreError> {
        let mut store = Store::unopened(files, owner, identity, segment_bytes);
        store.keeps_segments = on_batch.is_some();
        let (mut stored, torn) = store.read(on_batch)?;
        if store.keeps_segments {
            store.check_term_file(&mut stored)?;
            store.extension.get_or_insert(Extension { lost_through: None });
        }

        stored.joined_in = store.header.joined_in;
        let begun_with = store.header.owner.ids().len();
        let count = owner.ids().len();
        stored.begun_with = if begun_with < count { begun_with } else { 0 };
        store.check_membership(owner, &stored)?;

        store.incarnation += 1;
        store.incarnations = store.written_incarnations.clone();
        if torn.is_some() {
            store.erase_torn_batch()?;
        }
        store.make_end_durable()?;
        store.remove_obsolete_files()?;

        // Sync the new incarnation before the replica sends anything.
        store.write(&state_of(&stored))?;
        store.sync()?;
        if store.keeps_segments {
            store.begin_term_file()?;
        }

        let incarnation = store.incarnation;
        Ok((store, Opened { stored, life: incarnation, torn }))
    }

    /// Fails if the log in `stored` names more members than `owner` knows, or has removed `owner`
    /// (rule R41).
    fn check_membership(&self, owner: &Owner, stored: &Stored) -> Result<(), StoreError> {
        let known = stored.log.configuration(Index::MAX).map_or(0, |(_, newest)| newest.ranks());
        if known > owner.ids().len() {
            return Err(StoreError::TooFewIds { folder: self.files.path(""), known });
        }

        if let Some((_, committed)) = stored.log.configuration(stored.commit)
            && committed.has_let_go(owner.member(), stored.joined_in)
        {
            return Err(StoreError::Dismissed { folder: self.files.path("") });
        }
        Ok(())
    }

    /// Erases the torn last batch. Otherwise its rest would remain after a shorter batch.
    fn erase_torn_batch(&mut self) -> Result<(), StoreError> {
        // The checksum goes first, so that the batch still counts as torn after another power loss.
        for length in [size_of::<u64>(), self.size - self.end] {
            self.overwrite(self.header.segment, self.end, &vec![0; length])?;
            self.sync()?;
        }
        Ok(())
    }

    /// Makes sure that the last batch which this start has read is on the disk.
    fn make_end_durable(&mut self) -> Result<(), StoreError> {
        if self.parity.is_some() {
            // The repair from parity has synced the segments. Writing the last batch again could
            // destroy it in a power loss.
            self.files.sync_folder().map_err(|source| self.failed("", source))?;
        } else if !self.last_batch_bytes.is_empty() {
            // The last batch may exist only in the page cache, after a process crash or a failed
            // sync. So write and sync it again.
            let batch = std::mem::take(&mut self.last_batch_bytes);
            let (segment, at) = self.last_batch_at;
            self.overwrite(segment, at, &batch)?;
            self.sync_segment(segment)?;
            self.files.sync_folder().map_err(|source| self.failed("", source))?;
        }
        Ok(())
    }

    /// Overwrites part of a segment, starting at `at`.
    fn overwrite(&mut self, segment: u64, at: usize, bytes: &[u8]) -> Result<(), StoreError> {
        let name = SEGMENT.name(segment);
        self.files.write(&name, at, bytes).map_err(|source| self.failed(&name, source))
    }

    /// Removes obsolete and unfinished files.
    fn remove_obsolete_files(&mut self) -> Result<(), StoreError> {
        let Some((first, _)) = self.segments.first().copied() else {
            return Ok(());
        };

        let names = self.files.names().map_err(|source| self.failed("", source))?;
        let is_before = |number: Option<u64>| number.is_some_and(|number| number < first);
        for name in names {
            let is_segment = is_before(SEGMENT.number(&name)) && !self.keeps_segments;
            let is_old = is_segment || is_before(SNAPSHOT.number(&name));
            if is_old || name == snapshot::UNFINISHED {
                self.files.remove(&name).map_err(|source| self.failed(&name, source))?;
            }
        }
        Ok(())
    }

    /// Updates the last index of the current segment.
    fn track_last_index(&mut self, unstored: &Unstored) {
        let through = unstored.after + unstored.entries.len() as Index;
        if !unstored.entries.is_empty()
            && let Some((_, last)) = self.segments.last_mut()
        {
            *last = through.max(*last);
        }
    }

    /// A snapshot of the compacted entries in `rows`, each given with its last index. `None` if the
    /// snapshot would free no segment. Write it with [`Snapshot::write`], then call
    /// [`Store::retire`].
    pub fn snapshot(&self, rows: Vec<(Index, Entry)>) -> Option<Snapshot> {
        let through = rows.last().map_or(0, |(through, _)| *through);
        let first_needed = self.segments.iter().find(|(_, last)| *last > through);
        let (needed, _) = first_needed.or(self.segments.last())?;

        let frees_segment = self.segments.first().is_some_and(|(first, _)| first < needed);
        let header = Header { segment: *needed, ..self.header.clone() };
        frees_segment.then_some(Snapshot { header, rows })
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
            state.term = term;
            state.voted_for = None;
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
        self.remove_obsolete_files()
    }

    /// The first segment that the log needs, and the current one.
    pub fn segments(&self) -> (u64, u64) {
        (self.segments.first().map_or(0, |(first, _)| *first), self.header.segment)
    }

    /// The segment and offset of the last batch.
    pub const fn last_batch(&self) -> (u64, usize) {
        self.last_batch_at
    }

    /// The size of the current segment.
    pub const fn segment_size(&self) -> usize {
        self.size
    }

    /// How many more bytes of batches fit into the current segment.
    pub const fn room_in_segment(&self) -> usize {
        self.size.saturating_sub(self.end + batch::CLOSING_BYTES)
    }

    /// Continues the log in a new segment, so that a snapshot can replace the current one.
    ///
    /// # Errors
    /// Any I/O error. Then this store must not be used again.
    pub fn end_segment(&mut self) -> Result<(), StoreError> {
        self.begin_segment(0)?;
        self.write(&self.state.clone())?;
        self.sync()
    }

    /// Sets the minimum size of the next segments.
    pub const fn set_segment_bytes(&mut self, bytes: usize) {
        self.segment_bytes = bytes;
    }

    /// The latest known incarnation of each member (rule R43).
    pub fn lives(&self) -> Arc<[Incarnation]> {
        self.incarnations.clone()
    }

    /// Sets the incarnations, which the next write stores.
    pub fn set_lives(&mut self, incarnations: &Arc<[Incarnation]>) {
        self.incarnations.clone_from(incarnations);
    }

    fn failed(&self, name: &str, source: io::Error) -> StoreError {
        self.files.error(name, source)
    }

    /// The directory, to write a snapshot beside the store.
    pub const fn files(&mut self) -> &mut F {
        &mut self.files
    }

    /// Closes the store, and gives back its files.
    pub fn into_files(self) -> F {
        self.files
    }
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
