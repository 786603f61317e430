//! Reads the folder of a simulated or imported run, analyses it, and repeats it.

use std::path::{Path, PathBuf};

use laconic_budget::brief::brief;
use laconic_budget::external::{has_gaps, is_external, mark_unknown};
use laconic_budget::html::html_with;
use laconic_budget::message_times::{self, MessageTime, TimeSamples};
use laconic_budget::report::{LimitRow, Model, Verification};
use laconic_budget::{Analysis, Block, BudgetReport, Chart, RunInfo, chart, document};
use laconic_foreign::Program;
use laconic_raft::Micros;
use laconic_records::archive::RunRecords;
use laconic_records::{Fact, SIMULATOR, Sink};
use laconic_sim::scenario::Scenario;
use laconic_sim::tune::{Experiment, advised_profile, model, verify};
use laconic_util::text_file::shell_word;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::arguments::BudgetArguments;
use super::show::Budget;
use crate::cli::failure::Failure;
use crate::cli::output::complain;
use crate::cli::saved_run::SavedRun;
use crate::cli::trace::open_spans;

/// The budget of a run. The report is a released type, so what the spans add stands beside it.
#[derive(Serialize)]
pub struct RunBudget {
    #[serde(flatten)]
    pub report: BudgetReport,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    message_times: Vec<MessageTime>,
    #[serde(skip)]
    folder: PathBuf,
    #[serde(skip)]
    info: RunInfo,
}

impl RunBudget {
    /// Only the analysis of the run in `folder`.
    pub fn plain(folder: &Path) -> Result<RunBudget, Failure> {
        let mut problems = Vec::new();
        let (run, info) = read_facts(folder, &mut problems)?;
        let report = report_of(folder, &run, info.clone(), problems)?;
        Ok(RunBudget { report, message_times: Vec::new(), folder: folder.to_owned(), info })
    }

    /// The budget of the run in `folder`, with the reruns that `arguments` ask for.
    pub fn of(folder: &Path, arguments: &BudgetArguments) -> Result<RunBudget, Failure> {
        let mut budget = RunBudget::plain(folder)?;
        // Changes that are good one by one can fail together, so a profile gets the measured ones.
        let can_repeat = budget.report.program.is_none() && !is_external(&budget.report.run);
        let saves_changes = arguments.save_profile.is_some() && budget.advises_settings();
        if arguments.verify || (saves_changes && can_repeat) {
            let verification = verify_by_rerun(folder, &budget.report, arguments.seeds)?;
            budget.report.verification = Some(verification);
        }
        if arguments.model {
            budget.report.model = Some(model_of(folder, &budget.report)?);
        }
        budget.message_times = message_times_of(folder, &budget.report)?;
        Ok(budget)
    }
}

impl Budget for RunBudget {
    fn json(&self) -> serde_json::Result<String> {
        if !is_external(&self.report.run) {
            return serde_json::to_string(self);
        }
        let mut json = serde_json::to_value(self)?;
        mark_unknown(&self.report.run, &mut json);
        Ok(json.to_string())
    }

    fn brief(&self, ending: &[Block]) -> Vec<Block> {
        brief(&self.report, ending)
    }

    fn document(&self) -> Vec<Block> {
        let mut blocks = document(&self.report);
        blocks.extend(message_times::document(&self.message_times));
        blocks
    }

    fn chart(&self, name: &str) -> Option<Chart> {
        chart(&self.report, name)
    }

    fn page(all: &[Self]) -> Result<String, Failure> {
        let reports = Vec::from_iter(all.iter().map(|one| one.report.clone()));
        let times = all.iter().map(|one| message_times::document(&one.message_times));
        html_with(&reports, &Vec::from_iter(times)).map_err(Failure::environment)
    }

    fn flaws(&self) -> (bool, bool) {
        (!self.report.run.problems.is_empty(), !self.report.books.faults.is_empty())
    }

    fn limits(&self) -> &[LimitRow] {
        &self.report.limits
    }

    fn advises_settings(&self) -> bool {
        match &self.report.verification {
            Some(verification) => verification.recommended.is_some(),
            None => self.report.findings.iter().any(|finding| !finding.changes.is_empty()),
        }
    }

    fn profile(&self) -> Result<String, Failure> {
        profile_of(&self.folder, &self.info, &self.report)
    }

    fn use_of_profile(&self, name: &str) -> String {
        let folder = self.folder.to_string_lossy();
        let folder = folder.trim_end_matches('/');
        let [before, after] = [folder, &format!("{folder}-2")].map(shell_word);
        let again = if is_external(&self.report.run) {
            let variables = format!("LACONIC_PROFILE={name} LACONIC_OUT={after}");
            format!("No rerun has checked it. Run again with `{variables}`")
        } else {
            let command = self.info.command_without_profile();
            format!("Try it with `{command} --profile {name} --out {after}`")
        };
        format!("{again}, and compare with `laconic budget diff {before} {after}`.")
    }
}

