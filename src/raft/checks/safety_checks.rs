//! Checks that each member's decisions are justified by what the others really did. A leader needs
//! votes, a commit needs copies, a lease needs promises, and a promise forbids votes. A violation
//! can go unnoticed by clients for a long time, so every step is checked.

use std::collections::{BTreeMap, BTreeSet};

use super::invariants::Broken;
use crate::event::{Deposed, Event};
use crate::node::Raft;
use crate::types::{Index, Member, MemberSet, Micros, Round, Term};

/// Checks the members' votes, commits and read leases, and keeps the history that these checks
/// need.
#[derive(Clone, Debug, Default)]
pub struct SafetyChecks {
    /// Each member's vote in each term. A readmitted member counts as a new voter (rule R39), so
    /// the key includes the incarnation in which it joined.
    votes: BTreeMap<(Term, Member, u32), Member>,
    /// For each member, the latest time until which it has promised not to vote, by its own clock.
    promised_until: Vec<Micros>,
    /// For each member, the end of its promise not to vote, its term and its newest accepted round
    /// of appends, as of its last complete fsync. It is possible that no other member has seen any
    /// later state, because replies wait for the fsync (rule R34).
    synced_states: Vec<(Micros, Term, Round)>,
    /// The newest round of each term that each member had accepted before a restart.
    accepted_rounds: BTreeMap<(Member, Term), Round>,
    /// The members that crashed with unsynced state.
    crashed_unsynced: MemberSet,
    /// The members that restarted with an old copy of their disk.
    with_outdated_disk: MemberSet,
    /// The terms whose leaders transferred leadership (rule R38).
    transferred_terms: BTreeSet<Term>,
}

impl SafetyChecks {
    /// Creates the checker for a new cluster of `count` members.
    pub fn new(count: usize) -> SafetyChecks {
        SafetyChecks {
            promised_until: vec![Micros(0); count],
            synced_states: vec![(Micros(0), 0, 0); count],
            ..SafetyChecks::default()
        }
    }

    /// Records that the member `before` has crashed and will restart from its disk. Its earlier
    /// actions still count, except for a vote or promise that was not synced (rule R34).
    pub fn note_end(&mut self, before: &Raft) {
        let member = before.member();
        let (promised, term, round) = self.synced_states[member.rank()];
        for (term, round) in [(term, round), (before.term(), before.promised_round())] {
            let accepted = self.accepted_rounds.entry((member, term)).or_default();
            *accepted = round.max(*accepted);
        }
        if before.is_stored() {
            self.crashed_unsynced.remove(member);
        } else {
            self.crashed_unsynced.insert(member);
            self.promised_until[member.rank()] = promised;
        }
    }

    /// Records that `member` has restarted from an old copy of its disk. Call this after
    /// [`SafetyChecks::note_begin`].
    pub fn note_outdated(&mut self, member: Member) {
        self.with_outdated_disk.insert(member);
    }

    /// Records that the member `after` has restarted from its disk.
    pub fn note_begin(&mut self, after: &Raft) {
        let member = after.member();
        self.with_outdated_disk.remove(member);
        if self.crashed_unsynced.contains(member) {
            let stored = (after.term(), after.has_voted());
            let joined_in = after.joined_in();
            self.votes.retain(|(term, voter, incarnation), _| {
                (*voter, *incarnation) != (member, joined_in) || (*term, true) <= stored
            });
        }
        if !after.may_vote() {
            self.promised_until[member.rank()] = Micros(0);
        }
    }

    /// Checks `event`, which `raft` reported at `now` on its own clock.
    ///
    /// # Errors
    /// The violated rule.
    pub fn observe(&mut self, raft: &Raft, now: Micros, event: &Event) -> Result<(), Broken> {
        let member = raft.member();
        match *event {
            Event::Voted { candidate, term } => {
                self.check_promise(member, now)?;
                self.on_vote(raft, candidate, term)
            }
            Event::BecameCandidate { term } => {
                self.check_promise(member, now)?;
                self.on_vote(raft, member, term)
            }
            Event::BecamePreCandidate { .. } => self.check_promise(member, now),
            Event::BecameLeader { term, .. } => self.on_leader(raft, term),
            Event::SteppedDown { term, reason: Deposed::NoQuorum } => {
                self.transferred_terms.insert(term);
                Ok(())
            }
            Event::SteppedDown { term, reason: Deposed::HandedOver } => {
                self.transferred_terms.insert(term);
                self.promised_until[member.rank()] = now;
                Ok(())
            }
            // A leadership transfer may have released this follower from its promise not to vote.
            // If the promise still holds, `after_step` records it again.
            Event::LeaderGivenUp { term, .. } if self.transferred_terms.contains(&term) => {
                self.promised_until[member.rank()] = now;
                Ok(())
            }
            Event::Committed { through } if raft.is_leader() => on_leaders_commit(raft, through),
            _ => Ok(()),
        }
    }

