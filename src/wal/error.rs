//! Why a store cannot be used.

use std::io;

use laconic_records::Address;
use rustix::io::Errno;

use super::owner::Owner;

/// The format version. Version 1 is read too: its batches only lack their count of zeros.
pub const VERSION: u32 = 2;

/// Why a store cannot be used. Each prints as one line.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// An I/O error.
    #[error("{file}: {source}")]
    System {
        /// The file or folder.
        file: String,
        /// The operating system's error.
        source: io::Error,
    },
    /// Another process has the folder.
    #[error("{folder}: in use by another replica")]
    InUse {
        /// The folder.
        folder: String,
    },
    /// Synced data is corrupt.
    #[error("{file}: damaged at byte {at}")]
    Damaged {
        /// The segment.
        file: String,
        /// Where the batch begins that cannot be read.
        at: usize,
    },
    /// A segment or a snapshot is missing.
    #[error("{file}: missing from the log")]
    Missing {
        /// The segment.
        file: String,
    },
    /// A segment was cut off.
    #[error("{file}: damaged: it has {found} bytes of {made}")]
    Shortened {
        /// The segment.
        file: String,
        /// How many bytes it has.
        found: usize,
        /// Its original size.
        made: usize,
    },
    /// Another version of the program wrote it.
    #[error("{file}: format version {found}, and this program reads 1 to {VERSION}")]
    Version {
        /// The segment.
        file: String,
        /// The version that it names.
        found: u32,
    },
    /// The cluster has members that were not named at this start.
    #[error("{folder}: the cluster has {known} members now: give all their IDs")]
    TooFewIds {
        /// The folder.
        folder: String,
        /// The number of members, including removed ones.
        known: usize,
    },
    /// This replica was removed from the cluster (rule R41).
    #[error(
        "{folder}: this replica was removed from the cluster: to rejoin, start it with a new \
         folder and --join"
    )]
    Dismissed {
        /// The folder.
        folder: String,
    },
    /// Another replica knows a later state of this one than the folder has (rule R43).
    #[error(
        "{folder}: outdated: replica {by} knows a later state of this replica. Restore its latest \
         folder, or start it with --join"
    )]
    Outdated {
        /// The folder.
        folder: String,
        /// The replica that said so.
        by: Address,
    },
    /// It belongs to another replica, or to another cluster.
    #[error("{file}: belongs to replica {found}, not to {expected}")]
    Foreign {
        /// The segment.
        file: String,
        /// The owner in its header.
        found: Owner,
        /// The expected owner.
        expected: Owner,
    },
}

/// Whether a failed read means that the file is damaged or gone, and not that the system is short
/// of something.
pub fn is_damage(error: &io::Error) -> bool {
    use io::ErrorKind::{InvalidData, IsADirectory, NotFound, UnexpectedEof};
    // File systems report their own failed checksums as `EBADMSG`.
    let is_unreadable = matches!(Errno::from_io_error(error), Some(Errno::IO | Errno::BADMSG));
    is_unreadable || matches!(error.kind(), InvalidData | IsADirectory | NotFound | UnexpectedEof)
}

impl StoreError {
    /// Whether synced data was lost.
    pub const fn is_loss(&self) -> bool {
        use StoreError::{Damaged, Missing, Shortened};
        matches!(self, Damaged { .. } | Missing { .. } | Shortened { .. })
    }
}
