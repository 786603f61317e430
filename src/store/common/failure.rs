//! The error type for a member or a command that fails.

use std::fmt::Display;
use std::io::ErrorKind;

use laconic_wal::StoreError;

/// Why a member or a command fails. It prints as one line.
#[derive(Debug, thiserror::Error)]
pub enum Failure {
    /// A flag or a file that it names is wrong.
    #[error("{0}")]
    Input(String),
    /// A port, the disk or another member failed.
    #[error("{0}")]
    Environment(String),
    /// The member's data directory records that the member was removed from the cluster.
    #[error("{0}")]
    Removed(String),
}

/// The advice for a member whose data is lost.
pub const REPLACE_MEMBER_ADVICE: &str = "replace this member with `etcdctl member remove`, \
     `member add` and an empty directory; without a quorum, use --force-new-cluster on an intact \
     member, or --restore a backup";

/// The message for an outdated data directory that cannot catch up, because it has diverged from
/// the cluster (rule R80).
pub const FORKED_MESSAGE: &str = "another member knows a later state of this directory, which has \
     been in use since, and may have other writes than the cluster";

/// The message for an operator about a store that a migration has closed to clients.
pub const CLOSED_FOR_MIGRATION_MESSAGE: &str =
    "the store is closed for a move, and refuses clients: finish the move, or undo it";

impl Failure {
    /// The flag or file `place` is wrong.
    pub fn input(place: impl Display, cause: impl Display) -> Failure {
        Failure::Input(format!("{place}: {cause}"))
    }

    /// The port, disk or member `place` has failed.
    pub fn environment(place: impl Display, cause: impl Display) -> Failure {
        Failure::Environment(format!("{place}: {cause}"))
    }
}

impl From<StoreError> for Failure {
    fn from(error: StoreError) -> Failure {
        match error {
            StoreError::Dismissed { folder: directory } => {
                Failure::Removed(format!("{directory}: this member was removed from the cluster"))
            }
            StoreError::System { ref source, .. } if source.kind() == ErrorKind::InvalidData => {
                Failure::environment(error, REPLACE_MEMBER_ADVICE)
            }
            _ if error.is_loss() => Failure::environment(error, REPLACE_MEMBER_ADVICE),
            _ => Failure::Environment(error.to_string()),
        }
    }
}
