//! The operator's limits on a cluster's messages, fsyncs and written bytes (its budget), and the
//! controller's reports about them.

use laconic_raft::Micros;
use serde::{Deserialize, Serialize};

/// A resource that a budget limits. Amounts are always in the unit of the resource's
/// [`name`](Resource::name).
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
    /// All resources, each at the index of its discriminant.
    pub const ALL: [Resource; 3] = [Resource::Messages, Resource::Syncs, Resource::Bytes];

    /// The resource's key in profiles, reports and metrics.
    pub const fn name(self) -> &'static str {
        match self {
            Resource::Messages => "messages_per_second",
            Resource::Syncs => "syncs_per_second",
            Resource::Bytes => "bytes_per_day",
        }
    }

    /// The length of the resource's unit of time, in seconds.
    pub const fn seconds(self) -> f64 {
        match self {
            Resource::Messages | Resource::Syncs => 1.0,
            Resource::Bytes => 86_400.0,
        }
    }
}

/// The limit for each [`Resource`] of a cluster, or `None` where there is no limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Budget {
    /// The most messages that all members together may send per second.
    pub messages_per_second: Option<u64>,
    /// The most fsyncs that all members together may do per second.
    pub syncs_per_second: Option<u64>,
    /// The most bytes that the busiest member may write per day.
    pub bytes_per_day: Option<u64>,
}

impl Budget {
    /// The longest time that a write is delayed to keep a budget, whatever the latency goals allow.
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
    /// The limited resource.
    pub resource: Resource,
    /// The limit.
    pub allowed: f64,
    /// The measured usage, in the unit of the limit.
    pub spent: f64,
    /// Set while the limit cannot be met.
    pub shortfall: Option<Shortfall>,
}

/// Why a limit cannot be met.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Shortfall {
    /// The smallest limit that could be met within the goals.
    pub smallest: f64,
    /// The reason why the cluster cannot use less.
    pub obstacle: Obstacle,
}

/// The reason why a cluster cannot use less of a resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Obstacle {
    /// Writes would have to wait longer than this.
    LongestWait(Micros),
    /// The writes come one after the other, so they cannot be batched.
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

/// The settings that the budget controller has chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum BudgetSetting {
    /// The rate of the batches.
    Batches {
        /// The time from one batch to the next.
        gap_us: u64,
        /// The longest time that a write waits. A batch leaves after this time even if the gap is
        /// not over.
        wait_us: u64,
    },
    /// The timers.
    Timers {
        /// The heartbeat interval.
        heartbeat_us: u64,
        /// The failover time that this heartbeat interval allows.
        failover_us: u64,
    },
}

/// A decision that follows from a budget. A negative saving is a cost.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct BudgetDecision {
    /// The settings that were chosen.
    pub choice: BudgetSetting,
    /// The limit and the usage that caused the decision.
    pub reason: LimitCompliance,
    /// The predicted saving of the limited resource, if the load stays the same.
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

// `Eq` is sound although there are floats, because none is ever NaN: each is a count divided by a
// nonzero time.
impl Eq for BudgetEvent {}
