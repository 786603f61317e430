//! The message budget: its message counts, its floors, its findings with their controls, and its
//! formats.

mod accounting;
mod altered;
mod controls;
mod costs;
mod disks;
mod formats;
mod kept;
mod minimum;
mod verification;

use laconic_budget::BudgetReport;
use laconic_budget::report::{Finding, FindingVerdict};
use laconic_model::tuning_file;
use laconic_raft::{Micros, Tuning};
use laconic_sim::scenario::Scenario;
use laconic_tune::{Experiment, Rerun};

/// The settings of an embedded profile.
fn tuning(profile: &str) -> Tuning {
    tuning_file::load(profile).unwrap().tuning
}

fn scenario(name: &str) -> Scenario {
    Scenario::load(name).unwrap()
}

/// Puts at even times, each of them alone on the network.
fn isolated_puts(replicas: usize, requests: u64) -> Scenario {
    let mut scenario = scenario("simple-2");
    (scenario.replicas, scenario.requests, scenario.mix) = (replicas, requests, 0.0);
    scenario.max_packets = 900_000;
    scenario
}

fn analysed(scenario: &Scenario, tuning: &Tuning, precise: bool, seed: u64) -> Rerun {
    let (scenario, tuning) = (scenario.clone(), tuning.clone());
    let experiment = Experiment { scenario, tuning, precise, seeds: vec![seed] };
    experiment.run(&experiment.tuning, seed).unwrap()
}

fn charged(report: &BudgetReport, cause: &str) -> u64 {
    report.table.iter().filter(|row| row.cause == cause).map(|row| row.count).sum()
}

fn finding<'a>(report: &'a BudgetReport, name: &str) -> &'a Finding {
    report.findings.iter().find(|finding| finding.name == name).unwrap()
}

fn is_found(report: &BudgetReport, name: &str) -> bool {
    finding(report, name).verdict == FindingVerdict::Found
}

fn seconds(seconds: u64) -> Micros {
    Micros::from_seconds(seconds)
}
