//! Notices that a running member's folder was deleted or moved (rule R89).

use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use laconic_mvcc::disk::NeededFiles;
use laconic_wal::names::{IDENTITY, IDENTITY_COPY};

/// How a folder was lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Loss {
    /// Its path leads to another folder, or to none.
    Elsewhere,
    /// It is in its place, but no start could use it.
    Emptied,
}

/// The subfolder with a member's files. The member keeps it open, so no other folder gets its
/// inode.
pub struct OwnFolder {
    path: PathBuf,
    /// Its device and its inode.
    inode: (u64, u64),
    /// The first loss. The log may have missed a write since, so a loss lasts until the next start.
    loss: OnceLock<Loss>,
    pub needed_files: NeededFiles,
}

fn inode_at(path: &Path) -> io::Result<(u64, u64)> {
    path.metadata().map(|found| (found.dev(), found.ino()))
}

/// Whether the subfolder at `path` has lost both copies of its identity.
pub fn is_emptied(path: &Path) -> bool {
    let is_missing = |name| matches!(path.join(name).try_exists(), Ok(false));
    is_missing(IDENTITY) && is_missing(IDENTITY_COPY)
}

impl OwnFolder {
    pub fn at(path: PathBuf) -> io::Result<OwnFolder> {
        Ok(OwnFolder {
            inode: inode_at(&path)?,
            path,
            loss: OnceLock::new(),
            needed_files: NeededFiles::default(),
        })
    }

    /// What is wrong with the folder now. A disk that fails to answer does not count.
    fn current_loss(&self) -> Option<Loss> {
        let is_elsewhere = match inode_at(&self.path) {
            Ok(inode) => inode != self.inode,
            Err(error) => matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory),
        };
        if is_elsewhere {
            Some(Loss::Elsewhere)
        } else {
            is_emptied(&self.path).then_some(Loss::Emptied)
        }
    }

    /// Whether the folder is lost, or has been since the start. If this call is the first to see
    /// that, it runs `report`.
    pub fn is_lost(&self, report: impl FnOnce()) -> bool {
        if let Some(loss) = self.current_loss()
            && self.loss.set(loss).is_ok()
        {
            report();
        }
        self.loss.get().is_some()
    }

    /// Whether the folder was only moved, and is back in its place.
    pub fn has_returned(&self) -> bool {
        self.loss.get() == Some(&Loss::Elsewhere) && self.current_loss().is_none()
    }
}
