//! The file `reserve`, which contains only zeros and reserves disk space. When the disk is full,
//! deleting the file makes room to log a deletion and to collect garbage (rule R65).

use std::io;

use laconic_wal::Volume;
use laconic_wal::names::RESERVE;

/// The size of the reserve, in multiples of the smallest segment. Half of the largest file of
/// values fits into it, and so do a few segments and a small state file.
const RESERVE_SEGMENTS: usize = 12;
/// The reserve file is created only if this many times its size is free, so that it never fills a
/// disk itself.
const MIN_FREE_FACTOR: u64 = 3;

/// The free space. If the file system does not say, only a write can show that it is full.
fn free_bytes(volume: &dyn Volume) -> io::Result<u64> {
    match volume.room() {
        Err(error) if error.kind() == io::ErrorKind::Unsupported => Ok(u64::MAX),
        room => Ok(room?.free),
    }
}

/// Creates the reserve file, if it is missing and the disk has enough free space.
pub fn restore(volume: &dyn Volume, segment_bytes: usize) -> io::Result<()> {
    let bytes = RESERVE_SEGMENTS * segment_bytes;
    let is_whole = volume.size(RESERVE).is_ok_and(|size| size == bytes as u64);
    if is_whole || free_bytes(volume)? < MIN_FREE_FACTOR * bytes as u64 {
        return Ok(());
    }
    volume.files()?.create(RESERVE, bytes)
}

/// Deletes the reserve file if less than `needed` bytes are free. Returns how many bytes are free
/// afterwards.
pub fn make_room(volume: &dyn Volume, needed: u64) -> io::Result<u64> {
    let free = free_bytes(volume)?;
    if free >= needed || volume.size(RESERVE).is_err() {
        return Ok(free);
    }
    let mut directory = volume.files()?;
    match directory.remove(RESERVE) {
        // Another thread has already deleted the reserve file.
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        removed => removed?,
    }
    // A file system with a journal reuses the space only once the removal is synced.
    directory.sync_folder()?;
    free_bytes(volume)
}
