//! A member's persistent state, and how much of it an fsync has made durable.

use std::sync::Arc;

use super::unhashed::Unhashed;
use crate::log::Log;
use crate::types::{Entry, Index, Member, Micros, Term};

/// The state that must survive a restart.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Stored {
    /// Latest term seen (§5.1).
    pub term: Term,
    /// The member that got this one's vote in `term`.
    pub voted_for: Option<Member>,
    /// The duration of the longest promise not to vote that this member has ever given. After a
    /// restart, the member waits that long before it votes (rule R36).
    pub longest_promise: Micros,
    /// An index up to which the log is known to be committed.
    pub commit: Index,
    /// The log.
    pub log: Log,
    /// The incarnation in which the member joined with this disk (rule R39). 0 means that it is an
    /// initial member.
    pub joined_in: u32,
    /// The number of initial members, which have the lowest ranks. 0 means that all members are
    /// initial.
    pub begun_with: usize,
}

impl Stored {
    /// Creates the state from a snapshot of a compacted log (rule R37). Later writes are applied on
    /// top.
    pub fn of_cleaned(log: Log) -> Stored {
        Stored { commit: log.last_index(), log, ..Stored::default() }
    }

    /// Applies the next write.
    pub fn take_in(&mut self, next: &Unstored) {
        let Unstored { term, voted_for, longest_promise, commit, after, entries } = next;
        self.term = *term;
        self.voted_for = *voted_for;
        self.longest_promise = *longest_promise;
        // Compacted entries are committed, so no write can replace them.
        let cleaned = self.log.cleaned_through();
        self.commit = (*commit).max(cleaned);
        let known = cleaned.saturating_sub(*after);
        self.log.truncate_from(after + known + 1);
        let new_entries = entries.iter().skip(known as usize);
        new_entries.for_each(|entry| self.log.push(entry.clone()));
    }
}

/// The data of one write to disk: the member's hard state and the new end of its log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unstored {
    /// The latest term seen (§5.1).
    pub term: Term,
    /// The candidate that got this member's vote in `term`.
    pub voted_for: Option<Member>,
    /// The duration of the longest promise not to vote that this member has ever given (rule R36).
    pub longest_promise: Micros,
    /// An index up to which the log is known to be committed.
    pub commit: Index,
    /// `entries` replace everything after this index.
    pub after: Index,
    /// The entries from index `after + 1` on.
    pub entries: Arc<[Entry]>,
}

/// Tracks which state is durable (fsync has returned), being written, or not written yet.
#[derive(Clone, Debug, Hash)]
pub(crate) struct Persistence {
    /// The duration of the longest promise not to vote that this member has ever given.
    longest_promise: Micros,
    /// Term, vote and longest promise as they were stored last, or are being stored.
    last_written_state: (Term, Option<Member>, Micros),
    /// The first entry that no write has included.
    first_unwritten: Index,
    /// The last entry of the write in progress. `None` means that there is no such write.
    write_in_flight_through: Option<Index>,
    /// The last log index that is synced to disk.
    synced_through: Index,
    /// Whether a write is needed although the term, vote and entries are unchanged: for a snapshot,
    /// this member's admission, or a peer's new incarnation.
    pub is_dirty: bool,
    /// Whether the write in progress changes more than the log.
    writes_state: Unhashed<bool>,
}

impl Persistence {
    /// Records that this member has promised not to vote for the duration `length`.
    pub fn promise(&mut self, length: Micros) {
        self.longest_promise = self.longest_promise.max(length);
    }

    /// The log was truncated from `first` on, so the synced entries there no longer count.
    pub fn truncate_from(&mut self, first: Index) {
        self.first_unwritten = self.first_unwritten.min(first);
        self.synced_through = self.synced_through.min(first - 1);
        self.write_in_flight_through = self.write_in_flight_through.map(|last| last.min(first - 1));
    }

    /// The last log index that is synced to disk.
    pub const fn synced_through(&self) -> Index {
        self.synced_through
    }

    /// The state after reading `stored`, whose log ends at `last`.
    pub const fn of(stored: &Stored, last: Index) -> Persistence {
        let Stored { term, voted_for, longest_promise, .. } = *stored;
        let taken = (term, voted_for, longest_promise);
        let next = last + 1;
        let through = last;
        Persistence {
            longest_promise,
            last_written_state: taken,
            first_unwritten: next,
            write_in_flight_through: None,
            synced_through: through,
            is_dirty: false,
            writes_state: Unhashed { value: false },
        }
    }

    /// Whether a write is in progress.
    pub const fn is_write_in_flight(&self) -> bool {
        self.write_in_flight_through.is_some()
    }

    /// Whether this state differs from the last write.
    pub fn differs_from_last_write(
        &self,
        term: Term,
        voted_for: Option<Member>,
        last: Index,
    ) -> bool {
        self.first_unwritten <= last
            || self.last_written_state != (term, voted_for, self.longest_promise)
            || self.is_dirty
    }

    /// Whether everything except new entries is synced.
    pub fn is_hard_state_synced(&self, term: Term, voted_for: Option<Member>) -> bool {
        !*self.writes_state && !self.differs_from_last_write(term, voted_for, 0)
    }

    /// Records that a snapshot up to `last` has replaced the log after `commit`. The next write
    /// stores the snapshot.
    pub fn replace_with_snapshot(&mut self, commit: Index, last: Index) {
        self.truncate_from(commit + 1);
        self.first_unwritten = last + 1;
        self.is_dirty = true;
    }

    /// Starts a write of this state. Returns its first entry and the longest promise.
    pub fn begin_write(
        &mut self,
        term: Term,
        voted_for: Option<Member>,
        last: Index,
    ) -> (Index, Micros) {
        assert!(self.write_in_flight_through.is_none(), "two writes are in progress");
        assert!(term >= self.last_written_state.0, "the stored term would go back");
        *self.writes_state = !self.is_hard_state_synced(term, voted_for);
        self.last_written_state = (term, voted_for, self.longest_promise);
        self.write_in_flight_through = Some(last);
        self.is_dirty = false;
        (std::mem::replace(&mut self.first_unwritten, last + 1), self.longest_promise)
    }

    /// Completes the write in progress. Returns false if there is none.
    pub fn finish_write(&mut self) -> bool {
        *self.writes_state = false;
        let stored = self.write_in_flight_through.take();
        self.synced_through = self.synced_through.max(stored.unwrap_or(0));
        stored.is_some()
    }
}
