//! The tuning commands: comparing, searching for and explaining profiles, and forking a run.

use std::fs;
use std::path::Path;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use crate::workdir::{Done, Workdir, wait_until};

/// The row of a comparison for an objective and a profile.
fn row<'a>(comparison: &'a Value, objective: &str, profile: &str) -> &'a Value {
    let mut rows = comparison["rows"].as_array().unwrap().iter();
    let found = rows.find(|row| row["objective"] == objective && row["profile"] == profile);
    found.unwrap_or_else(|| panic!("{objective} of {profile}"))
}

/// The numbers are those of single runs with the same seeds.
fn check_comparison_on_the_same_seeds(flags: &str) {
    let workdir = Workdir::new();
    let flags = format!("--repeat 3 --seed 5 --json {flags}");
    let done = workdir.run(&format!("compare profiles fast quiet {flags}"));
    assert_eq!((done.status, done.err.as_str(), done.out.lines().count()), (0, "", 1));
    let comparison: Value = serde_json::from_str(&done.out).unwrap();
    for profile in ["fast", "quiet"] {
        let runs = workdir.run(&format!("sim simple-2 --profile {profile} {flags}"));
        let per_put = |run: &Value| {
            let number = |key: &str| run["messages"][key].as_f64().unwrap();
            number("total") / number("committed_puts")
        };
        let mut ratios = Vec::from_iter(runs.json_lines().iter().map(per_put));
        ratios.sort_by(f64::total_cmp);
        let compared = row(&comparison, "messages_per_commit", profile);
        for (key, ratio) in ["p10", "median", "p90"].into_iter().zip(&ratios) {
            // The same quotient, by another way of rounding.
            let off = (compared[key].as_f64().unwrap() - ratio).abs();
            assert!(off < 1e-9, "{profile}, {key}: {compared} {ratio}");
        }
    }
    let quiet = row(&comparison, "messages_per_commit", "quiet");
    assert_eq!((&quiet["less_on"], &quiet["more_on"]), (&3.into(), &0.into()));
    assert!(quiet["change_percent"].as_f64().unwrap() < -15.0, "{quiet}");
    assert!(row(&comparison, "p50_latency_us", "fast")["change_percent"].is_null());
}

#[test]
fn profiles_are_compared_on_the_same_seeds() {
    check_comparison_on_the_same_seeds("--set requests=40 --set lifetime=5 --set replicas=3");
}

#[test]
#[ignore = "slow"]
fn slow_profiles_are_compared_on_the_same_seeds() {
    check_comparison_on_the_same_seeds("");
}

#[test]
fn two_scenarios_of_one_name_get_a_table_each() {
    let flags = "--scenario simple-1 --scenario simple-1 --repeat 1 --set requests=9";
    let done = Workdir::new().run(&format!("compare profiles course fast {flags}"));
    assert_eq!(done.out.matches("from 1 in virtual time").count(), 2, "{done:?}");
}

fn check_forms_of_a_comparison(scenarios: &[&str], flags: &str) {
    let workdir = Workdir::new();
    let named = String::from_iter(scenarios.iter().map(|name| format!(" --scenario {name}")));
    let words = format!("compare profiles course quiet --repeat 2{named} {flags}");
    let text = workdir.run_cleanly(&words);
    assert!(text.out.lines().all(|line| line.chars().count() <= 80), "{}", text.out);
    let heads = scenarios.iter().map(|name| format!("{name}, 2 seeds from 1"));
    for head in heads.chain(["messages per commit".to_owned()]) {
        assert!(text.out.contains(&head), "{head}: {}", text.out);
    }
    let said = workdir.run(&format!("{words} -o spread.svg")).out;
    assert_eq!(said.lines().last(), Some("Written: spread.svg"));
    assert_eq!(workdir.run(&format!("{words} -o spread.html --json")).out.lines().count(), 1);
    let (picture, page) = (workdir.read("spread.svg"), workdir.read("spread.html"));
    let marks = picture.matches("class=\"median ").count();
    assert!(picture.starts_with("<svg") && marks >= scenarios.len() * 2 * 4, "{marks} marks");
    assert_eq!(page.matches("class=\"median ").count(), marks);
    assert!(page.contains("<th class=\"text\">profile</th>") && !page.contains("<script"));
}

