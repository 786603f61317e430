//! The errors that keep a write-ahead log from being used.

use std::io;

use laconic_records::Address;
use rustix::io::Errno;

use super::owner::Owner;

/// The format version of a log with parity.
pub const VERSION: u32 = 3;
/// The version of a log without parity. In version 1, batches also lack their count of zeros.
pub const VERSION_WITHOUT_PARITY: u32 = 2;

/// File systems report their own failed checksums as `EBADMSG`, and broken structures as `EUCLEAN`.
const UNREADABLE: &[Errno] = &[
    Errno::IO,
    Errno::BADMSG,
    // Direct I/O passes on what the device says of a bad block, or of its own failed checksum.
    Errno::NODATA,
    Errno::ILSEQ,
    #[cfg(target_os = "linux")]
    Errno::UCLEAN,
];

/// An error that keeps a write-ahead log from being used. Each prints as one line.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// An I/O error.
    #[error("{file}: {source}")]
    System {
        /// The file or directory.
        file: String,
        /// The operating system's error.
        source: io::Error,
    },
    /// Another process has the directory.
    #[error("{folder}: in use by another replica")]
    InUse {
        /// The directory.
        folder: String,
    },
    /// Synced data is corrupt.
    #[error("{file}: damaged at byte {at}")]
    Damaged {
        /// The segment.
        file: String,
        /// The offset of the batch that cannot be read.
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
        /// The segment's present size in bytes.
        found: usize,
        /// The segment's original size in bytes.
        made: usize,
    },
    /// An incompatible version of the program wrote the segment.
    #[error("{file}: format version {found}, and this program reads 1 to {VERSION}")]
    Version {
        /// The segment.
        file: String,
        /// The format version in the segment's header.
        found: u32,
    },
    /// The cluster has members that were not named at this start.
    #[error("{folder}: the cluster has {known} members now: give all their IDs")]
    TooFewIds {
        /// The directory.
        folder: String,
        /// The number of members, including removed ones.
        known: usize,
    },
    /// This replica was removed from the cluster (rule R41).
    #[error(
        "{folder}: this replica was removed from the cluster: to rejoin, start it with a new \
         directory and --join"
    )]
    Dismissed {
        /// The directory.
        folder: String,
    },
    /// The directory is an outdated copy: another replica knows a later state of this replica
    /// (rule R43).
    #[error(
        "{folder}: outdated: replica {by} knows a later state of this replica. Restore its \
         latest directory, or start it with --join"
    )]
    Outdated {
        /// The directory.
        folder: String,
        /// The replica that knows the later state.
        by: Address,
    },
    /// The segment belongs to another replica, or to another cluster.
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
/// of a resource.
pub fn is_damage(error: &io::Error) -> bool {
    use io::ErrorKind::{InvalidData, IsADirectory, NotFound, UnexpectedEof};
    let is_unreadable = Errno::from_io_error(error).is_some_and(|it| UNREADABLE.contains(&it));
    is_unreadable || matches!(error.kind(), InvalidData | IsADirectory | NotFound | UnexpectedEof)
}

impl StoreError {
    /// Whether synced data was lost.
    pub const fn is_loss(&self) -> bool {
        use StoreError::{Damaged, Missing, Shortened};
        matches!(self, Damaged { .. } | Missing { .. } | Shortened { .. })
    }
}
