//! How much this process can still write to a disk.

use std::fs::{self, File};
use std::io;
use std::sync::LazyLock;

use rustix::fs::{fstatfs, fstatvfs};
use rustix::process::geteuid;

/// How ext2, ext3 and ext4 name themselves.
const EXT_MAGIC: i128 = 0xEF53;
/// ext4 keeps a fiftieth of its blocks even from root, but at most this many.
const MAX_INTERNAL_BLOCKS: u64 = 4_096;

/// Whether this process is the machine's root, and not only that of a user namespace.
static IS_ROOT: LazyLock<bool> = LazyLock::new(|| {
    let is_mapped = |map: String| map.split_whitespace().take(2).ne(["0", "0"]);
    geteuid().is_root() && !fs::read_to_string("/proc/self/uid_map").is_ok_and(is_mapped)
});

/// How much room a disk has, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Room {
    /// Free space.
    pub free: u64,
    /// Total size.
    pub size: u64,
}

impl Room {
    /// The room on the disk of `file`.
    pub(crate) fn of(file: &File) -> io::Result<Room> {
        let disk = fstatvfs(file)?;
        if disk.f_blocks == 0 {
            // ramfs and many FUSE file systems report only zeros.
            return Err(io::ErrorKind::Unsupported.into());
        }
        let mut free = disk.f_bavail;
        if *IS_ROOT && i128::from(fstatfs(file)?.f_type) == EXT_MAGIC {
            // Root may also use the reserved blocks, which are 5 % by default.
            let internal = MAX_INTERNAL_BLOCKS.min(disk.f_blocks / 50);
            free = free.max(disk.f_bfree.saturating_sub(internal));
        }
        Ok(Room { free: free * disk.f_frsize, size: disk.f_blocks * disk.f_frsize })
    }
}
