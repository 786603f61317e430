//! The judge with long timers, with heavy loss, and with settings that have no failover.

use laconic_advice::{Evaluator, Measure};
use laconic_budget::adjust;
use laconic_model::limits::Limits;
use laconic_model::tuning_file;
use laconic_raft::Tuning;
use laconic_sim::scenario::Scenario;
use serde_json::json;

use super::variants::Variant;
use super::*;
use crate::Experiment;

/// The profile `name`, with an election timeout of at least `timeout_us` and at most twice that.
fn with_timeout(name: &str, timeout_us: u64) -> Tuning {
    let timers = [
        ("heartbeat_interval_us", 1_000_000),
        ("election_timeout_min_us", timeout_us),
        ("election_timeout_max_us", 2 * timeout_us),
    ];
    let timers = timers.map(|(key, value)| (key.to_owned(), value.into()));
    adjust(&tuning_file::load(name).unwrap().tuning, &timers).unwrap().tuning
}

fn experiment(scenario: Scenario, tuning: &Tuning) -> Experiment {
    Experiment { scenario, tuning: tuning.clone(), precise: false, seeds: vec![1] }
}

/// A judge for a short scenario with these further `keys`.
fn judge(tuning: &Tuning, keys: &str) -> Judge {
    let text = format!(r#"{{"lifetime": 10, "replicas": 3, "requests": 20, {keys}}}"#);
    let scenario = Scenario::parse("short", "short.json", &text).unwrap();
    Judge::new(experiment(scenario, tuning), Limits::default())
}

#[test]
fn a_silent_leader_is_replaced_after_a_timeout_however_long_that_is() {
    for timeout_us in [7_500_000, 40_000_000] {
        let tuning = with_timeout("textbook", timeout_us);
        for run in judge(&tuning, r#""mix": 0"#).samples(&tuning, Variant::Silence) {
            let failover_us = run.failover.unwrap().0;
            assert!((timeout_us - 1_000_000..2 * timeout_us).contains(&failover_us), "{run:?}");
        }
    }
}

#[test]
fn idle_messages_are_counted_after_the_first_election() {
    let tuning = with_timeout("textbook", 60_000_000);
    let rate = judge(&tuning, r#""mix": 0"#).value(&tuning, Measure::IdleMessagesPerSecond);
    assert_eq!(rate.map(f64::round), Some(4.0), "two heartbeats and two replies");
}

#[test]
fn settings_that_never_replace_a_silent_leader_have_no_figure_and_are_refused() {
    let base = Tuning::course();
    let quiet = Tuning { quiet: true, ..base.clone() };
    let judge = judge(&base, r#""mix": 0"#);

    assert_eq!(judge.value(&quiet, Measure::SilentFailoverUs), None);
    assert_eq!(judge.gaps(&quiet), ["In 20 of 20 reruns, no leader followed a silent one."]);
    assert_eq!(judge.harm(&base, &quiet), Some(Harm::NoFailover));
    assert_eq!(judge.harm(&quiet, &quiet), None);
}

#[test]
fn a_cluster_without_a_leader_has_no_failover_and_no_idle_figure() {
    let tuning = Tuning::course();
    let judge = judge(&tuning, r#""drops": 1"#);
    for variant in [Variant::Idle, Variant::Silence] {
        let run = &judge.first_samples(&tuning, variant, 1)[0];
        assert_eq!((run.rate, run.failover), (None, None));
    }
}

#[test]
fn settings_whose_first_leader_comes_after_a_fault_of_the_scenario_are_refused() {
    let base = Tuning::course();
    let late = Tuning { startup_silence_us: 6_000_000, ..base.clone() };
    let judge = judge(&base, r#""events": [{"type": "kill_leader", "time": 0.5}]"#);
    assert_eq!(judge.harm(&base, &late), Some(Harm::LostFault));
}

#[test]
fn one_request_near_a_long_limit_on_the_p99_rules_settings_out() {
    let text = r#"{"start_wait": 5, "lifetime": 20, "replicas": 5, "requests": 500, "mix": 0.5,
        "drops": 0.1, "burst": 1, "network": {"one_way_ms": 40},
        "events": [{"type": "part_easy", "time": 4}, {"type": "part_end", "time": 8}]}"#;
    let base = tuning_file::load("eager").unwrap().tuning;
    let rarer = Tuning { heartbeat_interval_us: 333_333, eager_commit: false, ..base.clone() };
    let limits = Limits { p99_latency_us: Some(514_554.0), ..Limits::default() };
    let judge = Judge::new(experiment(Scenario::parse("cut", "cut", text).unwrap(), &base), limits);
    // Of these 1,500 requests, only one is slow. But one run in 200 exceeds the limit.
    let harm = judge.on_seeds(5, 3).harm_in_scenario(&base, &rarer);
    assert_eq!(harm, Some(Harm::NearLimit("p99_latency_us".into())));
}

#[test]
fn a_p99_under_loss_is_a_risk_if_a_group_of_seeds_comes_near_its_bound() {
    let base = Tuning::course();
    let later = Tuning { linger_us: 600, ..base.clone() };
    let risks = judge(&base, r#""drops": 0.02"#).on_seeds(1, 30).risks(&base, &later);
    let risk = risks.iter().find(|risk| risk.figure == Measure::P99LatencyUs).unwrap();
    assert!(!risk.exceeds_tolerance(), "{risk}");
}

#[test]
fn a_failover_gets_as_many_runs_as_its_spread_needs() {
    let tuning = tuning_file::load("textbook").unwrap().tuning;
    let runs = |keys| judge(&tuning, keys).on_seeds(1, 10).failovers(&tuning, Variant::Crash);
    let [calm, lossy] = [r#""drops": 0"#, r#""drops": 0.15"#].map(runs);
    assert!(lossy > calm, "{calm} and {lossy}");
}

#[test]
#[ignore = "slow"]
fn slow_the_needless_elections_of_a_day_are_right_within_a_factor_of_three() {
    // Each case has enough loss and hours for about ten elections or more.
    for (name, heartbeat_ms, inquiries, replicas, loss, hours) in [
        ("textbook", 225, 0, 3, 0.02, 24),
        ("textbook", 200, 0, 5, 0.08, 3),
        ("textbook", 160, 0, 3, 0.08, 8),
        ("textbook", 225, 1, 7, 0.15, 3),
        ("course", 1_270, 1, 3, 0.16, 8),
        ("course", 1_270, 2, 3, 0.16, 24),
    ] {
        let base = tuning_file::load(name).unwrap().tuning;
        let tuning = Tuning { heartbeat_interval_us: heartbeat_ms * 1_000, inquiries, ..base };
        let idle = |drops: f64| {
            let keys = json!({"lifetime": hours * 3_600, "replicas": replicas, "requests": 0});
            let scenario = Scenario::parse("idle", "idle.json", &keys.to_string()).unwrap();
            experiment(Scenario { drops, ..scenario }, &tuning)
        };

        let run = Sample::of(&idle(loss), &Limits::default(), Variant::Whole, &tuning, 1);
        let seen = (run.needless_elections * 24 / hours) as f64;
        let judge = Judge::new(idle(loss - 0.02), Limits::default());
        let told = judge.value(&tuning, Measure::NeedlessElectionsPerDay).unwrap();
        assert!((seen / 3.0..seen * 3.0).contains(&told), "{seen}, not {told}: {tuning:?}");
    }
}

#[test]
#[ignore = "slow"]
fn slow_a_few_elections_a_month_are_seen_under_heavy_loss_on_any_seeds() {
    let mut tuning = tuning_file::load("eager").unwrap().tuning;
    tuning.heartbeat_interval_us = 333_333;
    let mut scenario = Scenario { drops: 0.1, ..Scenario::load("simple-2").unwrap() };
    scenario.network.one_way = laconic_raft::Micros::from_millis(40);
    let judge = Judge::new(experiment(scenario, &tuning), Limits::default());
    for seed in [1, 5_001] {
        let rate = judge.on_seeds(seed, 10).value(&tuning, Measure::NeedlessElectionsPerDay);
        assert!((0.02..0.5).contains(&rate.unwrap()), "{rate:?} a day from seed {seed}");
    }
}

#[test]
fn two_heartbeats_in_a_timeout_cost_elections() {
    let textbook = tuning_file::load("textbook").unwrap().tuning;
    let hasty = Tuning { heartbeat_interval_us: 225_000, ..textbook.clone() };
    let judge = judge(&textbook, r#""mix": 0"#);
    let mut prices = judge.prices(&textbook, &hasty);
    assert!(prices.any(|price| price.figure == Measure::NeedlessElectionsPerDay));
}

#[test]
fn a_timeout_under_load_does_not_shorten_the_failover_of_an_idle_scenario() {
    let tuning = Tuning::course();
    let failover = |requests: u64| {
        let scenario = Scenario { requests, ..Scenario::load("simple-2").unwrap() };
        let judge = Judge::new(experiment(scenario, &tuning), Limits::default());
        judge.value(&tuning, Measure::SilentFailoverUs).unwrap()
    };
    assert!(failover(0) > 1.5 * failover(500), "{} and {}", failover(0), failover(500));
}
