//! Makes the doctor's evidence from the files that people have of etcd.
//!
//! 1. `files` finds the texts in folders and archives.
//! 2. `lines` takes off what other programs have put around each line, and decodes it.
//! 3. `logs` finds what the lines mean, and which member has written them. `pages` does the same
//!    for saved [`Metrics`].
//!
//! `reader` runs these stages, and the [`Roster`] gives each member a rank.

mod files;
mod lines;
mod logs;
mod metrics;
mod pages;
mod reader;
mod roster;
#[cfg(test)]
mod tests;

pub use files::{LogSource, is_zip_of_logs, start_of};
pub use metrics::{Metrics, label};
pub use pages::{add_levels, totals};
pub use reader::add_logs;
pub use roster::{Roster, member_of_alarm, parse_id};
