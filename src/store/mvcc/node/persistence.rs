//! Decides when a member writes its log, and what it does while the disk is slow (rules R34, R47,
//! R54 and R72).

use laconic_raft::message::AppendReply;
use laconic_raft::{Member, MemberSet, Message, Micros};
use laconic_records::Fact;
use laconic_wal::Written;

use super::Node;
use super::action::Action;
use super::parts::{DiskFault, DiskLag, HeldMessage, LogIndexes, SlowWriteReaction};
use crate::disk::WriteJob;
use crate::error::Error;
use crate::frame::Body;
use crate::state::RANKS;

impl Node {
    /// Sends a message of the core, or holds it until the state that it reveals is synced.
    pub(super) fn send_when_safe(&mut self, to: Member, message: Message) {
        if self.writer.is_safe_to_send(&self.raft, &message) {
            self.send(to, Body::Raft(message));
        } else {
            self.writer.hold(to, message, self.now + self.settings.keepalive_delay());
        }
    }

    fn send_released(&mut self, released: Vec<HeldMessage>) {
        for held in released {
            self.send(held.to, Body::Raft(held.message));
        }
    }

    /// Starts a write if something needs it.
    pub(super) fn sync(&mut self) {
        if self.writer.has_late_message(self.now) {
            self.send_keepalive();
        }
        if self.writer.in_progress().is_some() {
            return;
        }

        // Once all state is synced, no message needs to wait any longer (rule R34).
        if self.raft.is_stored() {
            self.writer.end_delay();
            let released = self.writer.release_all();
            self.send_released(released);
            return;
        }

        if self.must_apply_first() {
            // Cancel the timer for the delayed fsync. This function runs again when the apply job
            // ends.
            self.writer.end_delay();
            return;
        }
        if self.may_delay_sync() {
            let until = self.writer.delay(self.now);
            if self.now < until {
                return;
            }
        }

        self.start_write();
    }

    /// Hands the core's unsynced state to the caller, which writes it.
    fn start_write(&mut self) {
        let Some(unstored) = self.raft.take_unstored() else { return };
        let snapshot = self.writer.begin_write(self.now, &unstored);
        self.stats.on_write_begun(&unstored);

        let incarnations = self.raft.lives().clone();
        let lost_through = self.raft.loss().map(|loss| loss.through);
        let has_caught_up = self.raft.has_caught_up();
        let job = WriteJob { snapshot, unstored, incarnations, lost_through, has_caught_up };

        // Without a directory the write never ends, as if the disk had stalled (rule R89).
        if !self.writer.has_lost_directory() {
            self.outbox.push(Action::Write(Box::new(job)));
        }
    }

    /// Whether a follower has too much to apply. It then syncs and acknowledges no more entries,
    /// and the leader's window stops them (rule R52).
    fn must_apply_first(&self) -> bool {
        let unapplied = self.raft.log().encoded_bytes(self.state.index + 1, self.raft.commit());
        let has_backlog = unapplied > self.settings.backlog_bytes;
        // A new term or vote must never wait, or an election would.
        let has_synced_term_and_vote = self.raft.synced_through().is_some();
        has_backlog && has_synced_term_and_vote && self.is_steady_follower()
    }

    /// Whether nothing waits for the unsynced entries. A follower outside the quorum then saves
    /// syncs, by letting several entries share one.
    fn may_delay_sync(&self) -> bool {
        let is_awaited = self.writer.has_held_messages()
            || self.snapshotter.is_waiting_for_sync()
            || self.pending_early_commit_index().is_some();
        if is_awaited || !self.is_steady_follower() {
            return false;
        }

        let Some(synced) = self.raft.synced_through() else { return false };
        let log = self.raft.log();
        log.encoded_bytes(synced + 1, log.last_index()) < self.settings.delayed_sync_bytes
    }

    /// Whether this member neither leads nor is about to stop.
    fn is_steady_follower(&self) -> bool {
        !self.raft.is_leader() && !self.writer.is_flushing()
    }

    /// Stops delaying syncs, because the member is about to stop. Returns whether all is synced.
    pub fn flush(&mut self) -> bool {
        self.writer.begin_flush();
        self.raft.is_stored()
    }

    /// Reports that the member's data directory was deleted or moved, so its next start would lack
    /// what it writes now (rule R89). The member refuses its clients' writes from now on. Its log
    /// writes never complete, as if its disk had stalled. So a leader transfers leadership only if
    /// the others can commit without it. If they have lost their directories too, it stays the
    /// leader, which a backup needs.
    pub fn on_directory_lost(&mut self, now: Micros) {
        self.now = now;
        self.writer.on_directory_lost();

        // No other member can commit the writes in progress, so they need not wait for a timeout.
        if self.raft.configuration().voters == MemberSet::only(self.origin.member) {
            for id in self.requests.sent_writes() {
                self.fail(id, Error::FilesGone);
            }
        }
    }

