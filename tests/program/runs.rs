//! What happens during a run: to its directory, and to its replicas when it is interrupted.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::process::{Child, Command};

use laconic_instruments::recorder::read_box;
use rustix::process::{Pid, Signal, kill_process, test_kill_process};
use serde_json::Value;

use crate::workdir::{Done, PROGRAM, Workdir, wait_idly_until, wait_until};

#[test]
fn a_directory_that_holds_a_run_is_refused_and_force_replaces_what_is_ours() {
    let workdir = Workdir::new();
    assert_eq!(workdir.run("sim partition-1 --seed 1 --out run").status, 0);
    workdir.write("run/notes.txt", "mine");
    let refused = workdir.run("sim simple-2 --seed 1 --out run");
    refused.assert_refused(2, &["run: holds a run", "--force"]);
    for name in ["records/0014.bin", "boxes/0000.box", "spans/0000.json", "0001.prom"] {
        workdir.write(&format!("run/{name}"), "of an earlier run");
    }
    assert_eq!(workdir.run("sim simple-2 --seed 1 --out run --force").status, 0);
    assert_eq!(workdir.run("sim simple-2 --seed 1 --out fresh").status, 0);
    assert_eq!(workdir.read("run/notes.txt"), "mine");
    fs::remove_file(workdir.join("run/notes.txt")).unwrap();
    let mut diff = Command::new("diff");
    let same = Done::run(diff.args(["-r", "run", "fresh"]).current_dir(workdir.path()));
    assert_eq!(same.status, 0, "{}", same.out);
    // Of several runs, the first directory that exists already is named before anything runs.
    assert_eq!(workdir.run("sim simple-1 --seed 2 --out many/simple-1-seed-2").status, 0);
    let refused = workdir.run("sim simple-1 --seed 1 --repeat 2 --out many");
    refused.assert_refused(2, &["many/simple-1-seed-2: holds a run"]);
    assert!(!workdir.join("many/simple-1-seed-1").exists());
    assert_eq!(workdir.run("sim simple-2 --force").status, 2, "--force without a directory");
}

#[test]
fn a_profile_and_a_program_are_kept_by_name() {
    let workdir = Workdir::new();
    workdir.write("mine/loud.toml", include_str!("../../profiles/eager.toml"));
    assert_eq!(workdir.run("sim simple-1 --seed 1 --profile mine/loud.toml --out run").status, 0);
    let told = workdir.read("run/run.json");
    let run: Value = serde_json::from_str(&told).unwrap();
    assert_eq!(run["outcome"]["profile"], "loud.toml");
    assert!(!told.contains("mine/"), "{told}");
}

#[test]
fn a_report_says_how_its_run_was_judged_and_how_to_run_it_again() {
    let workdir = Workdir::new();
    let read = |words: &str| workdir.run(words).json();
    for (words, settings) in
        [("simple-2 --seed 1", false), ("crash-1 --seed 7 --precise --profile quiet", true)]
    {
        workdir.run(&format!("sim {words} --out run --force"));
        let report = &read("budget run --format json --seeds 0")[0];
        let run = &report["run"];
        assert_eq!(run["command"], format!("laconic sim {words}"));
        let (_, arguments) = run["command"].as_str().unwrap().split_once(' ').unwrap();
        let again = read(&format!("{arguments} --json"));
        assert_eq!(again["messages"]["counted"], report["books"]["counted"]);
        assert_eq!(again["passed"], run["verdict"]["passed"]);
        let unanswered = again["unanswered"].as_array().unwrap().len();
        assert_eq!(run["verdict"]["unanswered"], unanswered);
        assert_eq!(run["verdict"]["tiers"][0][1], again["benchmarks"][0]["tier"]);
        let changed = run["knobs"].as_array().unwrap();
        let is_quiet = changed.iter().any(|setting| setting["knob"] == "quiet");
        assert_eq!(is_quiet, settings, "{changed:?}");
        // The start of a run is time without a leader too.
        assert!(run["leaderless_us"].as_u64() > Some(100_000), "{run}");
        let told = workdir.run("budget run --full --seeds 0").out;
        let is_passed = run["verdict"]["passed"] == true;
        let verdict = if is_passed { ["Passed: ", "The course's tiers"] } else { ["Failed: "; 2] };
        assert!(verdict.iter().all(|words| told.contains(words)), "{told}");
        assert!(told.contains("Run by laconic "), "{told}");
        assert_eq!(told.contains("Settings: "), settings);
    }
}

