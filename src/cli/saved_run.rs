//! The directory of a run, whichever simulator has done it.

use std::path::{Path, PathBuf};

use laconic_model::run_info::{RunInfo, read_run};
use laconic_raft::Micros;
use laconic_records::archive::{HistoryError, RunRecords, read_history};
use laconic_records::{ClientRequest, Fact, Record, SIMULATOR};
use laconic_sim::external::ExternalRun;
use laconic_sim::scenario::Scenario;
use laconic_util::text_file::shell_word;
use serde_json::{Value, json};

use super::failure::Failure;

/// Whether `path` names a scenario. A directory hides a built-in scenario of the same name.
pub fn is_scenario(path: &Path) -> bool {
    if path.exists() {
        let is_json = path.extension().is_some_and(|ending| ending == "json");
        path.is_file() && is_json && !path.ends_with("run.json")
    } else {
        Scenario::embedded(&path.to_string_lossy()).is_some()
    }
}

/// A saved run.
pub enum SavedRun {
    /// Our simulator or an importer has written the directory.
    Described {
        directory: PathBuf,
        /// The content of its `run.json`.
        json: Value,
    },
    /// Only the replicas have written the directory.
    External(ExternalRun),
}

impl SavedRun {
    /// Opens the run in `directory`.
    pub fn open(directory: &Path) -> Result<SavedRun, Failure> {
        let name = directory.to_string_lossy();
        if is_scenario(directory) && Scenario::load(&name).is_ok() {
            let command = format!("laconic sim {} --out run", shell_word(&name));
            let words = format!("is a scenario, not a run: save a run with `{command}`");
            return Err(Failure::input_at(directory, words));
        }

        if ExternalRun::is_in(directory) {
            return ExternalRun::read(directory).map(SavedRun::External).map_err(Failure::input);
        }
        let json = read_run(directory).map_err(Failure::input)?;
        Ok(SavedRun::Described { directory: directory.to_owned(), json })
    }

    /// How the run was done, in the form of `run.json`.
    pub const fn json(&self) -> &Value {
        match self {
            SavedRun::Described { json, .. } => json,
            SavedRun::External(run) => &run.json,
        }
    }

    /// The clients' requests.
    pub fn requests(&self) -> Result<Vec<ClientRequest>, HistoryError> {
        match self {
            SavedRun::Described { directory, .. } => read_history(directory),
            SavedRun::External(run) => Ok(run.requests.clone()),
        }
    }

    /// The run's `records`, which then include those of a simulator.
    pub fn complete<'a>(
        &'a self,
        records: &'a mut RunRecords,
    ) -> Box<dyn Iterator<Item = Record> + 'a> {
        match self {
            SavedRun::Described { .. } => Box::new(records),
            SavedRun::External(run) => Box::new(run.complete(records)),
        }
    }

    /// What is missing from the directory, apart from what reading its records reports.
    pub fn problems(&self) -> &[String] {
        match self {
            SavedRun::Described { .. } => &[],
            SavedRun::External(run) => &run.problems,
        }
    }
}

/// The run in `directory`, and how it was done. If it was killed, its end is taken from the
/// records, and that is reported as a problem.
pub fn read_facts(
    directory: &Path,
    problems: &mut Vec<String>,
) -> Result<(SavedRun, RunInfo), Failure> {
    let run = SavedRun::open(directory)?;
    let mut json = run.json().clone();
    let path = match run {
        SavedRun::Described { .. } => directory.join("run.json"),
        SavedRun::External(_) => directory.to_owned(),
    };
    if json["outcome"].is_object() && json["outcome"]["ended_at_us"].is_null() {
        complete(&mut json["outcome"], directory)?;
        let words = "the run was killed: using its last record as its end";
        problems.push(format!("{}: {words}", path.display()));
    }
    let facts = RunInfo::from_json(&json).map_err(|reason| Failure::input_at(&path, reason))?;
    Ok((run, facts))
}

/// Completes the `outcome` of a killed run in `directory` from its records: how many messages the
/// simulator has counted, and when it recorded something last.
fn complete(outcome: &mut Value, directory: &Path) -> Result<(), Failure> {
    let mut ended_at = Micros(0);
    let mut counted = 0;
    let records = RunRecords::open(directory).map_err(Failure::input)?;
    for record in records.filter(|record| record.source == SIMULATOR) {
        ended_at = ended_at.max(record.at);
        counted += u64::from(matches!(record.fact, Fact::Routed { .. }));
    }
    outcome["ended_at_us"] = ended_at.0.into();
    outcome["messages"] = json!({ "counted": counted });
    Ok(())
}
