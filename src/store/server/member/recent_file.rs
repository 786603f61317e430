//! Follows a file that a member keeps writing. A job that deletes old files leaves such a file, and
//! a reset of the machine does not (rule R89).

use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::time::{Duration, Instant, SystemTime};

/// How long a wipe of the machine may continue after it has deleted a file. The member may recreate
/// that file meanwhile, and the wipe would miss the new file.
const MAX_RESET_TIME: Duration = Duration::from_secs(30);

/// Identifies a file, and distinguishes it from a later file of the same name, which may even get
/// the same inode.
#[derive(Clone, PartialEq, Eq)]
pub struct FileIdentity {
    path: PathBuf,
    inode: u64,
    created_at: Option<SystemTime>,
}

impl FileIdentity {
    /// The stamp of the file at `path`, if there is such a file.
    pub fn of(path: PathBuf) -> Option<FileIdentity> {
        let file = path.metadata().ok()?;
        Some(FileIdentity { path, inode: file.ino(), created_at: file.created().ok() })
    }
}

/// The log's last segment, or the history, as of the last check that found the member's identity.
#[derive(Clone)]
pub enum RecentFile {
    NotSeen,
    Seen(FileIdentity),
    Gone { since: Instant },
}

impl RecentFile {
    pub fn has_survived(&self) -> bool {
        let RecentFile::Seen(seen) = self else { return false };
        FileIdentity::of(seen.path.clone()).as_ref() == Some(seen)
    }

    /// The file to follow from now on: the `current` file, unless a reset of the machine may be in
    /// progress.
    pub fn next_state(self, current: Option<FileIdentity>) -> RecentFile {
        match self {
            RecentFile::Seen(_) if !self.has_survived() => {
                RecentFile::Gone { since: Instant::now() }
            }
            RecentFile::Gone { since } if since.elapsed() < MAX_RESET_TIME => self,
            _ => current.map_or(self, RecentFile::Seen),
        }
    }
}
