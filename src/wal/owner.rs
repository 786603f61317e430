//! The owner of a store.

use std::fmt;

use laconic_raft::Member;
use laconic_records::{Address, Membership};

/// The replica and cluster that a store belongs to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Owner {
    /// The ID of the replica, followed by the other members' IDs in order.
    ids: Vec<Address>,
}

impl Owner {
    /// The replica `members.me()`.
    pub fn of(members: &Membership) -> Owner {
        let me = members.me();
        let others = (0..members.count() as u8).map(Member);
        let others = others.filter(|member| *member != me);
        Owner { ids: [me].into_iter().chain(others).map(|one| members.address(one)).collect() }
    }

    /// The owner with these IDs, its own first.
    pub const fn from_ids(ids: Vec<Address>) -> Owner {
        Owner { ids }
    }

    /// Whether `now` is the same replica. Its cluster may have gained members with higher IDs.
    pub fn is_still(&self, now: &Owner) -> bool {
        let in_order = |owner: &Owner| {
            let mut ids = owner.ids.clone();
            ids.sort();
            ids
        };
        self.ids.first() == now.ids.first() && in_order(now).starts_with(&in_order(self))
    }

    /// The replica's rank.
    pub fn member(&self) -> Member {
        let me = self.ids.first();
        Member(self.ids.iter().filter(|id| Some(*id) < me).count() as u8)
    }

    /// The IDs, its own first.
    pub fn ids(&self) -> &[Address] {
        &self.ids
    }
}

impl fmt::Display for Owner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (me, others) = self.ids.split_first().unwrap_or((&Address::UNKNOWN, &[]));
        write!(f, "{me} with peers")?;
        others.iter().try_for_each(|id| write!(f, " {id}"))
    }
}
