//! Decides when a member with a damaged log asks for a snapshot, and which member it asks.

use laconic_raft::{Member, Micros};

/// The requests for a snapshot that closes the gap in a damaged log.
#[derive(Debug)]
pub struct LogRepair {
    next_request_at: Micros,
    /// How many members were asked.
    members_asked: usize,
    /// Whether the loss has been reported to the operator.
    is_reported: bool,
    /// Whether it has been reported to the operator that the leader lacks committed entries.
    is_divergence_reported: bool,
}

impl LogRepair {
    /// The first request waits until `first_at`, because a leader would fill the gap more cheaply.
    /// A loss that is found at startup is reported there, and not again.
    pub const fn new(first_at: Micros, starts_with_loss: bool) -> LogRepair {
        LogRepair {
            next_request_at: first_at,
            members_asked: 0,
            is_reported: starts_with_loss,
            is_divergence_reported: false,
        }
    }

    /// Whether a loss has been reported to the operator.
    pub const fn is_reported(&self) -> bool {
        self.is_reported
    }

    /// Whether the loss is still to be reported. Returns true at most once.
    pub const fn take_loss_report(&mut self) -> bool {
        !std::mem::replace(&mut self.is_reported, true)
    }

    /// Whether a divergence is still to be reported. Returns true at most once.
    pub const fn take_divergence_report(&mut self) -> bool {
        !std::mem::replace(&mut self.is_divergence_reported, true)
    }

    pub const fn deadline(&self) -> Micros {
        self.next_request_at
    }

    /// Whether a request is due. The next one then follows after `pause`.
    pub fn take_due_request(&mut self, now: Micros, pause: Micros) -> bool {
        let is_due = now >= self.next_request_at;
        if is_due {
            self.next_request_at = now + pause;
        }
        is_due
    }

    /// The next of `members` in turn.
    pub fn next_member_in_rotation(&mut self, members: &[Member]) -> Option<Member> {
        self.members_asked += 1;
        Some(members[self.members_asked.checked_rem(members.len())?])
    }
}
