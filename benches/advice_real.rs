//! Follows the advice for `textbook` in three of the course's scenarios, and checks its saving with
//! real processes. `cargo bench --bench advice_real` exits with 1 if a saving does not hold.
//!
//! It needs an idle machine: a replica that waits for a core causes resends.

use std::path::Path;
use std::process::{Command, ExitCode};

use serde_json::Value;

const SCENARIOS: [&str; 3] = ["simple-2", "unreliable-1", "crash-2"];
/// The real saving may differ from the advised one by this share of the run's messages.
const MAX_ERROR: f64 = 0.1;

fn main() -> ExitCode {
    let mut status = ExitCode::SUCCESS;
    for scenario in SCENARIOS {
        if !saving_holds(scenario) {
            println!("    the difference is too large");
            status = ExitCode::FAILURE;
        }
    }
    status
}

fn saving_holds(scenario: &str) -> bool {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let directory = directory.path();
    let simulate = format!("sim {scenario} --seed 1 --json");

    laconic(directory, &format!("{simulate} --profile textbook --out run"));
    let reports = laconic(directory, "budget run --format json --save-profile mine.toml");
    let advised = reports[0]["advice"]["recommended"]["saving"].as_f64().expect("some advice");

    let [before, after] = ["textbook", "mine.toml"].map(|profile| {
        let outcome = laconic(directory, &format!("{simulate} --real --profile {profile}"));
        outcome["messages"]["total"].as_f64().expect("a count")
    });
    let real = 1.0 - after / before;

    println!(
        "{scenario}: advised {:.1} %, real {:.1} % ({before} → {after} messages)",
        100.0 * advised,
        100.0 * real
    );
    (real - advised).abs() <= MAX_ERROR
}

/// Runs a command that must succeed, and returns the JSON that it has printed.
fn laconic(directory: &Path, words: &str) -> Value {
    let mut command = Command::new(env!("CARGO_BIN_EXE_laconic"));
    command.args(words.split(' ')).current_dir(directory);

    let output = command.output().expect("the program starts");
    assert!(output.status.success(), "laconic {words}: {output:?}");
    serde_json::from_slice(&output.stdout).expect("JSON")
}
