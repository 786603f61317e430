//! Takes, sends and installs snapshots, and drops old entries from memory (rules R45 and R46).
//!
//! Taking a snapshot only clones the state, which takes constant time. A member takes one for
//! three reasons:
//!
//! - **To save it** on its own disk. `parts/snapshotter.rs` decides when, and has the stages.
//! - **To send it** to a follower that needs entries which this leader has dropped. It is taken
//!   when the transfer begins, and is not the one on disk. Any member also sends one to a member
//!   that asks for it, because of damage.
//! - **For a backup.** The caller takes it with [`Node::snapshot`].
//!
//! A follower *installs* a snapshot that it receives: it replaces its state and its log, and saves
//! the snapshot as a part of the log's next write.
//!
//! The log in memory is independent of the log on disk. Entries leave memory after they are applied
//! and synced, and leave the disk only after a saved snapshot covers them.

use laconic_raft::{Index, Member, MemberSet, Micros, Term};

use super::Node;
use super::action::Action;
use super::parts::Transfer;
use crate::disk::SaveResult;
use crate::error::Error;
use crate::frame::Body;
use crate::repair::DamageEvent;
use crate::rescue;
use crate::snapshot::Snapshot;
use crate::state::State;
use crate::values::RemovalResult;

/// The most bytes of log that stay in memory for a lagging follower, unless the state is very small
/// or very large.
const CATCH_UP_BYTES: u64 = 128 << 20;

impl Node {
    /// A snapshot of the applied state. While it exists, no file that it may read is deleted.
    pub fn snapshot(&self) -> Snapshot {
        Snapshot { base: self.raft.snapshot_base(self.state.index), state: self.state.clone() }
    }

    /// Frees the disk space of all that is compacted by now. This is etcd's defragmentation.
    pub fn defragment(&mut self) {
        self.snapshotter.request_defragmentation(&self.state.keys);
    }

    /// The result of the last [`Node::defragment`]. `None` while it is still running.
    pub fn defragmentation_result(&self) -> Option<Result<(), Error>> {
        self.snapshotter.defragmentation_result()
    }

    pub(super) fn take_snapshot_if_due(&mut self) {
        // Saving a snapshot would delete the old files, which may have the last copy of a lost
        // entry. In a directory that is being deleted, it would leave new files behind.
        if self.raft.loss().is_some() || self.writer.has_lost_directory() {
            return;
        }
        self.snapshotter.check_directory(&self.state);
        // A running apply job may still be recording the disk locations of values.
        if self.applier.is_busy() {
            return;
        }
        if let Some(purpose) =
            self.snapshotter.snapshot_reason(self.now, &self.state, &self.settings)
        {
            self.snapshotter.on_taken(self.snapshot(), purpose);
        }
    }

    pub(super) fn save_snapshot_if_synced(&mut self) {
        if let Some(job) = self.snapshotter.begin_save(self.raft.synced_through()) {
            self.outbox.push(Action::Save(job));
        }
    }

    /// The last [`Action::Save`] has ended, and this `removal` has followed it.
    pub fn on_saved(&mut self, now: Micros, result: SaveResult, removal: RemovalResult) {
        self.now = now;
        self.snapshotter.end_save(now, &self.state, result, removal);
    }

    /// The followers that need a snapshot, and to which none is on its way.
    fn followers_without_snapshot(&self) -> MemberSet {
        self.raft.needs_snapshot().without(self.transfers.receivers())
    }

    pub(super) fn send_snapshots(&mut self) {
        if self.now < self.transfers.paused_until() {
            return;
        }
        for member in self.followers_without_snapshot().iter() {
            self.send_snapshot(member, Transfer::CatchUp);
        }
    }

    /// Sends `member` this state, if it has applied the log up to `index`.
    pub(super) fn send_state(&mut self, member: Member, index: Index) {
        let is_wanted = self.state.index >= index.max(1);
        if is_wanted && !self.transfers.receivers().contains(member) {
            self.send_snapshot(member, Transfer::Repair);
        }
    }

    fn send_snapshot(&mut self, member: Member, transfer: Transfer) {
        self.transfers.begin(member, transfer);
        let body = match transfer {
            Transfer::CatchUp => Body::Snapshot,
            Transfer::Repair => Body::StateResponse,
        };
        let frame = self.encode_frame(member, body);
        self.outbox.push(Action::SendSnapshot(member, frame, Box::new(self.snapshot())));
    }

    /// When the next transfer can begin, if a follower waits for one.
    pub(super) fn transfer_deadline(&self) -> Micros {
        if self.followers_without_snapshot().is_empty() {
            Micros::NEVER
        } else {
            self.transfers.paused_until()
        }
    }

    /// The transfer of the snapshot at `index` to `member` has ended, with or without success.
    pub fn on_snapshot_sent(&mut self, now: Micros, member: Member, index: Index) {
        self.now = now;
        let pause_until = now + self.settings.tuning.election_timeout_min();
        if self.transfers.end(member, pause_until) == Transfer::CatchUp {
            // Resume replication even if the transfer failed. The follower's reply to the next
            // append shows whether it has the snapshot.
            self.call_core(|raft, out| raft.resume_after_snapshot(now, member, index, out));
        }
    }

