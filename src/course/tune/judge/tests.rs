//! Failovers with long timers, and with settings that have none.

use laconic_advice::{Evaluator, Measure};
use laconic_budget::adjust;
use laconic_model::limits::Limits;
use laconic_model::tuning_file;
use laconic_raft::Tuning;
use laconic_sim::scenario::Scenario;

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

/// A judge for a short scenario with these further `keys`.
fn judge(tuning: &Tuning, keys: &str) -> Judge {
    let text = format!(r#"{{"lifetime": 10, "replicas": 3, "requests": 20, {keys}}}"#);
    let scenario = Scenario::parse("short", "short.json", &text).unwrap();
    let experiment =
        Experiment { scenario, tuning: tuning.clone(), precise: false, seeds: vec![1] };
    Judge::new(experiment, Limits::default())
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
#[ignore = "slow"]
fn slow_the_needless_elections_of_a_day_are_right_within_a_factor_of_three() {
    let textbook = tuning_file::load("textbook").unwrap().tuning;
    let hasty = Tuning { heartbeat_interval_us: 225_000, ..textbook.clone() };
    let judge = judge(&textbook, r#""mix": 0"#);
    let per_day = |tuning| judge.value(tuning, Measure::NeedlessElectionsPerDay).unwrap();

    let text = r#"{"lifetime": 86400, "replicas": 3, "requests": 0, "drops": 0.02}"#;
    let scenario = Scenario::parse("day", "day.json", text).unwrap();
    let day = Experiment { scenario, tuning: hasty.clone(), precise: false, seeds: vec![1] };
    let seen =
        Sample::of(&day, &Limits::default(), Variant::Whole, &hasty, 1).needless_elections as f64;
    assert!((seen / 3.0..seen * 3.0).contains(&per_day(&hasty)), "{seen}, {}", per_day(&hasty));
    assert!(
        judge.prices(&textbook, &hasty).any(|it| it.figure == Measure::NeedlessElectionsPerDay)
    );
}

#[test]
fn a_timeout_under_load_does_not_shorten_the_failover_of_an_idle_scenario() {
    let tuning = Tuning::course();
    let failover = |requests: u64| {
        let scenario = Scenario { requests, ..Scenario::load("simple-2").unwrap() };
        let experiment =
            Experiment { scenario, tuning: tuning.clone(), precise: false, seeds: vec![1] };
        Judge::new(experiment, Limits::default()).value(&tuning, Measure::SilentFailoverUs).unwrap()
    };
    assert!(failover(0) > 1.5 * failover(500), "{} and {}", failover(0), failover(500));
}
