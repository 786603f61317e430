//! Reports to the log and the metrics what a leader does to serve clients faster (rules R90
//! and R92).

use laconic_mvcc::control::RequestKind;
use laconic_mvcc::frame::LatencyGain;
use laconic_mvcc::node::{Node, PlacementEvent};
use metrics::counter;

use crate::telemetry::account::name_of;
use crate::telemetry::metrics::families::{PLACEMENTS, SPARE_MESSAGES};

fn format_duration(time_us: u64) -> String {
    format!("{:.1} ms", time_us as f64 / 1e3)
}

pub fn report_placement_event(event: PlacementEvent, node: &Node) {
    match event {
        PlacementEvent::TransferStarted { to, gain: LatencyGain { before_us, predicted_us } } => {
            counter!(PLACEMENTS.name).increment(1);
            tracing::info!(
                before_us,
                predicted_us,
                "moving the lead to {}, where a request should take {} instead of {}",
                name_of(&node.state().members, to),
                format_duration(predicted_us),
                format_duration(before_us)
            );
        }
        PlacementEvent::TransferMeasured { kind, before, after } => {
            let request = match kind {
                RequestKind::Read => "read",
                RequestKind::Write => "write",
            };
            tracing::info!(
                before_us = before.0,
                measured_us = after.0,
                "since the lead has moved, a {request} at this member takes {} instead of {}",
                format_duration(after.0),
                format_duration(before.0)
            );
        }
        PlacementEvent::TransferReverted { to, harmed_member } => {
            let members = &node.state().members;
            tracing::warn!(
                "giving the lead back to {}, because the clients of {} are now worse off",
                name_of(members, to),
                name_of(members, harmed_member)
            );
        }
    }
}

/// Refreshes the counters. They exist from the start, so that Prometheus sees their first rise.
pub fn publish_metrics(node: &Node) {
    counter!(SPARE_MESSAGES.name).absolute(node.costs().spare_messages);
    counter!(PLACEMENTS.name).increment(0);
}
