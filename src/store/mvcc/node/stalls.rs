//! What a member does while its own write takes long (rule R54).

use laconic_raft::{MemberSet, Micros};

use super::parts::{Node, Writing};
use crate::state::RANKS;

impl Node {
    /// How long a write may take before its disk counts as stalled.
    fn stall_time(&self) -> Micros {
        Micros(self.settings.tuning.election_timeout_min_us / 2)
    }

    /// Whether this member's disk has stalled.
    pub fn is_stalled(&self, now: Micros) -> bool {
        self.syncing.writing.is_some_and(|writing| now >= writing.since + self.stall_time())
    }

    /// When a leader takes the next step about its write in progress.
    pub(super) fn stall_deadline(&self) -> Micros {
        match self.syncing.writing.filter(|_| self.raft.is_leader()) {
            Some(Writing { is_overdue: false, since, .. }) => {
                // Round trips include the followers' syncs. If those are as slow, nothing helps.
                let fastest = self.raft.followers().filter_map(|one| one.round_trip).min();
                let usual = Micros(2 * fastest.unwrap_or_default().0);
                since + usual.max(self.settings.tuning.resend_timeout())
            }
            Some(Writing { overtaken_at: Some(at), .. }) => at + self.stall_time(),
            _ => Micros::NEVER,
        }
    }

    /// A leader with an overdue write commits through its followers. If they stay ahead of its
    /// disk, it transfers its role to one of them.
    pub(super) fn check_own_write(&mut self) {
        let (now, is_due) = (self.now, self.now >= self.stall_deadline());
        let Some(writing) = &mut self.syncing.writing else { return };
        if self.raft.commit() > writing.after {
            writing.overtaken_at.get_or_insert(now);
        }
        if !is_due {
            return;
        }
        if std::mem::replace(&mut writing.is_overdue, true) {
            // Writes pause during a transfer, so a failed one is not repeated at once.
            writing.overtaken_at = Some(now + self.settings.request_timeout);
            self.hand_over(now, MemberSet::all(RANKS));
        } else {
            self.drive(|raft, out| raft.on_write_overdue(now, out));
        }
    }
}
