//! Gathers evidence about etcd, in the form that Laconic's members give it.
//!
//! - `live` samples running members with a few cheap reads.
//! - `snapshot` counts what a database file holds.
//! - `files` tells these inputs apart, and `usual` finds the certificates of Kubernetes' machines.
//!
//! Logs and metrics are read beside the doctor, in [`laconic_sources`].

mod files;
mod live;
mod snapshot;
mod usual;

pub use files::Input;
pub use live::{Cluster, Sampler, find_outage};
pub use snapshot::{Snapshot, add_snapshot};
pub use usual::Installation;
