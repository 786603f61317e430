//! One replica alone, with a disk.

use std::sync::Arc;

use laconic_raft::{Incarnation, Stored, Tuning};
use laconic_records::{Address, Membership};
use laconic_replica::Replica;
use laconic_replica::wire::Datagram;
use laconic_wal::Written;

use crate::solo::Solo;

/// A replica, and what its disk has.
pub struct Durable {
    /// The replica.
    pub solo: Solo,
    /// What its disk has.
    pub disk: Stored,
    life: u32,
    lives: Arc<[Incarnation]>,
}

impl Durable {
    /// One of three, with an empty disk.
    pub fn new(tuning: Tuning) -> Durable {
        Durable::finding(tuning, Stored::default())
    }

    /// One of three that finds this.
    pub fn finding(tuning: Tuning, disk: Stored) -> Durable {
        let mut durable =
            Durable { solo: Solo::new(3, tuning), disk, life: 0, lives: Arc::default() };
        durable.begin_again();
        durable
    }

    /// Makes the replica ask the others whether its disk from `life` is outdated.
    pub fn checking(mut self, life: u32) -> Durable {
        self.solo.replica.check_disk(life, 7, self.lives.clone());
        self
    }

    /// The replica dies, and begins at once with what was stored.
    pub fn begin_again(&mut self) {
        self.life += 1;
        let tuning = self.solo.raft().tuning().clone();
        let members = Membership::new(Address(0), &[Address(1), Address(2)]).unwrap();
        let found = (self.disk.clone(), self.life);
        self.solo.replica = Replica::restore(members, tuning, 7, self.solo.now, found);
        self.solo.replica.check_disk(0, 7, self.lives.clone());
    }

    /// Stores what the replica has to store. Returns what it sends then.
    pub fn store(&mut self) -> Vec<Datagram> {
        let mut out = Vec::new();
        while let Some(unstored) = self.solo.replica.take_unstored() {
            self.disk.take_in(&unstored);
            self.lives = self.solo.raft().lives().clone();
            let Solo { replica, now, records } = &mut self.solo;
            replica.on_stored(*now, Written::default(), &mut out, records);
        }
        self.solo.read(out)
    }
}
