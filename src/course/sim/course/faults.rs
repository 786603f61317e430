//! The course's faults (interface §3, "Events"): kills, partitions and random loss. Also tracks
//! which replica the simulator believes to be the leader.

use laconic_campaign::random_stream::{Probability, RandomStream};
use laconic_raft::{Member, MemberSet, Micros};
use laconic_records::Address;

use super::effect::{Effect, LossReason};
use super::incoming::replica_at;
use crate::scenario::{EventKind, Scenario};

/// Whether a replica is running, and if not, why.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Liveness {
    /// It is running.
    Running,
    /// It ended without being killed, or counts as if it had, at this time. The run fails.
    Ended(Micros),
    /// The scenario killed it at this time.
    Killed(Micros),
}

/// The replicas as the simulator sees them.
pub(super) struct Cluster {
    /// Whether each replica is running, by rank.
    pub lives: Vec<Liveness>,
    /// Replicas that live. Clients ask only these, and events kill only these.
    pub living: MemberSet,
    /// Replicas that have crashed and may restart.
    pub crashed: MemberSet,
    /// Replicas whose sockets are open. A replica marked dead before its hello keeps its socket.
    open: MemberSet,
    /// Replicas that have said hello.
    ready: MemberSet,
    /// Replicas that were sent something before their hello, which counts as their end.
    pub hurried: MemberSet,
    /// The majority side of the partition, if there is one.
    pub majority: Option<MemberSet>,
    /// The replica that the simulator believes to be the leader.
    pub leader: Option<Member>,
    /// Each change of the leader named in messages; `None` for no leader.
    pub leader_changes: Vec<Option<Member>>,
    drops: Probability,
    /// Random numbers for losses, one stream for each receiver.
    drop_random: Vec<RandomStream>,
    event_random: RandomStream,
}

impl Cluster {
    pub fn new(scenario: &Scenario, seed: u64) -> Cluster {
        let all = MemberSet::all(scenario.replicas);
        Cluster {
            lives: vec![Liveness::Running; scenario.replicas],
            living: all,
            crashed: MemberSet::EMPTY,
            open: all,
            ready: MemberSet::EMPTY,
            hurried: MemberSet::EMPTY,
            majority: None,
            leader: None,
            leader_changes: Vec::new(),
            drops: Probability::of(scenario.drops),
            drop_random: all
                .iter()
                .map(|to| RandomStream::new(seed, "drops", u64::from(to.0)))
                .collect(),
            event_random: RandomStream::new(seed, "events", 0),
        }
    }

    /// All replicas, dead ones included.
    pub fn all(&self) -> MemberSet {
        MemberSet::all(self.lives.len())
    }

    /// Notes that `member` has said hello.
    pub fn on_hello(&mut self, member: Member) {
        self.ready.insert(member);
    }

    /// Notes the `leader` named in a message from `source`. During a partition only the majority
    /// side is believed.
    pub fn learn_leader(&mut self, source: Address, leader: Option<Member>) {
        if self.majority.is_some_and(|side| !self.is_in(source, side)) {
            return;
        }
        self.leader = leader;
        if self.leader_changes.last() != Some(&leader) {
            self.leader_changes.push(leader);
        }
    }

    /// Why a delivery from `source` to `to` is lost; `None` if it arrives. Network loss takes
    /// precedence over a dead receiver.
    pub fn loss(&mut self, now: Micros, source: Address, to: Member) -> Option<LossReason> {
        let parted = |side: MemberSet| self.is_in(source, side) != side.contains(to);
        if self.majority.is_some_and(parted) {
            return Some(LossReason::CutOff);
        }
        if self.drop_random[to.rank()].chance(self.drops) {
            return Some(LossReason::Dropped);
        }
        let arrives = self.open.contains(to) && self.accepts(now, to);
        (!arrives).then_some(LossReason::Dead)
    }

