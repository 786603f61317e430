//! Keeps a member's costs, the timelines of its requests, and the evidence about its leaders.

use laconic_raft::tuning::Reads;
use laconic_raft::{Event, Index, MemberSet, Micros};

use super::parts::{Action, Node, Pending, Uncommitted, Work};
use crate::measure::{Agreement, Awaited, Costs, Timeline};
use crate::state::RANKS;

impl Node {
    /// What this member has spent since its start.
    pub const fn costs(&self) -> &Costs {
        &self.measures.costs
    }

    /// The number of this start of the member.
    pub const fn incarnation(&self) -> u32 {
        self.incarnation
    }

    /// This process has not run for `length`. Call this before passing in what arrived meanwhile.
    pub fn on_pause(&mut self, now: Micros, length: Micros) {
        self.timers.on_pause(now, length);
        self.measures.witness.on_pause(now, length);
    }

    /// f: how many others a quorum needs.
    fn others_needed(&self) -> u64 {
        self.raft.configuration().voters.len() as u64 / 2
    }

    pub(super) fn measure_event(&mut self, event: Event) {
        let (now, is_stalled) = (self.now, self.is_stalled(self.now));
        let leader = match event {
            Event::Committed { through } => return self.measure_commit(through),
            Event::LeaderGivenUp { .. } => return self.measures.witness.on_given_up(),
            Event::SteppedDown { reason, .. } => {
                return self.measures.witness.on_stepped_down(now, reason, is_stalled);
            }
            Event::BecameLeader { term, .. } => (self.raft.member(), term),
            Event::LeaderHeard { leader, term } => (leader, term),
            _ => return,
        };
        self.timers.forget_rounds(MemberSet::all(RANKS));
        self.measures.quiet_since = now;
        let oldest = self.requests.pending.values().next().map_or(now, |pending| pending.since);
        let change = self.measures.witness.on_leader(now, leader, now.since(oldest));
        self.actions.extend(change.map(Action::LeaderChanged));
    }

    fn measure_commit(&mut self, through: Index) {
        let commits = &mut self.measures.commits;
        let before = commits.back().map_or(self.state.index, |(index, _)| *index);
        let is_overtaken = self.raft.is_leader() && self.raft.synced_through() < Some(through);
        let awaited = if is_overtaken { Awaited::Disk } else { self.measures.input };
        let requests = through.saturating_sub(before).clamp(1, u32::MAX.into()) as u32;
        commits.push_back((through, Agreement { at: self.now, awaited, requests }));
    }

    /// Forgets the commits that are applied.
    pub(super) fn forget_commits(&mut self) {
        let commits = &mut self.measures.commits;
        commits.drain(..commits.partition_point(|(through, _)| *through <= self.state.index));
    }

    /// This leader has committed a write.
    pub(super) fn measure_write(&mut self, write: &Uncommitted) {
        let members = self.state.members.current().count() as u64;
        let needed = self.others_needed();
        self.measure_quorum(write.since);
        let costs = &mut self.measures.costs;
        costs.commits += 1;
        costs.minimum.bytes_sent += write.bytes * members.saturating_sub(1);
        costs.minimum.bytes_written += write.bytes * members;
        if self.measures.write_rounds.is_new(write.since, self.now) {
            costs.minimum.syncs += needed + 1;
        }
    }

    fn measure_quorum(&mut self, since: Micros) {
        let needed = self.others_needed();
        self.measures.quiet_since = self.now;
        if self.measures.leader_rounds.is_new(since, self.now) && needed > 0 {
            self.measures.costs.minimum.quorum_messages += needed + 1;
        }
    }

    pub(super) fn measure_idle_time(&mut self) {
        let timeout = Micros(self.settings.tuning.election_timeout_max_us);
        let span = self.settings.goals.failover.unwrap_or(timeout);
        if self.raft.is_leader() && self.now >= self.measures.quiet_since + span {
            self.measures.quiet_since += span;
            self.measures.costs.minimum.idle_messages += self.others_needed();
        }
    }

    /// The timeline of a request that ends now. `index` is the entry of an applied write.
    pub(super) fn measure_request(&mut self, pending: &Pending, index: Index) -> Timeline {
        let (now, since, is_leader) = (self.now, pending.since, self.raft.is_leader());
        let is_read = matches!(pending.work, Work::Read(_));
        let commits = &self.measures.commits;
        let commit = commits.get(commits.partition_point(|(through, _)| *through < index));
        let agreed = pending.answered.or(commit.filter(|_| index > 0).map(|(_, commit)| *commit));
        let is_free = is_read && is_leader && self.settings.tuning.reads == Reads::Lease;
        if agreed.is_some() && !is_leader {
            let measures = &mut self.measures;
            let is_new = measures.follower_rounds.is_new(since, now);
            let needs_answer = is_read && measures.read_rounds.is_new(since, now);
            measures.costs.minimum.follower_messages += u64::from(is_new) + u64::from(needs_answer);
        } else if agreed.is_some() && is_read && !is_free {
            self.measure_quorum(since);
        }
        let missing = if is_leader { Awaited::Quorum } else { Awaited::Leader };
        let Agreement { at, mut awaited, requests } =
            agreed.unwrap_or(Agreement { at: now, awaited: missing, requests: 1 });
        let left_at = pending.left_at.unwrap_or(at).min(at);
        // The leader does not say what it waited for, but a slow sync here is the likely cause.
        let (began, ended) =
            self.syncing.writing.map_or(self.measures.last_write, |write| (write.since, now));
        let on_disk = ended.min(at).since(began.max(left_at));
        if awaited == missing && !is_read && on_disk + on_disk > at.since(left_at) {
            awaited = Awaited::Disk;
        }
        let heavy = self.measures.heavy.as_ref();
        let heavy = heavy.filter(|(at, heavy)| *at > since && heavy.index != index);
        Timeline {
            queue: left_at.since(since),
            agreement: at.since(left_at),
            awaited,
            apply: now.since(at),
            is_agreed: agreed.is_some(),
            shared_by: if is_free { 0 } else { requests },
            saw_election: self.measures.witness.found_at() > since
                || self.raft.trusted_leader().is_none(),
            behind: heavy.map(|(_, heavy)| heavy.clone()),
        }
    }
}
