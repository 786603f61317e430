//! The needless elections in a day of an idle cluster that loses messages.
//!
//! Such an election needs several losses in a row, so a run would need days to show one. But its
//! rate is a power of the loss. So short runs with much more loss give that power, and the rate
//! follows from it.

use std::sync::Arc;

use super::sample::{Sample, mean, mean_of_all};
use super::variants::ENOUGH_ELECTIONS;

/// With more loss, elections take so long that their rate is no longer a power of it.
const MAX_LOSS: f64 = 0.35;
const DAY_SECONDS: f64 = 86_400.0;

/// The needless elections a day at the loss `loss`. `run` doubles that loss so many times, and
/// `timeout` is the shortest election timeout in seconds.
pub fn per_day(loss: f64, timeout: f64, run: impl Fn(u8) -> Vec<Arc<Sample>>) -> Option<f64> {
    // If all messages are lost, each timeout begins an election.
    let mut rates = vec![(1.0, 1.0 / timeout)];
    let most = (MAX_LOSS / loss).log2().max(0.0) as u8;
    for doublings in (0..=most).rev() {
        let runs = run(doublings);
        // No election at several times the loss leaves nothing to extrapolate.
        if doublings == most && most >= 2 && runs.iter().all(|run| run.needless_elections == 0) {
            return runs[0].led_seconds.and(Some(0.0));
        }
        // With less loss, runs without an election show only that they are rare.
        let elections =
            mean(&runs, |run| run.needless_elections as f64).max(0.5 / runs.len() as f64);
        let seconds = mean_of_all(&runs, |run| run.led_seconds)?;
        rates.push((loss * f64::from(1 << doublings), elections / seconds));
        if elections < ENOUGH_ELECTIONS as f64 {
            break;
        }
    }

    // The last count is small, so a near neighbour would give a wrong power.
    let (low, low_rate) = rates[rates.len() - 1];
    let (high, high_rate) = rates[rates.len().saturating_sub(3)];
    let power = (high_rate / low_rate).log(high / low).max(1.0);
    Some(low_rate * (loss / low).powf(power) * DAY_SECONDS)
}

#[test]
fn the_rate_at_a_small_loss_follows_from_runs_with_more_loss() {
    let run = |doublings: u8| {
        let rate = 5.0 * (0.02 * f64::from(1 << doublings)).powi(3);
        let needless_elections = ((1_000.0 * rate) as u64).min(ENOUGH_ELECTIONS);
        let led_seconds = Some(needless_elections as f64 / rate);
        vec![Arc::new(Sample { needless_elections, led_seconds, ..Sample::default() })]
    };
    let exact = 5.0 * 0.02_f64.powi(3) * DAY_SECONDS;
    assert!((per_day(0.02, 0.2, run).unwrap() / exact - 1.0).abs() < 1e-6);
    assert_eq!(per_day(0.02, 0.2, |_| vec![Arc::default()]), None);
}
