//! All that a member keeps only while it leads. It is dropped when the member steps down: the
//! origins of the requests repeat them at the next leader, where that is safe (rule R49).

use laconic_raft::{Member, MemberSet, Micros};

use super::confirmations::Confirmations;
use super::lease_timers::LeaseTimers;
use super::proposals::Proposals;
use crate::state::RANKS;

/// A transfer of leadership in progress. Writes wait meanwhile.
#[derive(Clone, Copy, Debug)]
pub struct Handover {
    /// The possible successors.
    pub candidates: MemberSet,
    /// When it is given up.
    pub until: Micros,
}

/// When each follower may get its next commit notice.
#[derive(Debug, Default)]
pub struct Notices([Micros; RANKS]);

impl Notices {
    pub const fn due_at(&self, follower: Member) -> Micros {
        self.0[follower.rank()]
    }

    /// A client waits at `follower`, so it must hear of the commits at once.
    pub const fn hurry(&mut self, now: Micros, follower: Member) {
        self.0[follower.rank()] = now;
    }

    /// `follower` gets a notice now, and no other before `next_at`.
    pub const fn on_sent(&mut self, follower: Member, next_at: Micros) {
        self.0[follower.rank()] = next_at;
    }
}

/// The parts of a leader.
#[derive(Debug, Default)]
pub struct Leadership {
    pub proposals: Proposals,
    pub confirmations: Confirmations,
    pub leases: LeaseTimers,
    pub notices: Notices,
    pub handover: Option<Handover>,
}

impl Leadership {
    /// Whether it has no work.
    pub fn is_idle(&self) -> bool {
        self.proposals.is_idle()
            && self.confirmations.is_idle()
            && !self.leases.is_started()
            && self.handover.is_none()
    }
}
