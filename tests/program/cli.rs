//! The program as a user meets it: help, errors, output and exit status.

use std::fs;
use std::io::{BufRead, BufReader};
use std::process::Stdio;

use rustix::process::{Pid, WaitId, WaitIdOptions, waitid};
use serde_json::{Value, json};

use crate::workdir::{Done, Guarded, Workdir, wait_until};

/// The columns of the terminal that the output is made for.
const WIDTH: usize = 80;

/// The text of the scenario `simple-1`, with more `keys`.
fn simple_1_with(keys: &str) -> String {
    let with_keys = format!("{keys}, \"tests\"");
    include_str!("../../scenarios/simple-1.json").replacen("\"tests\"", &with_keys, 1)
}

/// Runs the program, but reads only the first line that it prints.
fn first_line(workdir: &Workdir, words: &str) -> (String, Done) {
    let mut child = workdir.spawn(words);
    let mut line = String::new();
    BufReader::new(child.stdout.take().unwrap()).read_line(&mut line).unwrap();
    (line, Done::of(child.wait_with_output().unwrap()))
}

/// A new directory with the records of a run in `run`.
fn with_kept_run() -> Workdir {
    let workdir = Workdir::new();
    assert_eq!(workdir.run("sim simple-2 --seed 1 --set requests=150 --out run").status, 0);
    workdir
}

/// The keys that `sim --help` documents, with the parts of `messages`.
const KEYS: [&str; 26] = [
    "schema",
    "engine",
    "timing",
    "profile",
    "foreign",
    "passed",
    "failed_by_chance_alone",
    "scenario",
    "seed",
    "ended_at_us",
    "over",
    "leaders_seen",
    "leader_changes",
    "counts",
    "mean_latency_s",
    "median_latency_us",
    "checks",
    "benchmarks",
    "unanswered",
    "duplicates",
    "incidents",
    "ends",
    "faults",
    "remarks",
    "messages",
    "messages.table",
];

/// A scenario that every cluster fails: it demands more messages than there are.
fn too_loud() -> &'static str {
    r#"{"lifetime": 5, "replicas": 3, "requests": 200, "mix": 0, "seed": 5, "tests": {
        "maximum_appends_batched_fraction": 0, "benchmarks": {"total_msgs": [1, 2, 3],
        "failures": [1, 2, 3], "duplicates": [1, 2, 3], "median_latency": [1, 2, 3]}}}"#
}

#[test]
fn every_help_has_examples_and_fits_a_terminal() {
    let workdir = Workdir::new();
    let commands = [
        "",
        "sim",
        "budget",
        "budget diff",
        "console",
        "demo",
        "move",
        "records",
        "trace",
        "postmortem",
        "calibrate",
        "compare",
        "compare profiles",
        "compare engines",
        "tune",
        "tune merge",
        "campaign",
        "campaign merge",
        "whatif",
        "profiles",
        "profiles show",
        "list",
        "completions",
        "man",
        "replica",
    ];
    for command in commands {
        let help = workdir.run_cleanly(&format!("{command} --help"));
        assert!(help.out.contains("Example"), "{command}: {}", help.out);
        assert!(help.out.contains(&format!("laconic {command}")), "{command}: {}", help.out);
        let long = help.out.lines().find(|line| line.chars().count() > WIDTH);
        assert_eq!(long, None, "{command}");
    }
    let narrow = Done::run(workdir.command("--help").env("COLUMNS", "40")).out;
    assert!(narrow.contains("  laconic budget run"), "{narrow}");
    assert_eq!(narrow.lines().find(|line| line.chars().count() > 40), None);
    let sim = workdir.run("sim --help").out;
    for key in KEYS {
        let word = key.rsplit('.').next().unwrap();
        assert!(sim.contains(word), "{key} is not documented");
    }
}

