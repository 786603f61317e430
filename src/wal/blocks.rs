//! Direct I/O. Data that is synced at once gains nothing from the page cache, which makes a write
//! and its sync a tenth slower.
//!
//! The first write to a reserved block also changes the file system's journal, which makes its sync
//! much slower. So a small write is followed by zeros that prepare the next blocks. A large write
//! is not: that would double the bytes, and save little.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;

use super::error::is_damage;
use super::pages::{PAGE_BYTES, Pages};

/// If a write of fewer than `SMALL_BYTES` reaches an unwritten block, up to `AHEAD_BYTES` zeros are
/// written after it.
const SMALL_BYTES: usize = 32 << 10;
const AHEAD_BYTES: usize = 128 << 10;

/// A file that takes small appends and writes whole blocks.
#[derive(Debug)]
pub struct DirectWriter {
    file: File,
    /// The offset of the next byte to write.
    end: usize,
    /// The offset up to which blocks have been written, and the file's length.
    written_through: usize,
    size: usize,
    /// The current block, starting at the first aligned address, and room for at least one more.
    memory: Vec<u8>,
}

/// The aligned part of `memory`.
fn aligned(memory: &mut [u8]) -> &mut [u8] {
    let begin = memory.as_ptr().align_offset(PAGE_BYTES);
    &mut memory[begin..]
}

impl DirectWriter {
    /// Opens the file `path` for appending at the offset `end`.
    ///
    /// # Errors
    /// If the file cannot be opened. [`is_unsupported`] shows whether direct I/O is the reason.
    pub fn open(path: &Path, end: usize) -> io::Result<DirectWriter> {
        let file = OpenOptions::new().read(true).write(true).custom_flags(flags()?).open(path)?;
        let mut memory = vec![0; 3 * PAGE_BYTES];
        let block = &mut aligned(&mut memory)[..PAGE_BYTES];
        // A short read at the end of the file leaves zeros.
        file.read_at(block, (end - end % PAGE_BYTES) as u64)?;
        let size = file.metadata()?.len() as usize;
        Ok(DirectWriter { file, end, written_through: 0, size, memory })
    }

    /// The offset of the next byte to write.
    pub const fn end(&self) -> usize {
        self.end
    }

    /// Writes `bytes`, and zeros behind them up to the end of a block.
    ///
    /// # Errors
    /// Any I/O error.
    pub fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        let before = self.end % PAGE_BYTES;
        let end = before + bytes.len();
        let first = self.end - before;
        let mut needed = end.next_multiple_of(PAGE_BYTES);
        if first + needed > self.written_through {
            let rest = self.size.saturating_sub(first + needed) / PAGE_BYTES * PAGE_BYTES;
            needed += if bytes.len() < SMALL_BYTES { AHEAD_BYTES.min(rest) } else { 0 };
            self.written_through = first + needed;
        }
        if aligned(&mut self.memory).len() < needed {
            let mut larger = vec![0; 2 * needed + PAGE_BYTES];
            aligned(&mut larger)[..before].copy_from_slice(&aligned(&mut self.memory)[..before]);
            self.memory = larger;
        }
        let blocks = &mut aligned(&mut self.memory)[..needed];
        blocks[before..end].copy_from_slice(bytes);
        blocks[end..].fill(0);
        self.file.write_all_at(blocks, first as u64)?;
        blocks.copy_within(end - end % PAGE_BYTES..end, 0);
        self.end += bytes.len();
        Ok(())
    }

    /// Overwrites the block at the offset `at`, which is before the current one.
    ///
    /// # Errors
    /// Any I/O error.
    pub fn write_block(&mut self, at: usize, bytes: &[u8]) -> io::Result<()> {
        assert!(at + PAGE_BYTES <= self.end, "the current block would differ from its copy here");
        let block = &mut aligned(&mut self.memory)[PAGE_BYTES..2 * PAGE_BYTES];
        block.copy_from_slice(bytes);
        self.file.write_all_at(block, at as u64)
    }
}

/// Reads the file `path` block by block. It avoids the cache if it can, where one bad block can
/// make its neighbours unreadable too.
///
/// # Errors
/// Any I/O error that is not about one block.
pub fn read_each(path: &Path) -> io::Result<Pages> {
    let direct = flags().and_then(|it| OpenOptions::new().read(true).custom_flags(it).open(path));
    let file = direct.or_else(|_| File::open(path))?;
    let mut content = vec![0; file.metadata()?.len() as usize];
    let mut unreadable = Vec::new();
    let mut memory = vec![0; 2 * PAGE_BYTES];
    let block = &mut aligned(&mut memory)[..PAGE_BYTES];
    for (at, page) in (0..).step_by(PAGE_BYTES).zip(content.chunks_mut(PAGE_BYTES)) {
        match file.read_at(block, at as u64) {
            Ok(length) if length == page.len() => page.copy_from_slice(&block[..length]),
            Err(error) if !is_damage(&error) => return Err(error),
            _ => unreadable.push(at),
        }
    }
    Ok(Pages { content, unreadable })
}

/// A file that is read with direct I/O, past the page cache. `fadvise` cannot achieve that for a
/// few pages, because the kernel keeps a large folio that reaches beyond them.
pub struct DirectReader(File);

impl DirectReader {
    /// Opens the file `path`.
    ///
    /// # Errors
    /// If it cannot be opened. [`is_unsupported`] shows whether direct I/O is the reason.
    pub fn open(path: &Path) -> io::Result<DirectReader> {
        OpenOptions::new().read(true).custom_flags(flags()?).open(path).map(DirectReader)
    }

    /// Fills `buffer` from the byte `at` on.
    ///
    /// # Errors
    /// Any I/O error, or if the file is too short.
    pub fn read_exact_at(&self, buffer: &mut [u8], at: u64) -> io::Result<()> {
        let before = at as usize % PAGE_BYTES;
        let needed = before + buffer.len();
        let length = needed.next_multiple_of(PAGE_BYTES);
        let mut memory = vec![0; length + PAGE_BYTES];
        let blocks = &mut aligned(&mut memory)[..length];
        // Only the end of the file makes a direct read short.
        if self.0.read_at(blocks, at - before as u64)? < needed {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        buffer.copy_from_slice(&blocks[before..needed]);
        Ok(())
    }
}

/// The flags for direct I/O.
#[cfg(target_os = "linux")]
fn flags() -> io::Result<i32> {
    Ok(rustix::fs::OFlags::DIRECT.bits() as i32)
}

/// Direct I/O is used only on Linux.
#[cfg(not(target_os = "linux"))]
fn flags() -> io::Result<i32> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Whether the error means that direct I/O is unsupported.
pub fn is_unsupported(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::InvalidInput | io::ErrorKind::Unsupported)
}