#[test]
fn a_comparison_is_a_table_a_picture_and_a_page() {
    check_forms_of_a_comparison(&["crash-1"], "--set requests=10 --set replicas=3");
}

#[test]
#[ignore = "slow"]
fn slow_a_comparison_is_a_table_a_picture_and_a_page() {
    check_forms_of_a_comparison(&["simple-1", "crash-1"], "");
}

#[test]
fn one_profile_cannot_be_compared() {
    let done = Workdir::new().run("compare profiles course");
    assert_eq!((done.status, done.out.as_str()), (2, ""));
    assert!(done.err.contains("give two profiles, or several values"), "{}", done.err);
}

#[test]
fn lists_of_values_are_a_sweep_with_a_table_a_picture_and_a_file_for_a_paper() {
    let workdir = desk_with_short();
    let sets = "--set heartbeat-interval=50ms,150ms --set linger_us=0 --set linger_us=2ms";
    let sweep = format!("compare profiles textbook --scenario short.json --repeat 2 {sets}");
    let done = workdir.run(&format!("{sweep} -o grid.csv"));
    assert!(done.out.contains("By heartbeat_interval_us, linger_us = 2 ms"), "{done:?}");

    let text = workdir.read("grid.csv").replace('"', "");
    let rows = Vec::from_iter(text.lines().map(|line| Vec::from_iter(line.split(','))));
    let column = |name: &str| {
        let place = rows[0].iter().position(|head| *head == name).expect(name);
        let figure =
            |row: &Vec<&str>| row[row.len() - rows[0].len() + place].parse::<f64>().unwrap();
        Vec::from_iter(rows[1..].iter().map(figure))
    };
    assert_eq!(column("heartbeat_interval_us"), [50e3, 150e3, 50e3, 150e3]);
    let messages = column("messages");
    assert!(messages[1] < messages[0] && messages[2] < messages[0], "{text}");
    assert!(column("silent_failover_us_p10")[0] < column("silent_failover_us_p90")[0]);

    let fewer = "compare profiles textbook --scenario short.json --repeat 1 --set members=3,5";
    workdir.run(&format!("{fewer} -o grid.svg"));
    assert!(workdir.read("grid.svg").starts_with("<svg"));
    workdir.run(&format!("{fewer},2")).assert_refused(2, &["from 3 to 21"]);
}

/// A short search.
const SHORT: &str = "tune short.json --runs 170 --validate 4";

fn desk_with_short() -> Workdir {
    let workdir = Workdir::new();
    workdir.write("short.json", include_str!("../../scenarios/short.json"));
    workdir
}

/// A search that does not end during a test.
const ENDLESS: &str = "tune short.json --runs 20000 --out long";

/// The files of a front in a directory, as one text.
fn front_of(workdir: &Workdir, directory: &str) -> String {
    let read = |name: &str| workdir.read(&format!("{directory}/{name}"));
    ["front.csv", "front.json", "front.svg", "front.html"].map(read).concat()
}

fn search(workdir: &Workdir, words: &str) -> Done {
    let done = workdir.run(words);
    assert!([0, 1].contains(&done.status) && done.err.is_empty(), "{words}: {done:?}");
    done
}

#[test]
#[ignore = "slow"]
fn slow_a_search_gives_the_same_whatever_the_threads_and_wherever_it_was_torn() {
    let workdir = desk_with_short();
    let whole = search(&workdir, &format!("{SHORT} --out one --jobs 1"));
    let threads = search(&workdir, &format!("{SHORT} --out three --jobs 3"));
    assert_eq!(whole.out.replace("one/", "three/"), threads.out);
    let wanted = front_of(&workdir, "one");
    assert_eq!(wanted, front_of(&workdir, "three"));
    let journal = workdir.join("one/journal.jsonl");
    let text = fs::read_to_string(&journal).unwrap();
    let lines = text.lines().count();
    for share in [2, 3, 7] {
        // As a process leaves it that is killed while it writes a line.
        let torn = &text[..text.len() / share];
        fs::write(&journal, torn).unwrap();
        search(&workdir, &format!("{SHORT} --out one"));
        assert_eq!(wanted, front_of(&workdir, "one"), "{share}");
        let resumed = fs::read_to_string(&journal).unwrap();
        assert!(resumed.starts_with(&torn[..torn.rfind('\n').unwrap() + 1]));
        assert_eq!(resumed.lines().count(), lines, "no run twice");
    }
    // Nothing is left to do, so nothing is run.
    search(&workdir, &format!("{SHORT} --out one"));
    assert_eq!(fs::read_to_string(&journal).unwrap().lines().count(), lines);
    let other = workdir.run(&format!("{SHORT} --out one --seed 2"));
    other.assert_refused(2, &["one/journal.jsonl", "another search, with another seed", "--force"]);
    search(&workdir, &format!("{SHORT} --out one --seed 2 --force"));
    assert_ne!(wanted, front_of(&workdir, "one"));
}

