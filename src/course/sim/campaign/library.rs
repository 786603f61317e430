//! The campaign driver as the library offers it: for the course's replica only.

use std::path::{Path, PathBuf};

use laconic_campaign::results::{self, Failure, MergeError, Plan, Shards};
use laconic_campaign::runner::{self, Progress};
use laconic_util::journal::{Journal, JournalError};

use super::case::Options;
use super::coverage::Tally;
use super::shrink::Shrunk;

/// The results of a block of seeds.
pub type Block = results::Block<Tally>;

/// All that was found.
pub type Found = results::Found<Tally>;

/// Sees a campaign as it goes on, from several threads.
pub trait Watcher: Sync {
    /// A run has ended.
    fn on_run(&self);

    /// A run failed. Only the first few failures are shrunk.
    fn on_failure(&self, failure: &Failure, shrunk: Option<&Shrunk>);

    /// Whether to stop starting runs.
    fn is_stopped(&self) -> bool;
}

impl Progress<Options> for dyn Watcher + '_ {
    fn on_run(&self) {
        Watcher::on_run(self);
    }

    fn on_failure(&self, failure: &Failure, shrunk: Option<&Shrunk>) {
        Watcher::on_failure(self, failure, shrunk);
    }

    fn is_stopped(&self) -> bool {
        Watcher::is_stopped(self)
    }
}

/// Does the runs of `plan` that are not in `done` yet, and keeps each block in `journal`.
///
/// # Errors
/// If the journal cannot be written.
pub fn run_all(
    plan: &Plan,
    options: &Options,
    journal: Option<&Journal<Block>>,
    done: Vec<Block>,
    watcher: &dyn Watcher,
) -> Result<Found, JournalError> {
    runner::run_all(plan, options, journal, done, watcher)
}

/// Opens or creates the results `path` of `plan`, and returns the finished blocks.
///
/// # Errors
/// If the file is unusable, or is another campaign's and `force` is not set.
pub fn open(path: &Path, plan: &Plan, force: bool) -> Result<results::Resumed<Tally>, MergeError> {
    results::open(path, plan, force)
}

/// Joins the results of shards. Returns all that was found, and how many seeds are missing.
///
/// # Errors
/// If a file cannot be read, is of another campaign, or repeats what another has.
pub fn merge(paths: &[PathBuf]) -> Result<(Found, u64), MergeError> {
    Shards::read(paths)?.merge()
}
