//! The advice holds outside the habits of the course's simulator.

use laconic_util::percentile::median;
use serde_json::Value;

use super::case::Case;

/// The median time from the start of the `fault` to the next election, in seconds.
fn failover(case: &Case, profile: &str, fault: &str) -> f64 {
    let fault = format!(r#"{{"type": "{fault}", "replica": "leader", "time": 3, "lasts": 10}}"#);
    let load = r#""lifetime": 15, "replicas": 5, "requests": 150"#;
    case.workdir.write("outage.json", format!(r#"{{{load}, "network": {{"faults": [{fault}]}}}}"#));

    let once = |seed| {
        let words = format!("sim outage.json --seed {seed} --profile {profile} --out out --force");
        case.workdir.run(&words);
        let records = case.workdir.run("records out").out;
        let won = records.lines().filter(|line| line.contains("\"became_leader\""));
        let at_us = won.map(|line| serde_json::from_str::<Value>(line).unwrap()["at_us"].as_f64());
        at_us.map(|us| us.unwrap() / 1e6 - 8.0).find(|seconds| *seconds > 0.0).unwrap_or(20.0)
    };
    median((7_001..=7_007).map(once)).unwrap()
}

#[test]
#[ignore = "slow"]
fn slow_the_advice_replaces_a_silent_leader_about_as_soon_as_before() {
    for (scenario, profile, fault) in
        [("simple-2", "textbook", "pause"), ("partitions.json", "eager", "restart")]
    {
        let case = Case::new(scenario);
        case.follow(profile);
        let [before, after] = [profile, "mine.toml"].map(|it| failover(&case, it, fault));
        assert!(after <= 1.25 * before + 0.1, "{scenario}: {before} and {after}");
    }
}

#[test]
#[ignore = "slow"]
fn slow_the_part_for_every_raft_batches_closed_loops_and_leaves_the_courses_clumps_alone() {
    let first_part = |scenario| {
        let case = Case::new(scenario);
        case.simulate("textbook");
        case.json("budget run --format json --seeds 3")[0]["advice"]["recommended"]["parts"][0]
            .take()
    };
    assert_eq!(first_part("simple-2")["changes"], serde_json::json!([]));
    let closed =
        first_part("loss.json --set drops=0 --set clients=16 --set mix=0 --set replicas=3");
    assert!(closed["saving"].as_f64().unwrap() > 0.3, "{closed}");
}

#[test]
#[ignore = "slow"]
fn slow_settings_that_recover_sooner_for_the_same_messages_are_advised() {
    let case = Case::new("simple-2");
    case.simulate(
        "course --set election_timeout_under_load_us=0 --set promise_under_load_us=400ms",
    );
    let report = case.text("budget run");
    assert!(report.contains("Gain: failover"), "{report}");

    case.simulate("course");
    assert!(case.text("budget run").contains("Recommended: nothing"));
}

#[test]
fn a_comparison_shows_that_a_quiet_cluster_overlooks_a_silent_leader() {
    let case = Case::new("simple-2");
    let flags = "--scenario simple-2 --set requests=20 --repeat 1 --set quiet=true --json";
    let compared = case.json(&format!("compare profiles course course {flags}"));
    let figures = &compared["variants"][0]["figures"];
    assert!(figures["silent_failover_us"].is_null(), "{figures}");
    let note = "In 20 of 20 reruns, no leader followed a silent one.";
    assert_eq!(compared["variants"][0]["notes"][0], note);
    assert!(figures["failover_us"].as_f64().unwrap() < 1e6, "{figures}");
}

#[test]
fn only_a_short_pause_makes_an_election_needless() {
    let case = Case::new("simple-2");
    let needless = |seconds: f64| {
        let pause =
            format!(r#"[{{"type":"pause","replica":"leader","time":1,"lasts":{seconds}}}]"#);
        let small = "--set requests=20 --set replicas=3 --set lifetime=10";
        let flags = format!("{small} --set network.faults={pause} --repeat 1 --json");
        let compared = case.json(&format!("compare profiles textbook textbook {flags}"));
        compared["variants"][0]["figures"]["needless_elections"].as_f64().unwrap()
    };
    assert_eq!([needless(0.95), needless(5.0)], [1.0, 0.0]);
}

#[test]
#[ignore = "slow"]
fn slow_a_steady_load_gets_no_advice_that_only_suits_the_courses_clumps() {
    let case = Case::new("steady.json");
    case.simulate("course");
    let advice = case.json("budget run --format json --seeds 3")[0]["advice"].take();
    assert!(advice["recommended"].is_null(), "{advice}");
    assert!(advice["second_choice"]["exact_saving"].as_f64().unwrap() > 0.05, "{advice}");
}

#[test]
#[ignore = "slow"]
fn slow_the_advice_lets_a_leader_pause_about_as_long_as_before() {
    let case = Case::new("simple-2");
    case.follow("textbook --set heartbeat-interval=100ms --set election-timeout=1s");
    let path = case.workdir.join("mine.toml");
    let tuning = laconic_model::tuning_file::load(path.to_str().unwrap()).unwrap().tuning;
    let profile = case.workdir.read("mine.toml");
    assert!(tuning.election_timeout_under_load().0 >= 750_000, "{profile}");
    assert!(case.saving("textbook", "mine.toml") > 0.7);
}
