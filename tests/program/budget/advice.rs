//! The short report, and the way from its advice to better settings.

use std::fs;

use serde_json::Value;

use super::case::Case;
use crate::workdir::Workdir;

fn messages(workdir: &Workdir, run: &str) -> u64 {
    workdir.read_json(&format!("{run}/run.json"))["outcome"]["messages"]["total"].as_u64().unwrap()
}

#[test]
#[ignore = "slow"]
fn slow_the_saved_advice_arrives_in_one_round_and_the_diff_shows_its_price() {
    let workdir = Workdir::new();
    workdir.run("sim simple-2 --seed 1 --profile textbook --out textbook");
    let saved = workdir.run_cleanly("budget textbook --save-profile mine.toml --seeds 2");
    assert!(saved.out.contains("Written: mine.toml") && saved.out.contains("Recommended: "));
    assert!(saved.out.lines().count() <= 50, "{}", saved.out);
    assert_eq!(workdir.run("sim simple-2 --seed 1 --profile mine.toml --out mine").status, 0);
    assert!(messages(&workdir, "mine") * 4 < messages(&workdir, "textbook"));

    // The saving survives a machine that is slower than the simulated one.
    workdir.run("sim simple-2 --seed 1 --profile mine.toml --set network.one_way_ms=3 --out slow");
    assert!(messages(&workdir, "slow") * 3 < messages(&workdir, "textbook"));

    let diff = workdir.run("budget diff textbook mine").unwrapped();
    assert!(diff.contains("Median latency 2.12 ms "), "{diff}");

    // The next round keeps the changes of the first, although it replaces their file.
    let first = fs::read(workdir.join("mine.toml")).unwrap();
    workdir.run("budget mine --save-profile mine.toml --seeds 2");
    assert_eq!(fs::read(workdir.join("mine.toml.previous")).unwrap(), first);
    assert_eq!(workdir.run("sim simple-2 --seed 1 --profile mine.toml --out next").status, 0);
    assert!(messages(&workdir, "next") <= messages(&workdir, "mine"));
}

// Every change must pass the next two tests. Slow tests in `measured.rs` and `conditions.rs` run
// only for a release.

#[test]
#[ignore = "slow"]
fn slow_an_idle_cluster_saves_what_its_findings_say() {
    Case::new("idle.json --set lifetime=10").assert_findings_hold("textbook");
}

#[test]
#[ignore = "slow"]
fn slow_the_advice_widens_a_lease_margin_that_the_clocks_exceed() {
    let case = Case::new("idle.json --set lifetime=5 --set clock_drift_ppm=[150000,-150000]");
    case.simulate("course");
    let report = case.text("budget run --seeds 1 --save-profile mine.toml");
    assert!(report.contains("Reads can be stale"), "{report}");
    assert!(report.contains("which every Raft has: no change"), "{report}");

    let path = case.workdir.join("mine.toml");
    let tuning = laconic_model::tuning_file::load(path.to_str().unwrap()).unwrap().tuning;
    let margin = tuning.lease_margin_us as f64 / tuning.promise_us as f64;
    assert!(margin > 1.0 - 0.85 / 1.15, "{}", case.workdir.read("mine.toml"));
}

#[test]
#[ignore = "slow"]
fn slow_without_advice_the_saved_profile_has_the_runs_settings_and_limits() {
    let workdir = Workdir::new();
    workdir
        .write("own.toml", "base = \"course\"\ninquiries = 3\n[budget]\nmessages_per_read = 1\n");
    workdir.run("sim simple-2 --seed 1 --profile own.toml --out run");
    let saved = workdir.run("budget run --format json --save-profile same.toml --seeds 2");
    assert!(saved.err.contains("same.toml, with unchanged settings"), "{saved:?}");
    serde_json::from_str::<Value>(&saved.out).expect("only the report is on stdout");
    let load = |name| laconic_model::tuning_file::load(workdir.join(name).to_str().unwrap());
    assert_eq!(load("same.toml").unwrap(), load("own.toml").unwrap());
}

#[test]
fn a_profile_overwrites_nothing_of_the_run_and_is_not_mistaken_for_the_report() {
    let workdir = Workdir::new();
    workdir.run("sim simple-1 --seed 1 --out run");
    let kept = fs::read(workdir.join("run/run.json")).unwrap();
    let refused = |words: &str, reason| workdir.run(words).assert_refused(2, &[reason]);
    refused("budget run --save-profile run/run.json", "would overwrite");
    refused("budget run --save-profile same -o same", "would overwrite");
    refused("budget run run --save-profile mine.toml", "needs a single run");
    assert_eq!(fs::read(workdir.join("run/run.json")).unwrap(), kept);
    assert!(workdir.run("budget run -o mine.toml --seeds 0").err.contains("use --save-profile"));
}

fn check_reports(seeds: u64, runs: &[(&str, &str)]) {
    let workdir = Workdir::new();
    workdir.write("tight.toml", "base = \"eager\"\n[budget]\nmessages_per_commit = 1\n");
    for &(scenario, profile) in runs {
        let simulated =
            workdir.run(&format!("sim {scenario} --seed 1 --profile {profile} --out run --force"));
        let short = workdir.run(&format!("budget run --seeds {seeds}"));
        let full = workdir.run(&format!("budget run --full --seeds {seeds}"));
        assert!(short.out.lines().count() <= 50 && full.out.lines().count() > 100, "{short:?}");
        let total =
            format!("total {} 100.0 %", laconic_util::words::count(messages(&workdir, "run")));
        for part in ["Messages by type and cause", &total, "What to change"] {
            assert!(short.unwrapped().contains(part), "{part} in {short:?}");
        }
        let is_exceeded = profile == "tight.toml";
        assert_eq!(full.unwrapped().contains("Budget exceeded"), is_exceeded, "{full:?}");
        assert_eq!(short.out.contains("EXCEEDED"), is_exceeded, "{short:?}");
        let all = [simulated.out, short.out, full.out].concat().to_lowercase();
        let words = Vec::from_iter(all.split(|letter: char| !letter.is_alphanumeric()));
        for former in ["floor", "floors", "knob", "knobs", "kind", "why", "fate", "purpose"] {
            assert!(!words.contains(&former), "{former} in {all}");
        }
    }
}

#[test]
fn a_report_fits_50_lines_and_uses_one_word_for_one_thing() {
    check_reports(0, &[("simple-1", "course")]);
}

#[test]
#[ignore = "slow"]
fn slow_every_report_fits_50_lines_and_uses_one_word_for_one_thing() {
    check_reports(
        1,
        &[
            ("simple-1", "course"),
            ("simple-2", "course"),
            ("advanced-4", "textbook"),
            ("advanced-1", "tight.toml"),
            ("crash-4", "adaptive"),
        ],
    );
}
