//! The conditions in which settings are judged: the user's scenario, and variants of it.

use std::iter::successors;

use laconic_campaign::random_stream::scramble;
use laconic_raft::{Micros, Tuning};
use laconic_sim::scenario::{Event, EventKind, Fault, FaultKind, FaultTarget, Scenario};
use serde::{Deserialize, Serialize};

use crate::experiment::Experiment;

/// A scenario with more requests is shortened.
const MAX_REQUESTS: u64 = 2_000;
/// That is for up to this many replicas.
const USUAL_REPLICAS: usize = 7;
/// A scenario with a longer lifetime is shortened too, because heartbeats also take work.
const MAX_LIFETIME: Micros = Micros::from_seconds(120);
/// Replaces `max_packets`. Runs that stop at a number of messages would all have that number.
const MAX_PACKETS: u64 = 5_000_000;
/// The share of messages that the lossy variant loses, beyond those that the scenario loses.
const ADDED_LOSS: f64 = 0.02;
/// With more loss, elections take so long that their rate is no longer a power of it.
const HIGH_LOSS: f64 = 0.32;
/// How long the idle variant is measured.
const OBSERVED: Micros = Micros::from_seconds(30);
/// The idle variant with loss lasts at most this many election timeouts.
const LOSSY_TIMEOUTS: u64 = 2_000;
/// It ends sooner when it has this many needless elections, or this many messages.
pub const ENOUGH_ELECTIONS: u64 = 24;
pub const ENOUGH_MESSAGES: u64 = 8_000;
/// A failover may take as long as the idle variant, and this many election timeouts more.
const FAILOVER_TIMEOUTS: u64 = 4;
/// A failover has at most this many requests a second. More would only cost work.
const MAX_RATE: f64 = 20.0;
/// The leader fails at most this long after the first request.
const LATEST_FAILURE: Micros = Micros::from_millis(1_500);

/// A condition under which settings are run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Variant {
    /// The user's scenario, shortened if it is long.
    Own,
    /// The same run, analysed for its minimum of messages.
    Analysed,
    /// The same scenario with exact times, so that requests do not come in the course's clumps.
    Exact,
    /// The user's scenario at its full length.
    Whole,
    /// No requests and no faults.
    Idle,
    /// The same for long, with a loss that makes elections frequent.
    IdleLoss,
    /// A light load, and a crash of the leader. Clients notice that, and ask the followers.
    Crash,
    /// A light load that ends when the leader freezes. Only the followers' timers can notice that.
    Silence,
    /// The user's load with more loss, and without other faults.
    Loss,
}

impl Variant {
    /// This variant of `whole`, for a run with `tuning` and `seed`. A variant that
    /// [needs a leader](Variant::needs_leader) allows the time `election` for the first election.
    pub fn of(
        self,
        whole: &Experiment,
        tuning: &Tuning,
        seed: u64,
        election: Micros,
    ) -> Experiment {
        let mut varied = whole.clone();
        let scenario = &mut varied.scenario;
        scenario.max_packets = MAX_PACKETS;
        varied.precise |= self == Variant::Exact;

        match self {
            Variant::Whole => {}
            Variant::Own | Variant::Analysed | Variant::Exact => shorten(scenario),
            Variant::Loss => {
                shorten(scenario);
                remove_faults(scenario);
                scenario.drops = added_loss(scenario);
            }
            Variant::Idle => make_idle(scenario, OBSERVED),
            Variant::IdleLoss => {
                make_idle(scenario, Micros(LOSSY_TIMEOUTS * tuning.election_timeout_min_us));
                scenario.drops = high_loss(scenario);
            }
            Variant::Crash => {
                let at = failure_at(seed);
                // Only requests show when the service is back.
                load_lightly(scenario, at + patience(tuning), MAX_RATE / 2.0);
                scenario.end_wait = Micros(0);
                scenario.events.push(Event { kind: EventKind::KillLeader, at });
            }
            Variant::Silence => {
                // Clients that know the leader never leave it. But this early, some clients have
                // not asked yet, and their first request would alert a follower.
                let at = failure_at(seed);
                // Timers can be shorter under load, so an idle scenario must stay idle.
                load_lightly(scenario, at, 0.0);
                scenario.end_wait = patience(tuning);
                let kind = FaultKind::Pause { whom: FaultTarget::Leader };
                scenario.network.faults.push(Fault { kind, at, lasts: scenario.end_wait });
            }
        }

        if self.needs_leader() {
            scenario.start_wait = Micros(tuning.startup_silence_us) + election;
            scenario.clients = None;
        }
        varied
    }

