//! Why a search ends without a result.

use std::path::PathBuf;

use laconic_util::journal::JournalError;

use super::experiment::ExperimentError;

/// Why a search ends without a result. Each prints as one line.
#[derive(Debug, thiserror::Error)]
pub enum TuneError {
    /// A run could not be done.
    #[error(transparent)]
    Experiment(#[from] ExperimentError),
    /// The user interrupted it. What is done is kept.
    #[error("interrupted after {done} of {planned} runs: repeat the command to resume")]
    Interrupted {
        /// Runs that are kept.
        done: u64,
        /// Runs that were to be done up to the end of the search.
        planned: u64,
    },
    /// There are too few runs to compare anything.
    #[error(
        "--runs {runs} is too few: it takes {least} (scenarios: {scenarios}, shards: {shards})"
    )]
    TooFewRuns {
        /// Runs asked for.
        runs: u64,
        /// The fewest that make sense.
        least: u64,
        /// Number of scenarios.
        scenarios: usize,
        /// Number of shards.
        shards: u64,
    },
    /// The directory belongs to a different search.
    #[error("{path}: holds another search, with another {key}: name another directory, or --force")]
    OtherSearch {
        /// The journal's path.
        path: PathBuf,
        /// What differs.
        key: String,
    },
    /// Directories that are to be merged do not belong together.
    #[error("{path}: {reason}")]
    NotMergeable {
        /// The directory.
        path: PathBuf,
        /// Why it does not fit the others.
        reason: String,
    },
    /// A file of the search cannot be used.
    #[error(transparent)]
    File(JournalError),
}

impl From<JournalError> for TuneError {
    fn from(error: JournalError) -> TuneError {
        match error {
            JournalError::OtherWork { path, key } => TuneError::OtherSearch { path, key },
            other => TuneError::File(other),
        }
    }
}
