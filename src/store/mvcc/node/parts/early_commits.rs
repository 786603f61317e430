//! The state of early commits: how far a leader has announced its log as synced, and how far a
//! follower may therefore commit (rule R93).

use laconic_raft::{Index, Member, Term};

use crate::state::RANKS;

/// The leader's state for letting followers commit before it does (rule R93).
#[derive(Debug, Default)]
pub struct EarlyCommits {
    /// Whether the conditions for early commits hold in this turn.
    pub are_allowed: bool,
    /// Whether both followers get each batch. With early commits they do, unless a budget forbids
    /// it.
    pub sends_third_copy: bool,
    /// The uncommitted entries up to here are synced, and change only keys.
    pub eligible_through: Index,
    /// The highest index that a follower was allowed to commit early.
    pub highest_index: Index,
    /// For each follower, the last entry that may be committed early and that one of its clients
    /// waits for.
    awaited_indexes: [Index; RANKS],
}

impl EarlyCommits {
    /// Records that a client at `member` waits for the entry at `index`, which may be committed
    /// early.
    pub fn on_awaited(&mut self, member: Member, index: Index) {
        assert!(index <= self.eligible_through, "an entry would be announced without a check");
        let awaited = &mut self.awaited_indexes[member.rank()];
        *awaited = index.max(*awaited);
    }

    pub const fn awaited_by(&self, member: Member) -> Index {
        self.awaited_indexes[member.rank()]
    }
}

/// The index up to which the leader has most recently allowed this follower to commit early.
#[derive(Clone, Copy, Debug)]
pub struct EarlyCommitPermission {
    /// The permission is valid only in this term.
    pub term: Term,
    pub index: Index,
}
