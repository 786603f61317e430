//! Opens, reads and deletes the files that hold values: segments of the log, and files of copies.
//! All threads of a member share them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::{fmt, io};

use laconic_raft::Index;
use laconic_wal::{ReadAt, Room, Volume};

use super::place::{FileId, Place};
use super::reserve;
use super::retention::{Generation, Pinned, Retention, Unused};
use super::version::{Revision, Version};
use crate::lock::locked;

/// The files with a member's values.
pub struct ValueFiles {
    volume: Box<dyn Volume>,
    segment_bytes: usize,
    /// The highest number of a file of copies. A number is not used twice in one run.
    last_copies: AtomicU64,
    /// The files that are open for reading.
    open: Mutex<BTreeMap<FileId, Arc<dyn ReadAt>>>,
    retention: Mutex<Retention>,
    /// Whoever lists unused files or deletes them holds this, so that no list gets outdated.
    clean_up: Mutex<()>,
    /// See [`ValueFiles::folder_bytes`].
    folder_bytes: AtomicU64,
    /// See [`ValueFiles::borrowed_bytes`].
    borrowed_bytes: AtomicU64,
    /// See [`ValueFiles::saved_index`].
    saved_index: AtomicU64,
    /// The segment that the log writes to, and its size.
    last_segment: Mutex<Option<(FileId, u64)>>,
}

/// The result of [`ValueFiles::remove_unused`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Removal {
    /// No unused file is left.
    Done,
    /// A view may still read the unused files, so nothing was deleted. Try again later.
    HeldBack,
    /// Only the files that a backup or a transfer needs are left. Try again later.
    Pinned {
        /// Their size.
        bytes: u64,
    },
}

fn list(volume: &dyn Volume) -> io::Result<BTreeSet<FileId>> {
    let names = volume.files()?.names()?;
    Ok(names.iter().filter_map(|name| FileId::of(name)).collect())
}

impl ValueFiles {
    /// The values in `volume`, which nothing else may open at the same time. A segment of the log
    /// has at least `segment_bytes`.
    ///
    /// # Errors
    /// Any I/O error.
    pub fn open(
        volume: impl Volume + 'static,
        segment_bytes: usize,
    ) -> io::Result<Arc<ValueFiles>> {
        // The start writes to the log, and may need a new segment for that.
        reserve::make_room(&volume, 2 * segment_bytes as u64)?;
        let copies = list(&volume)?.into_iter().filter(|file| !file.is_segment());
        let last_copies = copies.map(FileId::number).max().unwrap_or(0);
        Ok(Arc::new(ValueFiles {
            volume: Box::new(volume),
            segment_bytes,
            last_copies: AtomicU64::new(last_copies),
            open: Mutex::default(),
            retention: Mutex::default(),
            clean_up: Mutex::default(),
            folder_bytes: AtomicU64::new(0),
            borrowed_bytes: AtomicU64::new(0),
            saved_index: AtomicU64::new(0),
            last_segment: Mutex::default(),
        }))
    }

    /// The member's folder.
    pub(crate) fn volume(&self) -> &dyn Volume {
        &*self.volume
    }

    /// The least size of a segment of the log. Other sizes are multiples of it, so that the
    /// simulator can scale them all down together.
    pub(crate) const fn segment_bytes(&self) -> usize {
        self.segment_bytes
    }

    /// All segments and files of copies in the folder.
    pub(crate) fn list(&self) -> io::Result<BTreeSet<FileId>> {
        list(self.volume())
    }

    /// A name for a new file of copies.
    pub(super) fn next_copies(&self) -> io::Result<FileId> {
        let number = self.last_copies.fetch_add(1, Ordering::Relaxed) + 1;
        if number > FileId::MAX_NUMBER {
            return Err(io::Error::other("no number is left for a file of values"));
        }
        Ok(FileId::copies(number))
    }

    /// See [`Retention::begin_lineage`].
    pub(super) fn begin_lineage(&self) -> Arc<Generation> {
        locked(&self.retention).begin_lineage()
    }

    /// See [`Retention::after_sweep`].
    pub(super) fn after_sweep(&self, before: Generation) -> Arc<Generation> {
        locked(&self.retention).after_sweep(before)
    }

    /// See [`Retention::share_place`]. Under the lock, a save cannot miss that the file is in use.
    pub(super) fn share_place(&self, old: &Version, revision: Revision) -> Option<Place> {
        locked(&self.retention).share_place(old, revision)
    }

