//! What a leader has announced, and what a follower may therefore commit (rule R93).

use laconic_raft::{Index, Member, Term};

use crate::state::RANKS;

/// A leader's announcements.
#[derive(Debug, Default)]
pub struct EarlyCommits {
    /// Whether the conditions for announcements have held in this turn.
    pub are_allowed: bool,
    /// Whether both followers get each batch. Only a budget forbids that beside announcements.
    pub sends_third_copy: bool,
    /// The uncommitted entries up to here are synced, and change only keys.
    pub eligible_through: Index,
    /// The highest announced index. A follower may have committed that far.
    pub highest_index: Index,
    /// For each follower, the last checked entry that one of its clients waits for.
    awaited_indexes: [Index; RANKS],
}

impl EarlyCommits {
    /// A client at `member` waits for the checked entry at `index`.
    pub fn on_awaited(&mut self, member: Member, index: Index) {
        assert!(index <= self.eligible_through, "an entry would be announced without a check");
        let awaited = &mut self.awaited_indexes[member.rank()];
        *awaited = index.max(*awaited);
    }

    pub const fn awaited_by(&self, member: Member) -> Index {
        self.awaited_indexes[member.rank()]
    }
}

/// The latest announcement that a follower has got.
#[derive(Clone, Copy, Debug)]
pub struct EarlyCommitPermission {
    /// The announcement holds only in this term.
    pub term: Term,
    pub index: Index,
}
