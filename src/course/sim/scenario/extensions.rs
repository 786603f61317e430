//! The scenario keys `clients` and `network.links`. `Scenario` is a released type and cannot get
//! another field, so their values stand beside it.

use laconic_raft::{Member, MemberSet, Micros};

/// The keys that `Scenario` lacks. The default changes nothing.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Extensions {
    /// The number of closed-loop clients: each sends its next request when it has its answer.
    /// `None`: requests are due at fixed times, whether or not earlier ones are answered.
    pub clients: Option<u64>,
    /// The links that have a delay of their own. A later entry overrides an earlier one.
    pub links: Vec<Links>,
}

/// The links between two groups of replicas, in both directions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Links {
    pub(super) between: MemberSet,
    pub(super) and: MemberSet,
    pub(super) one_way: Micros,
}

impl Links {
    fn joins(&self, one: Member, other: Member) -> bool {
        let leads = |from, to| self.between.contains(from) && self.and.contains(to);
        leads(one, other) || leads(other, one)
    }
}

impl Extensions {
    /// The first key that is in use.
    pub fn first_key(&self) -> Option<&'static str> {
        if self.clients.is_some() { Some("clients") } else { self.virtual_key() }
    }

    /// The first key that only the virtual engine supports.
    pub fn virtual_key(&self) -> Option<&'static str> {
        (!self.links.is_empty()).then_some("network.links")
    }

    /// The delay from one replica to another, if that link has one of its own.
    pub fn one_way(&self, from: Member, to: Member) -> Option<Micros> {
        self.links.iter().rfind(|links| links.joins(from, to)).map(|links| links.one_way)
    }

    /// The longest delay that a link has of its own.
    pub fn longest_one_way(&self) -> Micros {
        self.links.iter().map(|links| links.one_way).max().unwrap_or_default()
    }
}
