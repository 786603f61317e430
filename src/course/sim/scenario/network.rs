//! The virtual network of a scenario: our own keys under `network`.

use laconic_raft::{Member, MemberSet, Micros};
use laconic_util::bandwidth::Bandwidth;

use super::fault::Fault;

/// What the virtual network does besides losing messages.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Network {
    /// Probability that a delivery between replicas arrives twice.
    pub duplicates: f64,
    /// How long each delivery between replicas is under way at least: half a round trip.
    pub one_way: Micros,
    /// The bandwidth of each link between replicas, in each direction; `None` if it has no limit.
    pub bandwidth: Option<Bandwidth>,
    /// The links that have another delay or bandwidth. A later entry overrides an earlier one.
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
    /// The delay in each direction, if it differs from the network's.
    pub one_way: Option<Micros>,
    /// The bandwidth in each direction, if it differs from the network's.
    pub bandwidth: Option<Bandwidth>,
}

impl Links {
    fn joins(&self, one: Member, other: Member) -> bool {
        let leads = |from, to| self.between.contains(from) && self.and.contains(to);
        leads(one, other) || leads(other, one)
    }
}

impl Network {
    /// The entries about the link between two replicas, the last one first.
    fn links_between(&self, from: Member, to: Member) -> impl Iterator<Item = &Links> {
        self.links.iter().rev().filter(move |links| links.joins(from, to))
    }

    /// The delay from one replica to another.
    pub fn one_way_between(&self, from: Member, to: Member) -> Micros {
        self.links_between(from, to).find_map(|links| links.one_way).unwrap_or(self.one_way)
    }

    /// The bandwidth from one replica to another; `None` if it has no limit.
    pub fn bandwidth_between(&self, from: Member, to: Member) -> Option<Bandwidth> {
        self.links_between(from, to).find_map(|links| links.bandwidth).or(self.bandwidth)
    }

    /// No link has a longer delay.
    pub fn longest_one_way(&self) -> Micros {
        self.links.iter().filter_map(|links| links.one_way).fold(self.one_way, Micros::max)
    }
}
