//! The granted leases. Only the leader knows how much time they have left.

use crate::command::Lease;
use crate::list::{List, Summarised};

impl Summarised for Lease {
    type Summary = ();

    fn summary(&self) {}
}

/// The leases, by ID. A clone takes constant time.
#[derive(Clone, Debug, Default)]
pub struct Leases(List<Lease>);

impl Leases {
    /// The number of leases.
    pub const fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether there are none.
    pub const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The lease with this ID.
    pub fn get(&self, id: i64) -> Option<Lease> {
        let (_, lease) = self.find(id);
        lease
    }

    /// All leases, by ID.
    pub fn iter(&self) -> impl Iterator<Item = Lease> {
        self.0.iter().copied()
    }

    /// The leases from this ID on.
    pub(crate) fn iter_from(&self, id: i64) -> impl Iterator<Item = Lease> {
        let (position, _) = self.find(id);
        self.0.iter_from(position).copied()
    }

    /// Where the lease with this ID is or would be, and that lease.
    fn find(&self, id: i64) -> (usize, Option<Lease>) {
        let (position, next) = self.0.search(|lease| lease.id < id);
        (position, next.copied().filter(|lease| lease.id == id))
    }

    /// Adds a lease, or replaces the one with its ID.
    pub(super) fn insert(&mut self, lease: Lease) {
        let (position, old) = self.find(lease.id);
        if old.is_some() {
            self.0.replace(position, lease);
        } else {
            self.0.insert(position, lease);
        }
    }

    /// Removes and returns the lease with this ID.
    pub(super) fn remove(&mut self, id: i64) -> Option<Lease> {
        let (position, lease) = self.find(id);
        if lease.is_some() {
            self.0.remove(position);
        }
        lease
    }
}

impl FromIterator<Lease> for Leases {
    fn from_iter<I: IntoIterator<Item = Lease>>(all: I) -> Leases {
        let mut leases = Leases::default();
        for lease in all {
            leases.insert(lease);
        }
        leases
    }
}