    /// Whether a datagram delivered to `to` reaches it. A replica that has not said hello yet is
    /// marked dead by the datagram (interface §2).
    pub fn accepts(&mut self, now: Micros, to: Member) -> bool {
        let ready = self.ready.contains(to);
        if !ready && self.living.contains(to) {
            self.hurried.insert(to);
            self.mark_dead(to, Liveness::Ended(now));
        }
        ready
    }

    /// Notes that the process of `member` has ended, and closes its socket.
    pub fn close(&mut self, member: Member, end: Liveness) {
        self.mark_dead(member, end);
        self.open.remove(member);
    }

    /// Notes that `member` runs again, if it had crashed.
    pub fn reopen(&mut self, member: Member) {
        if self.crashed.contains(member) {
            self.crashed.remove(member);
            self.lives[member.rank()] = Liveness::Running;
            self.living.insert(member);
            self.open.insert(member);
        }
    }

    /// The replicas that clients ask. While all are down, requests go to them and are lost.
    pub fn asked(&self) -> MemberSet {
        if self.living.is_empty() { self.crashed } else { self.living }
    }

    /// Whether no replica runs, and none may restart.
    pub fn is_dead(&self) -> bool {
        self.living.is_empty() && self.crashed.is_empty()
    }

    /// Carries out `event`. Returns true if all clients must forget the leader.
    pub fn on_event(&mut self, now: Micros, event: EventKind, effects: &mut Vec<Effect>) -> bool {
        match event {
            EventKind::KillLeader => self.kill_leader(now, effects),
            EventKind::KillNonLeader => {
                self.kill_non_leader(now, effects);
                false
            }
            EventKind::PartEasy => match self.leader {
                Some(leader) => {
                    self.majority = Some(self.draw_majority(MemberSet::only(leader)));
                    false
                }
                None => self.part_hard(),
            },
            EventKind::PartHard => self.part_hard(),
            EventKind::PartEnd => {
                self.majority = None;
                false
            }
            EventKind::CutLeader => {
                if let Some(leader) = self.leader {
                    self.majority = Some(self.all().without(MemberSet::only(leader)));
                }
                false
            }
        }
    }

    fn kill_leader(&mut self, now: Micros, effects: &mut Vec<Effect>) -> bool {
        let Some(leader) = self.leader.take() else {
            return false;
        };
        if self.living.contains(leader) {
            self.kill(now, leader, effects);
        }
        true
    }

    fn kill_non_leader(&mut self, now: Micros, effects: &mut Vec<Effect>) {
        if self.living.len() <= 1 {
            return;
        }
        let leader = self.leader.map_or(MemberSet::EMPTY, MemberSet::only);
        let others = self.living.without(leader);
        if let Some(victim) = self.event_random.pick_member(others) {
            self.kill(now, victim, effects);
        }
    }

    fn kill(&mut self, now: Micros, member: Member, effects: &mut Vec<Effect>) {
        self.close(member, Liveness::Killed(now));
        effects.push(Effect::Kill { member });
    }

    fn part_hard(&mut self) -> bool {
        self.majority = Some(self.draw_majority(MemberSet::EMPTY));
        self.leader = None;
        true
    }

    /// A bare majority of all replicas, dead ones included, that contains `side`.
    fn draw_majority(&mut self, mut side: MemberSet) -> MemberSet {
        while side.len() <= self.lives.len() / 2 {
            match self.event_random.pick_member(self.all().without(side)) {
                Some(member) => side.insert(member),
                None => break,
            }
        }
        side
    }

    fn mark_dead(&mut self, member: Member, end: Liveness) {
        if self.living.contains(member) {
            self.lives[member.rank()] = end;
            self.living.remove(member);
        }
    }

    /// Whether `address` is the ID of a member of `side`.
    fn is_in(&self, address: Address, side: MemberSet) -> bool {
        replica_at(address, self.lives.len()).is_some_and(|member| side.contains(member))
    }
}
