//! Damaged runs, and limits, through the program.

use std::fs;

use laconic_records::VERSION;

use crate::workdir::{Done, Workdir};

/// Does a run and keeps it in `directory`.
fn keep() -> Workdir {
    let workdir = Workdir::new();
    workdir.run_cleanly("sim simple-1 --seed 1 --set requests=100 --out run");
    workdir
}

/// The report is made from what could be read, one line says what could not be read, and the exit
/// status is 2.
fn assert_partial(workdir: &Workdir, words: &str) {
    let Done { status, out: told, err: errors } = workdir.run("budget run --seeds 0");
    assert_eq!(status, 2, "{errors}");
    assert!(errors.lines().any(|line| line.contains(words)), "{errors}");
    assert!(told.contains("Partial: not all of the run could be read."), "{told}");
    assert!(told.contains("Messages by type and cause"), "{told}");
}

#[test]
fn a_whole_run_is_analysed_and_its_books_balance() {
    let told = keep().run_cleanly("budget run --full --seeds 0").out;
    assert!(told.contains("0 lost by the kernel."), "{told}");
}

#[test]
fn unreadable_record_files_give_a_partial_report() {
    let workdir = keep();
    let path = workdir.join("run/records/0001.bin");
    let whole = fs::read(&path).unwrap();
    fs::write(&path, &whole[..whole.len() - 100]).unwrap();
    assert_partial(&workdir, "0001.bin: the last 28 bytes are not complete records");
    fs::write(&path, "").unwrap();
    assert_partial(&workdir, "0001.bin: not a record file");
    fs::write(&path, "{\"some\": \"other file, longer than the header of one of ours\"}\n\n\n")
        .unwrap();
    assert_partial(&workdir, "0001.bin: not a record file");
    let mut other = whole.clone();
    other[8] = 7;
    fs::write(&path, other).unwrap();
    let wanted = format!("0001.bin: record file of version 7, this program reads 3 to {VERSION}");
    assert_partial(&workdir, &wanted);
    let mut flipped = whole.clone();
    flipped[64 * 50 + 9] ^= 4;
    fs::write(&path, flipped).unwrap();
    assert_partial(&workdir, "bytes are not complete records");
    fs::remove_file(&path).unwrap();
    assert_partial(&workdir, "records/0001.bin: is missing");
    fs::write(&path, whole).unwrap();
    fs::write(workdir.join("run/history.jsonl"), "{\"client\":\n").unwrap();
    assert_partial(&workdir, "history.jsonl: line 1: ");
}

#[test]
fn an_invalid_run_is_refused_in_one_line() {
    let workdir = keep();
    let refused = |run: &str, words: &str| {
        workdir.run(&format!("budget {run} --seeds 0")).assert_refused(2, &[words]);
    };
    refused("no-such-run", "run.json: No such file");
    let json = workdir.join("run/run.json");
    let text = fs::read_to_string(&json).unwrap();
    fs::write(&json, &text[..text.len() / 2]).unwrap();
    refused("run", "run.json: not JSON: EOF while parsing");
    fs::write(&json, text.replace("\"tuning\"", "\"tunings\"")).unwrap();
    refused("run", "run.json: a run of a foreign program");
    fs::write(&json, text.replace("\"replicas\": 5", "\"replicas\": 99")).unwrap();
    refused("run", "scenario.replicas must be 3 to 21, is 99");
    fs::write(&json, text).unwrap();
    fs::remove_dir_all(workdir.join("run/records")).unwrap();
    fs::remove_file(workdir.join("run/simulator.bin")).unwrap();
    refused("run", "holds no record files");
}

#[test]
fn a_budget_exceeded_is_told_and_has_status_3() {
    let workdir = Workdir::new();
    let course = include_str!("../../../profiles/course.toml");
    let state =
        |limits: &str| workdir.write("mine.toml", format!("{course}\n[budget]\n{limits}\n"));
    let run = |flags: &str| {
        let done = workdir.run(&format!("sim simple-1 --seed 1 --profile mine.toml {flags}"));
        (done.status, done.out)
    };
    state("messages_per_commit = 20\np99_latency_us = 100_000");
    let (status, told) = run("");
    assert_eq!(status, 0, "{told}");
    assert!(told.contains("kept"), "{told}");
    state("messages_per_commit = 2.5");
    let (status, told) = run("");
    assert_eq!(status, 3, "{told}");
    assert!(told.contains("EXCEEDED"), "{told}");
    let (status, told) = run("--repeat 3");
    assert_eq!(status, 3, "{told}");
    assert!(told.contains("Over budget: 3 of 3"), "{told}");
    let (_, line) = run("--json");
    let outcome: serde_json::Value = serde_json::from_str(&line).unwrap();
    assert_eq!(outcome["limits"][0]["exceeded"], true, "{line}");
    run("--out kept");
    assert_eq!(workdir.run("budget kept --seeds 0").status, 3);
}
