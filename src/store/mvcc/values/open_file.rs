//! A file that a member keeps open. It stays readable if somebody deletes or replaces it.

use std::sync::Arc;
use std::{fmt, io};

use laconic_wal::{FileStamp, Files, ReadAt, Volume};

/// A copy is made in pieces of this size.
const PIECE_BYTES: usize = 256 << 10;

/// An open file, with its inode and size at the time of opening.
#[derive(Clone)]
pub struct OpenFile {
    pub reader: Arc<dyn ReadAt>,
    /// The file's inode and size when it was opened. `None` on a simulated disk.
    pub stamp: Option<FileStamp>,
}

impl OpenFile {
    pub fn open(volume: &dyn Volume, name: &str) -> io::Result<OpenFile> {
        let reader = volume.open(name)?;
        Ok(OpenFile { stamp: reader.stamp(), reader })
    }

    /// The file's size now; `None` if that is unknown, or if the file was truncated.
    pub fn whole_size(&self) -> Option<u64> {
        let bytes = self.reader.stamp()?.bytes;
        (bytes >= self.stamp?.bytes).then_some(bytes)
    }

    /// Copies the file's first `bytes` into the new file `name`, and syncs that file.
    pub fn copy_to(&self, directory: &mut dyn Files, name: &str, bytes: usize) -> io::Result<()> {
        directory.create(name, bytes)?;
        let mut buffer = vec![0; PIECE_BYTES];
        for at in (0..bytes).step_by(PIECE_BYTES) {
            let piece = &mut buffer[..PIECE_BYTES.min(bytes - at)];
            self.reader.read_at(at as u64, piece)?;
            directory.write(name, at, piece)?;
        }
        directory.sync(name)
    }
}

impl fmt::Debug for OpenFile {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "OpenFile({:?})", self.stamp)
    }
}
