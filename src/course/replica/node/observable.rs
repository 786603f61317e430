//! Lets the instruments read a replica.

use laconic_raft::{Index, Raft};
use laconic_records::{Membership, Observable};

use super::Replica;

impl Observable for Replica {
    fn raft(&self) -> &Raft {
        &self.raft
    }

    fn members(&self) -> &Membership {
        &self.members
    }

    fn applied(&self) -> Index {
        self.applied
    }
}
