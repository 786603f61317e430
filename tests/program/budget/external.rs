//! The report on a directory that only the replicas have written, through `LACONIC_OUT`.

use std::fs;

use serde_json::{Value, json};

use crate::workdir::{Done, Workdir, copy, project};

/// Replicas of 0.3.0 wrote this directory under the course's own simulator, in its scenario
/// crash-2. That simulator counted 1,198 messages.
const COURSE_RUN: &str = "tests/released/55edc3c/course-run";

/// A directory to work in, with the course's run as `course`.
fn with_course_run() -> Workdir {
    let workdir = Workdir::new();
    copy(&project(COURSE_RUN), &workdir.join("course"));
    workdir
}

fn report(done: &Done) -> Value {
    done.json()[0].take()
}

fn fate<'a>(report: &'a Value, name: &str) -> &'a Value {
    let fates = report["fates"].as_array().unwrap();
    &fates.iter().find(|row| row["fate"] == name).unwrap()["count"]
}

#[test]
fn the_courses_run_has_the_messages_that_its_simulator_counted() {
    let done = with_course_run().run("budget course --format json --seeds 0");
    assert_eq!((done.status, done.err.as_str()), (0, ""));
    let report = report(&done);
    let run = &report["run"];
    assert_eq!(json!([run["messages"], run["puts"], run["reads"]]), json!([1198, 397, 103]));
    // The profile `course` of that version had other timers under load.
    let changed = Vec::from_iter(run["knobs"].as_array().unwrap().iter().map(|it| &it["knob"]));
    assert_eq!(changed, ["election_timeout_under_load_us", "promise_under_load_us"]);
    assert_eq!(run["replicas"], 5);
    let events = report["events"].as_array().unwrap();
    let killed = events.iter().filter(|event| event["kind"] == "killed");
    assert_eq!(Vec::from_iter(killed.map(|event| &event["member"])), [3, 4]);
    assert!(fate(&report, "dead").as_u64() > Some(0));
    let per_commit = &report["figures"][0];
    assert!((1.0..1.6).contains(&per_commit["ratio"].as_f64().unwrap()), "{per_commit}");
}

/// The course's simulator was slow in this run, and reruns in virtual time are not.
#[test]
#[ignore = "slow"]
fn slow_the_short_report_begins_with_waste_that_reruns_lack() {
    let workdir = Workdir::new();
    copy(&project("tests/program/budget/slow-course-run"), &workdir.join("course"));
    let text = workdir.run("budget course --seeds 1").out;
    assert!(text.contains("Findings\n  - Messages are resent too early. Change"), "{text}");
    assert!(!text.contains("dead replicas") && !text.contains("were refused"), "{text}");
}

#[test]
fn a_dead_replica_is_probed_at_the_probe_interval() {
    let report = report(&with_course_run().run("budget course --format json --seeds 0"));
    let findings = report["findings"].as_array().unwrap();
    let dead = findings.iter().find(|finding| finding["name"] == "dead_letters").unwrap();
    let summary = dead["summary"].as_str().unwrap();
    assert!(summary.ends_with("a probe every 4 s (probe_interval_us)."), "{summary}");
}

fn check_unknown_figures(seeds: u64) -> Workdir {
    let workdir = with_course_run();
    let report = report(&workdir.run(&format!("budget course --format json --seeds {seeds}")));
    for figure in ["run/seed", "run/drops", "run/verdict", "books/counted", "links/0/lost"] {
        assert_eq!(report.pointer(&format!("/{figure}")), Some(&Value::Null), "{figure}");
    }
    assert_eq!([fate(&report, "dropped"), fate(&report, "cut_off")], [&Value::Null; 2]);
    for flags in ["", "--full", "--format markdown", "--format html"] {
        let done = workdir.run(&format!("budget course {flags} --seeds 0"));
        assert_eq!(done.status, 0, "{done:?}");
        assert!(done.out.contains("Only the simulator knows"), "{flags}");
        assert!(!done.out.contains("seed 0"), "{flags}");
    }
    let forked = workdir.run("whatif course --at 1 --set linger_us=1");
    forked.assert_refused(2, &["course: ", "cannot be repeated"]);
    workdir
}

#[test]
fn what_only_a_simulator_knows_is_unknown_and_not_zero() {
    check_unknown_figures(0);
}

#[test]
#[ignore = "slow"]
fn slow_reruns_use_a_rebuilt_scenario_and_leave_unknown_what_only_a_simulator_knows() {
    let workdir = check_unknown_figures(1);
    assert!(workdir.run("budget course --verify --seeds 1").out.contains("rebuilt"));
}

#[test]
fn the_other_commands_read_the_directory_too() {
    let workdir = with_course_run();
    let log = workdir.run("records course --as message-log");
    assert_eq!(log.status, 0, "{}", log.err);
    workdir.write("log.jsonl", log.out);
    assert_eq!(workdir.run("import log.jsonl -o imported").status, 0);
    let imported = report(&workdir.run("budget imported --format json --seeds 0"));
    assert_eq!(imported["run"]["messages"], 1198);
    workdir.run("import course -o other").assert_refused(2, &["use laconic budget course"]);
    assert!(workdir.run("budget diff course course").out.contains("No difference."));
}

