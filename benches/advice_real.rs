//! Checks two of the profiler's figures with real processes: the saving of the advice for
//! `textbook` in three of the course's scenarios, and the throughput of closed-loop clients.
//! `cargo bench --bench advice_real` exits with 1 if a saving does not hold.
//!
//! It needs an idle machine: a replica that waits for a core causes resends.

use std::path::Path;
use std::process::{Command, ExitCode};

use serde_json::{Value, json};

const SCENARIOS: [&str; 3] = ["simple-2", "unreliable-1", "crash-2"];
/// The real saving may differ from the advised one by this share of the run's messages.
const MAX_ERROR: f64 = 0.1;
/// The numbers of closed-loop clients.
const CLIENTS: [u64; 3] = [1, 8, 64];
/// Their settings. Real runs have no link delays, so only a batch wait makes a request slow.
const SETTINGS: [&str; 4] = [
    "--profile course",
    "--profile textbook",
    "--profile textbook --set linger_us=2ms",
    "--profile textbook --set linger_us=10ms",
];

fn main() -> ExitCode {
    compare_throughputs();

    let mut status = ExitCode::SUCCESS;
    for scenario in SCENARIOS {
        if !saving_holds(scenario) {
            println!("    the difference is too large");
            status = ExitCode::FAILURE;
        }
    }
    status
}

fn compare_throughputs() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let directory = directory.path();

    for clients in CLIENTS {
        let scenario = json!({
            "lifetime": 5, "end_wait": 1, "replicas": 3, "mix": 0.2,
            "requests": 10_000, "max_packets": 900_000, "clients": clients,
        });
        std::fs::write(directory.join("loop.json"), scenario.to_string()).expect("a file");

        for settings in SETTINGS {
            let [simulated, real] = ["", " --real"].map(|flag| {
                let words = format!("sim loop.json --seed 1 --json {settings}{flag}");
                laconic(directory, &words)["answers_per_second"].as_f64().expect("a rate")
            });
            println!(
                "{clients} clients, {settings}: {simulated:.0} answers a second, \
                 really {real:.0} (ratio {:.2})",
                simulated / real
            );
        }
    }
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
