//! The invariants that must hold in every state of a cluster (Raft paper, figure 3), checked as the
//! cluster runs. Only the state that a step touched is checked, which is cheap enough for every
//! simulated step. [`check_all`] checks everything from scratch, and a test makes sure that the two
//! checks agree.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::event::Event;
use crate::log::Log;
use crate::node::Raft;
use crate::types::{Entry, Index, Member, Micros, Round, Term};

/// An invariant that does not hold.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Broken {
    /// Election Safety (§5.2).
    #[error("Election Safety: {one:?} and {other:?} both lead in term {term}")]
    TwoLeaders {
        /// The term with two leaders.
        term: Term,
        /// The member that led first.
        one: Member,
        /// The other leader.
        other: Member,
    },
    /// Log Matching (§5.3).
    #[error("Log Matching: two entries of term {term} at index {index}")]
    LogMatching {
        /// Index of the two entries.
        index: Index,
        /// Term of the two entries.
        term: Term,
    },
    /// Leader Completeness (§5.4).
    #[error("Leader Completeness: {leader:?} leads term {term} without committed entry {index}")]
    LeaderCompleteness {
        /// The leader that lacks the entry.
        leader: Member,
        /// The leader's term.
        term: Term,
        /// Index of the missing entry.
        index: Index,
    },
    /// State Machine Safety (§5.4.3).
    #[error("State Machine Safety: {member:?} committed another entry at index {index}")]
    StateMachineSafety {
        /// The member that committed another entry.
        member: Member,
        /// Index of the entry.
        index: Index,
    },
    /// Rule R12: nothing committed is ever truncated.
    #[error("{member:?} truncated from index {first}, below its commit index")]
    TruncatedCommitted {
        /// The member that truncated its log.
        member: Member,
        /// First index truncated.
        first: Index,
    },
    /// A member has one vote in each term (§5.2).
    #[error("{member:?} votes for {one:?} and for {other:?} in term {term}")]
    VotedTwice {
        /// The member that voted twice.
        member: Member,
        /// The term of the votes.
        term: Term,
        /// The candidate that got the first vote.
        one: Member,
        /// The candidate that got the second vote.
        other: Member,
    },
    /// A majority votes for a leader (§5.2).
    #[error("{leader:?} leads term {term} with {votes} votes")]
    TooFewVotes {
        /// The leader.
        leader: Member,
        /// The leader's term.
        term: Term,
        /// How many members voted for it in this term, itself included.
        votes: usize,
    },
    /// A member voted or campaigned although it had promised its leader not to. That would break
    /// the leader's read lease (rule R7).
    #[error("{member:?} votes or campaigns at {now} s and has promised not to until {until} s")]
    Promise {
        /// The member that broke its promise.
        member: Member,
        /// When the member broke its promise, by its own clock.
        now: Micros,
        /// The time until which the member has promised not to vote.
        until: Micros,
    },
    /// A leader commits entries of earlier terms only with one of its own (§5.4.2).
    #[error("{leader:?} commits through {index}, which is of an earlier term")]
    OldTermCounted {
        /// The leader.
        leader: Member,
        /// The last index that it committed.
        index: Index,
    },
    /// A leader's match index for a follower covers entries that the follower does not hold
    /// (rule R13).
    #[error(
        "{leader:?} counts {member:?} for entries through {matched}, and it does not hold them"
    )]
    NotHeld {
        /// The leader.
        leader: Member,
        /// The follower.
        member: Member,
        /// The match index that the leader has recorded for the follower.
        matched: Index,
    },
    /// A leader counts a follower as having acknowledged a round of appends that the follower never
    /// accepted (rules R9 and R32).
    #[error("{leader:?} credits {member:?} with round {round}, which it has not accepted")]
    RoundNotAccepted {
        /// The leader.
        leader: Member,
        /// The follower.
        member: Member,
        /// The round.
        round: Round,
    },
    /// A leader holds a read lease although no majority has promised not to vote for another member
    /// (rules R7 to R9 and R31).
    #[error("{leader:?} may read until {until} s, and at {now} s only {bound} members are bound")]
    LeaseWithoutPromises {
        /// The leader.
        leader: Member,
        /// Until when the leader's lease lasts.
        until: Micros,
        /// The time at which the violation was detected.
        now: Micros,
        /// How many members are bound by a promise, the leader included.
        bound: usize,
    },
}