#[test]
fn built_in_names_are_listed() {
    let workdir = Workdir::new();
    let text = workdir.run_cleanly("list");
    assert!(text.out.lines().all(|line| line.chars().count() <= WIDTH), "{}", text.out);
    let json = workdir.run("list --json").json();
    let listed = |key: &str| json[key].as_array().unwrap().clone();
    assert_eq!((listed("scenarios").len(), listed("profiles").len()), (21, 9));
    for entry in listed("scenarios").iter().chain(&listed("profiles")) {
        let name = entry["name"].as_str().unwrap();
        assert!(text.out.contains(&format!("  {name} ")), "{name}: {}", text.out);
    }
    let bases = Value::from_iter(listed("profiles").iter().map(|entry| entry["base"].clone()));
    let wanted =
        json!([null, "fast", "fast", "course", null, "course", "course", "course", "course"]);
    assert_eq!(bases, wanted);
    assert_eq!(text.out.matches(" (base: course)\n").count(), 5, "{}", text.out);
    let crash = listed("scenarios").into_iter().find(|entry| entry["name"] == "crash-1").unwrap();
    let file = fs::read_to_string("scenarios/crash-1.json").unwrap();
    let scenario: Value = serde_json::from_str(&file).unwrap();
    assert_eq!(crash["events"], scenario["events"].as_array().unwrap().len());
    assert_eq!(crash["requests"], scenario["requests"]);
}

#[test]
fn an_invalid_value_is_refused_in_one_line() {
    let workdir = Workdir::new();
    let most = "must be a whole number from 0 to 18446744073709551615";
    for (words, named) in [
        ("sim simple-1 --seed -1", ["'-1'", most]),
        ("sim simple-1 --seed=-1", ["'-1'", most]),
        ("sim simple-1 --seed x", ["'x'", most]),
        ("compare engines --seed -1", ["'-1'", most]),
        ("compare profiles course quiet --seed -1", ["'-1'", most]),
        ("sim simple-1 --repeat 0", ["--repeat", "0 is not in 1..=1000000"]),
        ("sim simple-1 --repeat -3", ["'-3'", "must be a whole number without a sign"]),
        ("campaign --seed -1", ["'-1'", most]),
        ("campaign --minutes -1", ["'-1'", "must be a number from 0.001 to 100000"]),
        ("whatif run --at -1 --set linger_us=1", ["'-1'", "must be seconds from 0"]),
    ] {
        workdir.run(words).assert_refused(2, &named);
    }
}

/// Every usage error is reported in one line.
#[test]
fn wrong_usage_is_refused_in_one_line_that_names_what_may_be_meant() {
    let workdir = Workdir::new();
    for (words, line) in [
        ("sim simple-1 --sed 3", "unexpected argument '--sed' found; a similar argument exists"),
        ("sim simple-1 -x", "unexpected argument '-x' found\n"),
        ("sim", "the following required arguments were not provided: <SCENARIO>...\n"),
        ("simm", "unrecognized subcommand 'simm'; a similar subcommand exists: 'sim'\n"),
        (
            "budget run --format htm",
            "[possible values: text, json, markdown, html, svg, csv]; a similar",
        ),
    ] {
        workdir.run(words).assert_refused(2, &[line]);
    }
}

/// An output must not overwrite another output or an input.
#[test]
fn no_output_takes_the_place_of_another_file_of_the_command() {
    let workdir = with_kept_run();
    let scenario = fs::read_to_string("scenarios/simple-1.json").unwrap();
    workdir.write("mine.json", &scenario);
    workdir.write("mine.toml", "base = \"course\"\n");
    let run = fs::read(workdir.join("run/run.json")).unwrap();
    for (words, named) in [
        ("sim simple-2 --report z.html --trace z.html", "z.html"),
        ("sim mine.json --report ./mine.json", "./mine.json"),
        ("sim simple-1 --profile mine.toml --open-metrics mine.toml", "mine.toml"),
        ("sim simple-1 --out run --force --trace run/run.json", "run/run.json"),
        ("budget run -o run/run.json", "run/run.json"),
        ("budget diff run run -o run/simulator.bin", "run/simulator.bin"),
        ("trace run -o run/records/0001.bin", "run/records/0001.bin"),
        ("whatif run --at 9 --set linger_us=1 -o run/history.jsonl", "run/history.jsonl"),
        ("compare profiles course mine.toml -o mine.toml", "mine.toml"),
        ("tune mine.json -o mine.json", "mine.json"),
        ("tune simple-1 --profile mine.toml -o mine.toml", "mine.toml"),
    ] {
        let refused = workdir.run(words);
        refused.assert_refused(2, &[&format!("laconic: {named}: "), "would overwrite"]);
    }
    assert_eq!(workdir.read("mine.json"), scenario);
    assert_eq!(fs::read(workdir.join("run/run.json")).unwrap(), run);
}

