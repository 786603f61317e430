//! The files that hold values: segments of the log, and files of copies.
//!
//! A file is removed when the saved state does not need it, and no older view of the state is left
//! that could read it (rule R60). Each view holds a [`Pin`] that shows its age.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::{fmt, io};

use laconic_wal::{ReadAt, Volume};

use super::version::{FileId, Place};

/// The age of a view.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Pin {
    /// Differs between states that do not descend from each other, as after a snapshot.
    pub lineage: u64,
    /// Grows whenever a state drops versions.
    pub generation: u64,
}

#[derive(Default)]
struct Ledger {
    last_lineage: u64,
    last_copies: u64,
    pins: Vec<Weak<Pin>>,
    /// The age of the saved state, and the files that it does not need.
    unused: (Pin, Vec<FileId>),
}

/// The files with a member's values.
pub struct Vault {
    pub(crate) volume: Box<dyn Volume>,
    /// The least size of a segment of the log.
    pub(crate) segment_bytes: usize,
    open: Mutex<BTreeMap<FileId, Arc<dyn ReadAt>>>,
    ledger: Mutex<Ledger>,
    /// Why a value could not be read, until someone has logged that.
    failure: Mutex<Option<String>>,
}

pub fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Vault {
    /// The values in `volume`. Only one vault may use it at a time.
    ///
    /// # Errors
    /// Any I/O error.
    pub fn open(volume: impl Volume + 'static, segment_bytes: usize) -> io::Result<Arc<Vault>> {
        let (volume, (open, ledger, failure)) = (Box::new(volume), Default::default());
        let vault = Vault { volume, segment_bytes, open, ledger, failure };
        let copies = vault.files()?.into_iter().filter(|file| !file.is_segment());
        locked(&vault.ledger).last_copies = copies.map(FileId::number).max().unwrap_or(0);
        Ok(Arc::new(vault))
    }

    pub(crate) fn files(&self) -> io::Result<BTreeSet<FileId>> {
        Ok(self.volume.files()?.names()?.iter().filter_map(|name| FileId::of(name)).collect())
    }

    pub(super) fn next_copies(&self) -> FileId {
        let mut ledger = locked(&self.ledger);
        ledger.last_copies += 1;
        FileId::copies(ledger.last_copies)
    }

    /// A pin that follows `before`, or begins a new lineage.
    pub(super) fn pin(&self, before: Option<Pin>) -> Arc<Pin> {
        let mut ledger = locked(&self.ledger);
        ledger.last_lineage += u64::from(before.is_none());
        let before = before.unwrap_or(Pin { lineage: ledger.last_lineage, generation: 0 });
        let pin = Arc::new(Pin { generation: before.generation + 1, ..before });
        ledger.pins.retain(|pin| pin.strong_count() > 0);
        ledger.pins.push(Arc::downgrade(&pin));
        pin
    }

    /// Reads bytes without checking them.
    pub(crate) fn read(&self, place: Place, buffer: &mut [u8]) -> io::Result<()> {
        let mut open = locked(&self.open);
        let file = match open.get(&place.file()) {
            Some(file) => file.clone(),
            None => {
                if open.len() >= self.volume.max_open() {
                    open.pop_first();
                }
                let file = self.volume.open(&place.file().name())?;
                open.entry(place.file()).or_insert(file).clone()
            }
        };
        drop(open);
        file.read_at(place.at(), buffer)
    }

    /// Remembers why the value at `place` could not be read. Returns an error that names it.
    pub(crate) fn fail(&self, place: Place, error: &io::Error) -> io::Error {
        let path = self.volume.path_of(&place.file().name());
        let text = format!("{path}: cannot read the value at byte {}: {error}", place.at());
        *locked(&self.failure) = Some(text.clone());
        io::Error::new(error.kind(), text)
    }

    /// The last failure to read a value, if it was not taken before.
    pub fn take_failure(&self) -> Option<String> {
        locked(&self.failure).take()
    }

    /// A state with this `pin` is saved, and needs none of these `files`.
    pub(crate) fn set_unused(&self, pin: Pin, files: Vec<FileId>) {
        locked(&self.ledger).unused = (pin, files);
    }

    /// Removes the unused files. Returns false if that must be tried again, because an older view
    /// is still in use. This may run beside the log's writes.
    ///
    /// # Errors
    /// Any I/O error. The next snapshot finds the files again.
    pub fn remove_unused(&self) -> io::Result<bool> {
        let mut ledger = locked(&self.ledger);
        let saved = ledger.unused.0;
        let is_older =
            |pin: Arc<Pin>| pin.lineage != saved.lineage || pin.generation < saved.generation;
        if ledger.pins.iter().filter_map(Weak::upgrade).any(is_older) {
            return Ok(ledger.unused.1.is_empty());
        }
        let unused = std::mem::take(&mut ledger.unused.1);
        drop(ledger);
        unused.into_iter().try_for_each(|file| self.remove(file)).map(|()| true)
    }

    pub(crate) fn remove(&self, file: FileId) -> io::Result<()> {
        let removed = self.volume.files()?.remove(&file.name());
        // Closing frees the space, which takes time. Readers must not wait for that.
        let closed = locked(&self.open).remove(&file);
        drop(closed);
        removed
            .or_else(|error| (error.kind() == io::ErrorKind::NotFound).then_some(()).ok_or(error))
    }
}

impl fmt::Debug for Vault {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "Vault({})", self.volume.path_of(""))
    }
}
