//! Gathers evidence about etcd, in the form that Laconic's members give it.
//!
//! - `live` samples running members with a few cheap reads, and `metrics` reads their page.
//! - `snapshot` counts what a database file holds.
//! - `logs` reads the members' logs.
//! - `files` tells these inputs apart, and `usual` finds the certificates of Kubernetes' machines.

mod files;
mod live;
mod logs;
mod metrics;
mod snapshot;
mod usual;

use laconic_history::Evidence;

pub use files::{Input, LogFile};
pub use live::{Cluster, Sampler};
pub use logs::add_logs;
pub use snapshot::{Snapshot, add_snapshot};
pub use usual::Installation;

/// Gives each member's ID a rank, so that all sources of one cluster agree on them.
#[derive(Clone, Default)]
struct Roster(Vec<u64>);

impl Roster {
    /// Beyond this many members, all share the last rank.
    const MAX_MEMBERS: usize = 250;

    /// The ranks that `evidence` has given already.
    fn of(evidence: &Evidence) -> Roster {
        let mut ids = Vec::new();
        for (rank, peer) in evidence.members.iter().flat_map(|member| &member.state.members) {
            ids.resize(ids.len().max(usize::from(*rank) + 1), 0);
            ids[usize::from(*rank)] = peer.id;
        }
        Roster(ids)
    }

    fn rank_of(&mut self, id: u64) -> u8 {
        let known = self.0.iter().position(|known| *known == id);
        if known.is_none() && self.0.len() < Roster::MAX_MEMBERS {
            self.0.push(id);
        }
        known.unwrap_or(self.0.len() - 1) as u8
    }
}

/// A member's ID, as etcd's metrics and logs write it.
fn parse_id(text: &str) -> Option<u64> {
    u64::from_str_radix(text, 16).ok().filter(|id| *id != 0)
}
