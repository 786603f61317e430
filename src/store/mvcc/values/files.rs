//! Opens, reads and deletes the files that hold values: log segments, and the files into which
//! garbage collection copies live values. All threads of a member share them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::{fmt, io};

use laconic_util::lock::locked;
use laconic_wal::Volume;

use super::current::CurrentFiles;
use super::location::{FileId, ValueLocation};
use super::open_file::OpenFile;
use super::retention::{Generation, PinnedView, Retention, UnusedFiles};
use super::space::DiskSpace;
use super::version::{Revision, Version};

/// The files with a member's values.
pub struct ValueFiles {
    volume: Arc<dyn Volume>,
    /// The same directory, read past the kernel's page cache.
    device: Box<dyn Volume>,
    segment_bytes: usize,
    /// The highest number of a file of copies. A number is not used twice in one run.
    last_copy_file_number: AtomicU64,
    /// The files that are open for reading.
    open_files: Mutex<BTreeMap<FileId, OpenFile>>,
    retention: Mutex<Retention>,
    /// Held while unused files are listed or deleted, so that no list becomes outdated.
    gc_lock: Mutex<()>,
    space: DiskSpace,
    current: CurrentFiles,
}

/// The result of [`ValueFiles::remove_unused`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RemovalResult {
    /// No unused file is left.
    Done,
    /// A clone of the state may still read the unused files, so nothing was deleted. Try again
    /// later.
    RetainedByView,
    /// Only the files that a backup or a transfer needs are left. Try again later.
    Pinned {
        /// The size of the files.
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
        let volume: Arc<dyn Volume> = Arc::new(volume);
        let space = DiskSpace::new(volume.clone(), segment_bytes);
        // The start writes to the log, and may need a new segment for that.
        space.make_room(2 * segment_bytes as u64)?;
        let copies = list(&*volume)?.into_iter().filter(|file| !file.is_segment());
        let last_copies = copies.map(FileId::number).max().unwrap_or(0);
        Ok(Arc::new(ValueFiles {
            device: volume.uncached()?,
            volume,
            segment_bytes,
            last_copy_file_number: AtomicU64::new(last_copies),
            open_files: Mutex::default(),
            retention: Mutex::default(),
            gc_lock: Mutex::default(),
            space,
            current: CurrentFiles::default(),
        }))
    }

    /// The member's directory.
    pub fn volume(&self) -> &dyn Volume {
        &*self.volume
    }

    /// The member's directory, for reads that must show what its device has.
    pub(crate) fn device(&self) -> &dyn Volume {
        &*self.device
    }

    /// The size of the directory, and the room on its disk.
    pub const fn space(&self) -> &DiskSpace {
        &self.space
    }

    /// The number of the segment that the log writes to. It is 0 until the log is open.
    pub fn last_segment(&self) -> u64 {
        self.current.last_segment().map_or(0, FileId::number)
    }

    pub(crate) const fn current(&self) -> &CurrentFiles {
        &self.current
    }

    /// The minimum size of a log segment. Other sizes are multiples of it, so that the simulator
    /// can scale them all down together.
    pub(crate) const fn segment_bytes(&self) -> usize {
        self.segment_bytes
    }

    /// All segments and files of copies in the directory.
    pub(crate) fn list(&self) -> io::Result<BTreeSet<FileId>> {
        list(self.volume())
    }

    /// All segments and files of copied values, except the unused ones that are kept only for a
    /// clone of the state.
    pub(crate) fn list_needed(&self) -> io::Result<BTreeSet<FileId>> {
        let mut files = self.list()?;
        for unused in locked(&self.retention).unused_files() {
            files.remove(unused);
        }
        Ok(files)
    }

    /// A name for a new file of copies.
    pub(super) fn next_copy_file(&self) -> io::Result<FileId> {
        let number = self.last_copy_file_number.fetch_add(1, Ordering::Relaxed) + 1;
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

    /// See [`Retention::share_location`]. The lock makes sure that garbage collection sees that the
    /// file is in use.
    pub(super) fn share_location(
        &self,
        old: &Version,
        revision: Revision,
    ) -> Option<ValueLocation> {
        locked(&self.retention).share_location(old, revision)
    }

    /// Keeps the files of `view` for as long as it exists.
    pub(crate) fn pin(&self, view: Weak<dyn PinnedView>) {
        locked(&self.retention).pin(view);
    }

    /// Whether there are unused files that clones of the state still retain.
    pub fn has_unused(&self) -> bool {
        !locked(&self.retention).unused_files().is_empty()
    }

    /// The size of the unused files that clones of the state still retain.
    fn unused_bytes(&self) -> u64 {
        let unused = locked(&self.retention).unused_files().to_vec();
        unused.into_iter().filter_map(|file| self.volume.size(&file.name()).ok()).sum()
    }

    /// Reads bytes that the operating system has in memory, and returns whether it had them.
    pub(super) fn read_cached(&self, location: ValueLocation, buffer: &mut [u8]) -> bool {
        let file = self.get_if_open(location.file());
        file.is_some_and(|file| file.reader.read_cached(location.offset(), buffer))
    }

    /// Like [`ValueFiles::read`], but no cache can hide what the device has.
    pub(super) fn read_device(&self, location: ValueLocation, buffer: &mut [u8]) -> io::Result<()> {
        match self.device.open(&location.file().name()) {
            Ok(file) => file.read_at(location.offset(), buffer),
            // Fall back on the open handle. The file may have been deleted, or the process may have
            // run out of file descriptors.
            Err(_) => self.read(location, buffer),
        }
    }

    /// Reads bytes without checking them.
    pub(crate) fn read(&self, location: ValueLocation, buffer: &mut [u8]) -> io::Result<()> {
        // The read itself holds no lock, so a slow one does not delay the others.
        let file = self.get_or_open(location.file())?;
        file.reader.read_at(location.offset(), buffer)
    }

    /// Opens a file ahead of any read, so that a repair or a backup gets its values even after
    /// somebody has deleted it.
    pub(crate) fn keep_open(&self, id: FileId) {
        // The error is ignored, because a later read would get the same error and report it.
        let _ = self.get_or_open(id);
    }

    /// The files that are open. Somebody may have deleted some of them.
    pub(crate) fn list_open(&self) -> Vec<FileId> {
        locked(&self.open_files).keys().copied().collect()
    }

    pub(crate) fn get_if_open(&self, id: FileId) -> Option<OpenFile> {
        locked(&self.open_files).get(&id).cloned()
    }

    /// Reads the values of `id` from `file` from now on.
    pub(crate) fn set_open(&self, id: FileId, file: OpenFile) {
        let mut open = locked(&self.open_files);
        // At the limit of open files, close the one with the lowest number. It is old, and so the
        // least likely to be read again.
        let is_full = open.len() >= self.volume.max_open() && !open.contains_key(&id);
        let oldest = if is_full { open.pop_first() } else { None };
        let replaced = open.insert(id, file);
        // Closing may wait for the disk, so it happens after the lock is released.
        drop(open);
        drop((oldest, replaced));
    }

    pub(super) fn get_or_open(&self, id: FileId) -> io::Result<OpenFile> {
        if let Some(file) = self.get_if_open(id) {
            return Ok(file);
        }
        let file = OpenFile::open(self.volume(), &id.name())?;
        self.set_open(id, file.clone());
        Ok(file)
    }

    /// Forgets the unused files, until [`ValueFiles::set_unused`] lists them again.
    pub(crate) fn clear_unused(&self) {
        let _clean_up = locked(&self.gc_lock);
        locked(&self.retention).clear_unused();
    }

    /// Marks `files` for deletion. Neither the log needs them, nor the snapshot that was just
    /// saved, whose state is of the generation `saved` and at this `revision`.
    pub(crate) fn set_unused(&self, saved: Generation, revision: Revision, files: Vec<FileId>) {
        let _clean_up = locked(&self.gc_lock);
        locked(&self.retention).set_unused(saved, revision, files);
    }

    /// Deletes the files that the last snapshot has made unused, unless a view may still need them.
    /// Call this after each snapshot, and again from time to time, because nothing signals the end
    /// of a view. It may run beside the log's writes.
    ///
    /// # Errors
    /// Any I/O error. The next snapshot finds the remaining files again.
    pub fn remove_unused(&self) -> io::Result<RemovalResult> {
        let removal = self.remove_unneeded()?;
        if removal != RemovalResult::RetainedByView {
            self.space.set_borrowed_bytes(0);
        }
        Ok(removal)
    }

    fn remove_unneeded(&self) -> io::Result<RemovalResult> {
        let clean_up = locked(&self.gc_lock);
        let mut retention = locked(&self.retention);
        if retention.is_retained_by_view() {
            return Ok(RemovalResult::RetainedByView);
        }
        if retention.is_pinned() {
            drop(retention);
            return Ok(RemovalResult::Pinned { bytes: self.unused_bytes() });
        }
        let Some(unused) = retention.take_unused() else { return Ok(RemovalResult::Done) };
        let pinned = retention.pinned_views();
        // Release the lock, because the rest takes time and the freeing of compacted versions needs
        // it.
        drop(retention);

        let needed = BTreeSet::from_iter(pinned.iter().flat_map(|view| view.files()));
        let (files, free): (Vec<_>, Vec<_>) =
            unused.files.into_iter().partition(|file| needed.contains(file));
        let mut removal = RemovalResult::Done;
        if !files.is_empty() {
            let holders = pinned.iter().map(Arc::downgrade).collect();
            let kept = UnusedFiles { files, pinning_views: holders, ..unused };
            locked(&self.retention).keep_unused(kept);
            removal = RemovalResult::Pinned { bytes: self.unused_bytes() };
        }
        drop(clean_up);
        for file in &free {
            self.remove(*file)?;
        }
        if !free.is_empty() {
            // A file system with a journal reuses the space only once the removal is synced.
            self.volume.files()?.sync_folder()?;
            self.space.restore_reserve();
        }
        Ok(removal)
    }

    /// Deletes a file at once, so no version may point to it. A missing file is no error.
    pub(crate) fn remove(&self, file: FileId) -> io::Result<()> {
        let removed = self.volume.files()?.remove(&file.name());
        // Closing frees the space, which takes time. So it happens after the lock is released.
        let handle = locked(&self.open_files).remove(&file);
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
