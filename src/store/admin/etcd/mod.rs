//! Gathers evidence about etcd, in the form that Laconic's members give it.
//!
//! - `live` samples running members with a few cheap reads, and `metrics` reads their page.
//! - `snapshot` counts what a database file holds.
//! - `logs` reads the members' logs.
//! - `roster` gives each member a rank.
//! - `files` tells these inputs apart, and `usual` finds the certificates of Kubernetes' machines.

mod files;
mod live;
mod logs;
mod metrics;
mod roster;
mod snapshot;
mod usual;

pub use files::{Input, LogFile};
pub use live::{Cluster, Sampler, find_outage};
pub use logs::add_logs;
pub use snapshot::{Snapshot, add_snapshot};
pub use usual::Installation;
