//! How much of the disk a member takes, and how much is left (rule R65).

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use laconic_wal::names::RESERVE;
use laconic_wal::{Room, Volume};

use super::reserve;

/// The size of a member's data directory, and the free space on its disk. All threads of a member
/// share one instance.
pub struct DiskSpace {
    volume: Arc<dyn Volume>,
    segment_bytes: usize,
    /// See [`DiskSpace::directory_bytes`].
    directory_bytes: AtomicU64,
    /// See [`DiskSpace::borrowed_bytes`].
    borrowed_bytes: AtomicU64,
}

impl DiskSpace {
    /// Counts nothing until the first [`DiskSpace::measure`].
    pub(super) fn new(volume: Arc<dyn Volume>, segment_bytes: usize) -> DiskSpace {
        DiskSpace {
            volume,
            segment_bytes,
            directory_bytes: AtomicU64::new(0),
            borrowed_bytes: AtomicU64::new(0),
        }
    }

    /// An upper bound on the size of the files that the member needs. Unused files that are kept
    /// only for a clone of the state are left out. This does not touch the disk.
    pub fn directory_bytes(&self) -> u64 {
        self.directory_bytes.load(Ordering::Relaxed)
    }

    /// Counts a new file towards [`DiskSpace::directory_bytes`].
    pub(crate) fn count_added(&self, bytes: u64) {
        self.directory_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Measures [`DiskSpace::directory_bytes`] anew: the reserve, and the files that `list` names.
    pub(crate) fn measure(&self, list: impl FnOnce() -> io::Result<Vec<String>>) -> io::Result<()> {
        // Read the counter before listing the files. A file that is added meanwhile may then count
        // twice, but is never missed.
        let counted = self.directory_bytes();
        let names = list()?;
        let names = names.iter().map(String::as_str).chain([RESERVE]);
        self.count_added(names.filter_map(|name| self.volume.size(name).ok()).sum());
        self.directory_bytes.fetch_sub(counted, Ordering::Relaxed);
        Ok(())
    }

    /// The disk space that the running garbage collection has used for copies, and will soon free
    /// again.
    pub fn borrowed_bytes(&self) -> u64 {
        self.borrowed_bytes.load(Ordering::Relaxed)
    }

    pub(crate) fn set_borrowed_bytes(&self, bytes: u64) {
        self.borrowed_bytes.store(bytes, Ordering::Relaxed);
    }

    /// The size and the free space of the disk.
    ///
    /// # Errors
    /// Any I/O error.
    pub fn disk_capacity(&self) -> io::Result<Room> {
        self.volume.room()
    }

    /// Deletes the reserve file if less than `needed` bytes are free. Returns how many bytes are
    /// free afterwards.
    ///
    /// # Errors
    /// Any I/O error.
    pub fn make_room(&self, needed: u64) -> io::Result<u64> {
        reserve::make_room(&*self.volume, needed)
    }

    /// Creates the reserve file again, if there is enough free space. A member can run without it.
    pub fn restore_reserve(&self) {
        let before = self.volume.size(RESERVE).unwrap_or(0);
        let _ = reserve::restore(&*self.volume, self.segment_bytes);
        let after = self.volume.size(RESERVE).unwrap_or(0);
        self.count_added(after.saturating_sub(before));
    }
}
