//! The virtual network of a scenario: our own keys under `network`.

use laconic_raft::{Member, MemberSet, Micros};

use super::fault::Fault;

/// What the virtual network does besides losing messages.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Network {
    /// Probability that a delivery between replicas arrives twice.
    pub duplicates: f64,
    /// How long each delivery between replicas is under way at least: half a round trip.
    pub one_way: Micros,
    /// The links that have another delay than `one_way`. A later entry overrides an earlier one.
    pub links: Vec<Links>,
    /// Probability that a delivery is held back by a random part of `delay_max`. Later ones may
    /// then overtake it.
    pub delayed: f64,
    /// The longest such delay.
    pub delay_max: Micros,
    /// Faults with a beginning and an end.
    pub faults: Vec<Fault>,
}

/// The links between two groups of replicas, in both directions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Links {
    /// One group.
    pub between: MemberSet,
    /// The other group.
    pub and: MemberSet,
    /// The delay in each direction.
    pub one_way: Micros,
}

impl Links {
    fn joins(&self, one: Member, other: Member) -> bool {
        let leads = |from, to| self.between.contains(from) && self.and.contains(to);
        leads(one, other) || leads(other, one)
    }
}

impl Network {
    /// The delay from one replica to another.
    pub fn one_way_between(&self, from: Member, to: Member) -> Micros {
        let own = self.links.iter().rfind(|links| links.joins(from, to));
        own.map_or(self.one_way, |links| links.one_way)
    }

    /// No link has a longer delay.
    pub fn longest_one_way(&self) -> Micros {
        self.links.iter().map(|links| links.one_way).fold(self.one_way, Micros::max)
    }
}
