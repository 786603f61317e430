//! Measures how much this process can still write to a disk.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::sync::{LazyLock, Mutex, PoisonError};

use rustix::fs::{Dev, fstat, fstatfs, fstatvfs, major, minor};
use rustix::process::geteuid;

/// The file system type of ext2, ext3 and ext4.
const EXT_MAGIC: i128 = 0xEF53;
/// ext4 keeps a fiftieth of its blocks even from root, but at most this many.
const MAX_INTERNAL_BLOCKS: u64 = 4_096;

/// Whether this process is the machine's root, and not only that of a user namespace.
static IS_ROOT: LazyLock<bool> = LazyLock::new(|| {
    let is_mapped = |map: String| map.split_whitespace().take(2).ne(["0", "0"]);
    geteuid().is_root() && !fs::read_to_string("/proc/self/uid_map").is_ok_and(is_mapped)
});

/// Whether the text of `/proc/self/mountinfo` gives the reserve of `device` to another user.
fn is_reserved_for_another(mounts: &str, device: &str) -> bool {
    let own = mounts.lines().filter(|line| line.split(' ').nth(2) == Some(device));
    let mut options = own.flat_map(|line| line.split([' ', ',']));
    options.any(|option| option.strip_prefix("resuid=").is_some_and(|user| user != "0"))
}

/// Whether root may use the reserved blocks of `device`. A Kubernetes node has hundreds of mounts,
/// so each device is looked up only once.
fn is_reserved_for_root(device: Dev) -> bool {
    static KNOWN: Mutex<BTreeMap<Dev, bool>> = Mutex::new(BTreeMap::new());
    *KNOWN.lock().unwrap_or_else(PoisonError::into_inner).entry(device).or_insert_with(|| {
        let mounts = fs::read_to_string("/proc/self/mountinfo").unwrap_or_default();
        !is_reserved_for_another(&mounts, &format!("{}:{}", major(device), minor(device)))
    })
}

/// The size and the free space of a disk, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Room {
    /// Free space.
    pub free: u64,
    /// Total size.
    pub size: u64,
}

impl Room {
    /// The size and the free space of the disk that holds `file`.
    pub(crate) fn of(file: &File) -> io::Result<Room> {
        let disk = fstatvfs(file)?;
        if disk.f_blocks == 0 {
            // ramfs and many FUSE file systems report only zeros.
            return Err(io::ErrorKind::Unsupported.into());
        }
        let mut free = disk.f_bavail;
        let is_root_on_ext = *IS_ROOT && i128::from(fstatfs(file)?.f_type) == EXT_MAGIC;
        if is_root_on_ext && is_reserved_for_root(fstat(file)?.st_dev) {
            // Root may also use the reserved blocks, which are 5 % by default.
            let internal = MAX_INTERNAL_BLOCKS.min(disk.f_blocks / 50);
            free = free.max(disk.f_bfree.saturating_sub(internal));
        }
        Ok(Room { free: free * disk.f_frsize, size: disk.f_blocks * disk.f_frsize })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reserve_of_another_user_is_not_free_for_root() {
        let mounts = "21 1 8:1 / / rw - ext4 /dev/sda1 rw,resuid=1000,resgid=1000\n\
                      22 1 8:2 / /data rw - ext4 /dev/sda2 rw\n";
        assert_eq!(["8:1", "8:2"].map(|it| is_reserved_for_another(mounts, it)), [true, false]);
    }
}
