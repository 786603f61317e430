//! The entries that a member's log has lost through disk damage, and the entries that survived
//! (rule R67).

use crate::log::Log;
use crate::message::Position;
use crate::types::{Entry, Index, Micros, Term};

/// Consecutive entries of a damaged log that are still readable.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Fragment {
    /// The index before the entries.
    pub after: Index,
    /// The entries.
    pub entries: Vec<Entry>,
    /// The index up to which that log was known to be committed.
    pub commit: Index,
}

impl Fragment {
    /// The index of the fragment's last entry, or `after` if the fragment is empty.
    pub const fn last_index(&self) -> Index {
        self.after + self.entries.len() as Index
    }

    /// Drops the entries that are not known to be committed.
    pub fn keep_committed(&mut self) {
        self.entries.truncate(self.commit.saturating_sub(self.after) as usize);
    }

    /// The fragment's entries after the end of `log`, which is committed up to `commit`. Returns
    /// `None` unless the fragment certainly continues `log`: it contains the log's last entry, or
    /// that index is committed in both.
    pub fn entries_after(&self, log: &Log, commit: Index) -> Option<&[Entry]> {
        let last = log.last();
        let known = last.index.checked_sub(self.after)? as usize;
        let (before, rest) = self.entries.split_at_checked(known)?;
        let has_same_entry = before.last().is_some_and(|entry| entry.term == last.term);
        let is_committed_in_both = last.index <= commit.min(self.commit);
        (has_same_entry || is_committed_in_both).then_some(rest)
    }
}

/// Describes the gap that disk damage has left in a member's log.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Loss {
    /// The log has recovered when it reaches this position. If the log's former end is unknown, the
    /// index is the largest possible one, until a leader reports its own last index.
    pub through: Position,
    /// The readable entries behind the gap, oldest first.
    pub fragments: Vec<Fragment>,
}

impl Loss {
    /// A position that no log of a member in `term` exceeds.
    pub const fn end_of_term(term: Term) -> Position {
        Position { term, index: Index::MAX }
    }
}

/// Whether a member's log is intact or has lost entries.
#[derive(Clone, Debug, Default, Hash)]
pub(crate) enum LogIntegrity {
    /// The log has all that the member has acknowledged.
    #[default]
    Intact,
    /// The log lacks entries.
    Lost {
        loss: Loss,
        /// The latest term whose leader has answered this member's report of the loss, or 0 if none
        /// has.
        acknowledged_in_term: Term,
        /// The loss is not reported again before this time.
        next_report_at: Micros,
    },
}

/// What a restarted member has learned about the other voters' logs. Until it has caught up, the
/// member uses this to limit whom it votes for (rule R79).
#[derive(Clone, Debug, Hash)]
pub(crate) struct VoteRestriction {
    /// Whether the member has dropped a last write that it may have acknowledged, because that
    /// write was torn.
    pub has_dropped_torn_write: bool,
    /// The end of the longest log of another voter.
    pub longest_log_end: Position,
    /// When a peer last confirmed this member's start or reported a longer log. The wait for the
    /// member with the longest log counts from this time.
    pub wait_started_at: Micros,
    /// When a peer last confirmed that this member's disk is up to date.
    pub confirmed_at: Micros,
}

/// Entries that a leader allowed this member to commit ahead of the leader (rule R93), and that
/// were missing from this member's log at its next start.
#[derive(Clone, Copy, Debug, Hash)]
pub(crate) struct LostEarlyCommit {
    pub through: Position,
    /// When the leader reported that these entries are missing (rule R93).
    pub since: Micros,
}
