//! Imports the runs of the small programs in `tests/foreign`.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Command;

use flate2::read::GzDecoder;
use laconic_import::symptoms::SymptomKind;
use laconic_raft::{Cause, To, Why};
use laconic_records::archive::{FileHeader, RecordFile, RecordReader, datagram};
use laconic_records::{Fact, SIMULATOR};
use serde_json::{Value, json};

use super::flaws::PROGRAMS;
use super::{budget, good};
use crate::workdir::{PROGRAM, Workdir, project};

const REPLICAS: usize = 5;

fn place(name: &str) -> PathBuf {
    project("tests/foreign").join(name)
}

fn unpacked(name: &str) -> String {
    std::io::read_to_string(GzDecoder::new(File::open(place(name)).unwrap())).unwrap()
}

/// Writes the run of a program, as `sim --real --replica` keeps it, into the new directory `run`.
fn keep_run(datagrams: &str, outcome: Value) -> Workdir {
    let workdir = Workdir::new();
    let mut described = json!({
        "scenario": {
            "replicas": REPLICAS, "requests": 200, "mix": 0.2, "drops": 0.0,
            "tests": { "maximum_appends_batched_fraction": 0.0 },
        },
        "outcome": {
            "engine": "real", "timing": "", "profile": "", "foreign": true, "scenario": "x",
            "seed": 1, "ended_at_us": 16_000_000, "messages": { "counted": 0 },
        },
    });
    let known = described["outcome"].as_object_mut().unwrap();
    known.extend(outcome.as_object().unwrap().clone());
    workdir.write("kept/run.json", described.to_string());
    workdir.write("kept/history.jsonl", "");
    workdir.write(&format!("kept/{}", datagram::FILE), datagrams);
    let header = FileHeader { source: SIMULATOR, clock_start_us: 0 };
    RecordFile::create(&workdir.join("kept/simulator.bin"), header).unwrap();
    workdir
}

/// Keeps the datagrams of the file `name` as a run, and imports that as `run`.
fn imported(name: &str, outcome: Value) -> Workdir {
    let workdir = keep_run(&unpacked(name), outcome);
    good(workdir.run("import kept -o run"));
    workdir
}

/// Of a program that floods the network only the beginning is kept.
#[test]
fn datagrams_that_were_cut_are_told_and_the_history_stays() {
    let text = unpacked("kept/healthy.jsonl.gz");
    let datagrams = datagram::read(&keep_run(&text, json!({})).join("kept")).unwrap();
    let between =
        datagrams.iter().filter(|sent| sent.from.is_some() && sent.body["type"] != "hello");
    let counted: usize = between.map(|sent| sent.to.len()).sum();
    let import = |text: &str| {
        let workdir = keep_run(text, json!({ "messages": { "counted": counted } }));
        let done = good(workdir.run("import kept -o run"));
        assert_eq!(workdir.read("run/history.jsonl"), "");
        done.err
    };
    assert_eq!(import(&text), "");
    let half: String = text.split_inclusive('\n').take(datagrams.len() / 2).collect();
    let told = import(&half);
    assert!(told.contains(&format!("of {counted} messages were kept")), "{told}");
}

/// `early` in partition-4: each of the two partitions cuts the leader off, which goes on
/// acknowledging puts.
#[test]
fn lost_puts_are_counted_as_answered_and_named_as_lost() {
    let workdir = imported("kept/early-partition-4.jsonl.gz", json!({ "ends": [] }));

    let report = budget(&workdir);
    let counts = ["puts", "reads", "elections"].map(|key| &report["run"][key]);
    assert_eq!(counts, [251, 49, 4]);
    // The program's shortest election timeout is half a second.
    let means = report["figures"][0]["floor_means"].as_str().unwrap();
    assert!(means.contains("noticed within 5"), "{means}");

    // So many MIDs are missing from the log that a follower builds from these appends.
    let lost = "66 acknowledged puts are missing";
    assert!(report["findings"][0]["summary"].as_str().unwrap().starts_with(lost), "{report}");
    let said = good(workdir.run("postmortem run")).out;
    assert!(said.contains(lost), "{said}");
}

#[test]
fn without_a_timeout_in_the_run_the_idle_minimum_is_unknown() {
    let workdir = imported("kept/healthy-simple-2.jsonl.gz", json!({}));

    let idle = &budget(&workdir)["figures"][2];
    assert!(idle["value"].is_f64() && idle["floor"].is_null(), "{idle}");
}

#[test]
fn verify_refuses_the_run_of_another_program() {
    let workdir = imported("kept/healthy.jsonl.gz", json!({}));
    workdir.run("budget run --verify").assert_refused(2, &["a run of another program"]);
}

