//! Work that a leader may do only after it has confirmed its role. A deposed leader would answer a
//! read with an old index, or expire a lease that its successor has renewed (rules R48 and R50).

use std::collections::BTreeMap;

use laconic_raft::{Index, Member, Micros, Ticket};

use crate::frame::ReadIndexRequest;

/// A read or a query that has reached the leader.
#[derive(Clone, Copy, Debug)]
pub struct PendingReadIndex {
    /// The member that asks, which may be the leader itself.
    pub from: Member,
    pub request: ReadIndexRequest,
    /// The highest index that followers were allowed to commit early when the request arrived. They
    /// may have served the entries up to there (rule R93).
    pub early_commit_index: Index,
}

/// Something that only the current leader may do.
#[derive(Clone, Copy, Debug)]
pub enum LeaderWork {
    /// Answer a member's read or query.
    AnswerReadIndex(PendingReadIndex),
    /// Propose the expiry of the leases that had run out at this time.
    ExpireLeases(Micros),
}

/// Work for which a quorum has confirmed this member's leadership.
#[derive(Clone, Copy, Debug)]
pub struct ConfirmedWork {
    pub work: LeaderWork,
    /// The commit index at the confirmation.
    pub commit: Index,
}

/// The leader's work that waits for a confirmation of its leadership, and the work that is already
/// confirmed.
#[derive(Debug, Default)]
pub struct Confirmations {
    last_ticket: Ticket,
    unconfirmed_work: BTreeMap<Ticket, LeaderWork>,
    confirmed_work: Vec<ConfirmedWork>,
}

impl Confirmations {
    /// Keeps `work` until the core confirms the returned ticket.
    pub fn add(&mut self, work: LeaderWork) -> Ticket {
        self.last_ticket += 1;
        self.unconfirmed_work.insert(self.last_ticket, work);
        self.last_ticket
    }

    /// The core has confirmed `ticket`, with this commit index.
    pub fn confirm(&mut self, ticket: Ticket, commit: Index) {
        if let Some(work) = self.unconfirmed_work.remove(&ticket) {
            self.add_confirmed(ConfirmedWork { work, commit });
        }
    }

    /// Adds work that needs no further confirmation.
    pub fn add_confirmed(&mut self, confirmed: ConfirmedWork) {
        self.confirmed_work.push(confirmed);
    }

    pub fn take_confirmed(&mut self) -> Vec<ConfirmedWork> {
        std::mem::take(&mut self.confirmed_work)
    }

    pub fn is_idle(&self) -> bool {
        self.unconfirmed_work.is_empty() && self.confirmed_work.is_empty()
    }
}
