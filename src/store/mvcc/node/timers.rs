//! The leader's timers for the leases of clients (rule R50).

use std::collections::{BTreeMap, BTreeSet};

use laconic_raft::Micros;

use crate::command::Lease;

/// When each lease runs out.
#[derive(Debug, Default)]
pub(super) struct LeaseTimers {
    /// Each lease and its deadline. It has none once its expiry is proposed.
    leases: BTreeMap<i64, (Lease, Option<Micros>)>,
    deadlines: BTreeSet<(Micros, i64)>,
}

impl LeaseTimers {
    /// Gives `lease` its full time, counted from `start`.
    pub fn restart(&mut self, lease: Lease, start: Micros) {
        let deadline = start + Micros::from_seconds(lease.ttl.max(0) as u64);
        self.remove(lease.id);
        self.leases.insert(lease.id, (lease, Some(deadline)));
        self.deadlines.insert((deadline, lease.id));
    }

    pub fn remove(&mut self, id: i64) {
        if let Some((_, Some(deadline))) = self.leases.remove(&id) {
            self.deadlines.remove(&(deadline, id));
        }
    }

    /// A lease and its deadline, which is `None` while its expiry is being committed.
    pub fn get(&self, id: i64) -> Option<(Lease, Option<Micros>)> {
        self.leases.get(&id).copied()
    }

    pub fn next_deadline(&self) -> Micros {
        self.deadlines.first().map_or(Micros::NEVER, |(deadline, _)| *deadline)
    }

    /// Takes the next lease that had run out at `time`. It can no longer be renewed.
    pub fn pop_expired(&mut self, time: Micros) -> Option<Lease> {
        if self.next_deadline() > time {
            return None;
        }
        let (_, id) = self.deadlines.pop_first()?;
        let (lease, deadline) = self.leases.get_mut(&id)?;
        *deadline = None;
        Some(*lease)
    }
}
