//! Empty marker files that persist what a member knows about its own directory across restarts.
//! They have no data page that could be damaged.

use std::io;

use super::files::Files;
use super::names;

/// A persistent flag which says that a directory has, or may have, lost data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flag {
    /// A torn last write was dropped, although it may have been acknowledged (rule R79).
    DroppedTornWrite,
    /// Another member knows of a later start of this member, so the directory is an old copy
    /// (rule R80).
    Outdated,
    /// The directory was found outdated after it had been in use, so it may have another history
    /// than the cluster (rule R80).
    Forked,
}

#[allow(clippy::missing_errors_doc, reason = "each method can fail with any I/O error")]
impl Flag {
    /// The name of the flag's file.
    pub const fn name(self) -> &'static str {
        match self {
            Flag::DroppedTornWrite => names::DOUBT,
            Flag::Outdated => names::OUTDATED,
            Flag::Forked => names::FORKED,
        }
    }

    /// Whether the directory has this flag.
    pub fn is_set(self, files: &mut dyn Files) -> io::Result<bool> {
        Ok(files.names()?.iter().any(|name| name == self.name()))
    }

    /// Sets this flag, and syncs that.
    pub fn set(self, files: &mut dyn Files) -> io::Result<()> {
        files.create(self.name(), 0)?;
        files.sync_folder()
    }

    /// Removes this flag if it is there, and syncs that.
    pub fn clear(self, files: &mut dyn Files) -> io::Result<()> {
        if self.is_set(files)? {
            files.remove(self.name())?;
            files.sync_folder()?;
        }
        Ok(())
    }
}
