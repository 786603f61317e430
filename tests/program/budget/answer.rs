//! A report gives one answer, and says what that answer costs and what it cannot repair.

use serde_json::{Map, Value};

use super::case::Case;

const SMALL: &str = "loss.json --set lifetime=5 --set requests=60 --set replicas=3 --set drops=0";

fn advice(case: &Case, flags: &str) -> Value {
    case.json(&format!("budget run --format json {flags}"))[0]["advice"].take()
}

/// The new value of each setting that `changes` names.
fn settings(changes: &Value) -> Map<String, Value> {
    let entry =
        |change: &Value| (change["knob"].as_str().unwrap().to_owned(), change["to"].clone());
    changes.as_array().unwrap().iter().map(entry).collect()
}

#[test]
#[ignore = "slow"]
fn slow_every_form_of_the_report_gives_one_answer_in_two_parts() {
    let case = Case::new(SMALL);
    // These heartbeats leave something for the first part.
    case.simulate("textbook --set heartbeat_interval_us=30ms");
    let plain = advice(&case, "--seeds 1")["recommended"].take();
    let saved = advice(&case, "--seeds 1 --verify --save-profile mine.toml")["recommended"].take();
    assert_eq!(plain, saved);

    let written: toml::Table = case.workdir.read("mine.toml").parse().unwrap();
    let all = settings(&plain["changes"]);
    for (name, value) in &all {
        assert_eq!(&serde_json::json!(written[name]), value, "{name}");
    }

    let [first, second] = [0, 1].map(|place| settings(&plain["parts"][place]["changes"]));
    let is_common = |name: &String| {
        ["timeout", "interval", "batch", "linger", "pipeline"]
            .iter()
            .any(|word| name.contains(word))
    };
    assert!(!first.is_empty() && first.keys().all(is_common), "{first:?}");
    assert!(all.iter().all(|(name, to)| second.get(name).or(first.get(name)) == Some(to)));

    let saving = |choice: &Value| choice["saving"].as_f64().unwrap();
    let sum = saving(&plain["parts"][0]) + saving(&plain["parts"][1]);
    assert!((sum - saving(&plain)).abs() < 1e-9);

    case.workdir.run("budget run --seeds 1 -o page.html");
    let (changes, share) = (all.len(), (saving(&plain) * 100.0).round());
    assert!(
        case.workdir.read("page.html").contains(&format!("{changes} changes can save {share} %"))
    );
}

#[test]
#[ignore = "slow"]
fn slow_a_higher_price_needs_its_flag() {
    let case = Case::new("loss.json --set lifetime=5 --set requests=100 --set replicas=3");
    case.simulate("textbook");
    let advice = case.json("budget run --format json --seeds 2")[0]["advice"].take();
    assert_eq!(advice["recommended"]["prices"].as_array().unwrap().len(), 0);
    assert_ne!(advice["second_choice"]["prices"].as_array().unwrap().len(), 0);

    let accepted = case.json("budget run --format json --accept-price --seeds 2");
    let saving = |choice: &Value| choice["saving"].as_f64().unwrap();
    let accepted = &accepted[0]["advice"]["recommended"];
    assert!((saving(accepted) - saving(&advice["second_choice"])).abs() < 0.02, "{accepted}");
    assert_ne!(accepted["prices"].as_array().unwrap().len(), 0);
}

#[test]
#[ignore = "slow"]
fn slow_advice_says_what_it_cannot_repair() {
    let case = Case::new("no-majority.json");
    assert_eq!(case.simulate("course"), 1);
    case.workdir.run("budget run -o page.html --seeds 2");
    let page = case.workdir.read("page.html");
    assert!(page.contains("the run still fails: too few"));
    assert!(page.contains("no setting repairs that") && !page.contains("no setting helps"));
    assert!(page.contains("Election timeout: every value fails") && !page.contains("now, advised"));

    let case = Case::new("idle.json --set lifetime=5 --set budget.leaderless_us=1");
    assert_eq!(case.simulate("textbook"), 3);
    let report = case.text("budget run --seeds 2");
    assert!(report.contains("the run still exceeds the limit"), "{report}");
}

#[test]
#[ignore = "slow"]
fn slow_a_report_on_several_runs_advises_no_value_and_no_seeds_mean_no_reruns() {
    let case = Case::new(SMALL);
    case.simulate("textbook");
    let several = advice(&case, "run");
    assert!(several["searched"] == false && several["recommended"].is_null(), "{several}");
    assert!(!case.text("budget run run --format html").contains("advised"));

    assert!(advice(&case, "--seeds 0").is_null());
    case.workdir.run("budget run --seeds 0 --verify").assert_refused(2, &["--seeds 0 skips"]);
}
