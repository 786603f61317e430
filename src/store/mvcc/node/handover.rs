//! Transfers leadership to another member (rule R54).

use laconic_raft::{Member, MemberSet, Micros, SuccessorReadiness};

use super::Node;
use super::parts::Handover;
use crate::frame::TransferReason;

impl Node {
    /// Transfers leadership to one of `candidates`, if this member leads. Writes wait until the
    /// successor has the whole log, but at most for an election timeout.
    pub fn hand_over(&mut self, now: Micros, candidates: MemberSet) {
        self.now = now;
        self.begin_handover(candidates, None);
    }

    /// Transfers leadership to the member that an operator has named. That member keeps leadership,
    /// even if another would be faster.
    pub fn move_leader(&mut self, now: Micros, to: Member) {
        self.now = now;
        if to == self.origin.member {
            self.leadership.leader_search.is_pinned = true;
        } else {
            let transfer_reason = TransferReason { to: to.0.into(), gain: None, cooldown_us: 0 };
            self.begin_handover(MemberSet::only(to), Some(transfer_reason));
        }
    }

    pub(super) fn begin_handover(
        &mut self,
        candidates: MemberSet,
        transfer_reason: Option<TransferReason>,
    ) {
        if self.raft.is_leader() {
            let until = self.now + self.settings.tuning.election_timeout_min();
            self.leadership.handover = Some(Handover {
                candidates,
                deadline: until,
                transfer_reason,
                max_deadline: until,
            });
        }
    }

    pub(super) fn continue_handover(&mut self) {
        let Some(Handover { candidates, deadline: until, .. }) = self.leadership.handover else {
            return;
        };
        let now = self.now;
        match self.call_core(|raft, out| raft.prepare_successor(now, candidates, out)) {
            SuccessorReadiness::Ready => {
                self.call_core(|raft, out| raft.hand_over_to(now, candidates, out))
            }
            SuccessorReadiness::CatchingUp if now < until => {}
            SuccessorReadiness::CatchingUp | SuccessorReadiness::Unreachable => {
                self.leadership.handover = None;
                self.propose();
            }
        }
    }

    /// Returns leadership to `predecessor`. A low-bandwidth link may need more than an election
    /// timeout for the entries that it still holds, so the writes wait longer than in another
    /// transfer.
    pub(super) fn transfer_back(&mut self, predecessor: Member) {
        self.begin_handover(MemberSet::only(predecessor), None);
        if let Some(handover) = &mut self.leadership.handover {
            handover.max_deadline = self.now + Micros(2 * self.settings.request_timeout.0);
        }
    }

    /// Extends the deadline of a leadership transfer, because a frame from `member` shows that this
    /// possible successor is still catching up.
    pub(super) fn extend_handover(&mut self, member: Member) {
        if let Some(handover) = &mut self.leadership.handover
            && handover.candidates.contains(member)
            && !self.raft.has_stalled_disk(member)
        {
            let timeout = self.settings.tuning.election_timeout_min();
            handover.deadline = handover.max_deadline.min(self.now + timeout);
        }
    }
}
