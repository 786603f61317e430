//! Opens, reads and deletes the files that hold values: segments of the log, and files of copies.
//! All threads of a member share them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::{fmt, io};

use laconic_wal::{ReadAt, Volume};

use super::place::{FileId, Place};
use super::retention::{Generation, Retention};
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
    /// Why a value could not be read, until someone has logged that.
    failure: Mutex<Option<String>>,
}

/// The result of [`ValueFiles::remove_unused`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Removal {
    /// No unused file is left.
    Done,
    /// A view may still read the unused files, so nothing was deleted. Try again later.
    HeldBack,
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
        let copies = list(&volume)?.into_iter().filter(|file| !file.is_segment());
        let last_copies = copies.map(FileId::number).max().unwrap_or(0);
        Ok(Arc::new(ValueFiles {
            volume: Box::new(volume),
            segment_bytes,
            last_copies: AtomicU64::new(last_copies),
            open: Mutex::default(),
            retention: Mutex::default(),
            failure: Mutex::default(),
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

    /// Reads bytes without checking them.
    pub(crate) fn read(&self, place: Place, buffer: &mut [u8]) -> io::Result<()> {
        // The read itself holds no lock, so a slow one does not delay the others.
        let file = self.opened(place.file())?;
        file.read_at(place.offset(), buffer)
    }

    fn opened(&self, id: FileId) -> io::Result<Arc<dyn ReadAt>> {
        let mut open = locked(&self.open);
        if let Some(file) = open.get(&id) {
            return Ok(file.clone());
        }
        if open.len() >= self.volume.max_open() {
            // The lowest number is an old file, which is the least likely to be read again.
            open.pop_first();
        }
        let file = self.volume.open(&id.name())?;
        open.insert(id, file.clone());
        Ok(file)
    }

    /// Remembers why the value at `place` could not be read. Returns an error that names it.
    pub(crate) fn note_failure(&self, place: Place, error: &io::Error) -> io::Error {
        let path = self.volume.path_of(&place.file().name());
        let text = format!("{path}: cannot read the value at byte {}: {error}", place.offset());
        *locked(&self.failure) = Some(text.clone());
        io::Error::new(error.kind(), text)
    }

    /// The last failure to read a value, unless an earlier call has taken it. A client's error
    /// names no file, so the member logs this text.
    pub fn take_failure(&self) -> Option<String> {
        locked(&self.failure).take()
    }

    /// Marks `files` for deletion. Neither the log needs them, nor the snapshot that was just
    /// saved, whose state is of the generation `saved`.
    pub(crate) fn set_unused(&self, saved: Generation, files: Vec<FileId>) {
        locked(&self.retention).set_unused(saved, files);
    }

    /// Deletes the files that the last snapshot has made unused, unless a view may still need them.
    /// Call this after each snapshot, and again from time to time, because nothing signals the end
    /// of a view. It may run beside the log's writes.
    ///
    /// # Errors
    /// Any I/O error. The next snapshot finds the remaining files again.
    pub fn remove_unused(&self) -> io::Result<Removal> {
        let mut retention = locked(&self.retention);
        if retention.is_held_back() {
            return Ok(Removal::HeldBack);
        }
        let unused = retention.take_unused();
        // Deleting takes time, and each sweep of the state needs this lock.
        drop(retention);
        for file in unused {
            self.remove(file)?;
        }
        Ok(Removal::Done)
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
