//! Whether a read lease is safe with a scenario's clocks. Reruns cannot tell: a stale read needs an
//! election at just the wrong moment.

use laconic_raft::tuning::{Control, Reads};
use laconic_raft::{Micros, Tuning};
use laconic_replica::control::heartbeats::least_timeout;
use laconic_sim::scenario::{FaultKind, Scenario};
use laconic_util::words::{percent, time};

/// A raised margin has this share of the promise to spare, for the longest step of a replica (R10).
const SPARE_SHARE: f64 = 0.02;

/// How far the clocks of a scenario can disagree.
#[derive(Clone, Copy, Debug)]
pub struct ClockError {
    /// The share of a time on the fastest clock that the slowest clock misses.
    drift: f64,
    /// The largest jump of a clock.
    jump_us: u64,
    /// The round trip of the longest link, which can lengthen a controller's promise.
    round_trip: Micros,
}

impl ClockError {
    pub fn of(scenario: &Scenario) -> ClockError {
        let ppm = |rank| scenario.clock_drift_ppm.get(rank).copied().unwrap_or(0);
        let rates = || (0..scenario.replicas).map(|rank| 1.0 + f64::from(ppm(rank)) / 1e6);
        let drift = 1.0 - rates().fold(f64::MAX, f64::min) / rates().fold(0.0, f64::max);

        let jumps = scenario.network.faults.iter().filter_map(|fault| match fault.kind {
            FaultKind::ClockJump { by, .. } => Some(by.0),
            _ => None,
        });
        let one_way = scenario.network.longest_one_way();
        ClockError { drift, jump_us: jumps.max().unwrap_or(0), round_trip: one_way + one_way }
    }

    /// Whether a leader's lease could outlast a follower's promise.
    pub fn breaks(self, tuning: &Tuning) -> bool {
        tuning.reads == Reads::Lease && tuning.lease_margin_us < self.margin_us(tuning, 0.0)
    }

    /// `tuning` with a margin that is wide enough, or else without a lease.
    pub fn made_safe(self, mut tuning: Tuning) -> Tuning {
        if !self.breaks(&tuning) {
            return tuning;
        }
        let margin_us = self.margin_us(&tuning, SPARE_SHARE);
        if margin_us < tuning.promise_under_load().0 {
            tuning.lease_margin_us = margin_us;
        } else {
            tuning.reads = Reads::Confirm;
        }
        tuning
    }

    fn margin_us(self, tuning: &Tuning, spare_share: f64) -> u64 {
        let promise_us = longest_promise_us(tuning, self.round_trip) as f64;
        (promise_us * (self.drift + spare_share)).ceil() as u64 + self.jump_us
    }
}

/// With a controller, the promise equals the election timeout. That timeout is below the detection
/// target, unless the links are too slow for that target.
fn longest_promise_us(tuning: &Tuning, round_trip: Micros) -> u64 {
    if tuning.control == Control::Static {
        return tuning.promise_us;
    }
    let least = least_timeout(round_trip, Micros(tuning.resend_timeout_us));
    tuning.promise_us.max(tuning.detection_target_us).max(least.0)
}

/// The share by which the clocks' rates may differ on short links; `None` if reads use no lease.
fn tolerated_drift(tuning: &Tuning) -> Option<f64> {
    let share = tuning.lease_margin_us as f64 / longest_promise_us(tuning, Micros(0)) as f64;
    (tuning.reads == Reads::Lease).then_some(share)
}

/// What the settings `after` a change rely on, and those `before` it did not. Each is a sentence.
pub fn warnings(before: &Tuning, after: &Tuning) -> Vec<String> {
    let mut warnings = Vec::new();
    if let Some(drift) = tolerated_drift(after)
        && tolerated_drift(before).is_none_or(|present| drift < 0.99 * present)
    {
        let drift = percent(drift);
        warnings
            .push(format!("Reads use a lease, so the clocks' rates must agree within {drift}."));
    }
    let [old, new] = [before, after].map(|it| it.election_timeout_min_us as f64);
    if after.election_timeout_under_load_us > 0 && new > 1.25 * old {
        let [old, new] = [old, new].map(time);
        warnings.push(format!("Without requests, the election timeout is {new} instead of {old}."));
    }
    let [old, new] = [before, after].map(|it| it.election_timeout_under_load().0 as f64);
    if new < 0.9 * old {
        let [old, new] = [old, new].map(time);
        warnings.push(format!("A pause of {new} can depose a busy leader, instead of {old}."));
    }
    if after.quiet && !before.quiet {
        warnings.push("Only a request to a follower reveals that the leader has failed.".into());
    }
    warnings
}

#[test]
fn a_margin_covers_the_difference_between_the_fastest_and_the_slowest_clock() {
    let drifting = |ppm: &[i32]| {
        let scenario = Scenario::load("simple-1").unwrap();
        ClockError::of(&Scenario { clock_drift_ppm: ppm.to_vec(), ..scenario })
    };
    let usual = Tuning::course();
    assert!(!drifting(&[60_000]).breaks(&usual));
    assert!(drifting(&[40_000, -40_000]).breaks(&usual));

    let widened = drifting(&[150_000, -150_000]).made_safe(usual.clone());
    assert!(tolerated_drift(&widened) > Some(1.0 - 0.85 / 1.15) && widened.check().is_ok());
    assert_eq!(drifting(&[500_000, -500_000]).made_safe(usual).reads, Reads::Confirm);
}

#[test]
fn a_margin_covers_the_longer_promise_of_a_controller_on_long_links() {
    let adaptive = laconic_model::tuning_file::load("adaptive").unwrap().tuning;
    let breaks = |one_way_ms| {
        let mut scenario = Scenario::load("simple-1").unwrap();
        scenario.clock_drift_ppm = vec![30_000];
        scenario.network.one_way = Micros::from_millis(one_way_ms);
        ClockError::of(&scenario).breaks(&adaptive)
    };
    assert_eq!([0, 500].map(breaks), [false, true]);
}
