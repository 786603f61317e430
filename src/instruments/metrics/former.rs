//! Deprecated gauges, kept for compatibility (`docs/promises.md`).

use laconic_raft::Micros;
use metrics::Gauge;

use super::exporter::Exporter;
use super::family::{BUDGET_SPENT, FORMER_LEADERLESS, FORMER_READ_FLOOR, FORMER_UPTIME};

/// The deprecated gauges. `spent` uses the old names of the limits.
pub(super) struct FormerGauges {
    leaderless: Gauge,
    uptime: Gauge,
    spent: [Gauge; 3],
}

impl FormerGauges {
    pub fn new(exporter: &Exporter) -> FormerGauges {
        exporter.gauge(&FORMER_READ_FLOOR, &[]).set(0.0);
        let limits = ["messages_a_commit", "messages_a_read", "idle_messages_a_second"];
        FormerGauges {
            leaderless: exporter.gauge(&FORMER_LEADERLESS, &[]),
            uptime: exporter.gauge(&FORMER_UPTIME, &[]),
            spent: limits.map(|limit| exporter.gauge(&BUDGET_SPENT, &[limit])),
        }
    }

    /// Sets them at `now`; `spent` is by limit, in the same order.
    pub fn publish(&self, now: Micros, leaderless: Micros, spent: [f64; 3]) {
        self.leaderless.set(leaderless.as_seconds());
        self.uptime.set(now.as_seconds());
        self.spent.iter().zip(spent).for_each(|(gauge, spent)| gauge.set(spent));
    }
}
