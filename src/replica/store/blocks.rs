//! Writing past the system's cache. Bytes that are synced at once have nothing from it, and with it
//! a write and its sync take a tenth longer.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;

/// What goes past the cache begins and ends at multiples of this, in the file and in memory. No
/// common disk or file system asks for more.
const BLOCK_BYTES: usize = 4096;

/// A file that is written a few bytes at a time, of which whole blocks go to the disk.
#[derive(Debug)]
pub struct Blocks {
    file: File,
    /// Where the next byte goes.
    end: usize,
    /// The block of the next byte, from the first place on that is aligned.
    memory: Vec<u8>,
}

/// What is aligned of `memory`.
fn aligned(memory: &mut [u8]) -> &mut [u8] {
    let begin = memory.as_ptr().align_offset(BLOCK_BYTES);
    &mut memory[begin..]
}

impl Blocks {
    /// Opens the file `path`, to write on at the byte `end`.
    ///
    /// # Errors
    /// If the file cannot be opened, or not so: [`is_refusal`] tells.
    pub fn open(path: &Path, end: usize) -> io::Result<Blocks> {
        let file = OpenOptions::new().read(true).write(true).custom_flags(flags()?).open(path)?;
        let mut memory = vec![0; 2 * BLOCK_BYTES];
        let block = &mut aligned(&mut memory)[..BLOCK_BYTES];
        // Where the file ends there is less to read, and zeros stand for the rest.
        file.read_at(block, (end - end % BLOCK_BYTES) as u64)?;
        Ok(Blocks { file, end, memory })
    }

    /// Where the next byte goes.
    pub const fn end(&self) -> usize {
        self.end
    }

    /// Writes `bytes`, and zeros behind them up to the end of a block.
    ///
    /// # Errors
    /// What the system says.
    pub fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        let before = self.end % BLOCK_BYTES;
        let end = before + bytes.len();
        let needed = end.next_multiple_of(BLOCK_BYTES);
        if aligned(&mut self.memory).len() < needed {
            let mut larger = vec![0; 2 * needed + BLOCK_BYTES];
            aligned(&mut larger)[..before].copy_from_slice(&aligned(&mut self.memory)[..before]);
            self.memory = larger;
        }
        let blocks = &mut aligned(&mut self.memory)[..needed];
        blocks[before..end].copy_from_slice(bytes);
        blocks[end..].fill(0);
        self.file.write_all_at(blocks, (self.end - before) as u64)?;
        blocks.copy_within(end - end % BLOCK_BYTES..end, 0);
        self.end += bytes.len();
        Ok(())
    }
}

/// How a file is opened that is written past the cache.
#[cfg(target_os = "linux")]
fn flags() -> io::Result<i32> {
    Ok(rustix::fs::OFlags::DIRECT.bits() as i32)
}

/// Other systems have other ways, which are not used.
#[cfg(not(target_os = "linux"))]
fn flags() -> io::Result<i32> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Whether the system, the file system or its disk cannot write past the cache.
pub fn is_refusal(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::InvalidInput | io::ErrorKind::Unsupported)
}
