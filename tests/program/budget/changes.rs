//! `--set`: its names, its times, and the commands that take it for a scenario or a saved run.

use serde_json::{Value, json};

use super::case::Case;

const SMALL: &str = "simple-1 --set lifetime=10 --set requests=100";

/// The outcome of the small scenario with these `flags`.
fn outcome(case: &Case, flags: &str) -> Value {
    case.json(&format!("sim {SMALL} --seed 1 {flags} --json"))
}

/// The messages before and after a what-if.
fn messages(case: &Case, words: &str) -> [f64; 2] {
    let difference = case.json(&format!("whatif {words} --format json"));
    let all = difference["causes"].as_array().unwrap().last().unwrap();
    ["before", "after"].map(|side| all[side].as_f64().unwrap())
}

fn total(outcome: &Value) -> f64 {
    outcome["messages"]["total"].as_f64().unwrap()
}

#[test]
fn a_simulated_cluster_takes_the_names_of_a_served_one() {
    let case = Case::new(SMALL);
    let plain = outcome(&case, "");
    for (name, key) in [
        ("batch-wait=2ms", "linger_us=2000"),
        ("heartbeat-interval=50ms", "heartbeat_interval_us=50000"),
        ("election-timeout=2s", "election_timeout_min_us=2000000"),
        ("members=7", "replicas=7"),
        ("round-trip=20ms", "network.one_way_ms=10"),
        ("bandwidth=500kbit", "network.bandwidth_mbit=0.5"),
    ] {
        let [named, keyed] = [name, key].map(|it| outcome(&case, &format!("--set {it}")));
        assert!(named == keyed && named != plain, "{name}");
    }

    let requests = |run: &Value| ["gets", "puts"].map(|it| run["counts"][it].as_u64().unwrap());
    assert_eq!(requests(&outcome(&case, "--set load=2")).iter().sum::<u64>(), 200);
    let slow = outcome(&case, "--set sync=20ms --set mix=0")["median_latency_us"].as_u64();
    assert!((15_000..80_000).contains(&slow.unwrap()), "{slow:?}");
}

#[test]
fn a_value_that_would_be_lost_or_misread_is_refused() {
    let case = Case::new(SMALL);
    for (flags, words) in [
        ("--set drops=0.1 --set drops=0.2", "drops is given twice, as 0.1 and as 0.2"),
        ("--set batch-wait=1ms --set linger_us=5", "batch-wait (linger_us) is given twice"),
        ("--set batch-wait=5", "must be a time with its unit"),
        ("--set lifetime=12.5s", "must be a time in whole seconds"),
        ("--set load=0", "load must be a factor"),
    ] {
        for command in ["sim", "budget", "whatif"] {
            case.workdir.run(&format!("{command} simple-1 {flags}")).assert_refused(2, &[words]);
        }
    }
}

#[test]
fn an_error_names_the_scenario_and_not_the_temporary_directory_of_its_run() {
    let done = Case::new(SMALL).workdir.run("budget simple-1 --set requests=9 --seeds 0 --verify");
    done.assert_refused(2, &["simple-1: --verify needs reruns"]);
}

#[test]
#[cfg(feature = "serve")]
fn a_served_cluster_takes_the_keys_of_a_simulated_one_but_none_twice() {
    let case = Case::new(SMALL);
    let flags = "--endpoints 127.0.0.1:1 --set linger_us=2000 --set replicas=5 --set members=3";
    let done = case.workdir.run(&format!("budget {flags}"));
    done.assert_refused(2, &["members (replicas) is given twice"]);
}

#[test]
fn times_take_a_unit_in_flags_keys_and_profiles() {
    let case = Case::new(SMALL);
    case.workdir.write("unit.toml", "base = \"course\"\nlinger_us = \"2ms\"\n");
    let bare = outcome(&case, "--set linger_us=2000");
    assert_eq!(total(&outcome(&case, "--profile unit.toml")), total(&bare));
    let limited = outcome(&case, "--set budget.p50_latency_us=20ms --out run");
    assert_eq!(limited["limits"][0]["allowed"], 20_000.0);

    let forked = case.json("whatif run --at 500ms --set linger_us=2ms --format json");
    assert_eq!(forked["forked_at_us"], 500_000);
    assert_eq!(case.workdir.run("trace run --from 5.5s --to 6500ms -o t.json").status, 0);
}

#[test]
fn a_what_if_without_a_moment_changes_the_whole_run() {
    let case = Case::new(SMALL);
    case.simulate("course");
    let changes = "--set members=7 --set batch-wait=2ms";
    let wanted = [outcome(&case, ""), outcome(&case, changes)].each_ref().map(total);
    assert_eq!(messages(&case, &format!("run {changes}")), wanted);

    let refused = case.workdir.run("whatif run --at 6 --set drops=0.1");
    refused.assert_refused(2, &["leave out --at"]);
    let refused = case.workdir.run("whatif run --seed 2 --set drops=0.1");
    refused.assert_refused(2, &["--profile and --seed are for a scenario"]);
}

#[test]
fn a_scenario_gives_the_same_answers_as_its_saved_run() {
    let case = Case::new("own.json");
    case.workdir.write("own.json", r#"{"lifetime": 8, "replicas": 3, "requests": 50}"#);
    case.simulate("textbook");
    let scenario = "own.json --profile textbook";

    for flags in ["--set batch-wait=5ms", "--set batch-wait=5ms --at 6"] {
        let [saved, fresh] = ["run", scenario].map(|it| messages(&case, &format!("{it} {flags}")));
        assert_eq!(saved, fresh, "{flags}");
    }
    for (flags, members) in [("", 3), ("--set members=5", 5)] {
        let report = |input| case.json(&format!("budget {input} {flags} --seeds 0 --format json"));
        assert_eq!(report("run"), report(scenario), "{flags}");
        assert_eq!(report("run")[0]["run"]["replicas"], json!(members));
    }

    let refused = case.workdir.run("budget own.json --seeds 0 -o own.json");
    refused.assert_refused(2, &["would overwrite"]);
}
