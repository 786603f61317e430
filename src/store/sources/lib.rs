//! Makes the doctor's evidence about etcd, in the form that Laconic's members give it.
//!
//! - `live` samples running members with a few cheap reads, and `installations` finds the
//!   certificates of Kubernetes' machines.
//! - `snapshot` counts what a database file holds.
//! - `lifetime` reads the figures that decide which timers suit a member.
//! - `input` tells a snapshot from logs.
//!
//! Logs pass three stages:
//!
//! 1. `files` finds the texts in directories and archives.
//! 2. `lines` strips what other programs have put around each line, and decodes it.
//! 3. `logs` finds what the lines mean, and which member has written them. `pages` does the same
//!    for saved `metrics`.
//!
//! `reader` runs these stages, and the `registry` gives each member a rank.

mod files;
mod input;
mod installations;
mod lifetime;
mod lines;
mod live;
mod logs;
mod metrics;
mod pages;
mod reader;
mod registry;
mod snapshot;
#[cfg(test)]
mod tests;

pub use files::LogSource;
pub use input::Input;
pub use installations::Installation;
pub use live::{Cluster, Sampler, find_outage};
pub use reader::add_logs;
pub use snapshot::{Snapshot, add_snapshot};
