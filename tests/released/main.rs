//! What is promised to those who build on this program (`docs/reference/promises.md`). Each
//! release has a directory, named after its commit, with files that it wrote and with what it said
//! of them as JSON. `keep` and `tests/serve/keep_release.py` make those files, and they are never
//! written anew. `promised` has what the latest release's manual shows.
//!
//! `LACONIC_TESTED=PROGRAM` tests another program, such as the release itself.

#[cfg(feature = "serve")]
#[path = "../program/cluster/client.rs"]
mod client;
#[cfg(feature = "serve")]
mod doctor;
mod durable;
#[cfg(feature = "serve")]
#[path = "../program/cluster/member.rs"]
mod member;
mod profiler;
mod promised;
#[cfg(feature = "serve")]
mod served;
#[cfg(feature = "serve")]
mod served_with_users;

use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::{env, fs};

use flate2::read::GzDecoder;
use laconic_model::tuning_file;
use laconic_sim::scenario::Scenario;
use serde_json::{Value, json};

/// The releases with a run, black boxes, and a scenario and a profile that have every key of then.
const RELEASED: [&str; 4] = ["9d7c5d7", "8602ab7", "c8273dd", V0_6];
const V0_4: &str = "9f5f770";
const V0_6: &str = "528237d";
const LATEST: &str = V0_6;

/// Numbers of then that were wrong or counted something else. Each is a place in a JSON document,
/// or where such places begin.
const CORRECTED: [(&str, &str); 10] = [
    ("528237d/0/verdict/period/from_us", "the period is rounded to whole time slices"),
    ("/0/schema", "it rises"),
    ("/0/run/leaderless_us", "the time before the first election counts"),
    ("/0/limits/5/spent", "the same"),
    ("/0/limits/11/spent", "the same"),
    ("/0/figures/2", "an idle second need not begin with a whole second of the clock"),
    ("/0/limits/2/spent", "the same"),
    ("/0/limits/8/spent", "the same"),
    ("/0/trade_off/points", "delays are those of the proof, not of the first answer"),
    ("/0/findings/3/numbers/1", "a heartbeat is needed where the run's appends leave one due"),
];

/// Undocumented keys of then, which repeated the value of another key.
const DROPPED: [&str; 2] = ["charged_to", "a_put"];

/// The commit `first`, which has a server, and those of all later releases.
fn since(first: &str) -> impl Iterator<Item = &'static str> {
    let commits = include_str!("../serve/releases.txt");
    commits[commits.find(first).unwrap()..].lines()
}

fn of(commit: &str, name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released").join(commit).join(name)
}

/// The same as an argument of the program.
fn path(commit: &str, name: &str) -> String {
    of(commit, name).display().to_string()
}

fn read(commit: &str, name: &str) -> String {
    fs::read_to_string(of(commit, name)).unwrap_or_else(|error| panic!("{commit}/{name}: {error}"))
}

fn read_json(commit: &str, name: &str) -> Value {
    serde_json::from_str(&read(commit, name)).unwrap()
}

fn unpacked(path: &Path) -> Vec<u8> {
    let mut bytes = Vec::new();
    GzDecoder::new(fs::File::open(path).unwrap()).read_to_end(&mut bytes).unwrap();
    bytes
}

/// Creates the directory `to` with the unpacked files of `from`.
fn unpack(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for file in fs::read_dir(from).unwrap().map(|entry| entry.unwrap().path()) {
        let target = to.join(file.file_stem().unwrap());
        if file.is_dir() {
            unpack(&file, &target);
        } else {
            fs::write(target, unpacked(&file)).unwrap();
        }
    }
}

fn laconic(arguments: &[&str]) -> Output {
    laconic_in(Path::new("."), arguments)
}

fn laconic_in(directory: &Path, arguments: &[&str]) -> Output {
    let program = env::var("LACONIC_TESTED").unwrap_or(env!("CARGO_BIN_EXE_laconic").to_owned());
    // What a replica takes from its environment must be what this test says.
    Command::new(program).current_dir(directory).args(arguments).env_clear().output().unwrap()
}

/// What the program prints; it must succeed and complain of nothing.
fn told(arguments: &[&str]) -> String {
    let Output { status, stdout, stderr } = laconic(arguments);
    let stderr = String::from_utf8_lossy(&stderr);
    assert!(status.success() && stderr.is_empty(), "{arguments:?}: {status}, {stderr}");
    String::from_utf8(stdout).unwrap()
}

fn told_json(arguments: &[&str]) -> Value {
    serde_json::from_str(&told(arguments)).unwrap()
}

