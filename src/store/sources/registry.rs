//! The IDs of etcd's members, and their ranks in the evidence.

use laconic_history::Evidence;

/// Gives each member's ID a rank, so that all sources of one cluster agree on them.
#[derive(Clone, Default)]
pub struct Registry(Vec<u64>);

impl Registry {
    /// Beyond this many members, all share the last rank.
    pub(crate) const MAX_MEMBERS: usize = 250;

    /// A registry with the ranks that `evidence` has assigned already.
    pub fn of(evidence: &Evidence) -> Registry {
        let mut ids = Vec::new();
        for (rank, peer) in evidence.members.iter().flat_map(|member| &member.state.members) {
            ids.resize(ids.len().max(usize::from(*rank) + 1), 0);
            ids[usize::from(*rank)] = peer.id;
        }
        Registry(ids)
    }

    /// The rank of the member with this `id`. A new member gets the next one.
    pub fn rank_of(&mut self, id: u64) -> u8 {
        let known = self.0.iter().position(|known| *known == id);
        if known.is_none() && self.0.len() < Registry::MAX_MEMBERS {
            self.0.push(id);
        }
        known.unwrap_or(self.0.len() - 1) as u8
    }

    /// The ID of the member that has got this `rank`.
    pub fn id_of(&self, rank: u8) -> u64 {
        self.0[usize::from(rank)]
    }
}

/// A member's ID, as etcd's metrics and logs write it.
pub fn parse_id(text: &str) -> Option<u64> {
    u64::from_str_radix(text, 16).ok().filter(|id| *id != 0)
}

/// The ID of the member in the `text` of an alarm. Only there does etcd write an ID in decimal
/// digits.
pub fn member_of_alarm(text: &str) -> Option<u64> {
    let digits = text.split_once("memberID:")?.1.split_whitespace().next()?;
    digits.parse().ok().filter(|id| *id != 0)
}
