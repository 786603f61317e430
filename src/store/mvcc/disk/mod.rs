//! A member's files: the segments of its log, one `state-INDEX` file, and files of copied values.
//!
//! A state file is synced before the log gives up any entry that it covers (rule R45). A segment
//! that the log has given up stays as long as it holds values: see [`crate::values`].
//!
//! - `opening` reads the files at a start, and `repair` repairs them if that fails. `damaged` has
//!   what remains of a repair.
//! - `writing` writes the log, and finds the files that a snapshot has replaced.
//! - `saving` writes a snapshot, in the format of `state_file`. `cleaning` chooses the files that
//!   it empties.
//! - `checking` reads the state file and the log again, for the scrub.

mod checking;
mod cleaning;
mod damaged;
mod opening;
mod repair;
mod saving;
mod state_file;
mod writing;

pub(crate) use checking::check_files;
pub use checking::check_last_segment;
pub(crate) use cleaning::Purpose;
pub use damaged::Repair;
pub(crate) use damaged::keep_all;
pub use opening::{LogGrowth, Recovered};
pub(crate) use repair::may_repeat;
pub use repair::{Recollection, Remains, Restart, Unusable};
pub(crate) use saving::versions_in;
pub use saving::{SaveJob, SaveResult, Saved, save};
pub use writing::{Disk, WriteJob};
pub(crate) use writing::{empty_write, failed};
