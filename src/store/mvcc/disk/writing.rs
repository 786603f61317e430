//! Writes a member's log, and finds the files that a saved snapshot has replaced.

use std::collections::BTreeSet;
use std::sync::Arc;

use laconic_raft::message::Position;
use laconic_raft::{Incarnation, Index, Stored, Unstored};
use laconic_wal::names::{COPIED_BACK, SNAPSHOT, STATE};
use laconic_wal::{Files, Flag, Store, StoreError, command_offsets};

use super::damaged;
use super::garbage_collection::SnapshotPurpose;
use super::log_snapshot::{InstallCounter, LogSnapshot};
use super::saving::{SaveResult, SavedSnapshot, save, storage};
use super::state_file;
use crate::snapshot::Snapshot;
use crate::values::{FileId, LogPositions, OpenFile, ValueFiles, ValueLocation};

/// A segment is at most this many times the minimum segment size.
const MAX_SEGMENT_GROWTH: usize = 16;
/// Segments grow by the minimum segment size for every this many files, so that a large store has
/// few files.
const FILES_PER_GROWTH: usize = 4;
/// Segments also grow to hold this many writes like the recent ones, because closing one costs a
/// sync.
const WRITES_PER_SEGMENT: usize = 8;

/// Upper bounds for the bytes that the log adds to each batch, and to each entry.
const BATCH_OVERHEAD_BYTES: usize = 512;
const ENTRY_OVERHEAD_BYTES: usize = 32;

/// One write and its sync.
#[derive(Clone, Debug)]
pub struct WriteJob {
    /// A snapshot from the leader, which replaces the log first.
    pub snapshot: Option<Snapshot>,
    /// The core's state and new entries.
    pub unstored: Unstored,
    /// The latest known incarnation of each member.
    pub incarnations: Arc<[Incarnation]>,
    /// The position that the log must reach, while it has lost entries (rule R67).
    pub lost_through: Option<Position>,
    /// Whether the member has caught up with a leader since its start (rule R79).
    pub has_caught_up: bool,
}

/// Estimates the number of files, without listing the directory for each write.
#[derive(Clone, Copy, Debug)]
struct FileCount {
    /// How many files had values at the last snapshot.
    files: usize,
    /// The log's last segment at that time.
    segment: u64,
}

impl FileCount {
    fn new<F: Files>(files: usize, log: &Store<F>) -> FileCount {
        let (_, segment) = log.segments();
        FileCount { files, segment }
    }

    fn current<F: Files>(self, log: &Store<F>) -> usize {
        let (_, segment) = log.segments();
        self.files + (segment - self.segment) as usize
    }
}

/// A member's files.
#[derive(Debug)]
pub struct Disk<F> {
    log: Store<F>,
    values: Arc<ValueFiles>,
    /// The file locations of the log's entries, from which the current state learns where its
    /// values are.
    positions: Arc<LogPositions>,
    file_count: FileCount,
    /// The index of the newest complete state file; 0 if there is none.
    saved_index: Index,
    /// An empty write that repeats the state of the last write.
    last_write: Unstored,
    /// The size of the largest recent write. Each later write lowers it a little.
    recent_bytes: usize,
    /// The size of the segment that was made in advance. The directory's size includes it already.
    prepared_bytes: usize,
    installs: InstallCounter,
    /// Whether the directory has [`Flag::DroppedTornWrite`], which says that a torn write was
    /// dropped that may have been acknowledged.
    pub(super) has_dropped_torn_write: bool,
}

/// A write that changes nothing in `stored`.
pub(crate) fn empty_write(stored: &Stored) -> Unstored {
    let Stored { term, voted_for, longest_promise, commit, .. } = *stored;
    let after = stored.log.last_index();
    Unstored { term, voted_for, longest_promise, commit, after, entries: Arc::default() }
}

/// Records where a batch that begins at the byte `at` of `segment` has its commands.
pub(super) fn record_positions(
    positions: &LogPositions,
    (segment, at): (u64, usize),
    batch: &Unstored,
) {
    let location = |offset| ValueLocation::new(FileId::segment(segment), at + offset);
    positions.note(batch.after, &batch.entries, command_offsets(&batch.entries).map(location));
}

