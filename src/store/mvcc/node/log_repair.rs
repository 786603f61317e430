//! Fills the gap in a damaged log while there is no leader (rule R67).
//!
//! If all members have gaps, none of them can lead. But each has applied the entries before its own
//! gap. That state is committed, so it can close an earlier gap of another member, whose readable
//! entries then take it further.

use laconic_raft::Micros;
use laconic_wal::Flag;

use super::Node;
use super::action::Action;
use crate::frame::Body;
use crate::repair::DamageEvent;

impl Node {
    /// The flag that must be stored if another member has found this data directory outdated. The
    /// caller must then store that flag, and restart the member (rule R80).
    pub fn outdated_flag(&self) -> Option<Flag> {
        self.raft.outdated()?;
        Some(if self.raft.has_caught_up() { Flag::Forked } else { Flag::Outdated })
    }

    /// Continues with the entries behind the log's gap if the gap is closed. Otherwise asks the
    /// next member for a snapshot that closes the gap.
    pub(super) fn repair_log(&mut self) {
        let now = self.now;
        self.call_core(|raft, out| raft.continue_recovery(now, out));
        let Some(loss) = self.raft.loss() else { return };
        if self.log_repair.take_loss_report() {
            let finding = "the log lacks entries that this member has acknowledged";
            self.outbox.push(Action::Damage(DamageEvent::DamageFound(finding.to_owned())));
        }
        let gap_end = loss.fragments.first().map_or(0, |fragment| fragment.after);
        let wanted = gap_end.max(self.raft.commit() + 1);
        let pause = Micros(self.settings.tuning.election_timeout_min_us / 2);
        if !self.log_repair.take_due_request(now, pause) || self.raft.live_leader(now).is_some() {
            return;
        }
        // A state can be large, so only one member is asked at a time.
        let others = Vec::from_iter(self.other_members().iter());
        if let Some(member) = self.log_repair.next_member_in_rotation(&others) {
            self.send(member, Body::StateRequest(wanted));
        }
    }

    /// Raises the alarm while the leader lacks entries that are committed here (rule R81).
    pub(super) fn report_divergence(&mut self) {
        if !self.raft.has_diverged() {
            return;
        }
        if self.log_repair.take_divergence_report() {
            self.outbox.push(Action::Damage(DamageEvent::Diverged { commit: self.raft.commit() }));
        }
        self.raise_corruption_alarm();
    }

    pub(super) fn log_repair_deadline(&self) -> Micros {
        if self.raft.loss().is_some() { self.log_repair.deadline() } else { Micros::NEVER }
    }
}
