//! Writes and reads the optional fields that members add to the core's messages (rules R91 to R93).

use laconic_raft::tuning::Reads;
use laconic_raft::{Member, Message, Micros};

use super::Node;
use crate::control::Goals;
use crate::frame::{Body, Frame, FrameExtension};

impl Node {
    /// Fills the extension of a frame that leaves for `to`.
    pub(super) fn write_extension(&self, to: Member, frame: &mut Frame) {
        let Frame { body: Body::Raft(message), extension, .. } = frame else { return };
        match message {
            Message::Append(append) => {
                extension.has_no_lease = self.settings.tuning.reads == Reads::Confirm;
                if self.leadership.early_commits.are_allowed && append.term == self.raft.term() {
                    extension.early_commit_index = Some(self.raft.announced_to(to));
                }
                if append.transfer().is_some() {
                    extension.transfer_reason =
                        self.leadership.handover.and_then(|it| it.transfer_reason);
                    extension.has_lost_majority = self.stats.evidence().has_lost_majority();
                }
            }
            Message::AppendReply(_) => {
                let is_sound = self.raft.is_healthy_voter() && !self.writer.has_lost_directory();
                extension.sync_us = is_sound.then(|| self.timers.sync_time().0);
            }
            _ => {}
        }
    }

    /// Handles the fields of an extension that are valid whether or not the core accepts `message`.
    pub(super) fn read_extension(
        &mut self,
        from: Member,
        message: &Message,
        extension: &FrameExtension,
    ) {
        match message {
            Message::Append(append) => {
                if !extension.has_no_lease {
                    self.leased_until = self.leased_until.max(self.now + append.promise);
                }
                if let Some(transfer_reason) = extension.transfer_reason {
                    self.placement.on_transfer_reason(self.now, from, transfer_reason);
                }
            }
            Message::AppendReply(_) => {
                let sync = extension.sync_us.map(|time| Micros(time).min(Goals::MAX_FAILOVER));
                self.leadership.follower_sync_times[from.rank()] = sync;
            }
            _ => {}
        }
    }
}