impl<F: Files> Disk<F> {
    /// Takes over a `log` that was just read, and that ends with `stored`. The state file is that
    /// of `saved_index`, and has its values in the files `used`.
    pub(super) fn resume(
        mut log: Store<F>,
        stored: &Stored,
        values: &Arc<ValueFiles>,
        positions: Arc<LogPositions>,
        saved_index: Index,
        used: &BTreeSet<FileId>,
    ) -> Result<Disk<F>, StoreError> {
        let file_count = FileCount::new(used.len(), &log);
        let (first_segment, _) = log.segments();
        values.current().set_older_files(first_segment, used.clone());

        let last_write = empty_write(stored);
        let is_in_doubt = Flag::DroppedTornWrite.is_set(log.files());
        let is_in_doubt = is_in_doubt.map_err(|source| log.files().error("", source))?;
        let mut disk = Disk {
            log,
            values: values.clone(),
            positions,
            file_count,
            saved_index,
            last_write,
            recent_bytes: 0,
            prepared_bytes: 0,
            installs: InstallCounter::default(),
            has_dropped_torn_write: is_in_doubt,
        };

        // Remove old and unfinished state files that a crash may have left. Nothing can be reading
        // them yet.
        disk.remove(|name| {
            let is_replaced = STATE.number(name).is_some_and(|index| index != saved_index);
            is_replaced || state_file::is_unfinished(name) || name == COPIED_BACK
        })?;
        let unused = disk.unused_files(used)?;
        disk.remove(|name| FileId::of(name).is_some_and(|file| unused.contains(&file)))?;

        values.space().restore_reserve();
        disk.measure()?;
        Ok(disk)
    }

    /// Writes a job, and returns its size. It is durable after [`Disk::sync`].
    ///
    /// # Errors
    /// Any I/O error. The member must then stop.
    pub fn write(&mut self, job: &WriteJob) -> Result<usize, StoreError> {
        let snapshot_bytes = match &job.snapshot {
            Some(snapshot) => self.install(snapshot)?,
            None => 0,
        };

        self.plan_segment(&job.unstored)?;
        self.log.set_lives(&job.incarnations);
        let after = job.unstored.after + job.unstored.entries.len() as Index;
        self.last_write = Unstored { after, entries: Arc::default(), ..job.unstored };
        let ends_recovery = self.log.lost_through().is_some() && job.lost_through.is_none();
        self.log.set_lost_through(job.lost_through);

        let (_, segment_before) = self.log.segments();
        let log_bytes = self.log.write(&job.unstored)?;
        self.recent_bytes =
            log_bytes.max(self.recent_bytes - self.recent_bytes / WRITES_PER_SEGMENT);

        let (_, segment) = self.log.segments();
        if segment != segment_before {
            let counted = std::mem::take(&mut self.prepared_bytes);
            self.values.space().count_added(self.log.segment_size().saturating_sub(counted) as u64);
            self.publish_last_segment();
        }

        if ends_recovery {
            // The files that were kept for the recovery may be deleted only when the recovery's end
            // is durable.
            self.log.sync()?;
            damaged::remove_repair_leftovers(&self.values)
                .map_err(|source| self.log.files().error("", source))?;
        }

        // The flag may go only when the entries with which the member has caught up are durable.
        if self.has_dropped_torn_write && job.has_caught_up {
            self.log.sync()?;
            let lowered = Flag::DroppedTornWrite.clear(self.log.files());
            lowered.map_err(|source| self.log.files().error("", source))?;
            self.has_dropped_torn_write = false;
        }

        record_positions(&self.positions, self.log.last_batch(), &job.unstored);
        Ok(snapshot_bytes + log_bytes)
    }

    /// Chooses the size of the next segment, and makes room for it, if `batch` may need one.
    fn plan_segment(&mut self, batch: &Unstored) -> Result<(), StoreError> {
        let entries = batch.entries.iter().map(|entry| entry.command.len() + ENTRY_OVERHEAD_BYTES);
        let bytes = BATCH_OVERHEAD_BYTES + entries.sum::<usize>();
        if bytes <= self.log.room_in_segment() {
            return Ok(());
        }

        let smallest = self.values.segment_bytes();
        let free = self.values.space().make_room((bytes + smallest) as u64);
        let free = free.map_err(|source| self.log.files().error("", source))?;

        let size = self.segment_bytes(bytes.max(self.recent_bytes), free);
        self.log.set_segment_bytes(size.max(smallest));
        Ok(())
    }

    /// The size of a segment for writes of `bytes`, on a disk with this much `free` space. The
    /// result is 0 if the disk is nearly full, because a large segment would take the space that
    /// garbage collection needs.
    fn segment_bytes(&self, bytes: usize, free: u64) -> usize {
        let smallest = self.values.segment_bytes();
        let most = (free / smallest as u64 / MAX_SEGMENT_GROWTH as u64)
            .min(MAX_SEGMENT_GROWTH as u64) as usize;
        let for_files = self.file_count.current(&self.log) / FILES_PER_GROWTH;
        let for_writes = WRITES_PER_SEGMENT * bytes / smallest;
        for_files.max(for_writes).max(1).min(most) * smallest
    }