    /// Keeps the files of `view` for as long as it exists.
    pub(crate) fn pin(&self, view: Weak<dyn Pinned>) {
        locked(&self.retention).pin(view);
    }

    /// The size of the files that the member needs, or more. It leaves out the unused ones that
    /// only wait for a view. This does not touch the disk.
    pub fn folder_bytes(&self) -> u64 {
        self.folder_bytes.load(Ordering::Relaxed)
    }

    /// Counts a new file towards [`ValueFiles::folder_bytes`].
    pub(crate) fn count_added(&self, bytes: u64) {
        self.folder_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    /// The log writes to this `segment` now, which has this size.
    pub(crate) fn set_last_segment(&self, segment: FileId, bytes: u64) {
        *locked(&self.last_segment) = Some((segment, bytes));
    }

    /// The log's last segment and what is wrong with it, if it is missing or short.
    pub(crate) fn check_last_segment(&self) -> Option<(FileId, String)> {
        let last = *locked(&self.last_segment);
        let (segment, bytes) = last?;
        let cause = match self.volume.size(&segment.name()) {
            Ok(size) if size >= bytes => {
                // While it is open, its values can be rescued even after its deletion.
                let _ = self.opened(segment);
                return None;
            }
            Ok(size) => format!("it has {size} of its {bytes} bytes"),
            Err(error) => error.to_string(),
        };
        let is_still_last = *locked(&self.last_segment) == last;
        is_still_last
            .then(|| (segment, format!("{}: {cause}", self.volume.path_of(&segment.name()))))
    }

    /// The index of the current state file, if there is one.
    pub(crate) fn saved_index(&self) -> Option<Index> {
        Some(self.saved_index.load(Ordering::Relaxed)).filter(|index| *index > 0)
    }

    /// Measures [`ValueFiles::folder_bytes`] anew. The current state file has this `index`, and the
    /// name `state_file`.
    pub(crate) fn measure(&self, index: Index, state_file: &str) -> io::Result<()> {
        self.saved_index.store(index, Ordering::Relaxed);
        let counted = self.folder_bytes();
        let mut files = self.list()?;
        for unused in locked(&self.retention).unused() {
            files.remove(unused);
        }
        let names = files.into_iter().map(FileId::name);
        let names = names.chain([state_file, reserve::NAME].map(str::to_owned));
        let measured = names.filter_map(|name| self.volume.size(&name).ok()).sum();
        // A file that was added meanwhile may count twice, but is never missed.
        self.count_added(measured);
        self.folder_bytes.fetch_sub(counted, Ordering::Relaxed);
        Ok(())
    }

    /// Whether views keep unused files.
    pub fn has_unused(&self) -> bool {
        !locked(&self.retention).unused().is_empty()
    }

    /// The size of the unused files that views still keep.
    fn unused_bytes(&self) -> u64 {
        let unused = locked(&self.retention).unused().to_vec();
        unused.into_iter().filter_map(|file| self.volume.size(&file.name()).ok()).sum()
    }

    /// The space that the clean-up in progress has taken, and will soon give back.
    pub fn borrowed_bytes(&self) -> u64 {
        self.borrowed_bytes.load(Ordering::Relaxed)
    }

    pub(crate) fn set_borrowed_bytes(&self, bytes: u64) {
        self.borrowed_bytes.store(bytes, Ordering::Relaxed);
    }

    /// How much room the disk has.
    ///
    /// # Errors
    /// Any I/O error.
    pub fn room(&self) -> io::Result<Room> {
        self.volume.room()
    }

    /// Gives up the reserve if less than `needed` bytes are free. Returns how many are free then.
    pub(crate) fn make_room(&self, needed: u64) -> io::Result<u64> {
        reserve::make_room(self.volume(), needed)
    }

    /// Makes the reserve again, if there is room. A member can do without it.
    pub(crate) fn restore_reserve(&self) {
        let before = self.volume.size(reserve::NAME).unwrap_or(0);
        let _ = reserve::restore(self.volume(), self.segment_bytes);
        let after = self.volume.size(reserve::NAME).unwrap_or(0);
        self.count_added(after.saturating_sub(before));
    }

    /// Reads bytes that the operating system has in memory, and returns whether it had them.
    pub(super) fn read_cached(&self, place: Place, buffer: &mut [u8]) -> bool {
        let file = locked(&self.open).get(&place.file()).cloned();
        file.is_some_and(|file| file.read_cached(place.offset(), buffer))
    }

    /// Makes the next read of these `bytes` go to the disk.
    pub(super) fn uncache(&self, place: Place, bytes: u64) {
        if let Ok(file) = self.opened(place.file()) {
            file.uncache(place.offset(), bytes);
        }
    }

    /// Reads bytes without checking them.
    pub(crate) fn read(&self, place: Place, buffer: &mut [u8]) -> io::Result<()> {
        // The read itself holds no lock, so a slow one does not delay the others.
        let file = self.opened(place.file())?;
        file.read_at(place.offset(), buffer)
    }

    fn opened(&self, id: FileId) -> io::Result<Arc<dyn ReadAt>> {
        if let Some(file) = locked(&self.open).get(&id) {
            return Ok(file.clone());
        }
        // Opening and closing may wait for the disk, so neither holds the lock.
        let file = self.volume.open(&id.name())?;
        let mut open = locked(&self.open);
        // The lowest number is an old file, which is the least likely to be read again.
        let is_full = open.len() >= self.volume.max_open();
        let closed = if is_full { open.pop_first() } else { None };
        open.insert(id, file.clone());
        drop(open);
        drop(closed);
        Ok(file)
    }

    /// Forgets the unused files, until [`ValueFiles::set_unused`] lists them again.
    pub(crate) fn clear_unused(&self) {
        let _clean_up = locked(&self.clean_up);
        locked(&self.retention).clear_unused();
    }

    /// Marks `files` for deletion. Neither the log needs them, nor the snapshot that was just
    /// saved, whose state is of the generation `saved` and at this `revision`.
    pub(crate) fn set_unused(&self, saved: Generation, revision: Revision, files: Vec<FileId>) {
        let _clean_up = locked(&self.clean_up);
        locked(&self.retention).set_unused(saved, revision, files);
    }

    /// Deletes the files that the last snapshot has made unused, unless a view may still need them.
    /// Call this after each snapshot, and again from time to time, because nothing signals the end
    /// of a view. It may run beside the log's writes.
    ///
    /// # Errors
    /// Any I/O error. The next snapshot finds the remaining files again.
    pub fn remove_unused(&self) -> io::Result<Removal> {
        let removal = self.remove_unneeded()?;
        if removal != Removal::HeldBack {
            self.set_borrowed_bytes(0);
        }
        Ok(removal)
    }

    fn remove_unneeded(&self) -> io::Result<Removal> {
        let clean_up = locked(&self.clean_up);
        let mut retention = locked(&self.retention);
        if retention.is_held_back() {
            return Ok(Removal::HeldBack);
        }
        if retention.is_pinned() {
            drop(retention);
            return Ok(Removal::Pinned { bytes: self.unused_bytes() });
        }
        let Some(unused) = retention.take_unused() else { return Ok(Removal::Done) };
        let pinned = retention.pinned();
        // The rest takes time, and each sweep of the state needs this lock.
        drop(retention);

        let needed = BTreeSet::from_iter(pinned.iter().flat_map(|view| view.files()));
        let (files, free): (Vec<_>, Vec<_>) =
            unused.files.into_iter().partition(|file| needed.contains(file));
        let mut removal = Removal::Done;
        if !files.is_empty() {
            let holders = pinned.iter().map(Arc::downgrade).collect();
            locked(&self.retention).keep_unused(Unused { files, holders, ..unused });
            removal = Removal::Pinned { bytes: self.unused_bytes() };
        }
        drop(clean_up);
        for file in &free {
            self.remove(*file)?;
        }
        if !free.is_empty() {
            // A file system with a journal reuses the space only once the removal is synced.
            self.volume.files()?.sync_folder()?;
            self.restore_reserve();
        }
        Ok(removal)
    }

    /// Deletes a file at once, so no version may point to it. A missing file is no error.
    pub(crate) fn remove(&self, file: FileId) -> io::Result<()> {
        let removed = self.volume.files()?.remove(&file.name());
        // Closing frees the space, which takes time. So it happens after the lock is released.
        let handle = locked(&self.open).remove(&file);
        drop(handle);
        match removed {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            other => other,
        }
    }
}

impl fmt::Debug for ValueFiles {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "ValueFiles({})", self.volume.path_of(""))
    }
}
