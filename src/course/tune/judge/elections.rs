//! The needless elections in a day of an idle cluster that loses messages.
//!
//! Such an election needs several losses in a row, so a run would need days to show one. Short runs
//! with much more loss count them, and each halving of that loss divides their rate by two for
//! each of those losses. A test compares the result with a simulated day.

use std::sync::Arc;

use laconic_raft::Tuning;

use super::sample::{Sample, mean, mean_of_all};

/// With more loss, elections take so long that their rate is no longer a power of it.
const MAX_LOSS: f64 = 0.35;
const DAY_SECONDS: f64 = 86_400.0;

/// The needless elections a day of `tuning` at the loss `loss`. `run` doubles that so many times.
pub fn per_day(tuning: &Tuning, loss: f64, run: impl Fn(u8) -> Vec<Arc<Sample>>) -> Option<f64> {
    let doublings = (MAX_LOSS / loss).log2().max(0.0) as u8;
    let runs = run(doublings);
    let seconds = mean_of_all(&runs, |run| run.led_seconds)?;
    let rate = mean(&runs, |run| run.needless_elections as f64) / seconds;

    // The last heartbeat of a timeout counts half, because it often comes too late anyway.
    let heartbeats = tuning.election_timeout_min_us / tuning.heartbeat_interval_us;
    let losses_in_a_row = (heartbeats + tuning.inquiries) as f64 - 0.5;
    Some(rate * DAY_SECONDS / 2_f64.powf(f64::from(doublings) * losses_in_a_row))
}
