//! Reads the folder of a simulated or imported run, analyses it, and repeats it.

use std::path::Path;

use laconic_budget::message_times::{MessageTime, TimeSamples};
use laconic_budget::report::{Model, Verification};
use laconic_budget::{Analysis, BudgetReport, RunInfo, read_run};
use laconic_foreign::Program;
use laconic_raft::Micros;
use laconic_records::archive::{RunRecords, read_history};
use laconic_records::{Fact, SIMULATOR, Sink};
use laconic_sim::scenario::Scenario;
use laconic_sim::tune::{Experiment, model, verify};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::cli::failure::Failure;
use crate::cli::output::complain;
use crate::cli::trace::open_spans;

/// Replays the requests of the run in `folder` on the model of etcd.
pub fn model_of(folder: &Path, report: &BudgetReport) -> Result<Model, Failure> {
    if report.run.engine != "imported" {
        let words = "--model is for imported runs: use --verify for Laconic's own runs";
        return Err(Failure::input_at(folder, words));
    }
    let (_, facts) = read_facts(folder, &mut Vec::new())?;
    let requests = read_history(folder).map_err(Failure::input)?;
    model(report, &facts.tuning, &requests).map_err(Failure::environment)
}

/// Repeats the run in `folder` in virtual time, with the changes that `report` found.
pub fn verify_by_rerun(
    folder: &Path,
    report: &BudgetReport,
    seeds: u64,
) -> Result<Verification, Failure> {
    if report.program.is_some() {
        let words = "--verify cannot repeat a run of another program";
        return Err(Failure::input_at(folder, words));
    }
    // The analysis has already reported if the run was killed.
    let (experiment, _) = experiment_of(folder, seeds)?;
    let again = experiment.measure(&experiment.tuning, report.run.seed);
    let again = again.map_err(Failure::environment)?;
    if report.run.engine == "virtual" && again.messages != report.run.messages {
        let words = "this version of the program does not repeat the run exactly; verifying its \
                     knobs with the current replicas";
        complain(format!("{}: {words}", folder.display()));
    }
    verify(&experiment, report).map_err(Failure::environment)
}

/// The run in `folder` as an experiment with `seeds` seeds, starting with the run's seed.
pub fn experiment_of(folder: &Path, seeds: u64) -> Result<(Experiment, RunInfo), Failure> {
    let path = folder.join("run.json").display().to_string();
    let (run, facts) = read_facts(folder, &mut Vec::new())?;
    let text = run["scenario"].to_string();
    let experiment = Experiment {
        scenario: Scenario::parse(&facts.scenario, &path, &text).map_err(Failure::input)?,
        tuning: facts.tuning.clone(),
        precise: facts.timing == "precise",
        seeds: (0..seeds).map(|place| facts.seed.wrapping_add(place)).collect(),
    };
    Ok((experiment, facts))
}

/// The analysis of the run in `folder`.
pub fn analyse(folder: &Path) -> Result<BudgetReport, Failure> {
    let mut problems = Vec::new();
    let (run, facts) = read_facts(folder, &mut problems)?;
    // The replicas of a killed run outlive the simulator briefly. Ignore those records.
    let end = if problems.is_empty() { Micros::NEVER } else { facts.ended_at };
    let mut records = RunRecords::open(folder).map_err(Failure::input)?;
    let requests = read_history(folder).unwrap_or_else(|error| {
        problems.push(error.to_string());
        Vec::new()
    });
    let mut analysis = Analysis::new(facts);
    if let Ok(program) = Program::deserialize(&run["program"]) {
        analysis = analysis.of_program(program);
    }
    let counted = records.by_ref().filter(|record| record.at <= end);
    counted.for_each(|record| analysis.record(&record));
    problems.extend_from_slice(records.problems());
    problems.iter().for_each(complain);
    Ok(analysis.finish(&requests, problems))
}

/// The time of each type of message in `report`, if the run in `folder` has span files.
pub fn message_times_of(folder: &Path, report: &BudgetReport) -> Result<Vec<MessageTime>, Failure> {
    let start_us = RunRecords::open(folder).map_err(Failure::input)?.start_us();
    let mut problems = Vec::new();
    let mut samples = TimeSamples::default();
    for file in open_spans(folder, start_us, &mut problems) {
        file.time_messages(&mut samples);
    }
    problems.iter().for_each(complain);
    Ok(samples.beside(&Vec::from_iter(report.table.iter().map(|row| (row.kind, row.count)))))
}

/// The content of `run.json` in `folder`. If the run was killed, it is completed from the records,
/// and that is reported as a problem.
fn read_facts(folder: &Path, problems: &mut Vec<String>) -> Result<(Value, RunInfo), Failure> {
    let mut run = read_run(folder).map_err(Failure::input)?;
    let path = folder.join("run.json");
    if run["outcome"].is_object() && run["outcome"]["ended_at_us"].is_null() {
        complete(&mut run["outcome"], folder)?;
        let words = "the run was killed: using its last record as its end";
        problems.push(format!("{}: {words}", path.display()));
    }
    let facts = RunInfo::from_json(&run).map_err(|reason| Failure::input_at(&path, reason))?;
    Ok((run, facts))
}

/// Completes the `outcome` of a killed run in `folder` from its records: how many messages the
/// simulator has counted, and when it recorded something last.
fn complete(outcome: &mut Value, folder: &Path) -> Result<(), Failure> {
    let mut ended_at = Micros(0);
    let mut counted = 0;
    let records = RunRecords::open(folder).map_err(Failure::input)?;
    for record in records.filter(|record| record.source == SIMULATOR) {
        ended_at = ended_at.max(record.at);
        counted += u64::from(matches!(record.fact, Fact::Routed { .. }));
    }
    outcome["ended_at_us"] = ended_at.0.into();
    outcome["messages"] = json!({ "counted": counted });
    Ok(())
}