    /// Another member's state has `arrived`, and its values are in new files. This member may yet
    /// decline it.
    pub(super) fn on_state_arrived(&mut self, arrived: &State) {
        self.snapshotter.on_files_added();
        let damage = arrived.keys.damage().expect("a received state has files");
        let lacks_values = damage.summary().has_background_repairs;
        if lacks_values {
            let log = self.raft.log();
            let unapplied = log.range(self.state.index + 1, log.last_index());
            let fragments = self.raft.loss().into_iter().flat_map(|loss| &loss.fragments);
            let behind_gap = fragments.flat_map(|fragment| &fragment.entries);
            rescue::from_entries(damage, unapplied.iter().chain(behind_gap));
        }
    }

    /// Handles a snapshot from the leader of `term`.
    pub(super) fn install(&mut self, term: Term, snapshot: Snapshot) {
        let now = self.now;
        // The core declines a snapshot that is outdated, or whose entries it has (rule R46).
        let replaces_log = self.call_core(|raft, out| raft.install(now, term, &snapshot.base, out));
        if replaces_log {
            self.replace_state(snapshot.state.clone());
            self.writer.store_next(snapshot);
        }
    }

    /// Handles the state that `from` has sent in `term`, because of damage here.
    pub(super) fn install_repair_state(&mut self, from: Member, term: Term, snapshot: Snapshot) {
        // Do not report a repair if the log only lacks entries that this member may have committed
        // ahead of the leader. That is not disk damage (rule R93).
        let is_repair = self.raft.loss().is_none() || self.log_repair.is_reported();

        let mut state = snapshot.state.clone();
        let is_from_leader = term == self.raft.term() && self.raft.leader() == Some(from);
        if is_from_leader || self.raft.loss().is_some() {
            // Installing commits the log up to the snapshot's index, or replaces the log. The
            // snapshot holds only committed entries, so the sender's term does not matter.
            self.install(term.max(self.raft.term()), snapshot);
        }
        let is_within_log = (self.state.index + 1..=self.raft.commit()).contains(&state.index);
        if !is_within_log {
            return;
        }
        let earlier = self.state.keys.values().storage().expect("a member's state has files");
        let storage = state.keys.values_mut().storage_mut().expect("a received state has files");
        storage.continue_log_of(earlier);
        let leases = self.state.leases.iter().chain(state.leases.iter());
        let lease_ids = Vec::from_iter(leases.map(|lease| lease.id));
        self.replace_state(state);
        // The old state and the log stay valid on disk until the new snapshot is saved.
        self.snapshotter.request_soon(&self.state.keys);
        self.leadership.leases.on_applied(self.now, &self.state, &lease_ids);
        if is_repair {
            self.outbox.push(Action::Damage(DamageEvent::InstalledPeerState { from: from.0 }));
        }
    }

    fn replace_state(&mut self, state: State) {
        assert!(state.index > self.state.index, "a snapshot takes the state back");
        self.state = state;
        self.applier.on_snapshot_installed();
        self.snapshotter.on_snapshot_installed(&self.state.keys);
        self.repairs.on_snapshot_installed();
        // The snapshot may contain these writes, so they must not be repeated (rule R49).
        for id in self.requests.sent_writes() {
            self.fail(id, Error::Timeout);
        }
    }

    /// Drops applied entries from memory. The newest stay, so that a slow follower can catch up
    /// without a snapshot.
    pub(super) fn drop_old_entries(&mut self) {
        let log = self.raft.log();
        let last_droppable = |kept_entries, kept_bytes| {
            let first_kept = log.back_from(self.state.index, kept_entries, kept_bytes);
            first_kept - 1
        };
        let kept_entries = self.settings.retained_log_entries;
        let kept_bytes = self.settings.retained_log_bytes;
        // Dropping takes linear time, so the log first grows to twice what is kept.
        let has_doubled = last_droppable(2 * kept_entries, 2 * kept_bytes) > log.cleaned_through();
        if !has_doubled {
            return;
        }
        let through = last_droppable(kept_entries, kept_bytes);
        // A follower that gets a snapshot needs all entries from the beginning of its transfer on.
        let is_needed = !self.transfers.receivers().is_empty() || self.raft.is_unsent(through);
        let bytes = log.encoded_bytes(log.cleaned_through() + 1, through);
        if is_needed && bytes <= self.max_catch_up_bytes() {
            return;
        }
        self.raft.truncate_front(through);
    }

    /// How much more the log in memory may keep for a follower that is catching up.
    fn max_catch_up_bytes(&self) -> u64 {
        let state_bytes = self.state.keys.bytes();
        // Keep at most twice the state's size, because beyond that a snapshot is cheaper to send
        // than the entries.
        let usual = (2 * state_bytes).min(CATCH_UP_BYTES);
        // A large state takes long to send, and many entries arrive meanwhile.
        let for_large_state = state_bytes / 4;
        let for_small_state = 4 * self.settings.snapshot_bytes;
        usual.max(for_large_state).max(for_small_state)
    }
}