/// These releases knew no setting that saves messages to dead replicas, but rarer probes do. Gives
/// that one finding its old saving, and with it its old place.
fn undo_advice_on_probes(then: &Value, now: &mut Value) {
    let place = |all: &Value| {
        all.as_array().unwrap().iter().position(|it| it["name"] == "dead_letters").unwrap()
    };
    let (old_place, new_place) = (place(then), place(now));
    if now[new_place]["changes"][0]["knob"] != "probe_interval_us" {
        return;
    }

    let findings = now.as_array_mut().unwrap();
    let mut finding = findings.remove(new_place);
    finding["expected_saving"] = 0.into();
    findings.insert(old_place, finding);
}

/// A release's report, without what those before 0.7.0 computed otherwise. Their minimum assumed
/// the run's own batches and heartbeats, and they counted heartbeats among the probes of dead
/// replicas. They also took the last append for the cause of a late pre-vote.
fn read_report(commit: &str, name: &str) -> Value {
    const FROM_THE_MINIMUM: [&str; 4] = ["floor", "watched_floor", "ratio", "excess"];
    // The places of two fields of a message.
    const SORT: usize = 6;
    const CAUSE: usize = 11;

    let mut reports = read_json(commit, name);
    let report = reports[0].as_object_mut().unwrap();
    report.remove("references");
    for figure in report["figures"].as_array_mut().unwrap() {
        figure.as_object_mut().unwrap().retain(|key, _| !FROM_THE_MINIMUM.contains(&key.as_str()));
    }
    for finding in report["findings"].as_array_mut().unwrap() {
        let numbers = finding["numbers"].as_array_mut().unwrap();
        numbers.retain(|number| number["name"] != "at the heartbeat interval");
    }

    if let Some(diagram) = report.get_mut("space_time").filter(|it| it["sorts"].is_array()) {
        let sorts = diagram["sorts"].clone();
        for message in diagram["messages"].as_array_mut().unwrap() {
            if sorts[message[SORT].as_u64().unwrap() as usize][0] == "pre_vote_reply" {
                message.as_array_mut().unwrap().truncate(CAUSE);
            }
        }
    }
    reports
}

/// A report lists the settings that differ from the profile `course` of its own version. Checks
/// that the run has each of those `then` `now` too, and takes them out of `then`.
fn assert_same_settings(then: &mut Value, now: &Value) {
    let listed = then.as_object_mut().unwrap().remove("knobs");
    for setting in listed.iter().flat_map(|all| all.as_array().unwrap()) {
        let is_same = |it: &Value| it["knob"] == setting["knob"] && it["run"] == setting["run"];
        assert!(now["knobs"].as_array().unwrap().iter().any(is_same), "{setting}");
    }
}

/// Checks that `now` has every key of `then`, and the same numbers but for those that were
/// corrected. Words may change, and lists may have become longer.
fn assert_agrees(then: &Value, now: &Value, place: &str) {
    if CORRECTED.iter().any(|(corrected, _)| place.starts_with(corrected)) {
        return;
    }
    match (then, now) {
        (Value::Object(then), now) => {
            for (key, value) in then.iter().filter(|(key, _)| !DROPPED.contains(&key.as_str())) {
                let now = now.get(key).unwrap_or_else(|| panic!("{place}/{key} is gone"));
                assert_agrees(value, now, &format!("{place}/{key}"));
            }
        }
        (Value::Array(then), now) => {
            for (index, value) in then.iter().enumerate() {
                let now = now.get(index).unwrap_or_else(|| panic!("{place}/{index} is gone"));
                assert_agrees(value, now, &format!("{place}/{index}"));
            }
        }
        (Value::String(_), now) => assert!(now.is_string(), "{place}: {then}, now {now}"),
        (Value::Number(_), now) => assert_eq!(then.as_f64(), now.as_f64(), "{place}"),
        _ => assert_eq!(then, now, "{place}"),
    }
}

#[test]
fn kept_runs_open_everywhere_and_their_figures_are_those_of_then() {
    let runs = RELEASED.map(|commit| path(commit, "run"));
    for (commit, run) in RELEASED.into_iter().zip(&runs) {
        let mut report = told_json(&["budget", run, "--format", "json", "--seeds", "0"]);
        let mut then = read_report(commit, "report.json");
        assert_same_settings(&mut then[0]["run"], &report[0]["run"]);
        if since(V0_6).any(|it| it == commit) {
            assert_agrees(&then, &report, "nothing corrected: ");
        } else {
            undo_advice_on_probes(&then[0]["findings"], &mut report[0]["findings"]);
            assert_agrees(&then, &report, "");
        }
        for format in ["text", "markdown", "html"] {
            let report = told(&["budget", run, "--format", format, "--seeds", "0"]);
            assert!(report.len() > 1_000, "{format}");
        }
        assert!(told(&["budget", run, "--format", "svg", "--chart", "causes"]).starts_with("<svg"));
        let records = told(&["records", run]);
        let messages = records.lines().filter(|line| line.contains("\"fact\":\"routed\"")).count();
        assert_eq!(messages as u64, report[0]["run"]["messages"], "{commit}");
        let directory = tempfile::tempdir().unwrap();
        let trace = directory.path().join("trace.json").display().to_string();
        assert!(told(&["trace", run, "-o", &trace]).contains(&format!("{messages} messages")));
    }
    assert!(told(&["budget", "diff", &runs[0], &runs[1]]).contains("What changed"));
}

