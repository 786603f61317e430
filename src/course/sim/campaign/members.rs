//! Checks membership changes against rule R40. Violations are rarely visible in the answers.

use laconic_raft::{Event, Index, MAX_RANKS, Member, Micros, Raft};
use laconic_records::{Fact, Record};

/// The changes of members in a run.
#[derive(Default)]
pub(super) struct Changes {
    /// By rank, where each replica's log ended after its last turn.
    ends: [Index; MAX_RANKS],
    /// By rank, the last incarnation that began with an empty disk.
    born: [u32; MAX_RANKS],
    /// The replica that has just recorded a change.
    changed_by: Option<Member>,
    /// The first change that came too early: when, and why.
    pub early: Option<(Micros, String)>,
}

impl Changes {
    /// Processes a record.
    pub fn record(&mut self, record: &Record) {
        match record.fact {
            Fact::State(Event::MembersChanged { .. }) => {
                self.changed_by = Some(record.source);
            }
            Fact::Began { life: incarnation, last: 0, .. } => {
                self.born[record.source.rank()] = incarnation
            }
            _ => {}
        }
    }

    /// The turn of `raft`, at `now`, is over.
    pub fn acted(&mut self, now: Micros, raft: &Raft) {
        self.ends[raft.member().rank()] = raft.log().last_index();
        let is_own = self.changed_by.take_if(|member| *member == raft.member()).is_some();
        if is_own && self.early.is_none() {
            self.early = self.why_early(raft).map(|reason| (now, reason));
        }
    }

    fn why_early(&self, leader: &Raft) -> Option<String> {
        // Followers record the change too. Check only the leader.
        let log = Some(leader).filter(|raft| raft.is_leader())?.log();
        if log.term_at(leader.commit()) != Some(leader.term()) {
            return Some(format!("no entry of term {} is committed", leader.term()));
        }
        let (changed_at, current) = log.configuration(Index::MAX)?;
        let (begun_at, before) = log.configuration(changed_at - 1)?;
        let learner = before.learner.filter(|learner| current.voters.contains(*learner))?;
        let end = self.ends[learner.rank()];
        // The learner may have lost its disk again without the leader knowing.
        let is_same = self.born[learner.rank()] == before.since(learner);
        let lacks_all = is_same && end < *begun_at;
        lacks_all.then(|| format!("{learner:?} became a voter, but its log ends at {end}"))
    }
}
