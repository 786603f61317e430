//! Small programs, each with its own message format and flaw (`replicas/`), analysed from their
//! datagrams alone. `kept/` has the datagrams of one run of each, and its correct lexicon.

use std::process::Command;

use laconic::foreign::datagram::{self, Datagram};
use laconic::foreign::import::Learnt;
use laconic::foreign::lexicon::{Lexicon, suggest};
use laconic::foreign::symptoms::Disease;
use serde_json::{Value, json};

use super::learn::{REPLICAS, datagrams_in, explained, keep_run, laconic, place, unpacked};

/// Each program and what is wrong with it.
const PROGRAMS: [(&str, Option<Disease>); 12] = [
    ("beside", Some(Disease::BesideAppends)),
    ("broadcast", Some(Disease::AnswersToAll)),
    ("circle", Some(Disease::RedirectCircle)),
    ("early", Some(Disease::EarlyOk)),
    ("hasty", Some(Disease::HastyResends)),
    ("healthy", None),
    ("mapped", Some(Disease::CommitAlone)),
    ("refusals", Some(Disease::RefusalsFirst)),
    ("single", Some(Disease::OneByOne)),
    ("storm", Some(Disease::ElectionStorm)),
    ("typed", Some(Disease::FrequentHeartbeats)),
    ("whole", Some(Disease::WholeLog)),
];

fn datagrams_of(program: &str) -> Vec<Datagram> {
    datagrams_in(&format!("kept/{program}.jsonl.gz"))
}

fn learn(datagrams: &[Datagram], lexicon: &Lexicon) -> Learnt {
    explained(datagrams, lexicon, &[]).1
}

#[test]
fn the_proposed_lexicon_is_right() {
    for (program, _) in PROGRAMS {
        let found = suggest(&datagrams_of(program), REPLICAS);
        let kept = place(&format!("kept/{program}.toml"));
        if std::env::var_os("UPDATE").is_some() {
            std::fs::write(&kept, found.toml()).unwrap();
        }
        let right = Lexicon::parse(&std::fs::read_to_string(&kept).unwrap()).unwrap();
        assert_eq!(found.lexicon, right, "{program}");
        assert_eq!(Lexicon::parse(&found.toml()).as_ref(), Ok(&right), "{program}");
        assert_eq!((found.share_read, &found.doubts[..]), (1.0, &[][..]), "{program}");
    }
}

#[test]
fn the_first_finding_names_the_disease() {
    for (program, disease) in PROGRAMS {
        let datagrams = datagrams_of(program);
        let learnt = learn(&datagrams, &suggest(&datagrams, REPLICAS).lexicon);
        let found: Vec<Disease> = learnt.symptoms.iter().map(|found| found.disease).collect();
        assert_eq!(found.first().copied(), disease, "{program}: {found:?}");
        assert_eq!(learnt.tally.others, Default::default(), "{program}");
        for symptom in &learnt.symptoms {
            assert!(!symptom.what.is_empty() && !symptom.change.is_empty(), "{symptom:?}");
        }
    }
}

fn first_finding(datagrams: &[Datagram]) -> Disease {
    learn(datagrams, &suggest(datagrams, REPLICAS).lexicon).symptoms[0].disease
}

#[test]
fn two_candidates_whose_requests_alternate_are_no_storm() {
    assert_eq!(first_finding(&datagrams_of("mapped-two-candidates")), Disease::CommitAlone);
}

#[test]
fn resends_to_a_dead_follower_are_not_the_whole_log() {
    let mut datagrams = datagrams_of("hasty");
    let is_long = |sent: &&Datagram| sent.body["es"].as_array().is_some_and(|it| it.len() == 5);
    let mut resend = datagrams.iter().find(is_long).unwrap().clone();
    datagrams.truncate(300);
    resend.at = datagrams[299].at;
    datagrams.extend(vec![resend; 3_000]);
    let forms = suggest(&datagrams, REPLICAS).lexicon.message;
    let append = forms.iter().find(|form| form.entries.is_some()).unwrap();
    assert!(!append.whole_log && append.index.is_some(), "{append:?}");
}

/// A saving counts only messages that were sent and would disappear: no replies that were never
/// sent, and no appends that only get shorter.
#[test]
fn savings_are_messages_that_were_sent() {
    let found = |program: &str, disease: Disease| {
        let datagrams = datagrams_of(program);
        let learnt = learn(&datagrams, &suggest(&datagrams, REPLICAS).lexicon);
        let of_type = |kind: &str| {
            let same = datagrams.iter().filter(|datagram| datagram.body["type"] == kind);
            same.map(|datagram| datagram.to.len() as u64).sum::<u64>()
        };
        let symptom = learnt.symptoms.iter().find(|symptom| symptom.disease == disease).unwrap();
        for symptom in &learnt.symptoms {
            assert!(symptom.saving <= learnt.tally.counted, "{program}: {symptom:?}");
        }
        (symptom.saving, of_type("committed"))
    };
    assert_eq!(found("whole", Disease::WholeLog).0, 0);
    let (saving, committed) = found("mapped", Disease::CommitAlone);
    assert!(saving > 0 && saving <= committed, "{saving} of {committed}");
}

/// Of a program that floods the network only the beginning is kept.
#[test]
fn datagrams_that_were_cut_are_told_and_the_history_stays() {
    let folder = tempfile::tempdir().unwrap();
    let (run, out) = (folder.path().join("run"), folder.path().join("out"));
    let datagrams = datagrams_of("healthy");
    let between =
        datagrams.iter().filter(|sent| sent.from.is_some() && sent.body["type"] != "hello");
    let counted: usize = between.map(|sent| sent.to.len()).sum();
    let text = unpacked("kept/healthy.jsonl.gz");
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

#[test]
fn verify_refuses_the_run_of_another_program() {
    let folder = tempfile::tempdir().unwrap();
    let (run, out) = (folder.path().join("run"), folder.path().join("out"));
    keep_run(&run, &unpacked("kept/healthy.jsonl.gz"), json!({}));
    assert_eq!(laconic(&[&"import", &run, &"-o", &out]).2, Some(0));
    let (said, told, status) = laconic(&[&"budget", &out, &"--verify"]);
    assert_eq!((said.as_str(), status), ("", Some(2)));
    assert!(told.contains("a run of another program") && told.lines().count() == 1, "{told}");
}

#[test]
fn a_lexicon_path_that_matches_nothing_is_refused_with_its_line() {
    let folder = tempfile::tempdir().unwrap();
    let (run, out) = (folder.path().join("run"), folder.path().join("out"));
    keep_run(&run, &unpacked("kept/beside.jsonl.gz"), json!({}));
    let mine = folder.path().join("mine.toml");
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

#[test]
fn no_floor_exceeds_what_was_spent() {
    let folder = tempfile::tempdir().unwrap();
    for program in ["p01-run", "p07-run", "p07-crash", "p12-run", "p16-crash"] {
        let (run, out) = (folder.path().join(program), folder.path().join("out"));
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

/// The same with the programs themselves, as a teacher runs them.
#[test]
#[ignore = "needs Python 3 and two minutes; run by .ci/run"]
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
        let title = disease.map_or("nothing", Disease::title);
        named += usize::from(row.contains(title));
        assert!(index.contains(&format!("\">{program}</a>")), "{program}");
    }
    print!("{table}");
    // A busy machine can cause additional findings.
    assert!(named >= PROGRAMS.len() - 2, "{named} named");
}
