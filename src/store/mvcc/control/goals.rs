//! The operator's goals for failover time, batching delay and resource usage.

use laconic_raft::Micros;
use serde::{Deserialize, Serialize};

use super::budget::Budget;

/// The operator's goals for failover time, batching delay and resource usage.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Goals {
    /// How soon a dead leader must be replaced. `None` means that the election timeout is pinned.
    pub failover: Option<Micros>,
    /// How long a write may wait to share its messages and its sync with others.
    pub batch_wait: Micros,
    /// The heartbeat interval, if it is pinned.
    pub heartbeat: Option<Micros>,
    /// The limits on the cluster's messages, fsyncs and written bytes.
    #[serde(default, skip_serializing_if = "Budget::is_empty")]
    pub budget: Budget,
}

impl Goals {
    /// The default goal for the time of a request.
    pub const LATENCY: Micros = Micros::from_millis(100);
    /// The default of [`Goals::failover`].
    pub const FAILOVER: Micros = Micros::from_seconds(3);
    /// The highest value of the failover goal.
    pub const MAX_FAILOVER: Micros = Micros::from_seconds(60);

    /// Whether a flag fixes the heartbeat interval or the election timeout.
    pub const fn has_pinned_timers(&self) -> bool {
        self.failover.is_none() || self.heartbeat.is_some()
    }

    /// The smallest latency goal under which requests that wait for `batch_wait` are not reported
    /// as slow.
    pub const fn min_latency_goal(batch_wait: Micros) -> Micros {
        Micros(batch_wait.0.saturating_mul(3))
    }
}