#[test]
fn a_search_in_a_directory_where_another_one_works_is_refused_at_once() {
    let workdir = desk_with_short();
    let mut child = workdir.spawn(ENDLESS);
    let journal = workdir.join("long/journal.jsonl");
    // A search locks its journal before it writes the first line.
    wait_until("the journal", || fs::metadata(&journal).is_ok_and(|found| found.len() > 0));
    let second = workdir.run(ENDLESS);
    child.kill().unwrap();
    child.wait().unwrap();
    second.assert_refused(4, &["long/journal.jsonl: another process is using this file"]);
}

fn check_interrupts(signals: &[Signal]) {
    let workdir = desk_with_short();
    let journal = workdir.join("long/journal.jsonl");
    let lines = || fs::read_to_string(&journal).unwrap_or_default().lines().count();
    let mut before = 1;
    for &signal in signals {
        let child = workdir.spawn(ENDLESS);
        wait_until("some runs", || lines() > before + 20);
        kill_process(Pid::from_child(&child), signal).unwrap();
        let output = child.wait_with_output().unwrap();
        if signal != Signal::KILL {
            let words = ["interrupted after ", " runs: repeat the command to resume"];
            Done::of(output).assert_refused(130, &words);
        }
        let now = lines();
        assert!(now > before + 20, "{before} and {now} lines");
        before = now;
    }
}

#[test]
fn an_interrupt_ends_a_search() {
    check_interrupts(&[Signal::INT]);
}

#[test]
#[ignore = "slow"]
fn slow_an_interrupt_ends_a_search_and_the_same_command_goes_on() {
    check_interrupts(&[Signal::INT, Signal::TERM, Signal::KILL]);
}

#[test]
#[ignore = "slow"]
fn slow_shards_are_merged_into_one_front_if_all_are_there() {
    let workdir = desk_with_short();
    let words = "tune short.json --runs 340 --out all";
    let first = search(&workdir, &format!("{words} --shard 1/2"));
    let left = "Written: all/shard-1-of-2/finalists.json (when all shards are done: laconic tune \
                merge all/shard-*)\n";
    assert_eq!(first.out, left);
    let merge = "tune merge --validate 3 --out all all/shard-1-of-2";
    workdir.run(merge).assert_refused(2, &["all/shard-1-of-2: shard 2 of 2 is missing"]);
    let words_of_directory = "all: holds no finished shard: there is no finalists.json";
    workdir.run("tune merge all").assert_refused(2, &[words_of_directory]);
    // The environment of a Slurm array job, numbered from 10 in steps of 5.
    let mut command = workdir.command(words);
    for (name, value) in [("ID", "15"), ("MIN", "10"), ("STEP", "5"), ("COUNT", "2")] {
        command.env(format!("SLURM_ARRAY_TASK_{name}"), value);
    }
    let second = Done::of(command.output().unwrap());
    assert!(second.out.starts_with("Written: all/shard-2-of-2/"), "{second:?}");
    search(&workdir, &format!("{merge} all/shard-2-of-2"));
    let merged = front_of(&workdir, "all");
    assert!(merged.contains("\"shards\": 2"), "{merged}");
    search(&workdir, &format!("{merge} all/shard-2-of-2").replace("--out all", "--out again"));
    assert_eq!(merged, front_of(&workdir, "again"));
    let twice = workdir.run(&format!("{merge} all/shard-1-of-2"));
    twice.assert_refused(2, &["shard 1 is there twice"]);
    search(&workdir, "tune short.json --runs 340 --seed 9 --out other --shard 2/2");
    let mixed = workdir.run(&format!("{merge} other/shard-2-of-2"));
    mixed.assert_refused(2, &["other/shard-2-of-2: a shard of another search: another seed"]);
    let path = "all/shard-1-of-2/finalists.json";
    let left = workdir.read(path);
    let spoilt = left.replacen("\"finalists\":[", "\"finalists\":[],\"rest\":[", 1);
    assert_ne!(left, spoilt);
    workdir.write(path, spoilt);
    let spoilt = workdir.run(&format!("{merge} all/shard-2-of-2"));
    spoilt.assert_refused(2, &[path, "the first finalist is not the base profile"]);
    workdir.run("tune merge nowhere").assert_refused(2, &["nowhere/finalists.json: No such file"]);
}

