//! The scenarios on which settings are judged: the user's own, and three variants of it.

use laconic_campaign::random_stream::scramble;
use laconic_raft::{Micros, Tuning};
use laconic_sim::scenario::{Event, EventKind, Scenario};

/// A scenario with more requests is shortened.
const MAX_REQUESTS: u64 = 2_000;
/// A scenario with a longer lifetime is shortened too, because heartbeats also take work.
const MAX_LIFETIME: Micros = Micros::from_seconds(120);
/// Replaces `max_packets`. Runs that stop at a number of messages would all have that number.
const MAX_PACKETS: u64 = 5_000_000;
/// The share of messages that the lossy variant loses, beyond those that the scenario loses.
const ADDED_LOSS: f64 = 0.02;
/// How long the idle variant is measured, and how long the crash variant waits for service.
pub const OBSERVED: Micros = Micros::from_seconds(30);

/// A condition under which settings are run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Variant {
    /// The user's scenario, shortened if it is long.
    Own,
    /// The user's scenario at its full length.
    Whole,
    /// No requests and no faults.
    Idle,
    /// A light load, and a crash of the leader.
    Crash,
    /// The user's load with more loss, and without other faults.
    Loss,
}

impl Variant {
    /// This variant of `whole`, for a run with `tuning` and `seed`.
    pub fn of(self, whole: &Scenario, tuning: &Tuning, seed: u64) -> Scenario {
        let whole = Scenario { max_packets: MAX_PACKETS, ..whole.clone() };
        match self {
            Variant::Whole => whole,
            Variant::Own => shortened(whole),
            Variant::Idle => Scenario { requests: 0, ..observed(whole, tuning) },
            Variant::Crash => with_crash(whole, tuning, seed),
            Variant::Loss => {
                let drops = (whole.drops + ADDED_LOSS).min(1.0);
                Scenario { drops, ..without_faults(shortened(whole)) }
            }
        }
    }
}

/// How many times longer `scenario` is than its shortened form; 1 if it is not shortened.
pub fn shortening(scenario: &Scenario) -> f64 {
    let by_requests = scenario.requests as f64 / MAX_REQUESTS as f64;
    let by_time = scenario.lifetime.as_seconds() / MAX_LIFETIME.as_seconds();
    by_requests.max(by_time).max(1.0)
}

/// Keeps the rate of requests, and the share of the time that each fault takes.
fn shortened(mut scenario: Scenario) -> Scenario {
    let factor = shortening(&scenario);
    let shorter = |time: Micros| Micros((time.0 as f64 / factor) as u64);

    scenario.requests = (scenario.requests as f64 / factor).ceil() as u64;
    scenario.lifetime = shorter(scenario.lifetime);
    for event in &mut scenario.events {
        event.at = shorter(event.at);
    }
    for fault in &mut scenario.network.faults {
        fault.at = shorter(fault.at);
        fault.lasts = shorter(fault.lasts);
    }
    scenario
}

fn without_faults(mut scenario: Scenario) -> Scenario {
    scenario.events.clear();
    scenario.network.faults.clear();
    scenario
}

/// A calm scenario whose lifetime begins after the first election.
fn observed(scenario: Scenario, tuning: &Tuning) -> Scenario {
    let election = Micros::from_seconds(1) + Micros(20 * scenario.network.one_way.0);
    Scenario {
        start_wait: Micros(tuning.startup_silence_us) + election,
        lifetime: OBSERVED,
        end_wait: Micros(0),
        ..without_faults(scenario)
    }
}

fn with_crash(scenario: Scenario, tuning: &Tuning, seed: u64) -> Scenario {
    // Only requests show when the service is back, and more of them would only cost work.
    let rate = (scenario.requests as f64 / scenario.lifetime.as_seconds()).clamp(10.0, 20.0);
    let requests = (rate * OBSERVED.as_seconds()) as u64;

    // A fixed moment would always have the same distance from the last heartbeat.
    let at = Micros(500_000 + scramble(seed) % 1_000_000);
    let events = vec![Event { kind: EventKind::KillLeader, at }];
    Scenario { requests, events, burst: 1, ..observed(scenario, tuning) }
}
