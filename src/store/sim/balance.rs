//! The messages and fsyncs that the members have used, and the theoretical minimum of each. No run
//! may use less than the minimum.

use std::ops::AddAssign;

use laconic_mvcc::node::Node;

/// Counts of messages and fsyncs, each with its theoretical minimum.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Balance {
    pub messages: u64,
    pub min_messages: u64,
    pub syncs: u64,
    pub min_syncs: u64,
}

impl Balance {
    /// What one process has counted since its start.
    pub fn of(node: &Node) -> Balance {
        let costs = node.costs();
        Balance {
            messages: costs.sent_messages.values().map(|traffic| traffic.messages).sum(),
            min_messages: costs.lower_bound.messages(),
            syncs: costs.syncs,
            min_syncs: costs.lower_bound.syncs,
        }
    }

    pub fn check(self) {
        assert!(
            self.messages >= self.min_messages,
            "a run beats its minimum of messages: {self:?}"
        );
        assert!(self.syncs >= self.min_syncs, "a run beats its minimum of syncs: {self:?}");
    }
}

impl AddAssign for Balance {
    fn add_assign(&mut self, other: Balance) {
        self.messages += other.messages;
        self.min_messages += other.min_messages;
        self.syncs += other.syncs;
        self.min_syncs += other.min_syncs;
    }
}