/// From the paper's Raft there is a long way to go, so a small search must find some of it. What it
/// writes is a profile that does what the search says of it.
#[test]
#[ignore = "slow"]
fn slow_a_search_from_the_papers_raft_finds_a_profile_that_keeps_its_word() {
    let workdir = Workdir::new();
    let words = "tune simple-1 --profile textbook --runs 500 --validate 5 -o mine.toml --objective \
                 messages_per_commit=1,p50_latency_us=0.2";
    let done = workdir.run_cleanly(words);
    assert!(done.out.lines().last().unwrap().ends_with("tuned/front.html, mine.toml"));
    let long = done.out.lines().find(|line| line.chars().count() > 80 && !line.contains("Written"));
    assert_eq!(long, None);
    let front = workdir.read_json("tuned/front.json");
    let per_commit =
        |mark: &str| front["frontier"][mark]["figures"]["messages_per_commit"].as_f64();
    let [picked, base] = ["recommended", "present"].map(|mark| per_commit(mark).unwrap());
    assert!(picked < 0.6 * base, "{picked} of {base}");
    assert!(front["validated_saving"].as_f64().unwrap() > 0.4);
    let profile = workdir.read("mine.toml");
    assert!(profile.starts_with("# Tuned for simple-1: "), "{profile}");
    assert!(profile.contains("# Command: laconic tune simple-1 --profile textbook --runs 500"));
    for line in profile.lines() {
        assert!(line.chars().count() <= 100, "{line}");
        let is_value = line.contains('=') && !line.starts_with('#');
        assert!(!is_value || line.contains("# "), "no reason beside {line}");
    }
    let compared = "compare profiles textbook mine.toml --scenario simple-1 --repeat 16 --json";
    let compared = workdir.run(compared).json();
    let row = row(&compared, "messages_per_commit", "mine.toml");
    let median = row["median"].as_f64().unwrap();
    assert!((median / picked - 1.0).abs() < 0.1, "{median}, {picked}");
    assert_eq!(row["less_on"], 16);
}

#[test]
#[ignore = "slow"]
fn slow_a_search_from_a_saved_run_saves_at_least_what_its_report_advises() {
    let workdir = desk_with_short();
    keep(&workdir, "short.json --seed 1 --profile textbook --set clients=4");
    let report = json_of(&workdir.run("budget run --format json"));
    assert_eq!(workdir.run("tune run --runs 50").status, 0);

    let front = workdir.read("tuned/front.json");
    let saving = |of: &Value| of["advice"]["recommended"]["saving"].as_f64().unwrap();
    assert!(saving(&serde_json::from_str(&front).unwrap()) >= saving(&report[0]), "{front}");
}

#[test]
fn an_impossible_search_is_refused_in_one_line() {
    let workdir = desk_with_short();
    for (words, status, named) in [
        ("tune short.json --set linger=1", 2, "did you mean linger_us?"),
        ("tune short.json --objective p50=1", 2, "did you mean p50_latency_us?"),
        ("tune short.json --objective p50_latency_us=x", 2, "must be a number from 0"),
        ("tune short.json --shard 3/2", 2, "must be I/N with I from 1 to N"),
        ("tune short.json --shard /2", 2, "neither JOB_COMPLETION_INDEX nor"),
        ("tune short.json --profile none", 2, "\"none\""),
        ("tune none", 2, "\"none\""),
        ("tune short.json --out short.json", 4, "short.json: Not a directory"),
        ("tune short.json -o none/mine.toml", 4, "none/mine.toml: No such file"),
    ] {
        workdir.run(words).assert_refused(status, &[named]);
        assert!(!Path::new(&workdir.join("tuned")).exists(), "{words}");
    }
}