/// Files of other runs are put into a run's directory: every reader takes only the run's own files.
#[test]
#[ignore = "slow"]
fn slow_every_reader_takes_the_files_that_run_json_names() {
    let workdir = Workdir::new();
    assert_eq!(workdir.run("sim simple-2 --seed 1 --out run").status, 0);
    assert_eq!(workdir.run("sim large --seed 1 --out large").status, 0);
    let readers = [
        "records run",
        "budget run --seeds 0",
        "budget run --format json --seeds 0",
        "trace run -o t.json",
    ];
    let told = || readers.map(|words| workdir.run(words)).map(|done| (done.status, done.out));
    let trace = || fs::read(workdir.join("t.json")).unwrap();
    let (before, drawn) = (told(), trace());
    assert!(before.iter().all(|(status, _)| *status == 0));
    for entry in fs::read_dir(workdir.join("large/records")).unwrap() {
        let path = entry.unwrap().path();
        let copy = workdir.join("run/records").join(path.file_name().unwrap());
        if !copy.exists() {
            fs::copy(&path, copy).unwrap();
        }
    }
    workdir.write("run/boxes/0000.box", "of an earlier, real run");
    assert_eq!(fs::read_dir(workdir.join("run/records")).unwrap().count(), 21);
    assert!(told() == before && trace() == drawn);
    let refused = workdir.run("postmortem run");
    refused.assert_refused(2, &["run: no failure found: no replica was killed or fell silent"]);
}

#[test]
fn a_run_without_black_boxes_tells_of_its_last_failure_from_its_records() {
    let workdir = Workdir::new();
    assert_eq!(workdir.run("sim crash-4 --seed 1 --out run").status, 0);
    let told = workdir.run_cleanly("postmortem run --json").json();
    let records = workdir.run("records run").out;
    let last = |fact: &str| -> Value {
        let fact = format!("\"fact\":\"{fact}\"");
        serde_json::from_str(records.lines().rfind(|line| line.contains(&fact)).unwrap()).unwrap()
    };
    let (killed, elected) = (last("killed"), last("became_leader"));
    let failure = &told["failure"];
    assert_eq!((&failure["kind"], &failure["at_us"]), (&"killed".into(), &killed["at_us"]));
    assert_eq!(failure["replica"], format!("{:04X}", killed["member"].as_u64().unwrap()));
    assert_eq!(told["next_leader"]["term"], elected["term"]);
    assert!(told["replicas"].as_array().unwrap().iter().all(|replica| replica["last"].is_object()));
}

/// The newest value of each series of an OpenMetrics text.
fn newest(text: &str) -> BTreeMap<String, String> {
    let samples = text.lines().filter(|line| !line.starts_with('#'));
    let parts = samples.filter_map(|line| line.rsplit_once(' ')?.0.rsplit_once(' '));
    parts.map(|(series, value)| (series.to_owned(), value.to_owned())).collect()
}

#[test]
#[ignore = "slow"]
fn slow_a_kept_run_has_the_metrics_that_it_had_while_it_went_on() {
    let workdir = Workdir::new();
    // Both exports must end at the same second.
    let run = |words| Done::run(workdir.command(words).env("SOURCE_DATE_EPOCH", "1800000000"));
    assert_eq!(run("sim crash-4 --seed 2 --out run --open-metrics run.om").status, 0);
    let then = newest(&workdir.read("run.om"));
    let told = run("records run --as open-metrics");
    assert!(told.status == 0 && told.out.ends_with("# EOF\n"), "{}", told.err);
    let now = newest(&told.out);
    for (series, value) in &now {
        assert_eq!(then.get(series), Some(value), "{series}");
    }
    // What only the replica itself knows is left out.
    let families = |of: &BTreeMap<String, String>| {
        let names = of.keys().map(|series| series.split('{').next().unwrap().to_owned());
        names.collect::<BTreeSet<String>>()
    };
    let lacking: Vec<String> = families(&then).difference(&families(&now)).cloned().collect();
    let untold = [
        "laconic_applied_index",
        "laconic_build_info",
        "laconic_lease_remaining_seconds",
        "laconic_peer_lag_entries",
        "laconic_peer_loss_ratio",
        "laconic_peer_round_trip_seconds",
        "laconic_telemetry_message_seconds",
    ];
    assert_eq!(lacking, untold);
}

/// Starts a real run, kept in `run`, and waits until some of it is recorded.
fn under_way(workdir: &Workdir, words: &str) -> Child {
    let run = workdir.spawn(&format!("sim simple-2 --real --seed 1 --out run {words}"));
    let told = workdir.join("run/boxes/0000.box");
    wait_idly_until("the run", || read_box(&told).is_ok_and(|found| found.records.len() > 100));
    run
}

