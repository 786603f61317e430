//! The leader's work: proposals, queries, lease expiry, membership, and commit notices.

use std::sync::Arc;

use laconic_raft::{Handled, Index, Input, Member, MemberSet, Micros, Term};
use laconic_records::Fact;
use prost::Message;

use super::parts::{Action, Confirming, Node, Queued, Uncommitted};
use super::requests::names;
use super::timers::LeaseTimers;
use crate::command::Write;
use crate::frame::{Answer, Ask, Body, Query};

/// The most entries that may be appended and not yet applied.
const MAX_UNAPPLIED: Index = 5_000;
/// The most leases that expire in one turn.
const MAX_EXPIRIES: usize = 1_000;

/// The fields of a command that the leader needs before it is applied.
#[derive(Message)]
struct Head {
    #[prost(uint32, tag = "2")]
    incarnation: u32,
    #[prost(uint64, tag = "3")]
    request: u64,
    /// See [`Write::Revoke`].
    #[prost(int64, optional, tag = "9")]
    revokes: Option<i64>,
    /// See [`Write::UpdateMember`].
    #[prost(message, optional, tag = "13")]
    announces: Option<()>,
}

impl Node {
    pub(super) fn enqueue(&mut self, origin: Member, commands: Vec<Arc<[u8]>>) {
        let (since, until) = (self.now, self.now + self.settings.request_timeout);
        let leading = &mut self.leading;
        for command in commands {
            let Head { incarnation, request, revokes, announces } =
                Head::decode(&*command).unwrap_or_default();
            // Members that start together announce themselves together. They are not clients.
            if announces.is_none() {
                let newest = leading.uncommitted.back().map_or(0, |write| write.index);
                let overlaps = !leading.queue.is_empty() || newest > self.raft.commit();
                self.measures.costs.overlaps += u64::from(overlaps);
                leading.batching.on_write(since, overlaps, self.settings.goals.batch_wait);
            }
            let queued = Queued { origin, incarnation, request, revokes, since, until, command };
            leading.queue.push_back(queued);
        }
    }

    pub(super) fn on_ask(&mut self, from: Member, term: Term, ask: Ask) {
        if self.raft.is_confirmed_by(from, term) {
            self.leading.confirmed.push((self.raft.commit(), Confirming::Ask(from, ask)));
        } else {
            self.confirm(Confirming::Ask(from, ask));
        }
    }

    fn confirm(&mut self, work: Confirming) {
        self.leading.last_ticket += 1;
        self.leading.confirming.insert(self.leading.last_ticket, work);
        self.step(Input::Read { ticket: self.leading.last_ticket });
    }

    pub(super) fn lead(&mut self) {
        if !self.raft.is_leader() {
            return;
        }
        if self.leading.timers.is_none() && self.applied_term() == self.raft.term() {
            // Clients could not renew without a leader, and need time to find this one (rule R50).
            let start = self.now + Micros(self.settings.tuning.election_timeout_min_us / 2);
            let timers = self.leading.timers.insert(LeaseTimers::default());
            self.state.leases.values().for_each(|lease| timers.restart(*lease, start));
        }
        if self.now >= self.expiry_at() {
            self.leading.is_expiring = true;
            self.confirm(Confirming::Expiry(self.now));
        }
        for (index, work) in std::mem::take(&mut self.leading.confirmed) {
            if self.serve(index, work).is_none() {
                self.leading.confirmed.push((index, work));
            }
        }
        self.propose();
        self.send_snapshots();
        self.reconcile_members();
        self.continue_transfer();
    }

    /// Transfers leadership to one of `candidates`, if this member leads. Writes wait until the
    /// successor has the whole log, but at most for an election timeout.
    pub fn hand_over(&mut self, now: Micros, candidates: MemberSet) {
        self.now = now;
        let until = now + self.settings.tuning.election_timeout_min();
        self.leading.transfer = self.raft.is_leader().then_some((candidates, until));
    }