    /// Checks the state of `raft` after a step. `other` looks up the other members. `now` is the
    /// common time of all clocks. If it is `None`, the clocks differ and leases are not checked.
    ///
    /// # Errors
    /// The violated rule.
    pub fn after_step<'a>(
        &mut self,
        raft: &Raft,
        now: Option<Micros>,
        other: impl Fn(Member) -> Option<&'a Raft>,
    ) -> Result<(), Broken> {
        let rank = raft.member().rank();
        self.promised_until[rank] = raft.promise_until().max(self.promised_until[rank]);
        if raft.is_stored() {
            self.synced_states[rank] =
                (self.promised_until[rank], raft.term(), raft.promised_round());
        }
        self.check_match_indexes(raft, &other)?;
        now.map_or(Ok(()), |now| self.check_lease(raft, now, other))
    }

    /// Checks that a majority, including the leader, has promised not to vote for as long as the
    /// leader may answer reads under its lease (rules R7 to R9, R31).
    fn check_lease<'a>(
        &self,
        leader: &Raft,
        now: Micros,
        other: impl Fn(Member) -> Option<&'a Raft>,
    ) -> Result<(), Broken> {
        let Some(until) = leader.lease_until().filter(|until| now < *until) else {
            return Ok(());
        };
        let voters = leader.voters();
        let others = voters.iter().filter(|member| *member != leader.member());
        // A member that lost its disk has forgotten its promise not to vote. It still counts as
        // bound by the promise, because it may not vote before it is readmitted.
        let is_bound = |raft: &Raft| raft.must_not_vote(now);
        let others_bound = others.filter_map(other).filter(|raft| is_bound(raft)).count();
        let bound = others_bound + usize::from(is_bound(leader));
        if bound * 2 > voters.len() {
            return Ok(());
        }
        Err(Broken::LeaseWithoutPromises { leader: leader.member(), until, now, bound })
    }

    /// Checks that `member` neither votes nor campaigns while its promise not to do so is in force,
    /// even after a restart (rule R7).
    fn check_promise(&self, member: Member, now: Micros) -> Result<(), Broken> {
        let until = self.promised_until[member.rank()];
        if now < until { Err(Broken::Promise { member, now, until }) } else { Ok(()) }
    }

    /// A member has one vote in each term (§5.2).
    fn on_vote(&mut self, voter: &Raft, candidate: Member, term: Term) -> Result<(), Broken> {
        let member = voter.member();
        let one = *self.votes.entry((term, member, voter.joined_in())).or_insert(candidate);
        if one == candidate {
            return Ok(());
        }
        Err(Broken::VotedTwice { member, term, one, other: candidate })
    }

    /// A majority has voted for a leader (§5.2).
    fn on_leader(&self, leader: &Raft, term: Term) -> Result<(), Broken> {
        let of_term = self.votes.range((term, Member(0), 0)..=(term, Member(u8::MAX), u32::MAX));
        let for_it = of_term.filter(|(_, candidate)| **candidate == leader.member());
        let from: MemberSet = for_it.map(|((_, member, _), _)| *member).collect();
        let voters = leader.voters();
        let votes = MemberSet(from.0 & voters.0).len();
        if votes * 2 > voters.len() {
            return Ok(());
        }
        Err(Broken::TooFewVotes { leader: leader.member(), term, votes })
    }

    /// Each follower must hold the entries and have accepted the round that its leader recorded
    /// (rules R9, R13, R32). A follower in a higher term may have dropped entries since.
    fn check_match_indexes<'a>(
        &self,
        leader: &Raft,
        other: impl Fn(Member) -> Option<&'a Raft>,
    ) -> Result<(), Broken> {
        for (member, matched, round) in leader.follower_progress() {
            // A member that restarted from an outdated copy of its disk may lack entries that it
            // acknowledged. That is no violation, because its peers will detect the copy and make
            // it stop (rule R43).
            let is_stopped_soon = self.with_outdated_disk.contains(member);
            let is_counted = |other: &&Raft| {
                let asks = is_stopped_soon && other.is_disk_unconfirmed();
                other.term() <= leader.term() && other.may_vote() && !asks
            };
            let Some(follower) = other(member).filter(is_counted) else {
                continue;
            };
            let leader_name = leader.member();
            if follower.log().term_at(matched) != leader.log().term_at(matched) {
                return Err(Broken::NotHeld { leader: leader_name, member, matched });
            }
            let now = if follower.term() == leader.term() { follower.promised_round() } else { 0 };
            let before = self.accepted_rounds.get(&(member, leader.term())).copied();
            if round > now.max(before.unwrap_or(0)) {
                return Err(Broken::RoundNotAccepted { leader: leader_name, member, round });
            }
        }
        Ok(())
    }
}

/// Checks that the last entry that a leader commits is of the leader's own term (§5.4.2, figure 8).
fn on_leaders_commit(leader: &Raft, through: Index) -> Result<(), Broken> {
    if leader.log().term_at(through) == Some(leader.term()) {
        return Ok(());
    }
    Err(Broken::OldTermCounted { leader: leader.member(), index: through })
}