    /// `tuning` without what makes no difference to this variant, so more settings share a run.
    pub fn what_matters_of(self, tuning: &Tuning) -> Tuning {
        if !matches!(self, Variant::Idle | Variant::IdleLoss) {
            return tuning.clone();
        }
        let Tuning { batch_most_entries, batch_most_bytes, pipeline_window, .. } = Tuning::course();
        Tuning {
            linger_us: 0,
            batch_most_entries,
            batch_most_bytes,
            pipeline_window,
            ..tuning.clone()
        }
    }

    /// Whether its run counts only if it begins with a leader, and if its fault hits that leader.
    pub const fn needs_leader(self) -> bool {
        matches!(self, Variant::Idle | Variant::Crash | Variant::Silence)
    }

    /// Whether it has the user's load and faults, so that its checks and limits count.
    pub const fn is_checked(self) -> bool {
        matches!(self, Variant::Own | Variant::Analysed | Variant::Exact | Variant::Whole)
    }
}

/// The share of the messages that the lossy variant of `scenario` loses.
pub fn added_loss(scenario: &Scenario) -> f64 {
    (scenario.drops + ADDED_LOSS).min(1.0)
}

/// The share that its variant [`Variant::IdleLoss`] loses.
pub fn high_loss(scenario: &Scenario) -> f64 {
    added_loss(scenario).max(HIGH_LOSS)
}

/// How many usual clusters the replicas of `scenario` would fill. A run's work grows with the
/// square of that, because an election does.
pub const fn size(scenario: &Scenario) -> u64 {
    scenario.replicas.div_ceil(USUAL_REPLICAS) as u64
}

/// How many times longer `scenario` is than its shortened form; 1 if it is not shortened.
pub fn shortening(scenario: &Scenario) -> f64 {
    let by_requests = (scenario.requests * size(scenario).pow(2)) as f64 / MAX_REQUESTS as f64;
    let by_time = scenario.lifetime.as_seconds() / MAX_LIFETIME.as_seconds();
    by_requests.max(by_time).max(1.0)
}

/// Keeps the rate of requests, and the share of the time that each fault takes.
fn shorten(scenario: &mut Scenario) {
    let factor = shortening(scenario);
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
}

fn remove_faults(scenario: &mut Scenario) {
    scenario.events.clear();
    scenario.network.faults.clear();
}

/// Makes it a scenario without requests and faults, which ends after `lifetime`.
fn make_idle(scenario: &mut Scenario, lifetime: Micros) {
    remove_faults(scenario);
    scenario.requests = 0;
    scenario.clients = None;
    scenario.lifetime = lifetime;
    scenario.end_wait = Micros(0);
}

/// Ever longer times to allow for the first election. The first is enough for short timers, and the
/// last is as long as a failover may take.
pub fn election_times(whole: &Experiment, tuning: &Tuning) -> impl Iterator<Item = Micros> {
    let one_way = whole.scenario.network.longest_one_way();
    let shortest = Micros::from_seconds(1) + Micros(20 * one_way.0);
    let longest = patience(tuning);
    successors(Some(shortest), move |time| (*time < longest).then(|| *time + *time))
}

/// How long a failover may take before the leader counts as never replaced.
fn patience(tuning: &Tuning) -> Micros {
    // A controller may raise the timeout up to its target.
    let timeout_us = tuning.election_timeout_max_us.max(tuning.detection_target_us);
    OBSERVED + Micros(FAILOVER_TIMEOUTS * timeout_us)
}

/// Makes it a scenario without faults, whose requests come one by one during `lifetime`. There are
/// at least `least_rate` a second.
fn load_lightly(scenario: &mut Scenario, lifetime: Micros, least_rate: f64) {
    let rate =
        (scenario.requests as f64 / scenario.lifetime.as_seconds()).clamp(least_rate, MAX_RATE);

    remove_faults(scenario);
    scenario.lifetime = lifetime;
    scenario.requests = (rate * lifetime.as_seconds()).ceil() as u64;
    scenario.burst = 1;
}

/// A fixed moment would always have the same distance from the last heartbeat.
fn failure_at(seed: u64) -> Micros {
    Micros(500_000 + scramble(seed) % (LATEST_FAILURE.0 - 500_000))
}