#[test]
fn text_files_may_begin_with_a_byte_order_mark_and_devices_are_refused() {
    let workdir = with_kept_run();
    let scenario = include_str!("../../scenarios/simple-1.json");
    workdir.write("mine.json", format!("\u{feff}{scenario}"));
    workdir.write("mine.toml", "\u{feff}base = \"course\"\n");
    workdir.run_cleanly("sim mine.json --profile mine.toml --seed 1 --strict");
    let run = workdir.read("run/run.json");
    workdir.write("run/run.json", "\u{feff}".to_owned() + &run);
    assert_eq!(workdir.run("budget run --seeds 0").status, 0);
    workdir.run("sim /dev/zero").assert_refused(2, &["/dev/zero: ", "more than 8 MB"]);
    fs::File::create(workdir.join("backup")).unwrap().set_len(1 << 30).unwrap();
    for command in ["sim", "sim simple-1 --profile", "compare engines --delays", "campaign merge"] {
        workdir.run(&format!("{command} backup")).assert_refused(2, &["backup: ", "the limit for"]);
    }
    workdir.run("sim simple-1 --profile /dev/zero").assert_refused(2, &["/dev/zero: more than"]);
    workdir
        .run("campaign --seeds 1..3 -o /dev/zero")
        .assert_refused(2, &["/dev/zero: is not a results file"]);
}

/// Otherwise a file's keys could colour the terminal or imitate the program's output.
#[test]
fn text_from_a_file_cannot_control_the_terminal() {
    let workdir = Workdir::new();
    let scenario = include_str!("../../scenarios/simple-1.json");
    let key = r#"{"a\u001b[31mred\nlaconic: fine": 1,"#;
    workdir.write("mine.json", scenario.replacen('{', key, 1));
    let refused = workdir.run("sim mine.json --strict");
    refused
        .assert_refused(2, &["mine.json: a\\u{1b}[31mred\\nlaconic: fine: unknown scenario key"]);
}

#[test]
fn a_record_file_that_is_missing_is_named_by_every_reader() {
    let workdir = with_kept_run();
    for name in ["run/records/0003.bin", "run/simulator.bin"] {
        let whole = fs::read(workdir.join(name)).unwrap();
        fs::remove_file(workdir.join(name)).unwrap();
        for words in ["records run", "budget run --seeds 0", "trace run -o t.json"] {
            let done = workdir.run(words);
            assert_eq!(done.status, 2, "{words}");
            assert_eq!(done.err, format!("laconic: {name}: is missing\n"), "{words}");
        }
        let whatif = "whatif run --at 12 --set linger_us=2000";
        workdir.run(whatif).assert_refused(2, &[&format!("{name}: is missing: only a run with")]);
        workdir.write(name, &whole[..64 * 9 + 7]);
        workdir.run(whatif).assert_refused(2, &[name, "not complete records: only a run with"]);
        workdir.write(name, whole);
        assert_eq!(workdir.run(whatif).err, "", "{name}");
    }
    workdir.run("trace run --from 99").assert_refused(2, &["--from 99: run ended at 37."]);
}

#[test]
fn written_files_are_named_with_how_to_open_them() {
    let workdir = Workdir::new();
    let done = workdir.run("sim simple-1 --seed 1 --set requests=0 --out run --trace t.json");
    let wanted = "Written: run (next: laconic budget run)\n\
                  Written: t.json (open it at https://ui.perfetto.dev)\n";
    assert!(done.out.ends_with(wanted), "{}", done.out);
    assert!(!workdir.run("sim simple-1 --seed 1").out.contains("Written"));
    assert!(!workdir.run("sim simple-1 --seed 1 --out run --force --json").out.contains("Written"));
    let several = workdir.run("sim simple-1 --seed 1 --repeat 2 --out many").out;
    let wanted = "Written: many, 2 directories (next: laconic budget DIR)";
    assert_eq!(several.lines().last(), Some(wanted));
    assert_eq!(workdir.run("budget run -o b.txt --seeds 0").out, "Written: b.txt\n");
}

