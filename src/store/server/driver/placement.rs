//! Tells the log and the metrics what a leader does to make commits faster (rules R90 and R92).

use laconic_mvcc::frame::Gain;
use laconic_mvcc::node::{Node, PlacementNews};
use metrics::counter;

use crate::telemetry::account::name_of;
use crate::telemetry::metrics::families::{PLACEMENTS, SPARE_MESSAGES};

fn shown(time_us: u64) -> String {
    format!("{:.1} ms", time_us as f64 / 1e3)
}

pub fn report(news: PlacementNews, node: &Node) {
    match news {
        PlacementNews::Moving { to, gain: Gain { before_us, predicted_us } } => {
            counter!(PLACEMENTS.name).increment(1);
            tracing::info!(
                before_us,
                predicted_us,
                "moving the lead to {}, where a commit should take {} instead of {}",
                name_of(&node.state().members, to),
                shown(predicted_us),
                shown(before_us)
            );
        }
        PlacementNews::Measured { gain: Gain { before_us, predicted_us }, measured } => {
            tracing::info!(
                before_us,
                predicted_us,
                measured_us = measured.0,
                "since the lead has moved here, a commit takes {} instead of {}; {} was predicted",
                shown(measured.0),
                shown(before_us),
                shown(predicted_us)
            );
        }
    }
}

/// Refreshes the counters. They exist from the start, so that Prometheus sees their first rise.
pub fn publish(node: &Node) {
    counter!(SPARE_MESSAGES.name).absolute(node.costs().spare_messages);
    counter!(PLACEMENTS.name).increment(0);
}
