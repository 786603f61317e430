//! A replica's state as far as its records show it: a fold.

use std::collections::BTreeMap;

use laconic_raft::{Disposition, Event, Index, Kind, Member, Micros, RoleName, Term, Why};
use laconic_records::{Address, AnswerKind, Fact, OperationKind, Record, RequestId};

/// A term that is not known, because its record was overwritten in the ring.
const UNKNOWN: Term = 0;

/// A request as a replica knows it: client and name.
pub type RequestKey = (Address, RequestId);

/// A request that the replica has not answered.
#[derive(Clone, Copy, Debug)]
pub struct Open {
    /// When the replica received it, by the replica's clock.
    pub at: Micros,
    /// What it asks for.
    pub operation: OperationKind,
    /// Whether it is kept until a leader is known.
    pub held: bool,
    /// For a put in the log, index and term of its entry.
    pub place: Option<(Index, Term)>,
}

/// What the records show of a replica.
#[derive(Clone, Debug, Default)]
pub struct KnownState {
    /// The current term, if known.
    pub term: Option<Term>,
    /// The role, if known.
    pub role: Option<RoleName>,
    /// The commit index, if known.
    pub commit: Option<Index>,
    /// The leader that it follows, or the replica itself.
    pub leader: Option<Member>,
    /// Last entry that a batch of this leader has carried in this term.
    pub batched: Index,
    /// Requests without an answer yet.
    pub open: BTreeMap<RequestKey, Open>,
    log: Terms,
}

/// The terms of a log's entries. Terms are few, however long the log is.
#[derive(Clone, Debug, Default)]
struct Terms {
    /// The first index of each row of entries of the same term, and that term.
    rows: Vec<(Index, Term)>,
    last: Index,
}

impl Terms {
    fn at(&self, index: Index) -> Option<Term> {
        let row = self.rows.partition_point(|(first, _)| *first <= index).checked_sub(1)?;
        Some(self.rows[row].1).filter(|term| index <= self.last && *term != UNKNOWN)
    }

    /// Entries from `first` on are gone.
    fn truncate(&mut self, first: Index) {
        self.last = self.last.min(first.saturating_sub(1));
        while self.rows.pop_if(|(from, _)| *from >= first).is_some() {}
    }

    fn append(&mut self, first: Index, last: Index, term: Term) {
        self.truncate(first);
        for (from, to, term) in
            [(self.last + 1, first.saturating_sub(1), UNKNOWN), (first, last, term)]
        {
            if from <= to && self.rows.last().is_none_or(|(_, known)| *known != term) {
                self.rows.push((from, term));
            }
            self.last = self.last.max(to);
        }
    }
}

impl KnownState {
    /// At the start of the replica's life or, if older records were overwritten, at a time of which
    /// nothing is known.
    pub fn new(from_the_start: bool) -> KnownState {
        let known = |value| from_the_start.then_some(value);
        KnownState {
            term: known(0),
            role: from_the_start.then_some(RoleName::Follower),
            commit: known(0),
            ..KnownState::default()
        }
    }

    /// Index and term of the last entry, if the log has one.
    pub fn last(&self) -> Option<(Index, Term)> {
        Some((self.log.last, self.log.at(self.log.last)?))
    }

    /// The term of its entry at `index`.
    pub fn term_at(&self, index: Index) -> Option<Term> {
        self.log.at(index)
    }

    /// Whether the replica knows that the entry at `index` is committed.
    pub fn has_committed(&self, index: Index) -> bool {
        self.commit.is_some_and(|commit| commit >= index)
    }

    /// Processes the replica's next record.
    pub fn take_in(&mut self, record: &Record) {
        match record.fact {
            Fact::State(event) => self.on_event(event, record.source),
            Fact::Asked { client, request, operation } => {
                let open = Open { at: record.at, operation, held: false, place: None };
                self.open.insert((client, request), open);
            }
            Fact::Held { client, request } => {
                if let Some(open) = self.open.get_mut(&(client, request)) {
                    open.held = true;
                }
            }
            Fact::Taken { client, request, index, term } => {
                if let Some(open) = self.open.get_mut(&(client, request)) {
                    (open.place, open.held) = (Some((index, term)), false);
                }
            }
            Fact::Answered { client, request, .. } => {
                self.open.remove(&(client, request));
            }
            Fact::Sent { kind: Kind::Append, why: Why::Own(_), term, .. } => {
                self.role = Some(RoleName::Leader);
                self.leader = Some(record.source);
                self.term = Some(term);
            }
            // Older servers recorded the requests of followers as appends.
            Fact::Received { term, .. }
                if self.role == Some(RoleName::Leader) && self.term == Some(term) => {}
            Fact::Received {
                kind: Kind::Append,
                term,
                disposition: Disposition::Accepted | Disposition::Rejected,
                ..
            } => {
                self.role = Some(RoleName::Follower);
                self.term = Some(term);
            }
            _ => {}
        }
    }

    fn on_event(&mut self, event: Event, me: Member) {
        match event {
            Event::TermStarted { term } => {
                (self.term, self.role) = (Some(term), Some(RoleName::Follower));
                self.leader = None;
            }
            Event::LeaderHeard { leader, term } => {
                (self.term, self.role) = (Some(term), Some(RoleName::Follower));
                self.leader = Some(leader);
            }
            Event::BecamePreCandidate { .. } => self.role = Some(RoleName::PreCandidate),
            Event::BecameCandidate { .. } => self.role = Some(RoleName::Candidate),
            Event::BecameLeader { term, .. } => {
                (self.term, self.role) = (Some(term), Some(RoleName::Leader));
                (self.leader, self.batched) = (Some(me), 0);
            }
            Event::SteppedDown { .. } => {
                (self.role, self.leader) = (Some(RoleName::Follower), None);
            }
            Event::Appended { first, last, term } => self.log.append(first, last, term),
            Event::Truncated { first, .. } => self.log.truncate(first),
            Event::Committed { through } => self.commit = Some(through),
            Event::BatchSent { last, .. } => self.batched = last,
            _ => {}
        }
    }
}

/// The answer that a request got after the failure.
#[derive(Clone, Copy, Debug)]
pub struct LaterAnswer {
    /// The replica that gave it.
    pub by: Member,
    /// The kind of answer.
    pub outcome: AnswerKind,
    /// When it was given, on the shared clock, in microseconds.
    pub at_us: u64,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_that_is_known_from_far_on_is_short() {
        let mut log = Terms::default();
        let far = 1 << 60;
        log.append(far, far + 9, 7);
        assert_eq!((log.at(far - 1), log.at(far), log.at(far + 9)), (None, Some(7), Some(7)));
        log.append(far + 10, far + 12, 7);
        log.append(far + 5, far + 6, 8);
        assert_eq!((log.last, log.at(far + 4), log.at(far + 5)), (far + 6, Some(7), Some(8)));
        assert_eq!((log.at(far + 7), log.at(0), log.rows.len()), (None, None, 3));
        log.truncate(1);
        assert_eq!((log.last, log.rows.len()), (0, 0));
        log.append(1, 2, 3);
        assert_eq!((log.at(0), log.at(1), log.at(2)), (None, Some(3), Some(3)));
    }
}
