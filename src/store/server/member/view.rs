//! The immutable view of the node that the other threads read.

use laconic_mvcc::node::Node;
use laconic_mvcc::state::State;
use laconic_raft::{Configuration, Index, Member, MemberSet, Term};

use super::contact::Availability;

/// An immutable view of a member.
#[derive(Clone)]
pub struct View {
    pub state: State,
    pub term: Term,
    pub commit: Index,
    /// The highest index that this leader has allowed followers to commit early. A follower may
    /// have served it (rule R93).
    pub early_commit_index: Index,
    /// The leader. `None` also while the leader does not answer this member. A member that cannot
    /// serve because of its disk still names its leader.
    pub leader: Option<Member>,
    pub availability: Availability,
    /// The core's committed configuration.
    pub configuration: Configuration,
    /// This member, and those that it has a connection to.
    pub connected: MemberSet,
    /// The members that this member has tried and failed to connect to.
    pub unreachable: MemberSet,
    /// Whether this member has caught up since its start.
    pub is_ready: bool,
}

impl View {
    /// The first view of the member with the rank `me`.
    pub(super) fn first(node: &Node, me: Member) -> View {
        let raft = node.raft();
        View {
            state: node.state().clone(),
            term: raft.term(),
            commit: raft.commit(),
            early_commit_index: node.highest_early_commit_index(),
            leader: raft.trusted_leader(),
            availability: Availability::Available,
            configuration: raft.configuration(),
            connected: MemberSet::only(me),
            unreachable: MemberSet::EMPTY,
            is_ready: false,
        }
    }

    /// This view with the current state of `node`.
    pub fn updated(&self, node: &Node) -> View {
        let raft = node.raft();
        View {
            state: node.state().clone(),
            term: raft.term(),
            commit: raft.commit(),
            early_commit_index: node.highest_early_commit_index(),
            leader: raft.trusted_leader(),
            configuration: raft.configuration(),
            ..*self
        }
    }

    /// Whether the member with this `id` is a learner.
    pub fn is_learner(&self, id: u64) -> bool {
        self.state.members.find(id).is_ok_and(|(_, member)| member.is_learner)
    }

    /// Whether the member with this rank and first incarnation is removed, and no quorum needs it.
    pub fn is_removed(&self, rank: Member, since: u32) -> bool {
        since < self.configuration.since(rank) || self.configuration.has_let_go(rank, since)
    }
}
