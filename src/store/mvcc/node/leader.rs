//! A leader's duties besides writes: it answers reads, expires leases, and carries out changes of
//! membership.

use laconic_raft::{Index, Input, Member, Micros, Term};

use super::Node;
use super::parts::{ConfirmedWork, LeaderWork, LeaseTimer, PendingReadIndex, Proposal};
use crate::command::{NO_REQUEST, Write};
use crate::frame::{Body, Query, ReadIndexRequest, ReadIndexResponse, ReadResult};

/// The most leases that expire in one turn.
const MAX_LEASE_EXPIRIES_PER_TURN: usize = 1_000;

impl Node {
    /// Performs the leader's duties that are due. Does nothing on other members.
    pub(super) fn run_leader_duties(&mut self) {
        if !self.raft.is_leader() {
            return;
        }
        self.choose_spares();
        self.decide_on_early_commits();
        self.run_lease_timers();
        self.serve_confirmed_work();
        self.propose();
        self.send_snapshots();
        self.reconcile_members();
        self.search_for_better_leader();
        self.continue_handover();
    }

    /// When a leader has its next duty.
    pub(super) fn leader_deadline(&self) -> Micros {
        let leadership = &self.leadership;
        let followers = self.raft.lacks_commit();
        let notices = followers.iter().map(|follower| self.notice_due_at(follower));
        let deadlines = [
            leadership.leases.deadline(),
            if leadership.leases.is_starting() { self.now } else { Micros::NEVER },
            leadership.batch_due_at().unwrap_or(Micros::NEVER),
            leadership.handover.map_or(Micros::NEVER, |handover| handover.deadline),
            self.transfer_deadline(),
        ];
        notices.chain(deadlines).fold(Micros::NEVER, Micros::min)
    }

    /// The member `from` has asked this leader in `term`.
    pub(super) fn on_read_index_request(
        &mut self,
        from: Member,
        term: Term,
        ask: ReadIndexRequest,
    ) {
        self.leadership.load_shares.on_request(self.now, from, 0);
        let work = LeaderWork::AnswerReadIndex(PendingReadIndex {
            from,
            request: ask,
            early_commit_index: self.highest_early_commit_index(),
        });
        if self.raft.is_confirmed_by(from, term) {
            let commit = self.raft.commit();
            self.leadership.confirmations.add_confirmed(ConfirmedWork { work, commit });
        } else {
            self.confirm_leadership_for(work);
        }
    }

    /// Asks the core to confirm this member's leadership with a quorum, and queues `work` until
    /// then.
    fn confirm_leadership_for(&mut self, work: LeaderWork) {
        let ticket = self.leadership.confirmations.add(work);
        self.step(Input::Read { ticket });
    }

    fn serve_confirmed_work(&mut self) {
        for confirmed in self.leadership.confirmations.take_confirmed() {
            match confirmed.work {
                LeaderWork::ExpireLeases(time) => self.propose_expiries(time),
                LeaderWork::AnswerReadIndex(question) => {
                    match self.result_for(question.request, confirmed.commit) {
                        Some(result) => self.answer(question, confirmed.commit, result),
                        // Try again when the next apply job has ended.
                        None => self.leadership.confirmations.add_confirmed(confirmed),
                    }
                }
            }
        }
    }

    fn answer(&mut self, question: PendingReadIndex, commit: Index, result: ReadResult) {
        let PendingReadIndex { from: to, request: ask, early_commit_index: announced } = question;
        // The result of a query comes from the leader's state, so the requester must first apply at
        // least as much.
        let answer = ReadIndexResponse::new(ask, commit.max(self.state.index), result)
            .with_early_commit_index(announced);

        if to == self.origin.member {
            self.on_read_index_response(self.raft.term(), answer);
        } else {
            self.send(to, Body::ReadIndexResponse(answer));
            self.leadership.commit_notices.expedite(to, answer.needed_index());
            self.leadership.early_commits.on_awaited(to, announced.min(answer.needed_index()));
        }
    }