/// `--report` searches for advice.
#[test]
#[ignore = "slow"]
fn slow_a_written_page_is_named_with_how_to_open_it() {
    let done = Workdir::new()
        .run("sim simple-1 --seed 1 --set requests=0 --out run --report r.html --trace t.json");
    let wanted = "Written: run (next: laconic budget run)\nWritten: r.html (open it in a browser)\n\
                  Written: t.json (open it at https://ui.perfetto.dev)\n";
    assert!(done.out.ends_with(wanted), "{}", done.out);
}

#[test]
fn an_unknown_scenario_is_refused_with_those_there_are() {
    Workdir::new().run("sim simple-9").assert_refused(2, &["\"simple-9\"", "simple-1", "large"]);
}

#[test]
fn a_bad_scenario_is_refused_with_file_key_and_rule() {
    let workdir = Workdir::new();
    workdir.write("mine.json", r#"{"lifetime": 5, "replicas": 2, "requests": 5, "tests": {}}"#);
    let refused = workdir.run("sim mine.json");
    refused.assert_refused(2, &["mine.json", "replicas", "must be an integer from 3 to 21"]);
    workdir.write("mine.json", "{");
    workdir.run("sim mine.json").assert_refused(2, &["mine.json"]);
}

#[test]
fn a_real_run_refuses_virtual_only_keys() {
    let workdir = Workdir::new();
    for (keys, key) in [
        (r#""network": {"duplicates": 0.1}"#, "network.duplicates"),
        (r#""network": {"one_way_ms": 50}"#, "network.one_way_ms"),
        (r#""network": {"delayed": 0.1, "delay_max_ms": 5}"#, "network.delayed"),
        (
            r#""network": {"faults": [{"type": "loss", "time": 1, "lasts": 2, "fraction": 0.5}]}"#,
            "network.faults",
        ),
        (r#""clock_drift_ppm": [0, 100]"#, "clock_drift_ppm"),
    ] {
        workdir.write("mine.json", simple_1_with(keys));
        workdir.run("sim mine.json --real").assert_refused(2, &["mine.json", key, "virtual time"]);
        assert_eq!(workdir.run("sim mine.json --seed 1 --json").status, 0, "{key}");
    }
    workdir.run("sim wan --real").assert_refused(2, &["wan: network.one_way_ms: only in virtual"]);
}

#[test]
fn a_misspelt_key_is_named_with_the_nearest_and_refused_if_strict() {
    let workdir = Workdir::new();
    for (keys, key, nearest) in [
        ("\"bugdet\": {}", "bugdet", "budget"),
        ("\"clock_drift\": []", "clock_drift", "clock_drift_ppm"),
        ("\"network\": {\"duplicate\": 1}", "network.duplicate", "duplicates"),
        (
            "\"events\": [{\"type\": \"part_end\", \"time\": 1, \"tims\": 2}]",
            "events[0].tims",
            "time",
        ),
    ] {
        workdir.write("mine.json", simple_1_with(keys));
        let line =
            format!("laconic: mine.json: {key}: unknown scenario key, did you mean {nearest}?");
        let warned = workdir.run("sim mine.json --seed 1");
        assert_eq!((warned.status, warned.err), (0, format!("{line} (ignored)\n")));
        let refused = workdir.run("sim mine.json --seed 1 --strict");
        refused.assert_refused(2, &[&line]);
    }
    workdir.write("mine.json", simple_1_with("\"comment\": \"mine\""));
    let warned = workdir.run("sim mine.json --seed 1");
    assert_eq!(warned.err, "laconic: mine.json: comment: unknown scenario key (ignored)\n");
    // The course's own files have this key outside `tests`.
    workdir.write("mine.json", simple_1_with("\"maximum_get_generation_fail_fraction\": 0.4"));
    assert_eq!(workdir.run("sim mine.json --seed 1 --strict").err, "");
    workdir.write("mine.json", simple_1_with("\"budget\": {\"mesages_a_commit\": 3}"));
    let refused = workdir.run("sim mine.json");
    let words = "budget: unknown field `mesages_a_commit`, did you mean messages_per_commit?";
    refused.assert_refused(2, &[words]);
    workdir.run("sim simple2").assert_refused(2, &["\"simple2\"", "did you mean simple-2?"]);
    workdir.run("sim simple-2 --profile corse").assert_refused(2, &["did you mean course?"]);
    let course = include_str!("../../profiles/course.toml");
    workdir.write("mine.toml", course.replace("pre_vote =", "prevote ="));
    let refused = workdir.run("sim simple-2 --profile mine.toml");
    refused.assert_refused(2, &["unknown field `prevote`, did you mean pre_vote?"]);
}

#[test]
fn a_bad_profile_is_refused_with_line_key_and_rule() {
    let workdir = Workdir::new();
    let course = include_str!("../../profiles/course.toml");
    let line = course.lines().position(|line| line.starts_with("pre_vote =")).unwrap() + 1;
    workdir.write("mine.toml", course.replace("pre_vote = true", "pre_vote = 7"));
    let place = format!("mine.toml:{line}: pre_vote");
    let refused = workdir.run("sim simple-2 --profile mine.toml");
    refused.assert_refused(2, &[&place, "expected a boolean"]);
    workdir.write("mine.toml", course.replace("pipeline_window = 16", "pipeline_window = 0"));
    let refused = workdir.run("sim simple-2 --profile mine.toml");
    refused.assert_refused(2, &["mine.toml:", "pipeline_window", "must be 1 to 256"]);
    workdir.run("sim simple-2 --profile mine").assert_refused(2, &["\"mine\"", "course, textbook"]);
}

#[test]
fn wrong_usage_has_status_2() {
    let workdir = Workdir::new();
    for words in ["", "fly", "sim", "sim simple-2 --repeat 0", "sim simple-2 --replica x"] {
        let done = workdir.run(words);
        assert_eq!((done.status, done.out.as_str()), (2, ""), "{words}: {done:?}");
        assert!(!done.err.is_empty(), "{words}");
    }
}

#[test]
fn a_directory_that_cannot_be_written_is_named() {
    let workdir = Workdir::new();
    workdir.write("file", "");
    workdir.run("sim simple-2 --out file").assert_refused(4, &["file: ", "Not a directory"]);
}

/// A wrong name is reported before anything runs or is written.
#[test]
fn all_names_are_tried_before_anything_runs() {
    let workdir = with_kept_run();
    workdir.write("file", "");
    let long = "sim simple-2 --real --out kept";
    for (words, variable, status, named) in [
        (&*format!("{long} --report none/x.html"), "", 4, "none/x.html: No such file"),
        (&*format!("{long} --trace file/x.json"), "", 4, "file/x.json: Not a directory"),
        (&*format!("{long} --metrics run"), "", 4, "run: is a directory"),
        (&*format!("{long} --profile none"), "", 2, "\"none\""),
        (&*format!("{long} --replica ./none"), "", 4, "none: cannot be launched"),
        (&*format!("{long} --replica ./file"), "", 4, "file: cannot be launched"),
        (long, "LACONIC_LOG", 2, "LACONIC_LOG: \"a=b=c\" is not a log filter"),
        (long, "LACONIC_SPANS", 2, "LACONIC_SPANS: \"a=b=c\" is neither"),
        ("sim large --out kept --open-metrics none/x.om", "", 4, "none/x.om: No such file"),
        ("sim simple-2 --repeat 9 --out file/runs", "", 4, "file/runs/simple-2-seed-"),
        ("calibrate --out none/delays.json", "", 4, "none/delays.json: No such file"),
        ("calibrate", "LACONIC_SPANS", 2, "LACONIC_SPANS"),
        ("compare engines --profile none", "", 2, "\"none\""),
        ("compare profiles course none --repeat 999", "", 2, "\"none\""),
        ("compare profiles course quiet --repeat 999 -o none/x.svg", "", 4, "none/x.svg: No such"),
        ("budget run --verify --seeds 9999 -o none/x", "", 4, "none/x: No such file"),
        ("budget run none --verify --seeds 9999", "", 2, "none/run.json: No such file"),
        ("trace run -o none/trace.json", "", 4, "none/trace.json: No such file"),
    ] {
        let mut command = workdir.command(words);
        if !variable.is_empty() {
            command.env(variable, "a=b=c");
        }
        let mut child =
            Guarded(command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap());
        let pid = Pid::from_child(&child.0);
        let has_ended = || {
            let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
            waitid(WaitId::Pid(pid), options).unwrap().is_some()
        };
        wait_until(words, has_ended);
        let out = std::io::read_to_string(child.0.stdout.take().unwrap()).unwrap();
        let err = child.errors();
        let status_seen = child.0.wait().unwrap().code().unwrap();
        Done { status: status_seen, out, err }.assert_refused(status, &[named]);
        assert!(!workdir.join("kept").exists(), "{words}");
    }
}

#[test]
fn json_is_one_object_with_the_keys_that_help_documents() {
    let workdir = Workdir::new();
    let done = workdir.run("sim crash-4 --seed 1 --json");
    assert_eq!((done.status, done.err.as_str(), done.out.lines().count()), (0, "", 1));
    let outcome: Value = serde_json::from_str(&done.out).unwrap();
    for key in KEYS {
        let found = key.split('.').fold(&outcome, |value, key| &value[key]);
        assert!(!found.is_null(), "{key}");
    }
    let documented = KEYS.iter().filter(|key| !key.contains('.')).count();
    let keys = outcome.as_object().unwrap().len();
    assert_eq!(keys, documented, "all keys are documented");
    let messages = &outcome["messages"];
    let number = |key: &str| messages[key].as_u64().unwrap_or_else(|| panic!("{key}"));
    assert_eq!(number("total"), number("counted") + number("unread") + number("lost"));
    for key in ["committed_puts", "batches", "batch_messages", "resend_timeouts", "elections"] {
        assert!(number(key) > 0, "{key}");
    }
    let both = workdir.run("sim crash-4 --seed 1 --json --repeat 2");
    let seeds: Vec<_> = both.json_lines().iter().map(|outcome| outcome["seed"].clone()).collect();
    assert_eq!(seeds, [1, 2]);
    assert_eq!(both.out.lines().next(), done.out.lines().next());
}

#[test]
fn a_report_fits_a_terminal_and_says_what_happened() {
    let workdir = Workdir::new();
    let done = workdir.run_cleanly("sim crash-4 --seed 1");
    let parts =
        ["crash-4, seed 1:", "Correctness:", "Tiers:", "Unanswered:", "type ", "total ", "= "];
    for part in parts {
        assert!(done.out.lines().any(|line| line.trim_start().starts_with(part)), "{part}");
    }
    // The budget's bars and µs have the only letters that are not ASCII.
    let is_plain = |line: &str| line.trim_end_matches('\u{2588}').replace("µs", "us").is_ascii();
    let long = done.out.lines().find(|line| line.chars().count() > WIDTH || !is_plain(line));
    assert_eq!(long, None);
}

#[test]
#[ignore = "slow"]
fn slow_a_series_of_all_scenarios_fits_a_terminal() {
    let done = Workdir::new().run("sim all --repeat 2 --seed 1");
    assert_eq!(done.out.lines().find(|line| line.chars().count() > WIDTH), None);
}

fn check_early_reader(commands: &[&str]) {
    let workdir = with_kept_run();
    for words in commands {
        let (line, done) = first_line(&workdir, words);
        assert!(!line.is_empty(), "{words}");
        assert_eq!((done.status, done.err.as_str()), (0, ""), "{words}");
    }
}

#[test]
fn a_reader_who_has_seen_enough_ends_the_program_quietly() {
    check_early_reader(&["sim simple-2 --repeat 3 --seed 1", "records run"]);
}

#[test]
#[ignore = "slow"]
fn slow_a_reader_who_has_seen_enough_ends_a_long_series_quietly() {
    check_early_reader(&["sim all --seed 1", "sim simple-2 --repeat 50 --seed 1"]);
}

fn check_repeat(count: usize) {
    let workdir = Workdir::new();
    let words = format!("sim crash-3 --repeat {count} --seed 90");
    let first = workdir.run(&words);
    let seeds: Vec<&str> =
        first.out.lines().filter(|line| line.starts_with("seed ")).map(|l| &l[..8]).collect();
    let wanted: Vec<String> = (90..90 + count).map(|seed| format!("seed {seed:<3}")).collect();
    assert_eq!(seeds, wanted);
    assert_eq!(first.out, workdir.run(&words).out);
    assert_eq!(first.out.lines().last(), Some(&*format!("Passed {count} out of {count} runs")));
}

#[test]
fn repeat_prints_in_the_order_of_seeds_and_twice_the_same() {
    check_repeat(3);
}

#[test]
#[ignore = "slow"]
fn slow_twelve_runs_are_printed_in_the_order_of_seeds() {
    check_repeat(12);
}

#[test]
fn records_are_json_lines_in_the_order_of_time() {
    let workdir = with_kept_run();
    let all = workdir.run_cleanly("records run");
    let times: Vec<u64> =
        all.json_lines().iter().map(|line| line["at_us"].as_u64().unwrap()).collect();
    assert!(times.len() > 1_000 && times.is_sorted());
    let one = workdir.run("records run/records/0002.bin");
    assert!(one.status == 0 && one.out.lines().count() < times.len());
}

#[test]
fn of_damaged_records_what_can_be_read_is_printed() {
    let workdir = with_kept_run();
    let whole = fs::read(workdir.join("run/simulator.bin")).unwrap();
    workdir.write("torn.bin", &whole[..64 * 5 + 40]);
    let torn = workdir.run("records torn.bin");
    assert_eq!((torn.status, torn.out.lines().count()), (2, 4), "{torn:?}");
    let line = "laconic: torn.bin: the last 40 bytes are not complete records\n";
    assert_eq!(torn.err, line);
    workdir.write("empty.bin", "");
    workdir.run("records empty.bin").assert_refused(2, &["empty.bin", "not a record file"]);
    workdir.write("foreign.bin", "something else".repeat(20));
    workdir.run("records foreign.bin").assert_refused(2, &["foreign.bin", "not a record file"]);
    workdir.run("records nowhere").assert_refused(2, &["nowhere: No such file"]);
    fs::create_dir(workdir.join("hollow")).unwrap();
    workdir.run("records hollow").assert_refused(2, &["hollow: holds no record files"]);
    workdir.write("run/records/0001.bin", "something else");
    let rest = workdir.run("records run");
    assert!(rest.status == 2 && rest.out.lines().count() > 1_000 && rest.err.lines().count() == 1);
    assert!(rest.err.contains("0001.bin"), "{}", rest.err);
}

#[test]
fn all_prints_a_line_for_each_of_the_seventeen_and_how_many_passed() {
    let done = Workdir::new().run_cleanly("sim all --seed 1");
    let lines: Vec<&str> = done.out.lines().collect();
    assert_eq!(lines.len(), 18, "{}", done.out);
    assert!(lines[..17].iter().all(|line| line.contains(" PASS  tiers: ")), "{}", done.out);
    assert!(lines.iter().all(|line| line.chars().count() <= WIDTH), "{}", done.out);
    assert_eq!(lines[17], "Passed 17 out of 17 tests");
}

#[test]
fn a_check_that_fails_has_status_1_and_is_named() {
    let workdir = Workdir::new();
    workdir.write("loud.json", too_loud());
    let done = workdir.run("sim loud.json");
    assert_eq!((done.status, done.err.as_str()), (1, ""), "{done:?}");
    assert!(done.out.contains("FAIL  too few messages for a replicated store"), "{}", done.out);
    assert!(done.out.starts_with("loud, seed 5:") && !done.out.contains("Tiers:"));
    let both = workdir.run("sim loud.json --repeat 2");
    assert_eq!(both.status, 1);
    assert_eq!(both.out.lines().last(), Some("Passed 0 out of 2 runs"));
}

#[test]
fn of_several_runs_one_that_could_not_be_done_decides_the_status() {
    let workdir = Workdir::new();
    workdir.write("loud.json", too_loud());
    // The second run cannot write its directory, and the first fails its check.
    workdir.write("out/loud-seed-6/records", "no directory");
    let done = workdir.run("sim loud.json --repeat 2 --out out");
    assert_eq!(done.status, 4, "{done:?}");
    assert!(done.err.contains("loud-seed-6") && done.err.lines().count() == 1, "{done:?}");
    assert!(done.out.contains("FAIL") && done.out.contains("Passed 0 out of 2 runs"));
    // Bad input is reported before anything else.
    assert_eq!(workdir.run("sim loud.json --repeat 2 --out out --profile none").status, 2);
}

/// The course's simulator takes thresholds in any order.
#[test]
fn thresholds_that_do_not_rise_are_a_warning_and_an_error_if_strict() {
    let workdir = Workdir::new();
    let good = fs::read_to_string("scenarios/simple-1.json").unwrap();
    let mut scenario: Value = serde_json::from_str(&good).unwrap();
    let failures = "/tests/benchmarks/failures";
    for (thresholds, tier) in
        [([0, 2, 2], "1 (full)"), ([1, 0, 2], "0 (bonus)"), ([0, 0, 0], "3 (none)")]
    {
        *scenario.pointer_mut(failures).unwrap() = thresholds.into();
        workdir.write("mine.json", scenario.to_string());
        let [first, second, third] = thresholds;
        let line = format!(
            "laconic: mine.json: tests.benchmarks.failures: does not strictly rise: \
             {first}, {second}, {third}"
        );
        let warned = workdir.run("sim mine.json --seed 1");
        let remedy = "the first matching threshold counts";
        assert_eq!((warned.status, warned.err), (0, format!("{line} ({remedy})\n")));
        assert!(warned.out.contains(&format!("  {tier:<12}failures: 0,")), "{}", warned.out);
        workdir.run("sim mine.json --seed 1 --strict").assert_refused(2, &[&line]);
    }
}

/// Instruments only observe: the same seed gives the same records with all of them on.
#[test]
#[ignore = "slow"]
fn slow_every_instrument_on_or_off_leaves_the_same_records() {
    let workdir = Workdir::new();
    let instruments = "--trace t.json --open-metrics m.om --report r.html";
    for scenario in ["simple-2", "crash-4", "advanced-4"] {
        let plain = workdir.run(&format!("sim {scenario} --seed 5 --force --out plain"));
        let watched =
            workdir.run(&format!("sim {scenario} --seed 5 --force --out watched {instruments}"));
        assert_eq!(plain.status, watched.status, "{}", watched.err);
        for instrument in ["t.json", "m.om", "r.html"] {
            assert!(workdir.read(instrument).len() > 10_000, "{instrument}");
            fs::remove_file(workdir.join(instrument)).unwrap();
        }
        let replicas = (0..5).map(|rank| format!("records/{rank:04X}.bin"));
        for name in replicas.chain(["simulator.bin".into(), "history.jsonl".into()]) {
            let [one, other] =
                ["plain", "watched"].map(|run| fs::read(workdir.join(run).join(&name)).unwrap());
            assert!(one == other && one.len() > 64, "{scenario}: {name}");
        }
    }
}

#[test]
fn records_are_lines_of_json_or_sentences() {
    let workdir = Workdir::new();
    workdir.run("sim simple-1 --seed 1 --out run");
    let lines = workdir.run("records run").out;
    let text = workdir.run("records run --text").out;
    assert_eq!(lines.lines().count(), text.lines().count());
    let became_leader = lines.lines().position(|line| line.contains("\"became_leader\""));
    let leads = text.lines().position(|line| line.contains(" leads term 1: opens it at 1"));
    assert!(leads.is_some() && leads == became_leader, "{leads:?} and {became_leader:?}");
}