/// Keeps a run in `run`.
fn keep(workdir: &Workdir, words: &str) {
    let done = workdir.run(&format!("sim {words} --out run"));
    assert!(done.status < 2, "{done:?}");
}

fn json_of(done: &Done) -> Value {
    assert_eq!(done.err, "");
    serde_json::from_str(&done.out).unwrap()
}

/// The messages of a difference, before and after.
fn messages(difference: &Value) -> (f64, f64) {
    let all = difference["causes"].as_array().unwrap().last().unwrap();
    (all["before"].as_f64().unwrap(), all["after"].as_f64().unwrap())
}

#[test]
#[ignore = "slow"]
fn slow_a_longer_linger_from_a_moment_on_saves_messages_from_there() {
    let workdir = Workdir::new();
    keep(&workdir, "simple-2 --seed 1 --profile fast");
    let what_if = |at: &str| {
        let words = format!("whatif run --at {at} --set linger_us=4_000 --format json");
        json_of(&workdir.run(&words))
    };
    let difference = what_if("12.5s");
    assert_eq!(difference["forked_at_us"], 12_500_000);
    let (before, after) = messages(&difference);
    let run = workdir.run("sim simple-2 --seed 1 --profile fast --json");
    assert_eq!(before, json_of(&run)["messages"]["total"].as_f64().unwrap());
    let later = messages(&what_if("30"));
    assert!(after < later.1 && later.1 < before, "{before}, {after} and {later:?}");
    // Unchanged settings give the same run.
    let same = workdir.run("whatif run --at 12.5 --set linger_us=0 --format json");
    let (before, same) = messages(&json_of(&same));
    assert!((before - same).abs() <= 0.02 * before, "{before} and {same}");
    let text =
        workdir.run_cleanly("whatif run --at 12.5s --set linger_us=4000 --set fan_out=chain");
    assert!(text.out.lines().all(|line| line.chars().count() <= 80), "{}", text.out);
    let head = "run, and from 12.5 s on linger_us = 4000, fan_out = chain";
    assert!(text.out.contains(head), "{}", text.out);
    assert!(text.out.contains("What changed"), "{}", text.out);
}

fn check_run_is_repeated(words: &str) {
    let workdir = Workdir::new();
    keep(&workdir, words);
    let done = workdir.run("whatif run --at 10 --set pipeline_window=8 --format json");
    assert!(messages(&json_of(&done)).0 > 400.0, "{words}: {done:?}");
}

#[test]
fn a_precise_run_with_faults_is_repeated() {
    check_run_is_repeated("advanced-3 --seed 2 --precise");
}

#[test]
#[ignore = "slow"]
fn slow_runs_of_other_profiles_are_repeated() {
    check_run_is_repeated("crash-4 --seed 7 --profile quiet");
    check_run_is_repeated("partition-4 --seed 3 --profile textbook");
}

#[test]
fn a_page_has_both_runs_and_the_moment() {
    let workdir = Workdir::new();
    keep(&workdir, "crash-4 --seed 1 --set requests=100");
    let words = "whatif run --at 12 --set heartbeat_interval_us=200000 --format html -o w.html";
    let done = workdir.run(words);
    assert_eq!((done.status, done.out.as_str()), (0, "Written: w.html\n"));
    let page = workdir.read("w.html");
    for part in ["\"forked_at_us\":12000000", "from 12 s on heartbeat_interval_us = 200000"] {
        assert!(page.contains(part), "{part}");
    }
    assert_eq!(page.matches("\"kind\":\"retuned\"").count(), 1, "told once, of one run");
}