    /// The last [`Action::Write`] is synced.
    pub fn on_written(&mut self, now: Micros, written: Written) {
        self.now = now;
        if self.writer.has_lost_directory() {
            return;
        }

        let (write, released) = self.writer.end_write();
        self.timers.on_synced(now, written.took);
        self.placement.on_delay(now, written.took);
        self.stats.on_synced(now, write.started_at, written);
        if let Some(budget_controller) = &mut self.leadership.budget_controller {
            budget_controller.spending.on_synced();
        }
        let bytes = written.bytes as u32;
        self.record(Fact::Stored { entries: write.entries, bytes, took: written.took });

        // The held messages may leave now (rule R34), and a leader's own copy counts (rule R35).
        self.send_released(released);
        self.call_core(|raft, out| raft.on_stored(now, out));
    }

    /// Tells the leader that this member is alive, although its disk holds up the answers. The
    /// leader then knows that it still has its quorum.
    fn send_keepalive(&mut self) {
        self.writer.on_keepalive();

        // Prefer to acknowledge the part of the log that is already synced. Unlike a plain
        // keepalive, that also helps the leader to confirm reads.
        if let Some((to, reply)) = self.writer.newest_acknowledgement()
            && reply.term == self.raft.term()
            && let Some(synced) = self.raft.synced_through()
        {
            let reply = AppendReply { through: reply.through.min(synced), ..reply };
            self.send(to, Body::Raft(Message::AppendReply(reply)));
        } else if let Some(leader) = self.raft.leader()
            && !self.raft.is_leader()
        {
            self.report_alive(leader);
        }
    }

    /// Whether this member's disk has stalled.
    pub fn is_stalled(&self, now: Micros) -> bool {
        let write = self.writer.in_progress();
        write.is_some_and(|write| now >= write.started_at + self.settings.disk_stall_threshold())
    }

    fn disk_fault(&self) -> Option<DiskFault> {
        if self.writer.has_lost_directory() {
            return Some(DiskFault::FilesLost);
        }
        let write = self.writer.in_progress().filter(|_| self.is_stalled(self.now))?;
        Some(DiskFault::Stalled {
            previous_index: write.previous_index,
            began_at: write.started_at,
        })
    }

    /// Compares the progress of a member whose disk has a fault with that of the others.
    pub(super) fn check_disk_lag(&mut self) {
        self.disk_lag = match self.disk_fault() {
            // No member is ahead of the leader, which first transfers its role (rule R54).
            _ if self.raft.is_leader() => DiskLag::NotLagging,
            None => self.disk_lag.with_working_disk(self.state.index),
            Some(fault) => self.disk_lag.with_fault(
                self.now,
                fault,
                self.indexes(),
                self.settings.disk_stall_threshold(),
            ),
        };
    }

    /// Reports that writing one part of an incoming snapshot has taken `write_time`, and has not
    /// ended.
    pub fn on_snapshot_stalled(&mut self, write_time: Micros) {
        let stall_time = self.settings.disk_stall_threshold();
        self.disk_lag = self.disk_lag.with_stalled_snapshot(write_time, self.indexes(), stall_time);
    }

    fn indexes(&self) -> LogIndexes {
        let committed = self.raft.status().heard_commit;
        LogIndexes { applied: self.state.index, received: self.raft.commit(), committed }
    }

    /// Whether a frozen disk or a lost directory keeps this member from serving, while the others
    /// commit without it (rule R72). The answer is as of the last turn.
    pub const fn is_left_behind(&self) -> bool {
        matches!(self.disk_lag, DiskLag::LeftBehind { .. })
    }

    /// When a leader must next react to its slow log write.
    pub(super) fn stall_deadline(&self) -> Micros {
        let Some(write) = self.writer.in_progress() else { return Micros::NEVER };
        if !self.raft.is_leader() {
            return Micros::NEVER;
        }

        match write.slow_write_reaction {
            SlowWriteReaction::OnTime => {
                // Round trips include the followers' fsyncs. If their disks are as slow, using more
                // followers does not help.
                let fastest = self.raft.followers().filter_map(|one| one.round_trip).min();
                let usual = Micros(2 * fastest.unwrap_or_default().0);
                write.started_at + usual.max(self.settings.tuning.resend_timeout())
            }
            SlowWriteReaction::Overdue => write.hand_over_at.unwrap_or(Micros::NEVER),
        }
    }

    /// A leader with an overdue write commits through its followers. If they stay ahead of its
    /// disk, it transfers its role to one of them.
    pub(super) fn react_to_slow_write(&mut self) {
        let now = self.now;
        let Some(write) = self.writer.in_progress() else { return };

        let is_due = now >= self.stall_deadline();
        self.writer.on_commit(self.raft.commit(), now + self.settings.disk_stall_threshold());
        if !is_due {
            return;
        }

        match write.slow_write_reaction {
            SlowWriteReaction::OnTime => {
                self.writer.on_overdue();
                self.call_core(|raft, out| raft.on_write_overdue(now, out));
            }
            SlowWriteReaction::Overdue => {
                // Writes pause during a transfer, so a failed one is not repeated at once.
                let pause = self.settings.request_timeout + self.settings.disk_stall_threshold();
                self.writer.postpone_handover(now + pause);

                let patience = self.settings.tuning.election_timeout_min();
                self.stats.evidence_mut().on_stall_handover(now, patience);
                self.hand_over(now, MemberSet::all(RANKS));
            }
        }
    }
}
