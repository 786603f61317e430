//! Analyses a run on a separate thread during the import, so that the records need not be read
//! again.

use std::mem::{replace, take};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread::JoinHandle;

use laconic_budget::{Analysis, BudgetReport};
use laconic_import::Program;
use laconic_model::run_info::RunInfo;
use laconic_records::{ClientRequest, Record, Sink};
use serde::Deserialize;
use serde_json::Value;

/// Records per batch for the thread, and the channel's capacity in batches.
const BATCH: usize = 512;
const BATCHES: usize = 64;
/// The shortest pause that is tracked as idle time. If the program's timers turn out to be shorter,
/// the records are read again.
const MIN_DETECTION_US: u64 = 50_000;

/// A message to the analysis thread.
enum Part {
    /// The next records and client requests.
    Batch(Vec<Record>, Vec<ClientRequest>),
    /// The end of the input, with the final description of the run and the program.
    End(Box<(RunInfo, Program)>),
}

/// A running analysis.
pub(in crate::cli) struct Live {
    records: Vec<Record>,
    /// Index of the first record with the current time. Those records are sorted by source, as when
    /// reading record files.
    moment: usize,
    requests: Vec<ClientRequest>,
    parts: SyncSender<Part>,
    thread: JoinHandle<Option<BudgetReport>>,
}

impl Live {
    /// Starts the analysis with `json` as a provisional `run.json`. Returns `None` if that is
    /// invalid or the thread cannot start.
    pub fn begin(json: &Value) -> Option<Live> {
        let mut info = RunInfo::from_json(json).ok()?;
        info.tuning.election_timeout_min_us = MIN_DETECTION_US;
        let (parts, told) = sync_channel(BATCHES);
        let analyse = move || analyse(info, told);
        let thread = std::thread::Builder::new().name("budget".into()).spawn(analyse).ok()?;
        let records = Vec::with_capacity(BATCH * 2);
        let requests = Vec::new();
        Some(Live { records, moment: 0, requests, parts, thread })
    }

    /// Adds a client request.
    pub fn ask(&mut self, request: ClientRequest) {
        self.requests.push(request);
    }

    fn end_moment(&mut self) {
        let moment = &mut self.records[self.moment..];
        if moment.len() > 1 {
            moment.sort_by_key(|record| record.source);
        }
        if self.records.len() >= BATCH {
            let records = replace(&mut self.records, Vec::with_capacity(BATCH * 2));
            // If the thread has ended, there is no report, and the records are read again.
            let _ = self.parts.send(Part::Batch(records, take(&mut self.requests)));
        }
        self.moment = self.records.len();
    }

    /// The report of the run that `json` describes now. `None`: its records must be read again.
    pub fn finish(mut self, json: &Value) -> Option<BudgetReport> {
        self.end_moment();
        let info = RunInfo::from_json(json).ok()?;
        let program = Program::deserialize(&json["program"]).ok()?;
        self.parts.send(Part::Batch(self.records, self.requests)).ok()?;
        self.parts.send(Part::End(Box::new((info, program)))).ok()?;
        self.thread.join().ok()?
    }
}

impl Sink for Live {
    fn record(&mut self, record: &Record) {
        if self.records.last().is_some_and(|last| last.at < record.at) {
            self.end_moment();
        }
        self.records.push(*record);
    }
}

fn analyse(info: RunInfo, parts: Receiver<Part>) -> Option<BudgetReport> {
    let mut analysis = Analysis::new(info).of_program(Program::default());
    let mut requests = Vec::new();
    for part in parts {
        match part {
            Part::Batch(records, asked) => {
                records.iter().for_each(|record| analysis.record(record));
                requests.extend(asked);
            }
            Part::End(known) => {
                let (info, program) = *known;
                return Some(analysis.settle(info, program)?.finish(&requests, Vec::new()));
            }
        }
    }
    // The import was abandoned.
    None
}