#[test]
fn ctrl_c_in_a_real_run_leaves_all_that_happened_until_then() {
    let workdir = Workdir::new();
    let run = under_way(&workdir, "--report run.html --trace run.json");
    kill_process(Pid::from_child(&run), Signal::INT).unwrap();
    let done = Done::of(run.wait_with_output().unwrap());
    assert_eq!((done.status, done.err.lines().count()), (130, 1), "{done:?}");
    assert!(done.err.starts_with("laconic: interrupted at "), "{done:?}");
    assert!(done.out.starts_with("simple-2, seed 1: interrupted at "), "{done:?}");
    assert!(done.out.contains("Messages by type and cause"), "{done:?}");
    let told = workdir.read_json("run/run.json");
    let outcome = told["outcome"].as_object().unwrap();
    assert!(outcome["over"].is_null() && outcome["ended_at_us"].as_u64().unwrap() > 1_000_000);
    for name in ["run.html", "run.json", "run/history.jsonl"] {
        assert!(fs::metadata(workdir.join(name)).unwrap().len() > 0, "{name}");
    }
    for words in
        ["budget run --seeds 0", "records run", "trace run -o again.json", "postmortem run"]
    {
        workdir.run_cleanly(words);
    }
}

/// The simulator is gone, so it can neither end the replicas nor say how the run ended. Returns
/// the directory with what is left of the run.
#[cfg(target_os = "linux")]
fn check_sigkill_of_the_simulator() -> Workdir {
    let workdir = Workdir::new();
    let mut run = under_way(&workdir, "");
    let replicas = children_of(run.id());
    assert_eq!(replicas.len(), 5);
    // It writes out its records every second.
    let of_simulator = workdir.join("run/simulator.bin");
    wait_until("its records", || fs::metadata(&of_simulator).unwrap().len() > 64);
    let campaigns_before = campaigns(&workdir);
    run.kill().unwrap();
    run.wait().unwrap();
    let start = std::time::Instant::now();
    for replica in replicas {
        wait_until(&replica, || !is_running(&replica));
    }
    // One second is promised, but a busy machine may take longer.
    println!("the last of them ended after {:?}", start.elapsed());
    // They watch the simulator's process, so they notice without a failed election.
    assert_eq!(campaigns(&workdir), campaigns_before);
    for (words, lacks) in [
        ("records run", "not complete records"),
        ("trace run", "history.jsonl"),
        ("postmortem run", ""),
    ] {
        let read = workdir.run(words);
        let fine = read.status == 0 || read.status == 2 && read.err.contains(lacks);
        assert!(fine && read.out.len() > 50, "{words}: {read:?}");
    }
    let read = workdir.run("budget run --seeds 0");
    assert_eq!(read.status, 2, "{read:?}");
    assert!(read.err.contains("run.json: the run was killed"), "{read:?}");
    assert!(read.out.contains("Messages by type and cause"), "{read:?}");
    // Messages sent after the simulator's last record are not an accounting error.
    assert!(!read.out.contains("do not match"), "{read:?}");
    workdir
}

#[cfg(target_os = "linux")]
#[test]
fn after_sigkill_of_the_simulator_its_replicas_end_and_the_directory_is_read() {
    check_sigkill_of_the_simulator();
}

#[cfg(target_os = "linux")]
#[test]
#[ignore = "slow"]
fn slow_after_sigkill_of_the_simulator_the_findings_can_be_verified() {
    let workdir = check_sigkill_of_the_simulator();
    let verified = workdir.run("budget run --verify --seeds 1 --full");
    assert!(verified.out.contains("Verified by rerun"), "{verified:?}");
}

/// The number of campaigns that the run's replicas have begun, by their black boxes.
#[cfg(target_os = "linux")]
fn campaigns(workdir: &Workdir) -> usize {
    use laconic_raft::Event;
    use laconic_records::{Fact, Record};

    let boxes = fs::read_dir(workdir.join("run/boxes")).unwrap();
    let records = boxes.flat_map(|path| read_box(&path.unwrap().path()).unwrap().records);
    let begins =
        |record: &Record| matches!(record.fact, Fact::State(Event::BecamePreCandidate { .. }));
    records.filter(begins).count()
}

/// The processes that `parent` has started and that are still running.
#[cfg(target_os = "linux")]
fn children_of(parent: u32) -> Vec<String> {
    let processes = fs::read_dir("/proc").unwrap().flatten();
    let names = processes.map(|entry| entry.file_name().to_string_lossy().into_owned());
    let is_child = |name: &String| {
        let status = fs::read_to_string(format!("/proc/{name}/status")).unwrap_or_default();
        status.lines().any(|line| line == format!("PPid:\t{parent}"))
    };
    names.filter(is_child).collect()
}

