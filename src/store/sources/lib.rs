//! Makes the evidence about etcd for the doctor and the budget, in the form that Laconic's members
//! give it.
//!
//! - `live` samples running members with a few cheap reads, and `installations` finds the
//!   certificates of Kubernetes' machines.
//! - `prometheus` fetches the history of their metrics, and `series` reads such a history.
//! - `snapshot` counts what a database file holds. `writers` says who has made each write in it,
//!   or in a watch.
//! - `figures` makes a slice of two pages of `metrics`. `lifetime` reads the totals on one page,
//!   and `configuration` the member's timers.
//! - `input` tells a snapshot from texts.
//!
//! Texts pass three stages:
//!
//! 1. `files` finds the texts in directories and archives.
//! 2. `lines` strips what other programs have put around each line, and decodes it.
//! 3. `logs` finds what the lines mean, and which member has written them. `samples` and `pages` do
//!    the same for saved metrics.
//!
//! `reader` runs these stages, the `registry` gives each member a rank, and `coarsening` bounds the
//! number of its slices.

mod coarsening;
mod configuration;
mod figures;
mod files;
mod input;
mod installations;
mod lifetime;
mod lines;
mod live;
mod logs;
mod metrics;
mod pages;
mod prometheus;
mod reader;
mod registry;
mod samples;
mod series;
mod snapshot;
#[cfg(test)]
mod tests;
mod writers;

pub use files::LogSource;
pub use input::Input;
pub use installations::Installation;
pub use live::{Cluster, Purpose, Sampler, find_outage};
pub use prometheus::{FetchedSeries, Prometheus, PrometheusAccess, Selector};
pub use reader::{add_logs, has_text_of_etcd};
pub use snapshot::{Snapshot, add_snapshot};
