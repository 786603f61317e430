//! Leaves a folder empty that was emptied while its member ran, as `kubeadm reset` does.
//!
//! The member goes on, so that it can still give a backup, and so it writes new files. No start can
//! use those. They would block the next `kubeadm init`, and keep secrets that were deleted.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::time::{Duration, UNIX_EPOCH};

use super::etcd_data::{ETCD_DATA, is_backup};
use crate::member::identity;

/// A running member writes files with these names, and with these prefixes and this many digits.
const NAMES: [&str; 4] = ["history", "reserve", "term", "tokens"];
const NUMBERED: [(&str, usize); 4] =
    [("log-", 8), ("snapshot-", 8), ("state-", 20), ("values-", 8)];

fn is_own_name(name: &str) -> bool {
    let name = name.trim_end_matches(".new");
    let is_numbered = NUMBERED.iter().any(|&(prefix, digits)| {
        let number = name.strip_prefix(prefix).and_then(|rest| rest.parse::<u64>().ok());
        number.is_some_and(|number| name == format!("{prefix}{number:0digits$}"))
    });
    NAMES.contains(&name) || is_numbered
}

/// Notices whether a member's folder is emptied.
pub struct FolderWatch {
    path: PathBuf,
    folder: File,
    /// A file that a running member never changes. So its last change is its deletion.
    witness: File,
}

impl FolderWatch {
    pub fn open(path: PathBuf) -> io::Result<FolderWatch> {
        let witness = File::open(path.join(ETCD_DATA))?;
        Ok(FolderWatch { folder: File::open(&path)?, witness, path })
    }

    /// Removes what the member has written since its folder was emptied. Call this as it stops.
    pub fn tidy(&self) {
        // Whatever cannot be examined stays.
        for file in self.leftovers().unwrap_or_default() {
            if fs::remove_file(&file).is_ok() {
                tracing::warn!("removed {}, because its folder was emptied", file.display());
            }
        }
    }

    /// None if the folder was only moved or hidden, or if any of its earlier files is left.
    fn leftovers(&self) -> io::Result<Vec<PathBuf>> {
        let witness = self.witness.metadata()?;
        if witness.nlink() > 0 || !identity::is_gone(&self.path) || !self.is_same_folder()? {
            return Ok(Vec::new());
        }
        let since_epoch = Duration::new(witness.ctime() as u64, witness.ctime_nsec() as u32);
        let mut files = Vec::new();
        for entry in fs::read_dir(&self.path)? {
            let entry = entry?;
            let has_own_name = entry.file_name().to_str().is_some_and(is_own_name);
            // The member has asked for a backup, which may be here as `snapshot-20261229`.
            if !has_own_name || is_backup(&entry.path())? {
                continue;
            }
            if entry.metadata()?.created()? < UNIX_EPOCH + since_epoch {
                return Ok(Vec::new());
            }
            files.push(entry.path());
        }
        Ok(files)
    }

    fn is_same_folder(&self) -> io::Result<bool> {
        let (opened, named) = (self.folder.metadata()?, self.path.metadata()?);
        Ok((opened.dev(), opened.ino()) == (named.dev(), named.ino()))
    }
}
