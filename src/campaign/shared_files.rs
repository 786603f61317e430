//! A virtual disk that outlives its process, and can fail between any two operations.

use std::io;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard};

use laconic_util::lock::locked;
use laconic_wal::{Files, Pages, ReadAt, Room, Volume};

use crate::disk::Disk;

/// Clones share the disk.
#[derive(Clone, Debug)]
pub struct SharedFiles {
    disk: Arc<Mutex<Disk>>,
    /// How many more changes succeed.
    left: Arc<AtomicU64>,
    /// The most bytes that the files may have together.
    capacity: Arc<AtomicU64>,
    uses: Arc<AtomicU64>,
}

impl SharedFiles {
    /// An empty disk that does not fail yet.
    pub fn new(seed: u64) -> SharedFiles {
        SharedFiles {
            disk: Arc::new(Disk::new(seed, 0).into()),
            left: Arc::new(u64::MAX.into()),
            capacity: Arc::new(u64::MAX.into()),
            uses: Arc::default(),
        }
    }

    /// The disk itself, for crashes and damage.
    pub fn disk(&self) -> MutexGuard<'_, Disk> {
        self.uses.fetch_add(1, Relaxed);
        locked(&self.disk)
    }

    /// How many more changes succeed.
    pub fn left(&self) -> u64 {
        self.left.load(Relaxed)
    }

    /// Lets only this many more changes succeed.
    pub fn fail_after(&self, changes: u64) {
        self.left.store(changes, Relaxed);
    }

    /// How often anything has touched the disk.
    pub fn uses(&self) -> u64 {
        self.uses.load(Relaxed)
    }

    /// Limits the size of all files together.
    pub fn set_capacity(&self, bytes: u64) {
        self.capacity.store(bytes, Relaxed);
    }

    /// Whether the next write may fail.
    pub fn is_failing(&self) -> bool {
        self.left() == 0 || self.disk().is_full || self.capacity.load(Relaxed) < u64::MAX
    }

    /// Fails if the file `name` has no room to grow to `end`.
    fn check_room(&self, name: &str, end: usize) -> io::Result<()> {
        let free = self.room()?.free;
        let fits = free == u64::MAX || end as u64 <= free + self.size(name).unwrap_or(0);
        if fits { Ok(()) } else { Err(io::ErrorKind::StorageFull.into()) }
    }

    /// The names that start with `prefix`.
    pub fn list(&self, prefix: &str) -> Vec<String> {
        let names = self.disk().names().unwrap_or_default();
        names.into_iter().filter(|name| name.starts_with(prefix)).collect()
    }

    fn change(&self) -> io::Result<MutexGuard<'_, Disk>> {
        self.fail_after(self.left().checked_sub(1).ok_or(io::ErrorKind::Other)?);
        Ok(self.disk())
    }
}

/// Unlike a real file, it cannot be read after its removal. So a removal that is too early shows.
struct OpenFile(SharedFiles, String);

impl ReadAt for OpenFile {
    fn read_at(&self, at: u64, buffer: &mut [u8]) -> io::Result<()> {
        let (mut disk, at) = (self.0.disk(), at as usize);
        disk.check_readable(&self.1, at..at + buffer.len())?;
        let part = disk.content(&self.1)?.get(at..at + buffer.len());
        buffer.copy_from_slice(part.ok_or(io::ErrorKind::UnexpectedEof)?);
        Ok(())
    }

    /// It has no cache.
    fn read_cached(&self, _: u64, _: &mut [u8]) -> bool {
        false
    }
}

impl Volume for SharedFiles {
    fn files(&self) -> io::Result<Box<dyn Files>> {
        Ok(Box::new(self.clone()))
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn ReadAt>> {
        Ok(Arc::new(OpenFile(self.clone(), name.to_owned())))
    }

    fn uncached(&self) -> io::Result<Box<dyn Volume>> {
        Ok(Box::new(self.clone()))
    }

    fn max_open(&self) -> usize {
        4
    }

    fn size(&self, name: &str) -> io::Result<u64> {
        Ok(self.disk().content(name)?.len() as u64)
    }

    /// A disk that `is_full` still reports room, as if another program filled it before each write.
    fn room(&self) -> io::Result<Room> {
        let size = self.capacity.load(Relaxed);
        let used = if size == u64::MAX { 0 } else { self.disk().bytes() };
        Ok(Room { free: size.saturating_sub(used), size })
    }

    fn path_of(&self, name: &str) -> String {
        name.to_owned()
    }
}

impl Files for SharedFiles {
    fn names(&mut self) -> io::Result<Vec<String>> {
        self.disk().names()
    }

    fn read(&mut self, name: &str) -> io::Result<Vec<u8>> {
        self.disk().read(name)
    }

    fn create(&mut self, name: &str, bytes: usize) -> io::Result<()> {
        self.check_room(name, bytes)?;
        self.change()?.create(name, bytes)
    }

    fn write(&mut self, name: &str, at: usize, bytes: &[u8]) -> io::Result<()> {
        self.check_room(name, at + bytes.len())?;
        self.change()?.write(name, at, bytes)
    }

    fn rename(&mut self, from: &str, to: &str) -> io::Result<()> {
        self.change()?.rename(from, to)
    }

    fn remove(&mut self, name: &str) -> io::Result<()> {
        self.change()?.remove(name)
    }

    fn sync(&mut self, name: &str) -> io::Result<()> {
        self.change().inspect_err(|_| self.disk().fail_sync(name))?.sync(name)
    }

    fn sync_folder(&mut self) -> io::Result<()> {
        self.change()?.sync_folder()
    }

    fn path(&self, name: &str) -> String {
        name.to_owned()
    }

    fn page_bytes(&self) -> usize {
        self.disk().page_bytes()
    }

    fn read_pages(&mut self, name: &str) -> io::Result<Pages> {
        self.disk().read_pages(name)
    }
}
