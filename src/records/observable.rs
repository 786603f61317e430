//! What instruments read from a running member, whichever front end it belongs to.

use std::ops::Deref;

use laconic_raft::{Index, Raft};

use crate::membership::Membership;

/// A Raft core with its state machine. Gauges are read from it, because records do not carry them.
pub trait Observable {
    /// The core.
    fn raft(&self) -> &Raft;

    /// The members of its cluster.
    fn members(&self) -> &Membership;

    /// The last index that the state machine has applied.
    fn applied(&self) -> Index;
}

/// A reference or a box can be passed wherever its content can.
impl<T: Deref<Target: Observable>> Observable for T {
    fn raft(&self) -> &Raft {
        (**self).raft()
    }

    fn members(&self) -> &Membership {
        (**self).members()
    }

    fn applied(&self) -> Index {
        (**self).applied()
    }
}