/// An entry when it was first seen: its term, the term before it, and its command.
type FirstSeenEntry = (Term, Term, Arc<[u8]>);

/// Checks Raft's safety properties, and keeps the history of the cluster that the checks need.
#[derive(Debug, Default)]
pub struct Invariants {
    leaders: BTreeMap<Term, Member>,
    /// For each log index, every entry that any member has ever had there. Usually there is only
    /// one.
    entries_by_index: Vec<Vec<FirstSeenEntry>>,
    /// The committed entries, by index.
    committed: Vec<Entry>,
    /// For each entry of `committed`, the term of the leader that committed the entry.
    committed_in: Vec<Term>,
    /// Commit index of each member.
    commit_indexes: Vec<Index>,
}

impl Invariants {
    /// Creates the checker for a new cluster of `count` members.
    pub fn new(count: usize) -> Invariants {
        Invariants { commit_indexes: vec![0; count], ..Invariants::default() }
    }

    /// Checks the invariants that `event` can affect. `raft` has just reported the event.
    ///
    /// # Errors
    /// The broken invariant.
    pub fn observe(&mut self, raft: &Raft, event: &Event) -> Result<(), Broken> {
        let member = raft.member();
        match *event {
            Event::BecameLeader { term, .. } => self.on_leader(member, term, raft.log()),
            Event::Appended { first, last, .. } => {
                (first..=last).try_for_each(|index| self.on_entry(raft, index))
            }
            Event::Committed { through } => self.on_commit(raft, through),
            Event::Truncated { first, .. } if first <= self.commit_indexes[member.rank()] => {
                Err(Broken::TruncatedCommitted { member, first })
            }
            _ => Ok(()),
        }
    }

    fn on_leader(&mut self, leader: Member, term: Term, log: &Log) -> Result<(), Broken> {
        let one = *self.leaders.entry(term).or_insert(leader);
        if one != leader {
            return Err(Broken::TwoLeaders { term, one, other: leader });
        }
        // Only entries that were committed in an earlier term are required, because a leader can
        // learn late that it was elected.
        let lacks = |entry: &Entry, index| log.term_at(index) != Some(entry.term);
        let earlier = self.committed_in.iter().map(|committed_in| *committed_in < term);
        let committed = self.committed.iter().zip(earlier).zip(1..);
        match committed.into_iter().find(|((e, earlier), index)| *earlier && lacks(e, *index)) {
            Some((_, index)) => Err(Broken::LeaderCompleteness { leader, term, index }),
            None => Ok(()),
        }
    }

    fn on_entry(&mut self, raft: &Raft, index: Index) -> Result<(), Broken> {
        let log = raft.log();
        let (Some(entry), Some(before)) = (log.entry(index), log.term_at(index - 1)) else {
            return Ok(());
        };
        if self.entries_by_index.len() < index as usize {
            self.entries_by_index.resize_with(index as usize, Vec::new);
        }
        let place = &mut self.entries_by_index[index as usize - 1];
        match place.iter().find(|(term, _, _)| *term == entry.term) {
            None => {
                place.push((entry.term, before, entry.command.clone()));
                Ok(())
            }
            Some((_, other, command)) if *other == before && has_command(command, raft, index) => {
                Ok(())
            }
            Some(_) => Err(Broken::LogMatching { index, term: entry.term }),
        }
    }