/// If the new settings make the run fail, both the output and the exit status show it.
#[test]
fn a_check_that_fails_only_with_the_settings_has_status_1() {
    let workdir = Workdir::new();
    keep(&workdir, "simple-2 --seed 1");
    let words = "whatif run --at 2 --set linger_us=200000 --set fan_out=chain";
    let done = workdir.run(words);
    assert_eq!((done.status, done.err.as_str()), (1, ""), "{done:?}");
    let told = "  Failed only after: too few messages for a replicated store.\n";
    assert!(done.out.contains(told), "{}", done.out);
}

#[test]
fn an_impossible_fork_is_refused_in_one_line() {
    let workdir = Workdir::new();
    keep(&workdir, "simple-1 --seed 1");
    for (words, named) in [
        ("--at 12 --set linger=2000", "no setting is called linger, did you mean linger_us?"),
        ("--at 12 --set linger_us=x", "linger_us: invalid type: string"),
        ("--at 12 --set pre_vote=7", "pre_vote: invalid type: integer"),
        (
            "--at 12 --set promise_us=9s --set election_timeout_min_us=1.3s",
            "promise_us: must be at most",
        ),
        ("--at 12 --set linger_us", "must be KEY=VALUE"),
        ("--at 99 --set linger_us=0", "--at 99.000: run ended at "),
        ("--at x --set linger_us=0", "must be seconds from 0"),
    ] {
        workdir.run(&format!("whatif run {words}")).assert_refused(2, &[named]);
    }
    let missing = workdir.run("whatif none --at 12 --set linger_us=0");
    missing.assert_refused(2, &["none/run.json: No such file"]);
    let unwritable = workdir.run("whatif run --at 12 --set linger_us=0 -o none/x.html");
    unwritable.assert_refused(4, &["none/x.html: No such file"]);
    let path = workdir.join("run/run.json");
    let kept = fs::read_to_string(&path).unwrap();
    workdir.write("run/run.json", kept.replace("\"engine\": \"virtual\"", "\"engine\": \"real\""));
    let real = workdir.run("whatif run --at 12 --set linger_us=0");
    real.assert_refused(2, &["run: a real run, which cannot be repeated"]);
    // Another seed is another run.
    workdir.write("run/run.json", kept.replace("\"seed\": 1", "\"seed\": 2"));
    let other = workdir.run("whatif run --at 12 --set linger_us=0");
    other.assert_refused(2, &["run: this version of the program does not repeat the run: at "]);
}

#[test]
fn profiles_are_explained_and_one_is_shown_in_full() {
    let workdir = Workdir::new();
    let all = workdir.run_cleanly("profiles");
    assert!(all.out.lines().all(|line| line.chars().count() <= 80), "{}", all.out);
    for part in
        ["course\n", "\nquiet\n", "  Differences from course:\n", "  - fan_out = \"thrifty\": one"]
    {
        assert!(all.out.contains(part), "{part}: {}", all.out);
    }
    let listed = workdir.run("profiles --json").json();
    assert_eq!(listed.as_array().unwrap().len(), 9);
    let shown = workdir.run("profiles show quiet");
    assert!(shown.out.starts_with("# The fewest messages: "), "{}", shown.out);
    let line =
        "pre_vote = true                        # course: a replica back from a partition must";
    assert!(shown.out.contains(line), "{}", shown.out);
    workdir.write("mine.toml", &shown.out);
    let run =
        |profile: &str| workdir.run(&format!("sim simple-1 --seed 3 --json --profile {profile}"));
    let messages = |done: Done| json_of(&done)["messages"].clone();
    assert_eq!(messages(run("quiet")), messages(run("mine.toml")));
    let one: Value = workdir.run("profiles show mine.toml --json").json();
    assert_eq!((&one["base"], &one["name"]), (&Value::Null, &"mine.toml".into()));
}

#[test]
fn a_bad_profile_is_not_shown_but_refused_with_line_key_and_rule() {
    let workdir = Workdir::new();
    workdir.write("mine.toml", "base = \"course\"\n\npipeline_window = 0\n");
    let refused = workdir.run("profiles show mine.toml");
    refused.assert_refused(2, &["mine.toml:3: pipeline_window must be 1 to 256, is 0"]);
    workdir.run("profiles show corse").assert_refused(2, &["did you mean course?"]);
    let done = workdir.run("profiles show");
    assert_eq!((done.status, done.out.as_str()), (2, ""));
}
