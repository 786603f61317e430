//! Cuts the logs of healthy clusters as people and pagers do. `tests/serve/keep_etcd_logs.py` has
//! taken them from a real etcd, with starts, restarts and replaced members.

use std::fs::File;
use std::io::{Cursor, Read};

use flate2::read::GzDecoder;
use laconic_campaign::test_seeds;
use laconic_doctor::{Diagnosis, Kind, Status};
use laconic_history::{Evidence, Period};
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64;

use super::logs::accused;
use crate::{LogSource, add_logs};

const DIR: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/incidents/etcd-logs");
const RUNS: [&str; 6] = [
    "etcd-3.4-grown",
    "etcd-3.4-replaced",
    "etcd-3.5-grown",
    "etcd-3.5-replaced",
    "etcd-grown",
    "etcd-replaced",
];
/// Each step that can lose data has one of these.
const RISKY_WORDS: [&str; 4] =
    ["--force-new-cluster", "snapshot restore", "member remove", "empty data directory"];

/// The name of a file, and its text.
type Log = (String, String);

fn logs_of(run: &str) -> Vec<Log> {
    let file = File::open(format!("{DIR}/{run}.tar.gz")).unwrap();
    let mut logs = Vec::new();
    for entry in tar::Archive::new(GzDecoder::new(file)).entries().unwrap() {
        let (mut entry, mut text) = (entry.unwrap(), String::new());
        entry.read_to_string(&mut text).unwrap();
        logs.push((entry.path().unwrap().display().to_string(), text));
    }
    logs
}

fn diagnose(logs: Vec<Log>) -> Option<Diagnosis> {
    let source = |(name, text): Log| LogSource::File(name.into(), Box::new(Cursor::new(text)));
    let mut evidence = Evidence::default();
    add_logs(&mut evidence, logs.into_iter().map(source).collect()).ok()?;
    Some(Diagnosis::of(&evidence, Period::ALWAYS))
}

/// Some of the `logs`, each from one drawn line to another, and all at a drawn width.
fn cut(logs: &[Log], seed: u64) -> Vec<Log> {
    let mut random = Pcg64::seed_from_u64(seed);
    let mut below = |end: usize| random.random_range(0..end);
    let width = [usize::MAX, 80 + below(100), 80 + below(400)][below(3)];
    let mark = ["", ">", "…"][below(3)];
    let narrowed = |line: &str| match line.char_indices().nth(width) {
        Some((end, _)) => format!("{}{mark}\n", &line[..end]),
        None => format!("{line}\n"),
    };

    let members = 1 + below((1 << logs.len()) - 1);
    let mut parts = Vec::new();
    for (_, (name, text)) in logs.iter().enumerate().filter(|(place, _)| members >> place & 1 == 1)
    {
        let lines = Vec::from_iter(text.lines());
        let first = [0, below(lines.len()), below(lines.len())][below(3)];
        let count = [usize::MAX, 1 + below(20), 1 + below(lines.len())][below(3)];
        let kept = lines[first..].iter().take(count);
        parts.push((name.clone(), kept.map(|line| narrowed(line)).collect()));
    }
    parts
}

#[test]
fn whole_logs_are_healthy_together_and_alone() {
    for run in RUNS {
        let logs = logs_of(run);
        for part in logs.chunks(1).chain([&logs[..]]) {
            let diagnosis = diagnose(part.to_vec()).unwrap();
            let place = format!("{run}, {} from {}", part.len(), part[0].0);
            let accused = accused(&diagnosis);
            assert_eq!(diagnosis.verdict.status, Status::Healthy, "{place}: {accused:?}");
        }
    }
}

fn check_parts(runs: &[&str]) {
    let seeds = test_seeds::count(200);
    for run in runs {
        let logs = logs_of(run);
        let answers = (0..seeds).filter_map(|seed| Some((seed, diagnose(cut(&logs, seed))?)));

        let mut answered = 0;
        for (seed, diagnosis) in answers {
            answered += 1;
            for trouble in diagnosis.troubles {
                let is_risky = RISKY_WORDS.iter().any(|words| trouble.advice.contains(words));
                let is_safe = trouble.kind != Kind::LostMajority && !is_risky;
                assert!(is_safe, "{run} {seed}: {trouble:#?}");
            }
        }
        assert!(answered > seeds * 3 / 4, "{run}: the doctor refuses too many parts");
    }
}

#[test]
fn no_part_of_them_shows_a_lost_majority_or_leads_to_a_risky_step() {
    check_parts(&["etcd-replaced"]);
}

#[test]
#[ignore = "slow"]
fn slow_no_part_of_them_shows_a_lost_majority_or_leads_to_a_risky_step() {
    check_parts(&RUNS);
}
