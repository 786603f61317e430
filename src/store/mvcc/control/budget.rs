//! What a cluster may spend, and what its controller reports about that.

use laconic_raft::Micros;
use serde::{Deserialize, Serialize};

/// Something that a budget limits. Its amounts are always in the unit of its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Resource {
    /// The messages of all members per second.
    #[serde(rename = "messages_per_second")]
    Messages,
    /// The syncs of all members per second.
    #[serde(rename = "syncs_per_second")]
    Syncs,
    /// The bytes that the busiest member writes in a day. Each disk wears out by itself.
    #[serde(rename = "bytes_per_day")]
    Bytes,
}

impl Resource {
    /// All of them, each at the index of its number.
    pub const ALL: [Resource; 3] = [Resource::Messages, Resource::Syncs, Resource::Bytes];

    /// The resource's key in profiles, reports and metrics.
    pub const fn name(self) -> &'static str {
        match self {
            Resource::Messages => "messages_per_second",
            Resource::Syncs => "syncs_per_second",
            Resource::Bytes => "bytes_per_day",
        }
    }

    /// The seconds in its unit of time.
    pub const fn seconds(self) -> f64 {
        match self {
            Resource::Messages | Resource::Syncs => 1.0,
            Resource::Bytes => 86_400.0,
        }
    }
}

/// What a cluster may spend of each [`Resource`]; `None` where there is no limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Budget {
    /// Of [`Resource::Messages`].
    pub messages_per_second: Option<u64>,
    /// Of [`Resource::Syncs`].
    pub syncs_per_second: Option<u64>,
    /// Of [`Resource::Bytes`].
    pub bytes_per_day: Option<u64>,
}

impl Budget {
    /// No write waits longer for a budget, whatever the goals allow.
    pub const MAX_WAIT: Micros = Micros::from_seconds(1);

    /// Whether the budget limits nothing.
    pub fn is_empty(&self) -> bool {
        *self == Budget::default()
    }

    /// Each limited resource, with its limit.
    pub fn limits(self) -> impl Iterator<Item = (Resource, f64)> {
        let limits = [self.messages_per_second, self.syncs_per_second, self.bytes_per_day];
        Resource::ALL.into_iter().zip(limits).filter_map(|(it, limit)| Some((it, limit? as f64)))
    }
}

/// How a cluster has recently complied with one limit.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct LimitCompliance {
    /// What is limited.
    pub resource: Resource,
    /// The limit.
    pub allowed: f64,
    /// What was spent.
    pub spent: f64,
    /// Set while the limit cannot be met.
    pub shortfall: Option<Shortfall>,
}

/// Why a limit cannot be met.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Shortfall {
    /// The smallest limit that could be met within the goals.
    pub smallest: f64,
    /// What keeps the cluster from spending less.
    pub obstacle: Obstacle,
}

/// What keeps a cluster from spending less.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Obstacle {
    /// Writes would have to wait longer than this.
    LongestWait(Micros),
    /// The writes come one after the other, so none could join another.
    SerialWrites,
    /// Most of the spending does not depend on the number of batches.
    FixedCosts,
    /// Most messages pass writes from followers to the leader.
    Forwarding,
    /// Most messages confirm reads, or renew leases.
    Reads,
    /// Most messages are heartbeats.
    Heartbeats,
}

/// What a decision sets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum BudgetSetting {
    /// The rate of the batches.
    Batches {
        /// The time from one batch to the next.
        gap_us: u64,
        /// The longest wait of a write, which can end a gap early.
        wait_us: u64,
    },
    /// The timers.
    Timers {
        /// The heartbeat interval.
        heartbeat_us: u64,
        /// The failover that it allows.
        failover_us: u64,
    },
}

/// A decision that follows from a budget. A negative saving is a cost.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct BudgetDecision {
    /// What the decision sets.
    pub choice: BudgetSetting,
    /// The decision's reason: the balance of the limit that it follows.
    pub reason: LimitCompliance,
    /// What the decision should save of that resource, if the load stays the same.
    pub predicted_saving: f64,
    /// How much less was spent in the next few seconds; `None` until those have passed.
    pub measured_saving: Option<f64>,
    /// The writes per second before the decision, and while its saving was measured.
    pub writes_per_second: (f64, Option<f64>),
}

/// What a leader's controller tells the operator about the budget.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum BudgetEvent {
    /// The controller has decided, or has measured the saving of an earlier decision.
    Decision(BudgetDecision),
    /// A limit cannot be met, or can be met again.
    Compliance(LimitCompliance),
}

// No amount is ever NaN: each is a count over a time that is not zero.
impl Eq for BudgetEvent {}