    fn publish_last_segment(&self) {
        let (_, last) = self.log.segments();
        self.values.current().set_last_segment(FileId::segment(last));
        self.values.keep_open(FileId::segment(last));
    }

    fn measure(&mut self) -> Result<(), StoreError> {
        self.publish_last_segment();
        let (first, last) = self.log.segments();
        let saved_index = self.saved_index;
        self.values.current().set_saved_index((saved_index > 0).then_some(saved_index));

        for name in [STATE.name(saved_index), SNAPSHOT.name(first)] {
            // Errors are ignored, because a new store has neither a state file nor a log snapshot.
            if let Ok(file) = OpenFile::open(self.values.volume(), &name) {
                self.values.current().set_open(&name, file);
            }
        }

        let measured = self.values.space().measure(|| {
            let with_values = self.values.list_needed()?;
            for file in &with_values {
                // Do not keep a preallocated future segment open. It has no values yet, and may be
                // recreated.
                if !file.is_segment() || file.number() <= last {
                    self.values.keep_open(*file);
                }
            }
            Ok(with_values.into_iter().map(FileId::name).chain([STATE.name(saved_index)]).collect())
        });
        measured.map_err(|source| self.log.files().error("", source))
    }

    /// Saves a snapshot, and then replaces the whole log with it (rule R46). Returns its size.
    fn install(&mut self, snapshot: &Snapshot) -> Result<usize, StoreError> {
        self.installs.begin();
        let saved = save(snapshot)?;
        self.log.replace_log(snapshot.base.last().term, snapshot.rows())?;
        self.release_replaced_files(snapshot, &saved)?;

        // The entries that follow will be applied to the snapshot's state.
        self.positions = storage(snapshot).positions().clone();
        Ok(saved.bytes)
    }

    /// Syncs the last write. If the segment has no room for another like the recent ones, the next
    /// segment is made at the same time.
    ///
    /// # Errors
    /// Any I/O error. The member must then stop.
    pub fn sync(&mut self) -> Result<(), StoreError> {
        if self.recent_bytes > self.log.room_in_segment() {
            // Ask for 0 bytes, which only returns the free space. Preallocating a segment must not
            // release the reserve file.
            let free = self.values.space().make_room(0).unwrap_or(0);
            let size = self.segment_bytes(self.recent_bytes, free);
            if size > self.recent_bytes {
                self.log.set_segment_bytes(size);
                // Count the preallocated segment towards the directory's size now. If no write
                // follows, nothing else would trigger the garbage collection that frees it.
                self.values.space().count_added(size as u64);
                self.prepared_bytes = size;
                return self.log.sync_and_prepare();
            }
        }

        self.log.sync()
    }

    /// Appends an empty write before a member stops, so that damage to the last real write cannot
    /// be mistaken for a torn write after a power loss (rule R79). The write stores `commit`, so
    /// that no leader can replace the entries up to there (rule R81).
    ///
    /// # Errors
    /// Any I/O error.
    pub fn seal(&mut self, commit: Index) -> Result<(), StoreError> {
        self.last_write.commit = commit.min(self.last_write.after);
        self.log.write(&self.last_write)?;
        self.log.sync()?;
        self.log.record_log_end()
    }

    /// Gives up the files that the `saved` snapshot replaces. [`ValueFiles::remove_unused`] then
    /// deletes them. No write or save may be in progress.
    ///
    /// # Errors
    /// Any I/O error. The files remain valid.
    pub fn retire(
        &mut self,
        snapshot: &Snapshot,
        saved: &SavedSnapshot,
    ) -> Result<SaveResult, StoreError> {
        // Remove any unfinished state file that an earlier, failed snapshot has left.
        self.remove(state_file::is_unfinished)?;
        self.release_replaced_files(snapshot, saved)
    }

    /// Gets the log ready for the `saved` snapshot, and returns the log snapshot that shortens it.
    /// Another thread should write that before [`Disk::retire`]. No write may be in progress.
    ///
    /// # Errors
    /// Any I/O error. The member must then stop.
    pub fn begin_retiring(
        &mut self,
        snapshot: &Snapshot,
        saved: &mut SavedSnapshot,
    ) -> Result<Option<LogSnapshot>, StoreError> {
        self.close_bad_segment(saved)?;
        let is_newest = snapshot.state.index >= self.saved_index;
        let log_snapshot = self.log.snapshot(snapshot.rows()).filter(|_| is_newest);
        Ok(log_snapshot.map(|log_snapshot| self.installs.plan(log_snapshot)))
    }