/// Whether process `pid` is running and not a zombie.
#[cfg(target_os = "linux")]
fn is_running(pid: &str) -> bool {
    let state = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    !state.is_empty() && !state.contains(") Z ")
}

#[cfg(target_os = "linux")]
#[test]
fn a_campaign_that_is_interrupted_sums_up_what_was_done() {
    let workdir = Workdir::new();
    let run = workdir.spawn("sim advanced-4 --repeat 2000 --seed 1");
    // It catches the signal only from the first run on, so wait until it does.
    wait_until("the campaign", || watches_interrupts(run.id()));
    kill_process(Pid::from_child(&run), Signal::INT).unwrap();
    let done = Done::of(run.wait_with_output().unwrap());
    assert_eq!(done.status, 130, "{done:?}");
    let words = done.err.trim().strip_prefix("laconic: interrupted after ").unwrap();
    let number = words.strip_suffix(" of 2000 runs").unwrap().parse::<usize>().unwrap();
    let last = done.out.lines().last().unwrap();
    assert!(number < 2_000 && last.ends_with(&format!("out of {number} runs")), "{done:?}");
}

/// Whether process `pid` catches SIGINT, which is signal 2.
#[cfg(target_os = "linux")]
fn watches_interrupts(pid: u32) -> bool {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
    let caught = status.lines().find_map(|line| line.strip_prefix("SigCgt:\t"));
    caught.is_some_and(|mask| u64::from_str_radix(mask, 16).unwrap() & 2 != 0)
}

#[test]
fn ctrl_c_in_a_real_run_ends_it_and_all_its_replicas() {
    let workdir = Workdir::new();
    workdir.write_program("replica", "#!/bin/sh\necho $$ >>replicas\nexec sleep 600\n");
    let run = workdir.spawn("sim simple-2 --real --replica ./replica");
    let launched = || fs::read_to_string(workdir.join("replicas")).unwrap_or_default();
    wait_until("five replicas", || launched().lines().count() == 5);
    let replicas: Vec<String> = launched().lines().map(str::to_owned).collect();
    kill_process(Pid::from_child(&run), Signal::INT).unwrap();
    let done = Done::of(run.wait_with_output().unwrap());
    done.assert_refused(130, &["interrupted"]);
    for replica in replicas {
        let pid = Pid::from_raw(replica.parse().unwrap()).unwrap();
        wait_until(&replica, || test_kill_process(pid).is_err());
    }
}

/// Reaching the file size limit fails the write but does not kill the process.
#[test]
fn a_file_size_limit_is_an_error_and_not_a_crash() {
    let workdir = Workdir::new();
    let limited = |words: &str| {
        let mut command = Command::new("sh");
        command.args(["-c", &format!("ulimit -f 8 && exec {PROGRAM} {words}")]);
        Done::of(command.current_dir(workdir.path()).output().unwrap())
    };
    limited("sim simple-2 --seed 1 --out 'my run'").assert_refused(4, &["my run/", "too large"]);
    limited("sim simple-2 --seed 1 --trace x.json").assert_refused(4, &["too large"]);
    let done = limited("sim simple-2 --seed 1");
    assert_eq!((done.status, done.err.as_str()), (0, ""));
    let done = workdir.run("sim simple-2 --seed 1 --out plain");
    assert!(done.out.ends_with("(next: laconic budget plain)\n"), "{}", done.out);
}

/// Each run that exceeded its budget is named, with its value.
#[test]
#[ignore = "slow"]
fn slow_a_campaign_says_which_seed_exceeded_what() {
    let workdir = Workdir::new();
    workdir.write("tight.toml", "base = \"course\"\n[budget]\nmessages_per_commit = 2.85\n");
    let done = workdir.run("sim simple-2 --seed 1 --repeat 10 --profile tight.toml");
    assert_eq!((done.status, done.err.as_str()), (3, ""), "{}", done.out);
    let (_, told) = done.out.split_once("Over budget: ").unwrap();
    let (count, runs) = told.split_once(" of 10\n").unwrap();
    assert_eq!(runs.lines().count().to_string(), count);
    assert!((1..10).contains(&runs.lines().count()), "some seeds keep it: {runs}");
    assert!(runs.contains("  simple-2 seed 1: Messages per commit: 2.87 spent, 2.85 allowed.\n"));
}
