//! The directory of a run whose replicas are not ours: the same files as any run's.

use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::{Path, PathBuf};

use laconic_import::import::{Importer, Learnt, Silences};
use laconic_import::infer::{Inferred, Timing};
use laconic_import::log::Line;
use laconic_import::symptoms::Fields;
use laconic_import::{Program, Unknown};
use laconic_model::tuning_file;
use laconic_raft::{Member, Micros, Tuning};
use laconic_records::archive::{FileHeader, RecordFile};
use laconic_records::{Record, SIMULATOR, Sink};
use laconic_sim::directory::clear;
use serde_json::{Value, json};

use super::live::Live;
use crate::cli::failure::Failure;
use crate::cli::output::write;

/// A run's directory that lines are written into.
pub(in crate::cli) struct RunWriter {
    directory: PathBuf,
    /// Buffers lines until the leader is known. `None` if the lines include state changes.
    silences: Option<Silences>,
    importer: Importer,
    records: Records,
    /// The client history; `None` if the simulator has already written it.
    history: Option<BufWriter<File>>,
}

/// Where records go.
struct Records {
    /// The record files, by source.
    replicas: Vec<RecordFile>,
    simulator: RecordFile,
    /// The concurrent analysis, if there is one.
    live: Option<Live>,
}

impl Sink for Records {
    fn record(&mut self, record: &Record) {
        self.live.record(record);
        match record.source {
            SIMULATOR => self.simulator.record(record),
            replica => self.replicas[replica.rank()].record(record),
        }
    }
}

impl RunWriter {
    /// Creates or truncates the files of a run in `directory`. `states` is true if the lines
    /// include every state change.
    pub fn create(
        directory: &Path,
        replicas: usize,
        timing: Timing,
        states: bool,
    ) -> Result<RunWriter, Failure> {
        let writer = RunWriter::beside_history(directory, replicas, timing, states)?;
        let path = directory.join("history.jsonl");
        let history = File::create(&path).map_err(|error| Failure::io(&path, error))?;
        let silences = (!states).then(Silences::default);
        Ok(RunWriter { history: Some(BufWriter::new(history)), silences, ..writer })
    }

    /// Like `create`, but keeps the existing client history.
    pub fn beside_history(
        directory: &Path,
        replicas: usize,
        timing: Timing,
        states: bool,
    ) -> Result<RunWriter, Failure> {
        let records = directory.join("records");
        std::fs::create_dir_all(&records).map_err(|error| Failure::io(&records, error))?;
        let file = |source: Member, path: PathBuf| {
            RecordFile::create(&path, FileHeader { source, clock_start_us: 0 })
        };
        let of_replica = |rank: u8| {
            let member = Member(rank);
            file(member, records.join(format!("{member}.bin")))
        };
        let replica_files: Result<Vec<_>, _> = (0..replicas as u8).map(of_replica).collect();
        let simulator = file(SIMULATOR, directory.join("simulator.bin"));
        Ok(RunWriter {
            directory: directory.to_owned(),
            silences: None,
            importer: Importer::new(replicas, timing, states),
            records: Records {
                replicas: replica_files.map_err(Failure::environment)?,
                simulator: simulator.map_err(Failure::environment)?,
                live: None,
            },
            history: None,
        })
    }

    /// Findings use the program's own names for the parts of an append.
    pub fn in_words_of(self, fields: Fields) -> RunWriter {
        RunWriter { importer: self.importer.in_words_of(fields), ..self }
    }

    /// Analyses the run while it is written. Call this before the first line.
    pub fn analysed(mut self) -> Result<RunWriter, Failure> {
        let replicas = self.records.replicas.len();
        let nothing = Importer::new(replicas, Timing::CAPTURED, false).finish(&mut ());
        self.records.live = Live::begin(&run_json("", replicas, &nothing, &Program::default())?);
        Ok(self)
    }

    /// Processes a line. Lines come in time order.
    pub fn take_in(&mut self, line: Line) -> Result<(), Failure> {
        let Some(silences) = &mut self.silences else {
            return self.take_in_explained(line, None);
        };
        silences.add(line);
        self.put_certain()
    }

    /// Writes the lines that need not wait.
    fn put_certain(&mut self) -> Result<(), Failure> {
        while let Some(line) = self.silences.as_mut().and_then(Silences::take_certain) {
            self.take_in_explained(line, None)?;
        }
        Ok(())
    }

