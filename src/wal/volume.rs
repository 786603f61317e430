//! A folder for several threads, which read parts of its files while others are written.

use std::fs::File;
use std::io::{self, IoSliceMut};
use std::num::NonZeroU64;
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use rustix::fs::{Advice, fadvise};
use rustix::io::{ReadWriteFlags, preadv2};
use rustix::process::{Resource, getrlimit};

use super::files::{Files, Folder};
use super::room::Room;

const PAGE_BYTES: u64 = super::pages::PAGE_BYTES as u64;

/// A file that is open for reading.
pub trait ReadAt: Send + Sync {
    /// Fills `buffer` from the byte `at` on.
    ///
    /// # Errors
    /// Any I/O error, or if the file is too short.
    fn read_at(&self, at: u64, buffer: &mut [u8]) -> io::Result<()>;

    /// Like `read_at`, but never waits for the disk. Returns whether it has filled `buffer`.
    fn read_cached(&self, at: u64, buffer: &mut [u8]) -> bool;

    /// Asks that the next read of these `bytes` comes from the disk, and not from a cache.
    fn uncache(&self, at: u64, bytes: u64);
}

/// A folder for several threads. Each method can fail with any I/O error.
#[allow(clippy::missing_errors_doc, reason = "the same for all methods")]
pub trait Volume: Send + Sync {
    /// A handle for changing the files of this folder.
    fn files(&self) -> io::Result<Box<dyn Files>>;

    /// Opens a file for reading.
    fn open(&self, name: &str) -> io::Result<Arc<dyn ReadAt>>;

    /// How many files may stay open for reading.
    fn max_open(&self) -> usize;

    /// The length of a file.
    fn size(&self, name: &str) -> io::Result<u64>;

    /// How much room the disk has.
    fn room(&self) -> io::Result<Room>;

    /// A file's path, for messages.
    fn path_of(&self, name: &str) -> String;
}

/// Some reads that could have waited for the disk.
#[derive(Clone, Copy, Debug)]
pub struct Reads {
    /// How many.
    pub count: u64,
    /// Their time together.
    pub time_us: u64,
    /// The time of the longest.
    pub longest_us: u64,
}

static READS: AtomicU64 = AtomicU64::new(0);
static READ_US: AtomicU64 = AtomicU64::new(0);
static LONGEST_READ_US: AtomicU64 = AtomicU64::new(0);

/// The reads that this process has made in all its [`Folder`]s since the last call.
pub fn take_reads() -> Reads {
    let [count, time_us, longest_us] =
        [&READS, &READ_US, &LONGEST_READ_US].map(|sum| sum.swap(0, Ordering::Relaxed));
    Reads { count, time_us, longest_us }
}

impl ReadAt for File {
    fn read_at(&self, at: u64, buffer: &mut [u8]) -> io::Result<()> {
        let began = Instant::now();
        let result = self.read_exact_at(buffer, at);
        let took = began.elapsed().as_micros() as u64;
        READS.fetch_add(1, Ordering::Relaxed);
        READ_US.fetch_add(took, Ordering::Relaxed);
        LONGEST_READ_US.fetch_max(took, Ordering::Relaxed);
        result
    }

    fn read_cached(&self, at: u64, buffer: &mut [u8]) -> bool {
        let length = buffer.len();
        preadv2(self, &mut [IoSliceMut::new(buffer)], at, ReadWriteFlags::NOWAIT) == Ok(length)
    }

    fn uncache(&self, at: u64, bytes: u64) {
        // The kernel drops only whole pages.
        let first = at - at % PAGE_BYTES;
        let length = (at + bytes).next_multiple_of(PAGE_BYTES) - first;
        // It is only advice.
        let _ = fadvise(self, first, NonZeroU64::new(length), Advice::DontNeed);
    }
}

/// How many of its file descriptors a process keeps for reading values.
pub fn max_open_files() -> u64 {
    (getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX) / 16).clamp(1, 1_024)
}

impl Volume for Folder {
    fn files(&self) -> io::Result<Box<dyn Files>> {
        Ok(Box::new(self.beside().map_err(io::Error::other)?))
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn ReadAt>> {
        Ok(Arc::new(File::open(self.private(name))?))
    }

    fn max_open(&self) -> usize {
        max_open_files() as usize
    }

    fn size(&self, name: &str) -> io::Result<u64> {
        Ok(self.private(name).metadata()?.len())
    }

    fn room(&self) -> io::Result<Room> {
        Folder::room(self)
    }

    fn path_of(&self, name: &str) -> String {
        self.path(name)
    }
}
