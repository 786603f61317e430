//! A virtual disk that outlives its process, and can fail between any two operations.

use std::cell::{Cell, RefCell, RefMut};
use std::io;
use std::rc::Rc;

use laconic_wal::Files;

use crate::disk::Disk;

/// Clones share the disk.
#[derive(Clone, Debug)]
pub struct SharedFiles {
    /// The disk itself, for crashes and damage.
    pub disk: Rc<RefCell<Disk>>,
    /// How many more changes succeed.
    pub left: Rc<Cell<u64>>,
}

impl SharedFiles {
    /// An empty disk that does not fail yet.
    pub fn new(seed: u64) -> SharedFiles {
        SharedFiles { disk: Rc::new(Disk::new(seed, 0).into()), left: Rc::new(u64::MAX.into()) }
    }

    /// Whether the next write fails.
    pub fn is_failing(&self) -> bool {
        self.left.get() == 0 || self.disk.borrow().is_full
    }

    /// The names that start with `prefix`.
    pub fn list(&self, prefix: &str) -> Vec<String> {
        let names = self.disk.borrow_mut().names().unwrap_or_default();
        names.into_iter().filter(|name| name.starts_with(prefix)).collect()
    }

    fn change(&self) -> io::Result<RefMut<'_, Disk>> {
        self.left.set(self.left.get().checked_sub(1).ok_or(io::ErrorKind::Other)?);
        Ok(self.disk.borrow_mut())
    }
}

impl Files for SharedFiles {
    fn names(&mut self) -> io::Result<Vec<String>> {
        self.disk.borrow_mut().names()
    }

    fn read(&mut self, name: &str) -> io::Result<Vec<u8>> {
        self.disk.borrow_mut().read(name)
    }

    fn create(&mut self, name: &str, bytes: usize) -> io::Result<()> {
        self.change()?.create(name, bytes)
    }

    fn write(&mut self, name: &str, at: usize, bytes: &[u8]) -> io::Result<()> {
        self.change()?.write(name, at, bytes)
    }

    fn rename(&mut self, from: &str, to: &str) -> io::Result<()> {
        self.change()?.rename(from, to)
    }

    fn remove(&mut self, name: &str) -> io::Result<()> {
        self.change()?.remove(name)
    }

    fn sync(&mut self, name: &str) -> io::Result<()> {
        self.change().inspect_err(|_| self.disk.borrow_mut().fail_sync(name))?.sync(name)
    }

    fn sync_folder(&mut self) -> io::Result<()> {
        self.change()?.sync_folder()
    }

    fn path(&self, name: &str) -> String {
        name.to_owned()
    }
}