    /// Processes a line whose cause may be known.
    pub fn take_in_explained(
        &mut self,
        line: Line,
        cause: Option<Inferred>,
    ) -> Result<(), Failure> {
        let request = self.importer.take_in(line, cause, &mut self.records);
        if let (Some(request), Some(history)) = (request, &mut self.history) {
            let written = writeln!(history, "{}", request.json_line());
            written.map_err(|error| Failure::io(&self.directory.join("history.jsonl"), error))?;
            if let Some(live) = &mut self.records.live {
                live.ask(request);
            }
        }
        Ok(())
    }

    /// Writes out what is left. Returns what was learned, and the analysis.
    pub fn finish(mut self) -> Result<(Learnt, Option<Live>), Failure> {
        self.silences.iter_mut().for_each(Silences::finish);
        self.put_certain()?;
        let learnt = self.importer.finish(&mut self.records);
        let files = self.records.replicas.iter_mut().chain([&mut self.records.simulator]);
        files.into_iter().try_for_each(RecordFile::flush).map_err(Failure::environment)?;
        let history = self.history.as_mut().map_or(Ok(()), BufWriter::flush);
        history.map_err(|error| Failure::io(&self.directory.join("history.jsonl"), error))?;
        Ok((learnt, self.records.live))
    }
}

/// Removes the partial output of a failed import.
pub(super) fn give_up(out: &Path) {
    // The import error is reported elsewhere. A directory with other files stays.
    let _ = clear(out);
    let _ = std::fs::remove_dir(out);
}

/// What `learned` says of a program, for `run.json`.
pub(in crate::cli) fn program(learnt: &Learnt, command: String) -> Program {
    let lacks_entries = || {
        "Some appends lack `index` or `entries`, so there is too little data for the batches, for \
         the minimum of a commit, and for advice on either."
            .to_owned()
    };
    let mut unknown = learnt.unknown.clone();
    if learnt.pace.election_timeout().is_none() {
        unknown.insert(Unknown::ElectionTimeout);
    }
    Program {
        others_by_link: Vec::new(),
        command,
        names: Vec::new(),
        grounds: learnt.tally.grounds.clone(),
        others: learnt.tally.others.clone(),
        others_bytes: learnt.tally.others_bytes.clone(),
        symptoms: learnt.symptoms.clone(),
        missing: Vec::from_iter(learnt.unknown.contains(&Unknown::Batches).then(lacks_entries)),
        doubts: Vec::new(),
        unknown,
    }
}

/// Settings that match a program's observed timers, with textbook Raft as the default. Floors take
/// their failure detection time from them, if it was observed.
pub(in crate::cli) fn assumed_settings(learnt: &Learnt) -> Result<Tuning, Failure> {
    let mut tuning = tuning_file::load("textbook").map_err(Failure::environment)?.tuning;
    if let Some(timeout) = learnt.pace.election_timeout().filter(|timeout| *timeout > Micros(0)) {
        tuning.election_timeout_min_us = timeout.0;
        tuning.election_timeout_max_us = timeout.0 * 2;
    }
    if let Some(interval) =
        learnt.pace.heartbeat_interval().filter(|interval| *interval > Micros(0))
    {
        tuning.heartbeat_interval_us = interval.0.min(tuning.election_timeout_min_us);
    }
    Ok(tuning)
}

/// The content of `run.json` for messages that no simulator of ours has seen. `name` is the file's.
pub(super) fn run_json(
    name: &str,
    replicas: usize,
    learnt: &Learnt,
    program: &Program,
) -> Result<Value, Failure> {
    let tally = &learnt.tally;
    let mix = tally.gets as f64 / tally.requests.max(1) as f64;
    Ok(json!({
        "laconic_version": env!("CARGO_PKG_VERSION"),
        "scenario": {
            "replicas": replicas,
            "requests": tally.requests,
            "mix": mix,
            "drops": 0.0,
            "tests": { "maximum_appends_batched_fraction": 0.0 },
        },
        "own_scenario": true,
        "tuning": assumed_settings(learnt)?,
        "budget": {},
        "program": program,
        "outcome": {
            "schema": laconic_sim::outcome::SCHEMA,
            "engine": "imported",
            "timing": "",
            "profile": "",
            "foreign": true,
            "scenario": name,
            "seed": 0,
            "ended_at_us": tally.ended_at.0,
            "messages": { "counted": tally.counted },
        },
    }))
}

/// Writes `run.json`.
pub(super) fn write_run(out: &Path, json: &serde_json::Value) -> Result<(), Failure> {
    write(&out.join("run.json"), &format!("{json:#}\n"))
}