    fn continue_transfer(&mut self) {
        let (Some((candidates, until)), now) = (self.leading.transfer, self.now) else { return };
        match self.drive(|raft, out| raft.prepare_successor(now, candidates, out)) {
            Some(true) => self.drive(|raft, out| raft.hand_over_to(now, candidates, out)),
            Some(false) if now < until => {}
            _ => {
                self.leading.transfer = None;
                self.propose();
            }
        }
    }

    /// Does confirmed work. `None`: it must wait until more is applied.
    fn serve(&mut self, index: Index, work: Confirming) -> Option<()> {
        match work {
            Confirming::Ask(from, ask) => {
                let value = ask.query.map_or(Some(0), |query| self.query(index, query))?;
                let answer = Answer { ask, index: index.max(self.state.index), value };
                if from == self.raft.member() {
                    self.on_answer(answer);
                } else {
                    self.send(from, Body::Answer(answer));
                    self.leading.notice_at[from.rank()] = self.now;
                }
            }
            Confirming::Expiry(time) => {
                let timers = self.leading.timers.as_mut()?;
                let expired = std::iter::from_fn(|| timers.pop_expired(time)).take(MAX_EXPIRIES);
                // These are never forwarded: a later leader may have renewed the lease (rule R50).
                for lease in expired.collect::<Vec<_>>() {
                    let command = self.command(0, Write::Expire(lease), None);
                    let (origin, incarnation, until) =
                        (self.raft.member(), self.incarnation, Micros::NEVER);
                    self.leading.queue.push_back(Queued {
                        origin,
                        incarnation,
                        request: 0,
                        revokes: None,
                        since: self.now,
                        until,
                        command,
                    });
                }
                self.leading.is_expiring = false;
            }
        }
        Some(())
    }

    /// `None`: the state is not recent enough, or the lease's expiry is being committed.
    fn query(&mut self, index: Index, query: Query) -> Option<i64> {
        let timers = self.leading.timers.as_mut()?;
        // Only a revocation can end a running lease, so a renewal need not wait behind other
        // entries. Those may take longer to apply than the lease has left (rule R50).
        let is_running = |id| timers.get(id).is_some() && !self.leading.revoked.contains_key(&id);
        if self.state.index < index && !matches!(query, Query::Renew(id) if is_running(id)) {
            return None;
        }
        match query {
            Query::Renew(id) => timers.get(id).map_or(Some(0), |(lease, deadline)| {
                deadline?;
                timers.restart(lease, self.now);
                Some(lease.ttl)
            }),
            Query::Remaining(id) => timers.get(id).map_or(Some(-1), |(_, deadline)| {
                Some((deadline?.since(self.now).0 / 1_000_000) as i64)
            }),
            Query::CaughtUp(id) => {
                let found = self.state.members.find(id);
                Some(found.is_ok_and(|(rank, _)| self.raft.is_caught_up(rank)).into())
            }
        }
    }

    /// Whether the entries that are not yet synced and applied leave room for another.
    fn has_room(&self) -> bool {
        let (log, applied) = (self.raft.log(), self.state.index);
        let done = self.raft.synced_through().map_or(applied, |synced| synced.min(applied));
        log.last_index() < applied + MAX_UNAPPLIED
            && log.encoded_bytes(done + 1, log.last_index()) < self.settings.backlog_bytes
    }

    fn propose(&mut self) {
        if self.waits_for_company() {
            return;
        }
        while !self.leading.queue.is_empty()
            && self.leading.transfer.is_none()
            && self.raft.accepts_proposals(self.now)
            && self.has_room()
            && let Some(Queued { origin, incarnation, request, revokes, since, command, .. }) =
                self.leading.queue.pop_front()
        {
            let bytes = command.len() as u64;
            if let Some(Handled::Put(index)) = self.step(Input::Propose { ticket: 0, command }) {
                let (client, name) = names(origin.0.into(), incarnation, request);
                self.record(Fact::Taken { client, request: name, index, term: self.raft.term() });
                self.leading.uncommitted.push_back(Uncommitted { index, origin, since, bytes });
                if (origin, incarnation) == (self.raft.member(), self.incarnation)
                    && let Some(pending) = self.requests.pending.get_mut(&request)
                {
                    pending.left_at = Some(self.now);
                }
                self.leading.revoked.extend(revokes.map(|id| (id, index)));
            }
        }
        if !self.leading.queue.is_empty() {
            self.leading.queue.retain(|queued| self.now < queued.until);
            self.step(Input::LeaderWanted);
        }
    }

