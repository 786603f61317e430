//! `laconic budget diff` and stated limits as gates for CI, and the keys of the JSON reports.

use serde_json::{Value, json};

use super::case::Case;
use crate::workdir::{copy, project};

/// A directory with the run `base`, and with further runs that have these names and flags.
fn runs(others: &[(&str, &str)]) -> Case {
    let case = Case::new("simple-2");
    for (name, flags) in [("base", "")].iter().chain(others) {
        let done = case.workdir.run(&format!("sim simple-2 --seed 1 {flags} --out {name}"));
        assert_eq!(done.err, "", "{name}");
    }
    case
}

/// Copies a directory that 0.6.0 has written, and calls the copy `name`.
fn add_released(case: &Case, directory: &str, name: &str) {
    let released = project("tests/released/528237d");
    copy(&released.join(directory), &case.workdir.join(name));
}

fn gate(case: &Case, sides: &str, allowed: &str) -> (i32, Value) {
    let words = format!("budget diff {sides} --fail-above {allowed} --format json");
    let done = case.workdir.run(&words);
    (done.status, serde_json::from_str(&done.out).unwrap_or_else(|_| panic!("{done:?}")))
}

#[test]
fn the_gate_fails_if_the_messages_per_commit_rise_by_more_than_is_allowed() {
    let case = runs(&[("dear", "--profile textbook")]);
    let (status, difference) = gate(&case, "base dear", "10%");
    assert_eq!((status, &difference["gate"]["passed"]), (3, &json!(false)));

    let percent = difference["gate"]["rise"].as_f64().unwrap() * 100.0;
    assert_eq!(gate(&case, "base dear", &format!("{}", percent - 0.1)).0, 3);
    assert_eq!(gate(&case, "base dear", &format!("{percent}%")).0, 0);
    assert_eq!([gate(&case, "dear base", "0").0, gate(&case, "base base", "0").0], [0, 0]);
    assert_eq!(case.workdir.run("budget diff base dear").status, 0);

    let refused = case.workdir.run("budget diff base dear --fail-above much");
    refused.assert_refused(2, &["must be a percentage"]);
}

#[test]
fn the_ending_of_a_file_chooses_its_format() {
    let case = runs(&[]);
    for command in ["budget diff base base", "compare profiles course quiet --repeat 1"] {
        assert_eq!(case.workdir.run(&format!("{command} -o out.json")).status, 0);
        let json: Value = serde_json::from_str(&case.workdir.read("out.json")).unwrap();
        assert!(json["schema"].is_u64(), "{command}");
    }
    let refused = case.workdir.run("budget diff base base -o out.csv");
    refused.assert_refused(2, &["a difference is text, json, markdown or html"]);
}

#[test]
fn a_side_without_load_passes_neither_the_gate_nor_a_limit() {
    let case = runs(&[("idle", "--set requests=0 --set budget.messages_per_commit=50")]);
    for sides in ["base idle", "idle base", "idle idle"] {
        let (status, difference) = gate(&case, sides, "1000%");
        assert!(status != 0 && difference["gate"]["passed"] == false, "{sides}: {difference}");
    }

    assert_eq!(case.workdir.run("budget idle --seeds 0").status, 3);
    let idle = "sim idle.json --set lifetime=5 --set budget";
    let done = case.workdir.run(&format!("{idle}.p99_latency_us=1s"));
    assert!(done.status == 3 && done.out.contains("NO LOAD"), "{done:?}");
    assert_eq!(case.workdir.run(&format!("{idle}.p99_latency_us=1s --repeat 2")).status, 3);
    assert_eq!(case.workdir.run(&format!("{idle}.idle_messages_per_second=99")).status, 0);
}

#[test]
fn the_first_lines_name_what_differs_and_less_load_is_no_saving() {
    let case = runs(&[("other", "--set requests=100 --set members=7 --set round-trip=4ms")]);
    let text = case.text("budget diff base other");
    let first = "What changed The load or the cluster differs: members 5 → 7; requests 500 → 100;";
    assert!(text.starts_with(first) && text.contains("network.one_way_ms 0 → 2"), "{text}");

    let text = runs(&[("fewer", "--set requests=100")]).text("budget diff base fewer");
    assert!(text.contains("more messages per commit. It has less load, so its lower"), "{text}");
}

#[test]
fn a_median_that_rises_by_a_sixth_is_a_cost() {
    let case = runs(&[("slower", "--set batch-wait=250us")]);
    let difference = case.json("budget diff base slower --format json");
    let verdict = difference["verdict"].as_str().unwrap();
    assert!(verdict.contains("The median latency rises from"), "{verdict}");
}

#[test]
#[cfg(feature = "serve")]
fn runs_captures_and_served_clusters_are_compared_with_each_other() {
    let case = runs(&[]);
    add_released(&case, "imported", "capture");
    add_released(&case, "budget/run", "served");

    let kinds = ["base", "capture", "served"];
    for (before, after) in kinds.iter().flat_map(|one| kinds.map(|other| (*one, other))) {
        let (status, difference) = gate(&case, &format!("{before} {after}"), "10%");
        let rise = difference["gate"]["rise"].as_f64().unwrap();
        assert_eq!(status, if rise > 0.1 { 3 } else { 0 }, "{before} {after}");
        assert_eq!(difference["conditions"][0]["setting"] == "source", before != after);
    }
    assert!(case.text("budget diff base served --format html").contains("id=\"overview\""));
}

#[test]
#[cfg(feature = "serve")]
#[ignore = "slow"]
fn slow_a_verdict_that_clients_are_hurt_has_its_cause_and_no_praise() {
    let case = Case::new("simple-2");
    add_released(&case, "doctor", "hurt");
    let text = case.text("budget hurt/evidence.gz");
    assert!(text.starts_with("Message budget Clients are hurt. The quota is full"), "{text}");
    assert!(!text.contains("suit"), "{text}");
}

#[test]
#[cfg(feature = "serve")]
fn every_report_has_its_schema_and_the_manual_lists_its_keys() {
    let case = runs(&[]);
    add_released(&case, "imported", "capture");
    add_released(&case, "budget/run", "served");
    let pages = project("tests/etcd/stalls");
    copy(&pages, &case.workdir.join("pages"));
    let pages = std::fs::read_dir(pages).unwrap().map(|file| file.unwrap().file_name());
    let pages = pages.map(|name| format!("pages/{} ", name.display()));
    let etcd = format!("budget {}", String::from_iter(pages.filter(|it| it.ends_with(".txt "))));

    let manual = include_str!("../../../docs/reference/reports.md");
    let (_, keys) = manual.split_once("\n## JSON\n").unwrap();
    for command in [
        "budget base --seeds 0",
        "budget capture",
        "budget served --seeds 0",
        etcd.trim(),
        "budget diff base served --fail-above 10%",
        "whatif base --at 6 --set batch-wait=1ms",
    ] {
        let json = case.json(&format!("{command} --format json"));
        let report = json.get(0).unwrap_or(&json).as_object().unwrap();
        assert_eq!(report["schema"], laconic_budget::report::SCHEMA, "{command}");
        for key in report.keys() {
            assert!(keys.contains(&format!("`{key}`")), "{command}: {key}");
        }
    }
}
