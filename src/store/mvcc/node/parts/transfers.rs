//! The snapshots that are on their way to followers. A transfer can outlast the term in which it
//! began, so this is not a part of the leadership.

use laconic_raft::{Member, MemberSet, Micros};

/// Why a member gets a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transfer {
    /// The member needs entries that this leader has dropped.
    CatchUp,
    /// The member has asked for a state, because its own is damaged.
    Repair,
}

/// The transfers of snapshots to other members.
#[derive(Debug)]
pub struct SnapshotTransfers {
    receivers: MemberSet,
    /// The receivers that get their snapshot for a [`Transfer::Repair`].
    repair_receivers: MemberSet,
    /// No snapshot transfer begins before this time. Without the pause, the leader would keep
    /// repeating a transfer that fails, or one that the follower has not acknowledged yet.
    paused_until: Micros,
}

impl SnapshotTransfers {
    pub const fn new(now: Micros) -> SnapshotTransfers {
        SnapshotTransfers {
            receivers: MemberSet::EMPTY,
            repair_receivers: MemberSet::EMPTY,
            paused_until: now,
        }
    }

    /// The followers to which a snapshot is on its way.
    pub const fn receivers(&self) -> MemberSet {
        self.receivers
    }

    pub const fn paused_until(&self) -> Micros {
        self.paused_until
    }

    pub fn begin(&mut self, to: Member, transfer: Transfer) {
        assert!(!self.receivers.contains(to), "a follower gets two snapshots at once");
        self.receivers.insert(to);
        if transfer == Transfer::Repair {
            self.repair_receivers.insert(to);
        }
    }

    /// The transfer to a follower has ended, with or without success.
    pub fn end(&mut self, to: Member, pause_until: Micros) -> Transfer {
        assert!(self.receivers.contains(to), "only a transfer that has begun can end");
        self.receivers.remove(to);
        self.paused_until = pause_until;
        let was_repair = self.repair_receivers.contains(to);
        self.repair_receivers.remove(to);
        if was_repair { Transfer::Repair } else { Transfer::CatchUp }
    }
}
