//! A Raft node: the state that all roles share, and its role with the state that only that role
//! has.

use crate::replication::leader::Leader;
use crate::state::Core;
use crate::types::{Member, MemberSet, Micros};

/// A member of a Raft cluster: the protocol's state, and nothing else.
///
/// The caller owns time and the network. The [crate documentation](crate) has an example.
///
/// A clone behaves like the original. [`Hash`] covers the protocol state, for model checking.
#[derive(Clone, Debug, Hash)]
pub struct Raft {
    pub(crate) core: Core,
    pub(crate) role: Role,
}

/// An election that this replica started.
#[derive(Clone, Debug, Default, Hash)]
pub(super) struct Candidacy {
    /// Members that granted the request, this replica included.
    pub granted: MemberSet,
    /// Members that granted or refused the request.
    pub replied: MemberSet,
    /// When the election began. A reply that arrives before any retry gives a round-trip sample
    /// from this time.
    pub began_at: Micros,
    /// When to repeat the request to the voters that have not replied. `None` means never.
    pub retry_at: Option<Micros>,
    /// How often the request was repeated.
    pub retries: u8,
    /// When the last request was sent.
    pub asked_at: Micros,
    /// The members that were reachable in a failed election of this term. `None` means that this is
    /// the first election since a leader was heard (rule R28).
    pub reachable_before: Option<MemberSet>,
    /// The silent previous leader. It is asked last (rule R25).
    pub silent_leader: Option<Member>,
    /// The previous leader, unless it has replied since it failed the liveness check. If this
    /// replica wins, it leaves that member out of quorums until it replies (rules R16, R28).
    pub suspected_leader: Option<Member>,
    /// The previous leader, if it has transferred leadership (`TermState::transferred_by`).
    pub transferred_by: Option<Member>,
}

/// A replica's role, with the state that only this role has.
#[derive(Clone, Debug, Hash)]
pub(super) enum Role {
    /// Follows a leader, or waits for one.
    Follower,
    /// Asks whether it would get votes (§9.6 of the dissertation).
    PreCandidate(Candidacy),
    /// Asks for votes (§5.2).
    Candidate(Candidacy),
    /// Leads.
    Leader(Box<Leader>),
}