#[test]
#[ignore = "slow"]
fn slow_the_exported_metrics_have_the_first_election_and_the_crashes() {
    let done = with_course_run().run("records course --as open-metrics");
    assert_eq!(done.status, 0, "{}", done.err);
    let values = |name: &str, labels: &[&str]| {
        let is_wanted =
            |line: &&str| line.starts_with(name) && labels.iter().all(|it| line.contains(it));
        let lines = done.out.lines().filter(is_wanted);
        Vec::from_iter(lines.map(|line| line.rsplit(' ').nth(1).unwrap()))
    };

    // Prometheus sees the first election only as a rise from an earlier sample.
    assert_eq!(values("laconic_leaderless_seconds_total{", &["0000"])[0], "0");
    let won = values("laconic_elections_total{", &["won"]);
    assert!(won.windows(2).any(|pair| pair == ["0", "1"]), "{won:?}");

    let follows = values("laconic_role{", &["0003", "follower"]);
    assert!(follows.ends_with(&["1", "0"]), "0003 was killed: {follows:?}");
}

#[test]
fn a_directory_with_gaps_gets_a_partial_report_that_names_them() {
    let partial = |removed: &[&str], words: &str| {
        let workdir = with_course_run();
        for name in removed {
            fs::remove_file(workdir.join("course").join(name)).unwrap();
        }
        let done = workdir.run("budget course --format json");
        assert!(done.status == 2 && done.err.contains(words), "{}", done.err);
        assert!(workdir.run("budget course").out.lines().count() <= 50);
        (workdir, report(&done))
    };
    let (_, killed) = partial(&["0003.prom"], "0003.prom: is missing");
    assert_eq!(killed["run"]["messages"], 1198);
    let (_, lacking) = partial(&["records/0004.bin"], "has no records of replica 0004");
    assert_eq!(lacking["run"]["replicas"], 5);

    // Without the leader's records, it would seem that nobody led and nothing took any time.
    let (workdir, leaderless) = partial(&["records/0000.bin"], "has no records of replica 0000");
    let unknown = [&leaderless["run"]["leaderless_us"], &leaderless["figures"][0]["value"]];
    assert_eq!(unknown, [&Value::Null; 2]);
    assert_eq!(json!([leaderless["latency"], leaderless["findings"]]), json!([[], []]));
    let trace = workdir.run("trace course -o trace.json");
    assert!(trace.status == 2 && trace.err.contains("no records of replica 0000"), "{trace:?}");

    let all = ["0000.prom", "0001.prom", "0002.prom", "0003.prom", "0004.prom"];
    let (workdir, unknown) = partial(&all, "0000.prom: is missing");
    let run = &unknown["run"];
    assert_eq!(json!([run["messages"], run["profile"]]), json!([1198, "unknown"]));
    assert_eq!(json!([unknown["figures"][0]["floor"], unknown["findings"]]), json!([null, []]));
    let refused = workdir.run("budget course --save-profile mine.toml");
    assert!(refused.status == 2 && refused.err.contains("needs the records"), "{refused:?}");
    assert!(!workdir.join("mine.toml").exists());
}

#[test]
fn records_that_disagree_with_the_counters_are_reported() {
    let workdir = with_course_run();
    let path = workdir.join("course/records/0000.bin");
    let whole = fs::read(&path).unwrap();
    fs::write(&path, &whole[..whole.len() - 64 * 200]).unwrap();
    let done = workdir.run("budget course --seeds 0");
    assert!(done.status == 1 && done.out.contains("The counts do not match"), "{done:?}");
}

#[test]
fn the_files_of_an_earlier_run_are_not_mixed_in() {
    let workdir = with_course_run();
    // The header has the start of the replica's clock. This moves it ahead by over an hour.
    let path = workdir.join("course/records/0002.bin");
    let mut bytes = fs::read(&path).unwrap();
    bytes[20] += 1;
    fs::write(&path, bytes).unwrap();
    workdir.run("budget course").assert_refused(2, &["is from an earlier run than", "0002.bin"]);
}

/// Our own simulator is the control: without its files, the directory is that of an external run.
#[test]
#[ignore = "slow"]
fn slow_the_replicas_files_alone_give_the_same_counts_settings_and_advice() {
    let workdir = Workdir::new();
    fs::copy(project("scenarios/short.json"), workdir.join("short.json")).unwrap();
    let mine =
        "base = \"textbook\"\nhold_time_us = 400_001\n[budget]\np99_latency_us = 9_000_000\n";
    workdir.write("mine.toml", mine);
    workdir.run("sim short.json --real --seed 1 --profile mine.toml --out run");
    let whole = report(&workdir.run("budget run --format json --seeds 1"));
    for name in ["run.json", "history.jsonl", "simulator.bin"] {
        fs::remove_file(workdir.join("run").join(name)).unwrap();
    }
    let alone =
        report(&workdir.run("budget run --format json --save-profile better.toml --seeds 2"));
    for key in ["/table", "/run/messages", "/run/puts", "/run/knobs", "/limits/0/allowed"] {
        assert!(whole.pointer(key).is_some(), "{key}");
        assert_eq!(alone.pointer(key), whole.pointer(key), "{key}");
    }
    assert_eq!(alone["run"]["profile"], "own");
    let better = workdir.run("profiles show better.toml").out;
    for line in ["heartbeat_always = false", "hold_time_us = 400_001", "p99_latency_us = 9000000"] {
        assert!(better.contains(line), "{line} in {better}");
    }
}
