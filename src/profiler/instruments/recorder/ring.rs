//! The file of a black box while its replica lives: mapped where a store into it cannot fail,
//! otherwise written frame by frame.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

use laconic_records::frame::FRAME_BYTES;
use laconic_records::{Record, frame};
use memmap2::MmapMut;
use rustix::fs::{FallocateFlags, fallocate};

use super::map;

/// Frames of 64 bytes, of which the first is the header's.
#[derive(Debug)]
pub(super) enum Ring {
    /// A record is a store to memory.
    Mapped(MmapMut),
    /// A record is a system call, which says if the disk is full.
    Written(File),
}

impl Ring {
    /// Gives `file` room for `frames` frames, the first of which is `header`.
    ///
    /// # Errors
    /// If there is no room, or if the file cannot be mapped or written.
    pub fn new(file: File, header: [u8; FRAME_BYTES], frames: u64) -> io::Result<Ring> {
        let bytes = (FRAME_BYTES as u64).saturating_mul(frames);
        if copies_on_write(&file)? {
            file.set_len(bytes)?;
            file.write_all_at(&header, 0)?;
            return Ok(Ring::Written(file));
        }
        fallocate(&file, FallocateFlags::empty(), 0, bytes)?;
        let mut map = map::map(&file)?;
        map[..FRAME_BYTES].copy_from_slice(&header);
        // The first write to a page of a mapped file is a page fault that the file system handles,
        // and no record should wait for that.
        map[FRAME_BYTES..].fill(0);
        Ok(Ring::Mapped(map))
    }

    /// Writes `record` with its number into a slot.
    ///
    /// # Errors
    /// If the file is written and not mapped, and the file system reports an error.
    #[inline(always)]
    pub fn write(&mut self, slot: usize, record: &Record, number: u64) -> io::Result<()> {
        match self {
            Ring::Mapped(map) => {
                let (frames, _) = map.as_chunks_mut::<FRAME_BYTES>();
                frame::encode_into(&mut frames[slot], record, number);
                Ok(())
            }
            Ring::Written(file) => write_to(file, slot, &frame::encode_numbered(record, number)),
        }
    }
}

#[cold]
fn write_to(file: &File, slot: usize, frame: &[u8; FRAME_BYTES]) -> io::Result<()> {
    file.write_all_at(frame, (slot * FRAME_BYTES) as u64)
}

/// Whether the file system may write what is overwritten to a new place. There a store into a
/// mapped file needs room even if the file has its own, and on a full disk it ends the process with
/// SIGBUS.
#[cfg(target_os = "linux")]
fn copies_on_write(file: &File) -> io::Result<bool> {
    /// As `statfs(2)` and the kernel's `magic.h` name them: btrfs, ZFS, bcachefs, NILFS2, and
    /// overlays, which do not say what lies below them.
    const KINDS: [u32; 5] = [0x9123_683e, 0x2fc1_2fc1, 0xca45_1a4e, 0x3434, 0x794c_7630];
    Ok(KINDS.contains(&(rustix::fs::fstatfs(file)?.f_type as u32)))
}

/// APFS copies on write.
#[cfg(not(target_os = "linux"))]
#[expect(clippy::unnecessary_wraps, reason = "as on Linux")]
fn copies_on_write(_: &File) -> io::Result<bool> {
    Ok(true)
}
