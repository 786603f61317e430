//! A member's files: the segments of its log, one `state-INDEX` file, and files of copied values.
//!
//! A state file is synced before the log gives up any entry that it covers (rule R45). A segment
//! that the log has given up stays as long as it holds values: see [`crate::values`].
//!
//! - `opening` reads the files at a start, and `repair` repairs them if that fails. `restart`
//!   decides what follows if that fails too. `damaged` has what remains of a repair.
//! - `writing` writes the log, and finds the files that a snapshot has replaced.
//!   `log_snapshot` lets another thread shorten the log.
//! - `saving` writes a snapshot, in the format of `state_file`. `garbage_collection` chooses the
//!   files that it empties.
//! - `checking` reads the state file and the log again, for the scrub and for a move.
//!   `missing` repairs files that are deleted or changed under a running member.
//! - [`conversion`] moves the files of an earlier version into the member's subdirectory.

mod checking;
pub mod conversion;
mod damaged;
mod garbage_collection;
mod log_snapshot;
mod missing;
mod opening;
mod repair;
mod restart;
mod saving;
mod state_file;
mod writing;

pub(crate) use checking::check_files;
pub use checking::read_whole_log;
pub use damaged::Repair;
pub(crate) use damaged::quarantine_all_data;
pub(crate) use garbage_collection::SnapshotPurpose;
pub use laconic_wal::names;
pub use log_snapshot::LogSnapshot;
pub use missing::{LogState, NeededFiles};
pub use opening::{LogGrowth, RecoveredState};
pub use repair::readable_end;
pub(crate) use restart::may_reuse_incarnation;
pub use restart::{IntactPrefix, RecoveryStep, Restart, StartupFailure, TermBound};
pub(crate) use saving::versions_in;
pub use saving::{SaveJob, SaveResult, SavedSnapshot, save};
pub(crate) use writing::empty_write;
pub use writing::{Disk, WriteJob};
