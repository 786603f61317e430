//! The fatal errors of a replica's process.

use std::io;

use laconic_model::tuning_file::TuningFileError;
use laconic_wal::StoreError;

use super::arguments::BadArguments;
use super::environment::BadEnvironment;

/// The advice for a damaged directory. An older copy of it would be refused (rule R43).
const REJOIN: &str = ": start this replica with --join to get the log from the others";

/// Why a replica failed to start or had to exit. Each prints as one line.
#[derive(Debug, thiserror::Error)]
pub(super) enum ServiceError {
    #[error(transparent)]
    Arguments(#[from] BadArguments),
    #[error(transparent)]
    Environment(#[from] BadEnvironment),
    #[error("LACONIC_PROFILE: {0}")]
    Profile(#[from] TuningFileError),
    #[error("the simulator's port {port}: {source}")]
    Port { port: u16, source: io::Error },
    #[error("data directory: {0}{advice}", advice = if .0.is_loss() { REJOIN } else { "" })]
    Store(#[from] StoreError),
    #[error("cannot start the event loop: {0}")]
    Waiting(io::Error),
}

impl ServiceError {
    /// The exit status according to design §8.
    pub const fn exit_status(&self) -> u8 {
        match self {
            ServiceError::Arguments(_)
            | ServiceError::Environment(_)
            | ServiceError::Profile(_) => 2,
            ServiceError::Port { .. } | ServiceError::Store(_) | ServiceError::Waiting(_) => 4,
        }
    }
}
