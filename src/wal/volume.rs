//! A directory for several threads, which read parts of its files while others are written.

use std::fs::{File, Metadata};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use rustix::process::{Resource, getrlimit};

use super::blocks::DirectReader;
use super::files::{Directory, Files};
use super::room::Room;

/// A file's inode and length. They distinguish the file from another that has taken its name, and
/// show whether it has become shorter.
#[derive(Clone, Copy, Debug)]
pub struct FileStamp {
    /// No other file gets this number while this file is open.
    pub inode: u64,
    /// The file's length.
    pub bytes: u64,
}

impl FileStamp {
    fn of(metadata: io::Result<Metadata>) -> Option<FileStamp> {
        metadata.ok().map(|found| FileStamp { inode: found.ino(), bytes: found.len() })
    }
}

/// A file that is open for reading.
pub trait ReadAt: Send + Sync {
    /// Fills `buffer` from the byte `at` on.
    ///
    /// # Errors
    /// Any I/O error, or if the file is too short.
    fn read_at(&self, at: u64, buffer: &mut [u8]) -> io::Result<()>;

    /// Like `read_at`, but never waits for the disk. Returns whether it has filled `buffer`.
    fn read_cached(&self, at: u64, buffer: &mut [u8]) -> bool;

    /// The inode and the length of this file, if they are available.
    fn stamp(&self) -> Option<FileStamp> {
        None
    }
}

/// A directory for several threads. Each method can fail with any I/O error.
#[allow(clippy::missing_errors_doc, reason = "the same for all methods")]
pub trait Volume: Send + Sync {
    /// A handle for changing the files of this directory.
    fn files(&self) -> io::Result<Box<dyn Files>>;

    /// Opens a file for reading.
    fn open(&self, name: &str) -> io::Result<Arc<dyn ReadAt>>;

    /// A handle to this directory whose reads come from the device, and not from a cache.
    fn uncached(&self) -> io::Result<Box<dyn Volume>>;

    /// How many files may stay open for reading.
    fn max_open(&self) -> usize;

    /// The length of a file.
    fn size(&self, name: &str) -> io::Result<u64>;

    /// The inode and the length of the file with this name, if they are available.
    fn stamp(&self, _name: &str) -> Option<FileStamp> {
        None
    }

    /// The size and the free space of the disk.
    fn room(&self) -> io::Result<Room>;

    /// A file's path, for messages.
    fn path_of(&self, name: &str) -> String;
}

/// Statistics of the reads that could have waited for the disk.
#[derive(Clone, Copy, Debug)]
pub struct ReadStats {
    /// The number of reads.
    pub count: u64,
    /// The total time of the reads.
    pub time_us: u64,
    /// The time of the longest read.
    pub longest_us: u64,
}

static READS: AtomicU64 = AtomicU64::new(0);
static READ_US: AtomicU64 = AtomicU64::new(0);
static LONGEST_READ_US: AtomicU64 = AtomicU64::new(0);

/// The reads that this process has made in all its [`Directory`]s since the last call.
pub fn take_reads() -> ReadStats {
    let [count, time_us, longest_us] =
        [&READS, &READ_US, &LONGEST_READ_US].map(|sum| sum.swap(0, Ordering::Relaxed));
    ReadStats { count, time_us, longest_us }
}

/// Makes a `read`, and counts it for [`take_reads`].
fn counted(read: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
    let began = Instant::now();
    let result = read();
    let took = began.elapsed().as_micros() as u64;
    READS.fetch_add(1, Ordering::Relaxed);
    READ_US.fetch_add(took, Ordering::Relaxed);
    LONGEST_READ_US.fetch_max(took, Ordering::Relaxed);
    result
}

impl ReadAt for File {
    fn read_at(&self, at: u64, buffer: &mut [u8]) -> io::Result<()> {
        counted(|| self.read_exact_at(buffer, at))
    }

    #[cfg(target_os = "linux")]
    fn read_cached(&self, at: u64, buffer: &mut [u8]) -> bool {
        use rustix::io::{ReadWriteFlags, preadv2};

        let length = buffer.len();
        preadv2(self, &mut [io::IoSliceMut::new(buffer)], at, ReadWriteFlags::NOWAIT) == Ok(length)
    }

    /// Only Linux has a read that never waits.
    #[cfg(not(target_os = "linux"))]
    fn read_cached(&self, _: u64, _: &mut [u8]) -> bool {
        false
    }

    fn stamp(&self) -> Option<FileStamp> {
        FileStamp::of(self.metadata())
    }
}

impl ReadAt for DirectReader {
    fn read_at(&self, at: u64, buffer: &mut [u8]) -> io::Result<()> {
        counted(|| self.read_exact_at(buffer, at))
    }

    fn read_cached(&self, _: u64, _: &mut [u8]) -> bool {
        false
    }
}

/// One in this many file descriptors is for reading values.
pub const OPEN_FILES_DIVISOR: u64 = 16;

/// How many of its file descriptors a process keeps for reading values.
pub fn max_open_files() -> u64 {
    (getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX) / OPEN_FILES_DIVISOR).max(1)
}

impl Volume for Directory {
    fn files(&self) -> io::Result<Box<dyn Files>> {
        Ok(Box::new(self.beside().map_err(io::Error::other)?))
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn ReadAt>> {
        match self.open_uncached(name)? {
            Some(uncached) => Ok(Arc::new(uncached)),
            None => Ok(Arc::new(File::open(self.private_path(name))?)),
        }
    }

    fn uncached(&self) -> io::Result<Box<dyn Volume>> {
        Ok(Box::new(self.beside().map_err(io::Error::other)?.with_direct_reads()))
    }

    fn max_open(&self) -> usize {
        max_open_files() as usize
    }

    fn size(&self, name: &str) -> io::Result<u64> {
        Ok(self.private_path(name).metadata()?.len())
    }

    fn stamp(&self, name: &str) -> Option<FileStamp> {
        FileStamp::of(self.private_path(name).metadata())
    }

    fn room(&self) -> io::Result<Room> {
        Directory::room(self)
    }

    fn path_of(&self, name: &str) -> String {
        self.path(name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn r61_a_read_from_the_device_can_begin_and_end_anywhere() {
        let directory = tempfile::tempdir().unwrap();
        let content = Vec::from_iter((0..10_000).map(|at| (at % 251) as u8));
        std::fs::write(directory.path().join("file"), &content).unwrap();
        let device = Directory::take(directory.path()).unwrap().uncached().unwrap();
        let file = device.open("file").unwrap();
        for part in [0..1, 4_095..4_097, 4_096..8_192, 5_000..10_000] {
            let mut found = vec![0; part.len()];
            file.read_at(part.start as u64, &mut found).unwrap();
            assert_eq!(found, content[part]);
        }
        assert!(file.read_at(9_999, &mut [0; 2]).is_err());
        let has_direct_reads = DirectReader::open(&directory.path().join("file")).is_ok();
        assert!(!has_direct_reads || !file.read_cached(0, &mut [0]));
    }

    #[test]
    fn the_free_space_is_a_part_of_the_disk() {
        let directory = tempfile::tempdir().unwrap();
        let room = Directory::take(directory.path()).unwrap().room().unwrap();
        assert!((1..=room.size).contains(&room.free), "{room:?}");
    }
}