    /// Sends new commits to the followers. One whose client waits gets them at once. The others get
    /// at most one notice an interval, so in a burst the next append usually replaces it.
    pub(super) fn send_notices(&mut self) {
        let now = self.now;
        while self
            .leading
            .uncommitted
            .front()
            .is_some_and(|write| write.index <= self.raft.commit())
            && let Some(write) = self.leading.uncommitted.pop_front()
        {
            self.leading.notice_at[write.origin.rank()] = now;
            self.measure_write(&write);
        }
        for member in self.raft.lacks_commit().iter() {
            if now >= self.leading.notice_at[member.rank()] {
                self.leading.notice_at[member.rank()] = now + self.settings.notice_interval;
                self.drive(|raft, out| raft.send_commit(now, member, out));
                self.time_spare_follower(member);
            }
        }
    }

    fn send_snapshots(&mut self) {
        if self.now < self.snapshot_pause {
            return;
        }
        for member in self.raft.needs_snapshot().without(self.receiving).iter() {
            self.receiving.insert(member);
            let frame = self.encode(member, Body::Snapshot);
            self.actions.push(Action::SendSnapshot(member, frame, Box::new(self.snapshot())));
        }
    }

    /// The transfer of the snapshot at `index` to `member` has ended, with or without success.
    pub fn on_snapshot_sent(&mut self, now: Micros, member: Member, index: Index) {
        self.now = now;
        self.receiving.remove(member);
        self.snapshot_pause = now + self.settings.tuning.election_timeout_min();
        self.drive(|raft, out| raft.resume_after(now, member, index, out));
    }

    /// Takes one step from the core's configuration towards the members in the state.
    fn reconcile_members(&mut self) {
        if self.leading.timers.is_none() {
            // The state may lack changes that earlier leaders have carried out.
            return;
        }
        let (now, me) = (self.now, self.raft.member());
        let (members, configured) = (self.state.members.clone(), self.raft.configuration());
        let removed = members.ranked().filter(|(rank, slot)| {
            configured.has(*rank) && (slot.removed_at > 0 || configured.since(*rank) < slot.since)
        });
        // The leader removes itself last, by handing over to a voter that stays.
        if let Some((rank, _)) = removed.min_by_key(|(rank, _)| *rank == me) {
            self.drive(|raft, out| raft.take_out(now, rank, out));
        }
        let joining = members.current().filter(|(rank, _)| !configured.voters.contains(*rank));
        let next = joining
            .min_by_key(|(rank, member)| (configured.learner != Some(*rank), member.is_learner));
        if let Some((rank, member)) = next {
            let since = members.slots[rank.rank()].since;
            self.drive(|raft, out| raft.admit(now, rank, since, !member.is_learner, out));
        }
    }

    /// When a lease expires. Only the leader knows.
    pub fn lease_deadline(&self, id: i64) -> Option<Micros> {
        self.leading.timers.as_ref()?.get(id)?.1
    }

    fn expiry_at(&self) -> Micros {
        let timers = self.leading.timers.as_ref().filter(|_| !self.leading.is_expiring);
        timers.map_or(Micros::NEVER, LeaseTimers::next_deadline)
    }

    pub(super) fn leader_deadline(&self) -> Micros {
        let notices =
            self.raft.lacks_commit().iter().map(|member| self.leading.notice_at[member.rank()]);
        let waiting = self.raft.needs_snapshot().without(self.receiving);
        let snapshots = waiting.iter().map(|_| self.snapshot_pause);
        let transfer = self.leading.transfer.map(|(_, until)| until);
        let batch = self.leading.batching.due_at();
        notices.chain(snapshots).chain(transfer).chain(batch).fold(self.expiry_at(), Micros::min)
    }
}
