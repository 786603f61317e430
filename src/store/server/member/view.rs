//! The immutable view of the node that the other threads read.

use laconic_mvcc::frame::{LIMITS_SINCE, OVERDRAFT_SINCE, USERS_SINCE, VERSION};
use laconic_mvcc::node::Node;
use laconic_mvcc::state::{RANKS, State};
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
    /// By rank, the version of the peer protocol that each member spoke when it was last connected.
    pub peer_versions: [u32; RANKS],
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
            peer_versions: [VERSION; RANKS],
            is_ready: false,
        }
    }

    /// Why a member with this `version` of the peer protocol must be refused, if it must.
    pub fn reason_to_refuse(&self, version: u32) -> Option<&'static str> {
        if version < USERS_SINCE && self.state.auth.is_used() {
            Some("the cluster has users or roles, so every member needs a newer Laconic")
        } else if version < LIMITS_SINCE && self.state.limits.is_used() {
            Some("this cluster has had limits, so each member must be newer than 0.2")
        } else if version < OVERDRAFT_SINCE && self.state.limits.has_overdraft() {
            Some("this cluster has had overdrafts of limits, so each member must be newer than 0.3")
        } else {
            None
        }
    }

    /// The members that spoke version 1 of the peer protocol when they were last connected.
    pub fn members_on_version_1(&self) -> MemberSet {
        let older = (0..).zip(self.peer_versions).filter(|(_, version)| *version < USERS_SINCE);
        older.map(|(rank, _)| Member(rank)).collect()
    }

    /// Whether every member that has ever served is connected. Other members cannot serve before
    /// they have published their client URLs.
    pub fn are_all_connected(&self) -> bool {
        let mut members = self.state.members.current();
        members.all(|(rank, it)| it.client_urls.is_empty() || self.connected.contains(rank))
    }

    /// Whether all members that have ever served are known to support this `version` of the peer
    /// protocol.
    pub fn all_peers_support(&self, version: u32) -> bool {
        let mut members = self.state.members.current();
        self.are_all_connected()
            && members.all(|(rank, _)| self.peer_versions[rank.rank()] >= version)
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