#[test]
fn a_lexicon_path_that_matches_nothing_is_refused_with_its_line() {
    let workdir = keep_run(&unpacked("kept/beside.jsonl.gz"), json!({}));
    let right = std::fs::read_to_string(place("kept/beside.toml")).unwrap();
    let import = |text: &str| {
        workdir.write("mine.toml", text);
        workdir.run("import kept --lexicon mine.toml --force -o run")
    };
    good(import(&right));
    let wrong = right.replacen("\"prevLogIndex\"", "\"prevLogIdx\"", 1);
    let line = wrong.lines().position(|line| line.contains("prevLogIdx")).unwrap() + 1;
    let words = format!("line {line}: no message of this run has \"prevLogIdx\"");
    import(&wrong).assert_refused(2, &[&words]);
}

fn check_floors(programs: &[&str]) {
    for program in programs {
        let workdir = imported(&format!("labelled/{program}.jsonl.gz"), json!({}));
        for figure in budget(&workdir)["figures"].as_array().unwrap() {
            let (floor, value) = (figure["floor"].as_f64(), figure["value"].as_f64());
            assert!(floor.is_none() || floor <= value, "{program}: {figure}");
        }
    }
}

#[test]
fn no_floor_exceeds_what_was_spent() {
    check_floors(&["p07-crash"]);
}

#[test]
#[ignore = "slow"]
fn slow_no_floor_exceeds_what_four_more_runs_spent() {
    check_floors(&["p01-run", "p07-run", "p12-run", "p16-crash"]);
}

/// The cause of each message that the replicas sent, by sender and receiver, in order.
fn causes_in(run: &Path) -> BTreeMap<(u8, u8), Vec<Why>> {
    let mut causes: BTreeMap<_, Vec<Why>> = BTreeMap::new();
    for from in 0..REPLICAS as u8 {
        for record in RecordReader::open(&run.join(format!("records/{from:04X}.bin"))).unwrap() {
            let Fact::Sent { to, why, .. } = record.fact else {
                continue;
            };
            let receivers = match to {
                To::Member(member) => vec![member.0],
                To::Everyone => (0..REPLICAS as u8).filter(|rank| *rank != from).collect(),
            };
            for to in receivers {
                causes.entry((from, to)).or_default().push(why);
            }
        }
    }
    causes
}

/// Runs with chains and runs without them are explained by different code.
#[test]
#[ignore = "slow"]
fn slow_our_own_replica_gets_the_causes_that_it_records() {
    let directory = tempfile::tempdir().unwrap();
    let program = directory.path().join("4730kvstore");
    std::os::unix::fs::symlink(PROGRAM, &program).unwrap();
    let compare = |profile: &str| {
        let own = tempfile::tempdir().unwrap();
        let run = directory.path().join(profile);
        let output = Command::new(PROGRAM)
            .args(["sim", "scenarios/short.json", "--real", "--seed", "1", "--replica"])
            .args([program.as_os_str(), "--out".as_ref(), run.as_os_str()])
            .env("LACONIC_PROFILE", profile)
            .env("LACONIC_OUT", own.path())
            .current_dir(env!("CARGO_MANIFEST_DIR"))
            .output()
            .unwrap();
        assert!(matches!(output.status.code(), Some(0 | 1)), "{output:?}");

        let (recorded, imported) = (causes_in(own.path()), causes_in(&run));
        assert!(imported.values().flatten().any(|why| *why == Why::Own(Cause::Resend)));
        for (link, causes) in imported {
            // The simulator does not read what a replica sends after the end.
            assert_eq!(causes, recorded[&link][..causes.len()], "{profile}: {link:?}");
        }
    };
    std::thread::scope(|scope| {
        scope.spawn(|| compare("quiet"));
        compare("fast");
    });
}

/// The same with the programs themselves, as a teacher runs them.
#[test]
#[ignore = "needs Python 3 and two minutes"]
fn many_programs_make_one_table() {
    let out = tempfile::tempdir().unwrap();
    let out = out.path().join("class");
    let status = Command::new(PROGRAM)
        .args(["sim", "scenarios/short.json", "--real", "--seed", "1", "--replicas"])
        .arg(place("replicas"))
        .arg("--out")
        .arg(&out)
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .status()
        .unwrap();
    assert!(matches!(status.code(), Some(0 | 1)), "{status}");
    let table = std::fs::read_to_string(out.join("table.csv")).unwrap();
    let index = std::fs::read_to_string(out.join("index.html")).unwrap();
    let mut named = 0;
    for (program, disease) in PROGRAMS {
        let row = table.lines().find(|line| line.contains(&format!("\"{program}\""))).unwrap();
        let title = disease.map_or("nothing", SymptomKind::title);
        named += usize::from(row.contains(title));
        assert!(index.contains(&format!("\">{program}</a>")), "{program}");
    }
    print!("{table}");
    // A busy machine can cause additional findings.
    assert!(named >= PROGRAMS.len() - 2, "{named} named");
}
