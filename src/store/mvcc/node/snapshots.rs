//! Takes, sends and installs snapshots, and drops old entries from memory (rules R45 and R46).
//!
//! Taking a snapshot only clones the state, which takes constant time. A member takes one for
//! three reasons:
//!
//! - **To save it** on its own disk. `parts/saver.rs` decides when, and has the stages.
//! - **To send it** to a follower that needs entries which this leader has dropped. It is taken
//!   when the transfer begins, and is not the one on disk.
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
use crate::disk::SaveResult;
use crate::error::Error;
use crate::frame::Body;
use crate::snapshot::Snapshot;

/// What the log in memory may keep for a follower, unless the state is very small or very large.
const CATCH_UP_BYTES: u64 = 128 << 20;

impl Node {
    /// A snapshot of the applied state. While it exists, no file that it may read is deleted.
    pub fn snapshot(&self) -> Snapshot {
        Snapshot { base: self.raft.snapshot_base(self.state.index), state: self.state.clone() }
    }

    /// Asks for a saved snapshot that has none of what is compacted by now. This is etcd's
    /// defragmentation. Like any save, it frees only the files that are less than half in use.
    pub fn request_save(&mut self) {
        self.saver.request(&self.state.keys);
    }

    /// Whether a saved snapshot is requested or in progress. This also turns false if the save
    /// fails, or if a leader's snapshot takes its place.
    pub const fn is_save_pending(&self) -> bool {
        self.saver.is_pending()
    }

    pub(super) fn take_snapshot_if_due(&mut self) {
        // A running job has entries that are counted already, but are not in the state yet. It may
        // also be giving values their places.
        if !self.applier.is_busy() && self.saver.is_due(&self.state, &self.settings) {
            self.saver.on_taken(self.snapshot());
        }
    }

    pub(super) fn save_snapshot_if_synced(&mut self) {
        if let Some(snapshot) = self.saver.begin_save(self.raft.synced_through()) {
            self.outbox.push(Action::Save(snapshot));
        }
    }

    /// The last [`Action::Save`] has ended.
    pub fn on_saved(&mut self, result: SaveResult) {
        self.saver.end_save(result);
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
            self.transfers.begin(member);
            let frame = self.encode_frame(member, Body::Snapshot);
            self.outbox.push(Action::SendSnapshot(member, frame, Box::new(self.snapshot())));
        }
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
        self.transfers.end(member, now + self.settings.tuning.election_timeout_min());
        // The follower's answer to the next append shows whether it has the snapshot.
        self.drive(|raft, out| raft.resume_after(now, member, index, out));
    }

    /// Handles a snapshot from the leader of `term`.
    pub(super) fn install(&mut self, term: Term, snapshot: Snapshot) {
        let now = self.now;
        // The core declines a snapshot that is outdated, or whose entries it has (rule R46).
        let replaces_log = self.drive(|raft, out| raft.install(now, term, &snapshot.base, out));
        if !replaces_log {
            return;
        }
        assert!(snapshot.state.index > self.state.index, "a snapshot takes the state back");
        self.state = snapshot.state.clone();
        self.applier.on_install();
        self.saver.on_install(&self.state.keys);
        self.writer.store_next(snapshot);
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
        let kept_entries = self.settings.kept_entries;
        let kept_bytes = self.settings.kept_bytes;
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
        // Beyond twice the state, a new snapshot is cheaper than the entries.
        let usual = (2 * state_bytes).min(CATCH_UP_BYTES);
        // A large state takes long to send, and many entries arrive meanwhile.
        let for_large_state = state_bytes / 4;
        let for_small_state = 4 * self.settings.snapshot_bytes;
        usual.max(for_large_state).max(for_small_state)
    }
}
