//! Imports the runs of the small programs in `tests/foreign`.

use std::collections::BTreeMap;
use std::ffi::OsStr;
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
use crate::workdir::program;

const REPLICAS: usize = 5;

fn place(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/foreign").join(name)
}

fn unpacked(name: &str) -> String {
    std::io::read_to_string(GzDecoder::new(File::open(place(name)).unwrap())).unwrap()
}

/// Writes the run of a program, as `sim --real --replica` keeps it, into the new directory `run`.
fn keep_run(run: &Path, datagrams: &str, outcome: Value) {
    std::fs::create_dir(run).unwrap();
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
    std::fs::write(run.join("run.json"), described.to_string()).unwrap();
    std::fs::write(run.join("history.jsonl"), "").unwrap();
    std::fs::write(run.join(datagram::FILE), datagrams).unwrap();
    let header = FileHeader { source: SIMULATOR, clock_start_us: 0 };
    RecordFile::create(&run.join("simulator.bin"), header).unwrap();
}

/// What the program says and prints on stderr, and its exit status.
fn laconic(arguments: &[&dyn AsRef<OsStr>]) -> (String, String, Option<i32>) {
    let output = program(&[]).args(arguments).output().unwrap();
    let text = |bytes: Vec<u8>| String::from_utf8(bytes).unwrap();
    (text(output.stdout), text(output.stderr), output.status.code())
}

/// Of a program that floods the network only the beginning is kept.
#[test]
fn datagrams_that_were_cut_are_told_and_the_history_stays() {
    let directory = tempfile::tempdir().unwrap();
    let (run, out) = (directory.path().join("run"), directory.path().join("out"));
    let text = unpacked("kept/healthy.jsonl.gz");
    std::fs::write(directory.path().join(datagram::FILE), &text).unwrap();
    let datagrams = datagram::read(directory.path()).unwrap();
    let between =
        datagrams.iter().filter(|sent| sent.from.is_some() && sent.body["type"] != "hello");
    let counted: usize = between.map(|sent| sent.to.len()).sum();
    keep_run(&run, &text, json!({ "messages": { "counted": counted } }));
    let import = |text: &str| {
        std::fs::write(run.join(datagram::FILE), text).unwrap();
        let (_, told, status) = laconic(&[&"import", &run, &"--force", &"-o", &out]);
        assert_eq!(status, Some(0), "{told}");
        assert_eq!(std::fs::read(out.join("history.jsonl")).unwrap(), b"");
        told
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
    let directory = tempfile::tempdir().unwrap();
    let (run, out) = (directory.path().join("run"), directory.path().join("out"));
    let datagrams = unpacked("kept/early-partition-4.jsonl.gz");
    keep_run(&run, &datagrams, json!({ "ends": [] }));
    assert_eq!(laconic(&[&"import", &run, &"-o", &out]).2, Some(0));

    let (said, _, _) = laconic(&[&"budget", &out, &"--format", &"json"]);
    let report = &serde_json::from_str::<Value>(&said).unwrap()[0];
    let counts = ["puts", "reads", "elections"].map(|key| &report["run"][key]);
    assert_eq!(counts, [251, 49, 4]);
    // The program's shortest election timeout is half a second.
    let means = report["figures"][0]["floor_means"].as_str().unwrap();
    assert!(means.contains("noticed within 5"), "{means}");

    // So many MIDs are missing from the log that a follower builds from these appends.
    let lost = "66 acknowledged puts are missing";
    assert!(report["findings"][0]["summary"].as_str().unwrap().starts_with(lost), "{said}");
    let (said, _, status) = laconic(&[&"postmortem", &out]);
    assert!(status == Some(0) && said.contains(lost), "{said}");
}

#[test]
fn without_a_timeout_in_the_run_the_idle_minimum_is_unknown() {
    let directory = tempfile::tempdir().unwrap();
    let (run, out) = (directory.path().join("run"), directory.path().join("out"));
    keep_run(&run, &unpacked("kept/healthy-simple-2.jsonl.gz"), json!({}));
    assert_eq!(laconic(&[&"import", &run, &"-o", &out]).2, Some(0));

    let (said, _, _) = laconic(&[&"budget", &out, &"--format", &"json"]);
    let idle = &serde_json::from_str::<Value>(&said).unwrap()[0]["figures"][2];
    assert!(idle["value"].is_f64() && idle["floor"].is_null(), "{idle}");
}

#[test]
fn verify_refuses_the_run_of_another_program() {
    let directory = tempfile::tempdir().unwrap();
    let (run, out) = (directory.path().join("run"), directory.path().join("out"));
    keep_run(&run, &unpacked("kept/healthy.jsonl.gz"), json!({}));
    assert_eq!(laconic(&[&"import", &run, &"-o", &out]).2, Some(0));
    let (said, told, status) = laconic(&[&"budget", &out, &"--verify"]);
    assert_eq!((said.as_str(), status), ("", Some(2)));
    assert!(told.contains("a run of another program") && told.lines().count() == 1, "{told}");
}

#[test]
fn a_lexicon_path_that_matches_nothing_is_refused_with_its_line() {
    let directory = tempfile::tempdir().unwrap();
    let (run, out) = (directory.path().join("run"), directory.path().join("out"));
    keep_run(&run, &unpacked("kept/beside.jsonl.gz"), json!({}));
    let mine = directory.path().join("mine.toml");
    let right = std::fs::read_to_string(place("kept/beside.toml")).unwrap();
    let import = |text: &str| {
        std::fs::write(&mine, text).unwrap();
        laconic(&[&"import", &run, &"--lexicon", &mine, &"--force", &"-o", &out])
    };
    assert_eq!(import(&right).2, Some(0));
    let wrong = right.replacen("\"prevLogIndex\"", "\"prevLogIdx\"", 1);
    let line = wrong.lines().position(|line| line.contains("prevLogIdx")).unwrap() + 1;
    let (_, told, status) = import(&wrong);
    assert_eq!((told.lines().count(), status), (1, Some(2)), "{told}");
    assert!(told.contains(&format!("line {line}: no message of this run has \"prevLogIdx\"")));
}

fn check_floors(programs: &[&str]) {
    let directory = tempfile::tempdir().unwrap();
    for program in programs {
        let (run, out) = (directory.path().join(program), directory.path().join("out"));
        keep_run(&run, &unpacked(&format!("labelled/{program}.jsonl.gz")), json!({}));
        assert_eq!(laconic(&[&"import", &run, &"--force", &"-o", &out]).2, Some(0));
        let (said, _, _) = laconic(&[&"budget", &out, &"--format", &"json"]);
        let report: Value = serde_json::from_str(&said).unwrap();
        for figure in report[0]["figures"].as_array().unwrap() {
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
    std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_laconic"), &program).unwrap();
    let compare = |profile: &str| {
        let own = tempfile::tempdir().unwrap();
        let run = directory.path().join(profile);
        let output = Command::new(env!("CARGO_BIN_EXE_laconic"))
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
    let status = Command::new(env!("CARGO_BIN_EXE_laconic"))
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