/// What a replica does may change between versions, so a run of another one is not done again.
fn check_says_that_the_run_is_another(command: &str, flags: &[&str], status: i32) {
    let output = laconic(&[&[command, &path("9d7c5d7", "run")], flags].concat());
    let complaint = String::from_utf8(output.stderr).unwrap();
    assert!(complaint.contains("this version of the program does not repeat the run"));
    assert_eq!((complaint.lines().count(), output.status.code()), (1, Some(status)));
}

#[test]
fn a_fork_says_so_if_the_run_is_another() {
    check_says_that_the_run_is_another("whatif", &["--at", "3.5", "--set", "linger_us=2000"], 2);
}

#[test]
#[ignore = "slow"]
fn slow_a_verification_says_so_if_the_run_is_another() {
    check_says_that_the_run_is_another("budget", &["--verify", "--seeds", "1"], 0);
}

#[test]
fn black_boxes_tell_of_the_failure_what_they_told_then() {
    for commit in RELEASED {
        let directory = tempfile::tempdir().unwrap();
        unpack(&of(commit, "boxes"), directory.path());
        let boxes = directory.path().display().to_string();
        let mut then = read_json(commit, "postmortem.json");
        let now = told_json(&["postmortem", &boxes, "--json"]);
        // Records are counted as today's, of which there are more.
        then["replicas"].as_array_mut().unwrap().iter_mut().for_each(|replica| {
            replica.as_object_mut().unwrap().remove("records");
        });
        assert_agrees(&then, &now, "");
    }
}

#[test]
#[cfg(feature = "serve")]
fn the_chrome_traces_of_three_members_are_merged() {
    for commit in since(V0_4) {
        let directory = tempfile::tempdir().unwrap();
        let [traces, merged] = ["traces", "merged.json"].map(|name| directory.path().join(name));
        unpack(&of(commit, "traces"), &traces);
        told(&["trace", traces.to_str().unwrap(), "-o", merged.to_str().unwrap()]);

        let merged = fs::read_to_string(merged).unwrap();
        for label in ["leads term 1", "m3 role", "m3 spans", ": forward (replicate)"] {
            assert!(merged.contains(label), "{commit}: {label}");
        }
    }
}

/// A new setting fails here until it has a value for profiles that do not name it. That must be the
/// one with which a replica does what it did before.
#[test]
fn profiles_with_every_key_of_then_are_read_and_say_the_same() {
    for commit in RELEASED {
        let profile = tuning_file::load(&path(commit, "profile.toml")).unwrap();
        let written: toml::Table = toml::from_str(&read(commit, "profile.toml")).unwrap();
        let settings = toml::Table::try_from(&profile.tuning).unwrap();
        for (key, value) in written.iter().filter(|(key, _)| *key != "budget") {
            assert_eq!(settings.get(key), Some(value), "{commit}: {key}");
        }
        let limits = json!(profile.budget);
        assert_eq!(limits.as_object().unwrap().len(), written["budget"].as_table().unwrap().len());
    }
    let settings = tuning_file::load(&path("9d7c5d7", "profile.toml")).unwrap().tuning;
    assert!(!settings.shared_acknowledgements && settings.answer_window == 1_000_000);
}

#[test]
fn scenarios_with_every_key_of_then_are_read_and_say_the_same() {
    for commit in RELEASED {
        let scenario = Scenario::load(&path(commit, "scenario.json")).unwrap();
        let mut written = read_json(commit, "scenario.json");
        let limits = written["budget"].take();
        written.as_object_mut().unwrap().remove("budget");
        let now = scenario.to_json();
        assert_agrees(&written, &now, "");
        assert_eq!(now["budget"].as_object().unwrap().len(), limits.as_object().unwrap().len());
    }
}

/// Both went on where they had stopped: what is done is not done again.
#[test]
#[ignore = "slow"]
fn slow_journals_of_campaigns_and_searches_go_on() {
    let directory = tempfile::tempdir().unwrap();
    let found = told(&["campaign", "merge", &path("8602ab7", "campaign.jsonl")]);
    assert!(found.contains("40 runs good, 0 wrong"), "{found}");
    let journal = unpacked(&of("8602ab7", "tune.jsonl.gz"));
    fs::write(directory.path().join("journal.jsonl"), &journal).unwrap();
    let scenario = path("8602ab7", "scenario.json");
    let out = directory.path().display().to_string();
    let done = laconic(&["tune", &scenario, "--runs", "84", "--validate", "1", "--out", &out]);
    assert!(String::from_utf8_lossy(&done.stdout).contains("front.csv"), "{done:?}");
    assert!(fs::read(directory.path().join("journal.jsonl")).unwrap().starts_with(&journal));
}