    /// Closes the log's last segment, so that the next snapshot can replace it. That is necessary
    /// if the `saved` snapshot has found the segment damaged, or if garbage collection finds that a
    /// single large write has made it oversized. Garbage collection also frees a preallocated
    /// segment.
    fn close_bad_segment(&mut self, saved: &mut SavedSnapshot) -> Result<(), StoreError> {
        if saved.purpose != SnapshotPurpose::ShortenLog {
            self.log.remove_prepared()?;
            self.prepared_bytes = 0;
        }

        let (_, last) = self.log.segments();
        let smallest = self.values.segment_bytes();
        let is_damaged = saved.salvaged_files.contains(&FileId::segment(last));
        let is_stretched = self.log.segment_size() > MAX_SEGMENT_GROWTH * smallest;
        let is_in_the_way = is_stretched && saved.purpose != SnapshotPurpose::ShortenLog;
        if !is_damaged && !is_in_the_way {
            return Ok(());
        }

        let free = self.values.space().make_room(smallest as u64);
        if free.is_ok_and(|free| free >= smallest as u64) {
            self.log.set_segment_bytes(smallest);
            self.log.end_segment()?;
            if is_in_the_way {
                saved.result = SaveResult::MoreToFree;
            }
        }
        Ok(())
    }

    fn release_replaced_files(
        &mut self,
        snapshot: &Snapshot,
        saved: &SavedSnapshot,
    ) -> Result<SaveResult, StoreError> {
        let mut has_more = false;
        // A leader's snapshot may have been installed while this one was being saved.
        let is_newest = snapshot.state.index >= self.saved_index;
        if is_newest {
            self.saved_index = snapshot.state.index;
            let storage = storage(snapshot);
            // The last list of unused files may name files of this snapshot, if the snapshot was
            // still arriving when the list was made. So clear the list now, even if a step below
            // fails.
            self.values.clear_unused();

            if let Some(log_snapshot) = &saved.log_snapshot {
                self.log.retire(log_snapshot)?;
            } else if let Some(log_snapshot) = self.log.snapshot(snapshot.rows()) {
                log_snapshot.write(self.log.files())?;
                self.log.retire(&log_snapshot)?;
            }

            let (first_segment, _) = self.log.segments();
            // A damaged file whose readable values were copied is still referenced only for its
            // unreadable values.
            self.values
                .current()
                .set_older_files(first_segment, &saved.used_files - &saved.salvaged_files);
            let unused = self.unused_files(&saved.used_files)?;
            let revision = snapshot.state.keys.revision();
            self.values.set_unused(storage.generation(), revision, unused);

            self.file_count = FileCount::new(saved.used_files.len(), &self.log);
            has_more = saved.salvaged_files.iter().any(|file| self.is_in_log(*file));
            storage.damage().on_emptied(saved.salvaged_files.iter().copied());
        }

        let newest = self.saved_index;
        self.remove(|name| STATE.number(name).is_some_and(|index| index < newest))?;
        self.measure()?;
        Ok(if has_more { SaveResult::MoreToFree } else { saved.result })
    }

    fn is_in_log(&self, file: FileId) -> bool {
        let (first_segment, _) = self.log.segments();
        file.is_segment() && file.number() >= first_segment
    }

    /// The files that neither the log nor the state needs. `used` has the files with the state's
    /// values.
    fn unused_files(&mut self, used: &BTreeSet<FileId>) -> Result<Vec<FileId>, StoreError> {
        let mut all = self.values.list().map_err(|source| self.log.files().error("", source))?;
        // A file that was deleted from outside keeps its disk space until it is closed.
        all.extend(self.values.list_open());
        Ok(all.difference(used).copied().filter(|file| !self.is_in_log(*file)).collect())
    }

    fn remove(&mut self, is_obsolete: impl Fn(&str) -> bool) -> Result<(), StoreError> {
        let directory = self.log.files();
        let names = directory.names().map_err(|source| directory.error("", source))?;
        for name in names.iter().filter(|name| is_obsolete(name)) {
            directory.remove(name).map_err(|source| directory.error("", source))?;
        }
        Ok(())
    }

    /// The first segment that the log needs, and the current one.
    pub fn segments(&self) -> (u64, u64) {
        self.log.segments()
    }

    /// The directory.
    pub const fn files(&mut self) -> &mut F {
        self.log.files()
    }
}
