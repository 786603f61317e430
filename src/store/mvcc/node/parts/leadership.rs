//! The state that a member keeps only while it leads. The state is dropped when the member steps
//! down. The members that proposed the pending requests repeat them at the next leader, where that
//! is safe (rule R49).

use laconic_raft::{MemberSet, Micros};

use super::confirmations::Confirmations;
use super::early_commits::EarlyCommits;
use super::lease_timers::LeaseTimers;
use super::notices::CommitNotices;
use super::proposals::Proposals;
use crate::control::{BudgetController, LeaderSearch, LoadShares, SpareFollowers};
use crate::frame::TransferReason;
use crate::state::RANKS;

/// A transfer of leadership in progress. Writes wait meanwhile.
#[derive(Clone, Copy, Debug)]
pub struct Handover {
    /// The possible successors.
    pub candidates: MemberSet,
    /// When the transfer is given up.
    pub deadline: Micros,
    /// The reason for the transfer that the other members must learn. `None` if this member only
    /// has to give up leadership.
    pub transfer_reason: Option<TransferReason>,
    /// Each message from a candidate postpones `deadline`, but not beyond this time.
    pub max_deadline: Micros,
}

/// The state that a member has only while it leads.
#[derive(Debug, Default)]
pub struct Leadership {
    pub proposals: Proposals,
    pub confirmations: Confirmations,
    pub leases: LeaseTimers,
    pub commit_notices: CommitNotices,
    pub early_commits: EarlyCommits,
    pub spare_followers: SpareFollowers,
    pub leader_search: LeaderSearch,
    pub load_shares: LoadShares,
    /// The usual time of each follower's syncs; `None` unless it is an upgraded and healthy voter.
    pub follower_sync_times: [Option<Micros>; RANKS],
    pub handover: Option<Handover>,
    /// `None` if no write may wait for others.
    pub budget_controller: Option<Box<BudgetController>>,
}

impl Leadership {
    /// When the queued writes stop waiting for others; `None` if they do not wait.
    pub fn batch_due_at(&self) -> Option<Micros> {
        self.budget_controller.as_ref()?.pacer.due_at()
    }

    /// Whether the leader has no work.
    pub fn is_idle(&self) -> bool {
        self.proposals.is_idle()
            && self.confirmations.is_idle()
            && !self.leases.is_started()
            && self.handover.is_none()
    }
}
