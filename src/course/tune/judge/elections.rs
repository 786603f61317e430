//! The needless elections in a day of an idle cluster that loses messages.
//!
//! Such an election needs several losses in a row, so a run would need days to show one. Short runs
//! with much more loss count them, and each halving of that loss divides their rate by two for
//! each of those losses. A test compares the result with long runs.

use std::sync::Arc;

use laconic_raft::Tuning;
use laconic_sim::scenario::Scenario;

use super::sample::{Sample, mean, mean_of_all};
use super::variants::{ENOUGH_ELECTIONS, added_loss, high_loss};

const DAY_SECONDS: f64 = 86_400.0;
/// The numbers of runs that are tried, until more would not matter. At 10 % loss, 100 runs may
/// show only four elections where ten are expected, which would hide a price.
const RUNS: [usize; 7] = [1, 3, 6, 10, 30, 100, 300];
/// Ten runs can miss a rate that is a price, or invent one. Only a final figure is worth more.
const MAX_DRAFT_RUNS: usize = 10;
/// So few elections a day are never a price.
const NEGLIGIBLE: f64 = 0.2;

/// The needless elections a day of `tuning` in `scenario`. `run` does so many idle runs.
pub fn per_day(
    tuning: &Tuning,
    scenario: &Scenario,
    is_final: bool,
    run: impl Fn(usize) -> Vec<Arc<Sample>>,
) -> Option<f64> {
    let losses = losses_in_a_row(tuning, scenario.replicas);
    let rarer = (high_loss(scenario) / added_loss(scenario)).powf(losses);

    let mut estimate = None;
    for count in RUNS.into_iter().filter(|count| is_final || *count <= MAX_DRAFT_RUNS) {
        let runs = run(count);
        let days = mean_of_all(&runs, |run| run.led_seconds)? * count as f64 / DAY_SECONDS;
        let elections = mean(&runs, |run| run.needless_elections as f64) * count as f64;
        estimate = Some(elections / days / rarer);

        let at_most = (2.0 * elections + 3.0) / days / rarer;
        if at_most < NEGLIGIBLE || elections > 2.0 * ENOUGH_ELECTIONS as f64 {
            break;
        }
    }
    estimate
}

/// The losses that an election takes. With a pre-vote, the voters must miss the leader too.
fn losses_in_a_row(tuning: &Tuning, replicas: usize) -> f64 {
    let heartbeats = |us: u64| us / tuning.heartbeat_interval_us;
    let of_candidate = heartbeats(tuning.election_timeout_min_us) + tuning.inquiries;
    let of_voter = match tuning.inquiries {
        _ if !tuning.pre_vote => 0,
        0 => heartbeats(tuning.promise_us),
        inquiries => inquiries,
    };
    // The last heartbeat of a timeout counts half, because it often comes too late anyway.
    (of_candidate + of_voter * (replicas / 2) as u64) as f64 - 0.5
}
