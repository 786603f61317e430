//! Whether a read lease is safe with a scenario's clocks. Reruns cannot tell: a stale read needs an
//! election at just the wrong moment.

use laconic_raft::Tuning;
use laconic_raft::tuning::{Control, Reads};
use laconic_sim::scenario::{FaultKind, Scenario};

/// A raised margin has this share of the promise to spare, for the longest step of a replica (R10).
const SPARE_SHARE: f64 = 0.02;

/// How far the clocks of a scenario can disagree.
#[derive(Clone, Copy, Debug)]
pub struct ClockError {
    /// The share of a time on the fastest clock that the slowest clock misses.
    drift: f64,
    /// The largest jump of a clock.
    jump_us: u64,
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
        ClockError { drift, jump_us: jumps.max().unwrap_or(0) }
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
        let promise_us = longest_promise_us(tuning) as f64;
        (promise_us * (self.drift + spare_share)).ceil() as u64 + self.jump_us
    }
}

/// A controller can lengthen the promise, up to the time in which it aims to detect a crash.
fn longest_promise_us(tuning: &Tuning) -> u64 {
    match tuning.control {
        Control::Static => tuning.promise_us,
        Control::Adaptive => tuning.promise_us.max(tuning.detection_target_us),
    }
}

/// The share by which the clocks' rates may differ; `None` if reads use no lease.
pub fn tolerated_drift(tuning: &Tuning) -> Option<f64> {
    let share = tuning.lease_margin_us as f64 / longest_promise_us(tuning) as f64;
    (tuning.reads == Reads::Lease).then_some(share)
}

#[test]
fn a_margin_covers_the_difference_between_the_fastest_and_the_slowest_clock() {
    let drifting = |ppm: &[i32]| {
        let scenario = Scenario::load("simple-1").unwrap();
        ClockError::of(&Scenario { clock_drift_ppm: ppm.to_vec(), ..scenario })
    };
    let usual = Tuning::default();
    assert!(!drifting(&[60_000]).breaks(&usual));
    assert!(drifting(&[40_000, -40_000]).breaks(&usual));

    let widened = drifting(&[150_000, -150_000]).made_safe(usual.clone());
    assert!(tolerated_drift(&widened) > Some(1.0 - 0.85 / 1.15) && widened.check().is_ok());
    assert_eq!(drifting(&[500_000, -500_000]).made_safe(usual).reads, Reads::Confirm);
}
