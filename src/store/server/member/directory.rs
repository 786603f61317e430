//! Notices that a running member's directory was deleted or moved, and keeps the member's identity
//! in that directory (rule R89).
//!
//! A job that deletes old files takes the identity, but leaves the files that the member keeps
//! writing. The member repairs such a directory. A reset of the machine takes all files, and the
//! member must then leave the directory empty.

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock};
use std::thread;
use std::time::Duration;

use laconic_mvcc::disk::NeededFiles;
use laconic_mvcc::state::Members;
use laconic_mvcc::values::ValueFiles;
use laconic_wal::names::{HISTORY, IDENTITY, IDENTITY_COPY, SEGMENT};

use super::identity::Identity;
use super::recent_file::{FileIdentity, RecentFile};
use crate::tasks::locked;

/// A deletion has ended when no file has disappeared for this long.
const DELETION_PAUSE: Duration = Duration::from_secs(1);
/// Both copies of the identity fit into this space.
const IDENTITY_SPACE_BYTES: u64 = 64 << 10;

/// The way in which a data directory was lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DirectoryLoss {
    /// The directory's path leads to another directory, or to none.
    MovedOrReplaced,
    /// The directory is in its place, but has neither its identity nor its recent files.
    Emptied,
}

/// The subdirectory with a member's files. The member keeps it open, so no other directory gets its
/// inode.
pub struct OwnDirectory {
    path: PathBuf,
    /// The directory's device and its inode.
    inode: (u64, u64),
    values: Arc<ValueFiles>,
    /// The identity that was stored last. A thread holds this lock until its change is synced.
    identity: Mutex<Identity>,
    /// The log's last segment and the history file. While one of them is left, the directory does
    /// not count as emptied.
    recent_files: Mutex<[RecentFile; 2]>,
    /// The first loss. The log may have missed a write since, so a loss lasts until the next start.
    loss: OnceLock<DirectoryLoss>,
    pub needed_files: NeededFiles,
}

fn inode_at(path: &Path) -> io::Result<(u64, u64)> {
    path.metadata().map(|found| (found.dev(), found.ino()))
}

fn is_missing(directory: &Path, name: &str) -> bool {
    matches!(directory.join(name).try_exists(), Ok(false))
}

/// Whether the subdirectory at `path` has lost both copies of its identity. Somebody may be
/// emptying that directory, so it must get no new file.
pub fn lacks_identity(path: &Path) -> bool {
    is_missing(path, IDENTITY) && is_missing(path, IDENTITY_COPY)
}

impl OwnDirectory {
    /// The directory at `path`, which has this `identity` and these `values`.
    pub fn at(
        path: PathBuf,
        identity: Identity,
        values: Arc<ValueFiles>,
    ) -> io::Result<OwnDirectory> {
        Ok(OwnDirectory {
            inode: inode_at(&path)?,
            path,
            identity: Mutex::new(identity),
            recent_files: Mutex::new([RecentFile::NotSeen, RecentFile::NotSeen]),
            values,
            loss: OnceLock::new(),
            needed_files: NeededFiles::default(),
        })
    }

    fn names(&self) -> io::Result<BTreeSet<String>> {
        let names = self.values.volume().files()?.names()?;
        Ok(BTreeSet::from_iter(names))
    }

    fn is_emptied(&self) -> bool {
        lacks_identity(&self.path)
            && !locked(&self.recent_files).iter().any(RecentFile::has_survived)
    }

    /// How the directory is lost now, if it is. A disk that fails to answer does not count.
    fn current_loss(&self) -> Option<DirectoryLoss> {
        // Check for an emptied directory first. A directory that is moved away between the two
        // checks is then reported as moved, and not as emptied.
        let is_emptied = self.is_emptied();
        let is_elsewhere = match inode_at(&self.path) {
            Ok(inode) => inode != self.inode,
            Err(error) => matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory),
        };
        if is_elsewhere {
            Some(DirectoryLoss::MovedOrReplaced)
        } else {
            is_emptied.then_some(DirectoryLoss::Emptied)
        }
    }

    /// Whether the directory is lost, or has been since the start. If this call is the first to see
    /// that, it runs `report`.
    pub fn is_lost(&self, report: impl FnOnce()) -> bool {
        if let Some(loss) = self.current_loss()
            && self.loss.set(loss).is_ok()
        {
            report();
        }
        self.loss.get().is_some()
    }

    /// Whether the directory was only moved, and is back in its place.
    pub fn has_returned(&self) -> bool {
        self.loss.get() == Some(&DirectoryLoss::MovedOrReplaced) && self.current_loss().is_none()
    }

    /// Whether the next start would find the identity.
    pub fn has_identity(&self) -> bool {
        !lacks_identity(&self.path) && self.identity.try_lock().is_ok()
    }

    /// Writes the identity again if a copy of it was deleted. Returns the path of that copy.
    ///
    /// # Errors
    /// Any I/O error, or if the whole directory turns out to be lost.
    pub fn restore_identity(&self) -> io::Result<Option<PathBuf>> {
        // Identify the recently written files before looking for the identity files. A file that
        // was created after a deletion would not show that the deletion spared anything.
        let recent_names = [SEGMENT.name(self.values.last_segment()), HISTORY.to_owned()];
        let stamps = recent_names.map(|name| FileIdentity::of(self.path.join(name)));
        let deleted = [IDENTITY, IDENTITY_COPY].into_iter().find(|it| is_missing(&self.path, it));
        let Some(deleted) = deleted else {
            for (file, stamp) in locked(&self.recent_files).iter_mut().zip(stamps) {
                *file = file.clone().next_state(stamp);
            }
            return Ok(None);
        };

        self.wait_for_end_of_deletion()?;
        if self.current_loss().is_some() {
            return Err(io::Error::other("the member's files are gone"));
        }

        let identity = locked(&self.identity);
        self.values.space().make_room(IDENTITY_SPACE_BYTES)?;
        identity.write(&mut self.values.volume().files()?)?;

        // The reserve file is as old as the identity files, so a job that deletes old files has
        // probably deleted it too.
        self.values.space().restore_reserve();
        Ok(Some(self.path.join(deleted)))
    }

    /// Waits until no more files disappear. A reset deletes one file after another, so at first it
    /// looks like a job that deletes only some files.
    fn wait_for_end_of_deletion(&self) -> io::Result<()> {
        let mut left = self.names()?;
        loop {
            thread::sleep(DELETION_PAUSE);
            let names = self.names()?;
            if left.is_subset(&names) {
                return Ok(());
            }
            left = &left & &names;
        }
    }

    /// Stores the current `members` in the identity. A member that loses its state then still knows
    /// who can repair it (rule R67).
    pub fn remember_members(&self, members: &Members) {
        let mut stored = locked(&self.identity);
        if stored.knows_addresses_of(members) || lacks_identity(&self.path) {
            return;
        }
        let current = Identity { known_members: members.clone(), ..stored.clone() };
        // A full disk is reported elsewhere, and the next call tries again.
        let written = self.values.volume().files().and_then(|mut files| current.write(&mut files));
        if written.is_ok() {
            *stored = current;
        }
    }
}