/// Replays the requests of the run in `folder` on the model of etcd.
fn model_of(folder: &Path, report: &BudgetReport) -> Result<Model, Failure> {
    if report.run.engine != "imported" {
        let words = "--model is for imported runs: use --verify for Laconic's own runs";
        return Err(Failure::input_at(folder, words));
    }
    let (run, facts) = read_facts(folder, &mut Vec::new())?;
    let requests = run.requests().map_err(Failure::input)?;
    model(report, &facts.tuning, &requests).map_err(Failure::environment)
}

/// Repeats the run in `folder` in virtual time, with the changes that `report` found.
fn verify_by_rerun(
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
                     settings with the current replicas";
        complain(format!("{}: {words}", folder.display()));
    }
    verify(&experiment, report).map_err(Failure::environment)
}

/// The advice of `report` as a profile. `report` is that of the run in `folder`.
fn profile_of(folder: &Path, info: &RunInfo, report: &BudgetReport) -> Result<String, Failure> {
    if report.program.is_some() {
        let words = "--save-profile is for Laconic's replicas, and this is another program's run";
        return Err(Failure::input_at(folder, words));
    }
    if has_gaps(&report.run) {
        let words = "--save-profile needs the records and the last metrics of all replicas";
        return Err(Failure::input_at(folder, words));
    }
    advised_profile(info, report).map_err(Failure::environment)
}

/// The run in `folder` as an experiment with `seeds` seeds, starting with the run's seed.
pub fn experiment_of(folder: &Path, seeds: u64) -> Result<(Experiment, RunInfo), Failure> {
    let path = folder.join("run.json").display().to_string();
    let (run, facts) = read_facts(folder, &mut Vec::new())?;
    if matches!(run, SavedRun::External(_)) {
        let words = "another simulator has done this run, so it cannot be repeated: its scenario \
                     is unknown";
        return Err(Failure::input_at(folder, words));
    }
    let text = run.json()["scenario"].to_string();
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
    RunBudget::plain(folder).map(|budget| budget.report)
}

/// Analyses the `run` in `folder`. `problems` are those of reading its `facts`.
fn report_of(
    folder: &Path,
    run: &SavedRun,
    facts: RunInfo,
    mut problems: Vec<String>,
) -> Result<BudgetReport, Failure> {
    // The replicas of a killed run outlive the simulator briefly. Ignore those records.
    let end = if problems.is_empty() { Micros::NEVER } else { facts.ended_at };
    let mut records = RunRecords::open(folder).map_err(Failure::input)?;
    let requests = run.requests().unwrap_or_else(|error| {
        problems.push(error.to_string());
        Vec::new()
    });
    let mut analysis = Analysis::new(facts);
    if let Ok(program) = Program::deserialize(&run.json()["program"]) {
        analysis = analysis.of_program(program);
    }
    let counted = run.complete(&mut records).filter(|record| record.at <= end);
    counted.for_each(|record| analysis.record(&record));
    problems.extend_from_slice(run.problems());
    problems.extend_from_slice(records.problems());
    problems.iter().for_each(complain);
    Ok(analysis.finish(&requests, problems))
}

/// The time of each type of message in `report`, if the run in `folder` has span files.
fn message_times_of(folder: &Path, report: &BudgetReport) -> Result<Vec<MessageTime>, Failure> {
    let start_us = RunRecords::open(folder).map_err(Failure::input)?.start_us();
    let mut problems = Vec::new();
    let mut samples = TimeSamples::default();
    for file in open_spans(folder, start_us, &mut problems) {
        file.time_messages(&mut samples);
    }
    problems.iter().for_each(complain);
    Ok(samples.beside(&Vec::from_iter(report.table.iter().map(|row| (row.kind, row.count)))))
}

/// The run in `folder`, and how it was done. If it was killed, its end is taken from the records,
/// and that is reported as a problem.
fn read_facts(folder: &Path, problems: &mut Vec<String>) -> Result<(SavedRun, RunInfo), Failure> {
    let run = SavedRun::open(folder)?;
    let mut json = run.json().clone();
    let path = match run {
        SavedRun::Described { .. } => folder.join("run.json"),
        SavedRun::External(_) => folder.to_owned(),
    };
    if json["outcome"].is_object() && json["outcome"]["ended_at_us"].is_null() {
        complete(&mut json["outcome"], folder)?;
        let words = "the run was killed: using its last record as its end";
        problems.push(format!("{}: {words}", path.display()));
    }
    let facts = RunInfo::from_json(&json).map_err(|reason| Failure::input_at(&path, reason))?;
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