    /// Carries out `ask`, which was confirmed at the index `commit`. Returns `None`, and does
    /// nothing, if more entries must be applied first.
    fn result_for(&mut self, ask: ReadIndexRequest, commit: Index) -> Option<ReadResult> {
        let Some(query) = ask.query else { return Some(ReadResult::Confirmed) };
        if !self.can_answer(query, commit) {
            return None;
        }
        let leases = &mut self.leadership.leases;
        match query {
            Query::Renew(id) => match leases.get(id) {
                None => Some(ReadResult::LeaseNotFound),
                Some((lease, LeaseTimer::Running(_))) => {
                    leases.renew(lease, self.now);
                    Some(ReadResult::Renewed { ttl: lease.ttl })
                }
                // The client may hear that its lease is gone only when its keys are gone too.
                Some((_, LeaseTimer::Expired)) => None,
            },
            Query::TimeToLive(id) => match leases.get(id) {
                None => Some(ReadResult::LeaseNotFound),
                Some((_, LeaseTimer::Running(deadline))) => {
                    let seconds = deadline.since(self.now).0 / Micros::from_seconds(1).0;
                    Some(ReadResult::TimeToLive { seconds: seconds as i64 })
                }
                Some((_, LeaseTimer::Expired)) => None,
            },
            Query::IsCaughtUp(id) => {
                let member = self.state.members.find(id);
                let has_caught_up = member.is_ok_and(|(rank, _)| self.raft.is_caught_up(rank));
                Some(if has_caught_up { ReadResult::CaughtUp } else { ReadResult::Behind })
            }
        }
    }

    /// Whether the state is recent enough for a query that was confirmed at the index `commit`.
    fn can_answer(&self, query: Query, commit: Index) -> bool {
        let leases = &self.leadership.leases;
        // Only a revocation can end a running lease, so a renewal need not wait behind other
        // entries. Those may take longer to apply than the lease has left (rule R50).
        let renews_running_lease = match query {
            Query::Renew(id) => leases.get(id).is_some() && !leases.has_unapplied_revocation(id),
            Query::TimeToLive(_) | Query::IsCaughtUp(_) => false,
        };
        leases.is_started() && (self.state.index >= commit || renews_running_lease)
    }

    fn run_lease_timers(&mut self) {
        let has_applied_own_term = self.applied_term() == self.raft.term();
        let leases = &mut self.leadership.leases;
        if !leases.is_started() && has_applied_own_term {
            // Clients could not renew without a leader, and need time to find this one (rule R50).
            leases.start_next_timers(
                &self.state.leases,
                self.now + self.settings.leader_check_delay(),
            );
        }
        if self.now >= leases.deadline() {
            leases.begin_expiry();
            self.confirm_leadership_for(LeaderWork::ExpireLeases(self.now));
        }
    }

    /// Queues the expiry of the leases that had run out at `time`.
    fn propose_expiries(&mut self, time: Micros) {
        for lease in self.leadership.leases.end_expiry(time, MAX_LEASE_EXPIRIES_PER_TURN) {
            let has_keys = self.state.keys.keys_of_lease(lease.id, &[]).next().is_some();
            self.stats.on_expiry(self.leadership.leases.was_renewed(lease.id), has_keys);
            // An expiry is not a client's request, so it is never repeated at a later leader, which
            // may have renewed the lease (rule R50). It never times out either.
            let command = self.encode_command(NO_REQUEST, Write::Expire(lease), None);
            let proposal = Proposal::new(self.now, self.origin.member, command, Micros::NEVER);
            self.leadership.proposals.push(proposal);
        }
    }

    /// When a lease expires. Only the leader knows.
    pub fn lease_deadline(&self, id: i64) -> Option<Micros> {
        match self.leadership.leases.get(id)? {
            (_, LeaseTimer::Running(deadline)) => Some(deadline),
            (_, LeaseTimer::Expired) => None,
        }
    }

    /// Takes one step from the core's configuration towards the members in the state. The core
    /// ignores a step while another is uncommitted, so each turn simply asks again.
    fn reconcile_members(&mut self) {
        // The lease timers start when this term's first entry is applied. Before that, the state
        // may lack membership changes that earlier leaders have carried out.
        if !self.leadership.leases.is_started() {
            return;
        }
        let now = self.now;
        let members = self.state.members.clone();
        let configured = self.raft.configuration();

        let leaving = members.slots_by_rank().filter(|(rank, slot)| {
            let has_new_member = configured.since(*rank) < slot.first_incarnation;
            configured.has(*rank) && (slot.is_removed() || has_new_member)
        });
        // The leader removes itself last, by handing over to a voter that stays.
        if let Some((rank, _)) = leaving.min_by_key(|(rank, _)| *rank == self.origin.member) {
            self.call_core(|raft, out| raft.take_out(now, rank, out));
        }

        // The core allows one learner at a time. Prefer its present learner, and then a member that
        // is to become a voter.
        let joining = members.current().filter(|(rank, _)| !configured.voters.contains(*rank));
        let next = joining.min_by_key(|(rank, member)| {
            let must_wait = configured.learner != Some(*rank);
            (must_wait, member.is_learner)
        });
        if let Some((rank, member)) = next {
            let since = members.slots[rank.rank()].first_incarnation;
            let becomes_voter = !member.is_learner;
            self.call_core(|raft, out| raft.admit(now, rank, since, becomes_voter, out));
        }
    }
}