    fn on_commit(&mut self, raft: &Raft, through: Index) -> Result<(), Broken> {
        let member = raft.member();
        let log = raft.log();
        let from = self.commit_indexes[member.rank()] + 1;
        self.commit_indexes[member.rank()] = through;
        for index in from..=through {
            let Some(entry) = log.entry(index) else {
                return Err(Broken::StateMachineSafety { member, index });
            };
            match self.committed.get(index as usize - 1) {
                None => {
                    // The same step may have compacted the entry already, so use the copy from its
                    // first append.
                    let mut seen =
                        self.entries_by_index.get(index as usize - 1).into_iter().flatten();
                    let whole = seen.rfind(|(term, _, _)| *term == entry.term);
                    let command = whole.map_or(&entry.command, |(_, _, command)| command).clone();
                    self.committed.push(Entry { term: entry.term, command });
                    self.committed_in.push(raft.term());
                }
                Some(other)
                    if other.term == entry.term && has_command(&other.command, raft, index) => {}
                Some(_) => return Err(Broken::StateMachineSafety { member, index }),
            }
        }
        Ok(())
    }

    /// Records that `raft` has restarted from its disk. Its commit index may be lower than before.
    pub fn note_begin(&mut self, raft: &Raft) {
        self.commit_indexes[raft.member().rank()] = raft.commit();
    }

    /// The committed entries, in order.
    pub fn committed(&self) -> &[Entry] {
        &self.committed
    }
}

/// Whether a member's log has `command` at `index`, or had it before log compaction emptied the
/// entry (rule R37).
fn has_command(command: &Arc<[u8]>, raft: &Raft, index: Index) -> bool {
    let is_cleaned = |found: &Arc<[u8]>| found.is_empty() && index <= raft.commit();
    let found = raft.log().entry(index).map(|entry| &entry.command);
    found.is_some_and(|found| Arc::ptr_eq(command, found) || command == found || is_cleaned(found))
}

/// Checks one state of a whole cluster: the leaders of each term, the logs in pairs, the committed
/// prefixes, and that the leaders of the newest term hold what is committed.
///
/// # Errors
/// The broken invariant.
pub fn check_all(rafts: &[&Raft]) -> Result<(), Broken> {
    let leading = || rafts.iter().filter(|raft| raft.is_leader());
    for (place, one) in rafts.iter().enumerate() {
        for other in &rafts[place + 1..] {
            let term = one.term();
            if one.is_leader() && other.is_leader() && other.term() == term {
                let one = one.member();
                let other = other.member();
                return Err(Broken::TwoLeaders { term, one, other });
            }
            check_pair(one, other)?;
        }
    }
    let Some(newest) = leading().max_by_key(|raft| raft.term()) else {
        return Ok(());
    };
    for raft in rafts.iter().filter(|raft| raft.term() <= newest.term()) {
        let lacks = |index: &Index| newest.log().term_at(*index) != raft.log().term_at(*index);
        if let Some(index) = (1..=raft.commit()).find(lacks) {
            let leader = newest.member();
            let term = newest.term();
            return Err(Broken::LeaderCompleteness { leader, term, index });
        }
    }
    Ok(())
}

/// Log Matching and State Machine Safety between two members.
fn check_pair(one: &Raft, other: &Raft) -> Result<(), Broken> {
    let last = one.log().last_index().min(other.log().last_index());
    let pairs = || {
        let pair = |index| Some((one.log().entry(index)?, other.log().entry(index)?, index));
        (1..=last).filter_map(pair)
    };
    let deepest = pairs().rfind(|(left, right, _)| left.term == right.term);
    let deepest = deepest.map_or(0, |(_, _, index)| index);
    for (left, right, index) in pairs() {
        let agree =
            has_command(&left.command, other, index) || has_command(&right.command, one, index);
        if left.term == right.term && agree {
            continue;
        }
        if index <= deepest {
            return Err(Broken::LogMatching { index, term: left.term });
        }
        if index <= one.commit().min(other.commit()) {
            return Err(Broken::StateMachineSafety { member: other.member(), index });
        }
    }
    Ok(())
}
