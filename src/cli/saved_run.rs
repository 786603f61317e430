//! The directory of a run, whichever simulator has done it.

use std::path::{Path, PathBuf};

use laconic_model::run_info::read_run;
use laconic_records::archive::{HistoryError, RunRecords, read_history};
use laconic_records::{ClientRequest, Record};
use laconic_sim::external::ExternalRun;
use laconic_sim::scenario::Scenario;
use laconic_util::text_file::shell_word;
use serde_json::Value;

use super::failure::Failure;
use super::subject::is_scenario;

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
