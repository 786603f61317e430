//! The phases of a cluster's life, and how long each lasted.

use laconic_raft::{Event, Index, Member, MemberSet, Micros};
use laconic_records::{Fact, Record, SIMULATOR};
use strum::IntoStaticStr;

/// A phase. Where several apply, the first in this list counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
#[repr(u8)]
pub enum Phase {
    /// Before the first leader has committed the entry that opens its term.
    #[default]
    Start = 0,
    /// No living replica leads.
    Election = 1,
    /// There is a partition.
    Partitioned = 2,
    /// After a kill, an election or the end of a partition, until every living replica has
    /// committed what was committed at that moment, or opened the new term.
    Recovering = 3,
    /// At all other times.
    Steady = 4,
}

impl Phase {
    /// Every phase, in the order that reports use.
    pub const ALL: [Phase; 5] =
        [Phase::Start, Phase::Steady, Phase::Election, Phase::Partitioned, Phase::Recovering];

    /// The phase's name in reports.
    pub fn name(self) -> &'static str {
        self.into()
    }
}

/// Follows the cluster through the records.
#[derive(Debug, Default)]
pub struct Phases {
    living: MemberSet,
    leaders: MemberSet,
    committed: Vec<Index>,
    partitioned: bool,
    /// Whether the first leader has committed the entry that opens its term.
    opened: bool,
    /// The index that every living replica must have committed for the recovery to end.
    target: Option<Index>,
    now: Phase,
    /// The time up to which `durations` and `leaderless` count.
    counted_until: Micros,
    durations: [Micros; 5],
    leaderless: Micros,
}

impl Phases {
    /// For a cluster of `replicas` replicas that all live.
    pub fn new(replicas: usize) -> Phases {
        Phases { living: MemberSet::all(replicas), committed: vec![0; replicas], ..<_>::default() }
    }

    /// The phase after the last record.
    pub const fn now(&self) -> Phase {
        self.now
    }

    /// Whether a replica other than `member` leads.
    pub fn has_other_leader(&self, member: Member) -> bool {
        self.leaders.iter().any(|leader| leader != member)
    }

    /// Processes a record, which may change the phase.
    pub fn record(&mut self, record: &Record) {
        self.pass_until(record.at);
        let source = record.source;
        match record.fact {
            Fact::State(_) | Fact::Began { .. } if source == SIMULATOR => return,
            Fact::State(Event::BecameLeader { opened, .. }) => {
                self.leaders.insert(source);
                self.target = Some(opened);
            }
            Fact::State(Event::SteppedDown { .. }) => self.leaders.remove(source),
            Fact::State(Event::Committed { through }) => {
                self.committed[source.rank()] = through;
                self.opened |= self.leaders.contains(source);
            }
            Fact::Killed { member, .. } => {
                self.living.remove(member);
                self.leaders.remove(member);
                self.recover();
            }
            Fact::Began { .. } => {
                self.living.insert(source);
                self.recover();
            }
            Fact::Partitioned { majority } => {
                self.partitioned = !majority.is_empty();
                self.recover();
            }
            _ => return,
        }
        self.turn();
    }

    /// Ends the run at `end`: how long each phase lasted, in the order of `Phase::ALL`, and the
    /// time without a leader, the start included.
    pub fn finish(mut self, end: Micros) -> ([Micros; 5], Micros) {
        self.pass_until(end);
        (Phase::ALL.map(|phase| self.durations[phase as usize]), self.leaderless)
    }

    fn pass_until(&mut self, at: Micros) {
        let passed = at.since(self.counted_until);
        self.counted_until += passed;
        self.durations[self.now as usize] += passed;
        if self.leaders.is_empty() {
            self.leaderless += passed;
        }
    }

    /// Starts a recovery: at least to what is committed now.
    fn recover(&mut self) {
        let most = self.committed.iter().copied().max();
        self.target = self.target.max(most);
    }

    fn turn(&mut self) {
        let behind =
            |target: Index| self.living.iter().any(|member| self.committed[member.rank()] < target);
        if !self.target.is_some_and(behind) {
            self.target = None;
        }
        self.now = if !self.opened {
            Phase::Start
        } else if self.leaders.is_empty() {
            Phase::Election
        } else if self.partitioned {
            Phase::Partitioned
        } else if self.target.is_some() {
            Phase::Recovering
        } else {
            Phase::Steady
        };
    }
}
