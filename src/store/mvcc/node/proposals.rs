//! A leader's work on writes: it queues them, and appends them to its log.

use std::sync::Arc;

use laconic_raft::{Handled, Index, Input, Member};
use laconic_records::Fact;

use super::Node;
use super::names::{client_address, request_number};
use super::parts::{Leadership, Proposal};
use crate::control::BudgetController;
use crate::measure::LeaderWrite;

/// The most entries that may be appended and not yet applied.
const MAX_UNAPPLIED: Index = 5_000;

impl Node {
    /// Queues the writes of the clients of `from`, which may be this member.
    pub(super) fn enqueue(&mut self, from: Member, commands: Vec<Arc<[u8]>>) {
        assert!(self.raft.is_leader(), "a follower queues writes");
        let until = self.now + self.settings.request_timeout;

        for command in commands {
            self.leadership.load_shares.on_request(self.now, from, command.len());
            let proposal = Proposal::new(self.now, from, command, until);
            if !proposal.is_member_publish {
                let overlaps = self.overlaps(&proposal);
                if overlaps {
                    self.stats.on_overlap();
                }
                if let Some(budget_controller) = &mut self.leadership.budget_controller {
                    budget_controller.spending.on_write(self.now, proposal.command.len(), overlaps);
                    budget_controller.pacer.on_write(self.now, overlaps);
                }
            }

            self.leadership.commit_notices.on_write(self.now);
            self.leadership.proposals.push(proposal);
        }
    }

    /// Whether the write of another client is in flight while `proposal` arrives (rule R59).
    ///
    /// A follower may answer a write before this leader has committed it (rule R93). Its client can
    /// then send the next write to any member, as etcd's client does.
    fn overlaps(&self, proposal: &Proposal) -> bool {
        let from = proposal.origin.member;
        let known_as_ended = self.raft.commit().max(proposal.seen_index);
        // A round trip includes a sync, and varies. So a way can take less than half of it.
        let way_us = |member| {
            let round_trip =
                self.timers.round_trip(member).filter(|_| member != self.origin.member);
            round_trip.map_or(0, |trip| trip.0 * 3 / 8)
        };

        self.leadership.proposals.has_write_in_flight(|index, write| {
            let is_at_other_follower = write.origin != from && write.origin != self.origin.member;
            let may_be_answered =
                is_at_other_follower && index <= self.highest_early_commit_index();
            let age = self.now.since(write.arrived_at);
            index <= known_as_ended
                || (may_be_answered && age.0 >= way_us(write.origin) + way_us(from))
        })
    }

    /// Appends the queued writes to the log, as far as that is possible now.
    pub(super) fn propose(&mut self) {
        let Leadership { proposals, budget_controller, .. } = &mut self.leadership;
        if let Some(BudgetController { pacer, .. }) = budget_controller.as_deref_mut() {
            if !pacer.release(self.now, || proposals.fills_a_batch(&self.settings.tuning)) {
                return;
            }

            // Report the start and the end of batching only without a budget. With one, the budget
            // controller reports its own decisions.
            let is_on = pacer.has_wait_credit();
            if self.settings.goals.budget.is_empty() && proposals.set_batching(is_on) {
                self.on_batching_changed(is_on);
            }
        }

        while self.leadership.proposals.has_queued() && self.can_append() {
            let proposal = self.leadership.proposals.pop().expect("a write is queued");
            self.append(proposal);
        }

        if self.leadership.proposals.has_queued() {
            self.leadership.proposals.drop_expired(self.now);
            // Tell the core that a client is waiting. If the core has lost contact with its quorum,
            // that makes it probe the followers.
            self.step(Input::LeaderWanted);
        }
    }

    fn can_append(&self) -> bool {
        // A successor needs the whole log, so that must stop growing.
        let is_handing_over = self.leadership.handover.is_some();
        !is_handing_over && self.raft.accepts_proposals(self.now) && self.has_backlog_space()
    }

    /// Whether the entries that are not yet synced and applied leave room for another (rule R54).
    fn has_backlog_space(&self) -> bool {
        let log = self.raft.log();
        let applied = self.state.index;
        let done = self.raft.synced_through().map_or(applied, |synced| synced.min(applied));

        let has_few_entries = log.last_index() < applied + MAX_UNAPPLIED;
        let has_few_bytes =
            log.encoded_bytes(done + 1, log.last_index()) < self.settings.backlog_bytes;
        has_few_entries && has_few_bytes
    }

    fn append(&mut self, proposal: Proposal) {
        let Proposal {
            command,
            origin,
            request,
            revoked_lease,
            arrived_at: since,
            changes_only_keys,
            ..
        } = proposal;
        let write = LeaderWrite { origin: origin.member, arrived_at: since, changes_only_keys };

        self.leadership.leader_search.on_appended(command.len());

        // The entry names its request, so the core's ticket is not needed.
        let handled = self.step(Input::Propose { ticket: 0, command });
        let Some(Handled::Put(index)) = handled else { return };

        self.record(Fact::Taken {
            client: client_address(origin.member),
            request: request_number(origin, request),
            index,
            term: self.raft.term(),
        });

        self.leadership.proposals.on_appended(index, write);
        if origin == self.origin {
            self.requests.on_proposed(self.now, request);
        }
        if let Some(lease) = revoked_lease {
            self.leadership.leases.on_revocation_proposed(lease, index);
        }
    }
}
