//! The writes at a leader, from their arrival to their commit. They wait in a queue until the log
//! has room, and until their batch leaves (rule R59).

use std::collections::VecDeque;
use std::sync::Arc;

use laconic_raft::{Index, Member, Micros, Tuning};
use prost::Message;

use crate::command::{CommandSummary, Origin, RequestId};
use crate::measure::LeaderWrite;

/// A command that is not in the log yet.
#[derive(Debug)]
pub struct Proposal {
    pub command: Arc<[u8]>,
    /// Where the command's client waits, and the request's number there.
    pub origin: Origin,
    pub request: RequestId,
    /// The lease that the command revokes, if any.
    pub revoked_lease: Option<i64>,
    /// Whether the command publishes a member's name and URLs. Members that start together all do
    /// that at once, which says nothing about the load.
    pub is_member_publish: bool,
    /// Whether the command changes nothing but keys.
    pub changes_only_keys: bool,
    /// The last entry that the proposing member had applied.
    pub seen_index: Index,
    /// When the command arrived at the leader.
    pub arrived_at: Micros,
    /// When the command is dropped, because its client has timed out.
    pub expires_at: Micros,
}

impl Proposal {
    /// A command that has arrived from the member `from`, and may wait `until` then.
    pub fn new(now: Micros, from: Member, command: Arc<[u8]>, until: Micros) -> Proposal {
        // A command that cannot be decoded is still proposed. Applying it raises the alarm.
        let summary = CommandSummary::decode(&*command).unwrap_or_default();
        Proposal {
            command,
            origin: Origin { member: from, incarnation: summary.incarnation },
            request: summary.request,
            revoked_lease: summary.revoked_lease,
            is_member_publish: summary.updates_member.is_some(),
            changes_only_keys: summary.changes_keys.is_some(),
            seen_index: summary.seen_index,
            arrived_at: now,
            expires_at: until,
        }
    }
}

/// The writes that a leader has not committed yet.
#[derive(Debug, Default)]
pub struct Proposals {
    queue: VecDeque<Proposal>,
    /// The writes in the log, by index.
    uncommitted: VecDeque<(Index, LeaderWrite)>,
    /// Whether the last recorded decision lets writes wait for a batch.
    was_batching: bool,
}

impl Proposals {
    pub fn is_idle(&self) -> bool {
        self.queue.is_empty() && self.uncommitted.is_empty()
    }

    pub fn has_queued(&self) -> bool {
        !self.queue.is_empty()
    }

    /// Whether any write is queued, or is in the log and has not ended for its client.
    pub fn has_write_in_flight(&self, has_ended: impl Fn(Index, &LeaderWrite) -> bool) -> bool {
        let mut newest_first = self.uncommitted.iter().rev();
        self.has_queued() || newest_first.any(|(index, write)| !has_ended(*index, write))
    }

    pub fn push(&mut self, proposal: Proposal) {
        self.queue.push_back(proposal);
    }

    pub fn pop(&mut self) -> Option<Proposal> {
        self.queue.pop_front()
    }

    /// Drops the queued writes whose clients have timed out.
    pub fn drop_expired(&mut self, now: Micros) {
        self.queue.retain(|proposal| now < proposal.expires_at);
    }

    /// Takes the writes of `origin` out of the queue whose clients have left. Returns their IDs.
    pub fn withdraw(
        &mut self,
        origin: Origin,
        has_left: impl Fn(RequestId) -> bool,
    ) -> Vec<RequestId> {
        let is_abandoned = |queued: &Proposal| queued.origin == origin && has_left(queued.request);
        // Test and remove in a single pass. A client can leave at any moment, so two passes could
        // disagree.
        let mut withdrawn = Vec::new();
        self.queue.retain(|queued| {
            if is_abandoned(queued) {
                withdrawn.push(queued.request);
                return false;
            }
            true
        });
        withdrawn
    }

    /// A write is in the log at `index` now.
    pub fn on_appended(&mut self, index: Index, write: LeaderWrite) {
        let is_last = self.uncommitted.back().is_none_or(|(last, _)| *last < index);
        assert!(is_last, "a leader overwrites its own entry at {index}");
        self.uncommitted.push_back((index, write));
    }

    /// The uncommitted write at `index`; `None` for any other entry.
    pub fn write_at(&self, index: Index) -> Option<LeaderWrite> {
        let place = self.uncommitted.binary_search_by_key(&index, |(index, _)| *index).ok()?;
        Some(self.uncommitted[place].1)
    }

    /// Takes the next write that is committed, now that the commit index is `commit`.
    pub fn pop_committed(&mut self, commit: Index) -> Option<(Index, LeaderWrite)> {
        let (index, _) = *self.uncommitted.front()?;
        if index <= commit { self.uncommitted.pop_front() } else { None }
    }

    /// Whether a further write would not fit into the batch of the queued ones.
    pub fn fills_a_batch(&self, tuning: &Tuning) -> bool {
        let bytes: usize = self.queue.iter().map(|proposal| proposal.command.len()).sum();
        self.queue.len() as u64 >= tuning.batch_most_entries
            || bytes as u64 >= tuning.batch_most_bytes
    }

    /// Records whether writes wait for others. Returns whether that has changed.
    pub const fn set_batching(&mut self, is_on: bool) -> bool {
        std::mem::replace(&mut self.was_batching, is_on) != is_on
    }
}
