//! A run that another simulator has done, such as the course's own. Its directory has only what the
//! replicas wrote through `LACONIC_OUT`: their records, and their last metrics.
//!
//! [`ExternalRun`] works out from these what our own simulator would have saved beside them:
//! `run.json`, the clients' requests, and the simulator's records. So every reader of a run works
//! on both kinds. The profiler removes from a report what was only assumed here.

mod last_metrics;

use std::iter::once;
use std::path::{Path, PathBuf};

use laconic_model::run_info::{EXTERNAL_ENGINE, OWN_PROFILE, UNKNOWN_PROFILE};
use laconic_model::tuning_file;
use laconic_model::tuning_file::EMBEDDED;
use laconic_raft::{Member, Micros, Tuning};
use laconic_records::archive::{RecordFileError, RecordReader, RunRecords};
use laconic_records::{
    AnswerKind, ClientRequest, Decision, Fact, Fate, OperationKind, Record, RequestId, SIMULATOR,
};
use rustc_hash::FxHashMap;
use serde_json::{Value, json};

use super::outcome::SCHEMA;
use super::scenario::USUAL_BATCHED_FRACTION;
use last_metrics::LastMetrics;

/// A simulator stops its replicas one after the other. A replica that stops within this time of
/// the last one was not killed: the run was over.
const STOPPING_TIME: Micros = Micros::from_seconds(1);

/// Why the directory of an external run cannot be read. Each prints as one line.
#[derive(Debug, thiserror::Error)]
pub enum ExternalError {
    /// It has no records that can be read.
    #[error(transparent)]
    Records(#[from] RecordFileError),
    /// Its replicas did not run at the same time.
    #[error(
        "{earlier}: is from an earlier run than {later}: give each run an empty LACONIC_OUT \
         directory"
    )]
    SeveralRuns {
        /// The records of a replica that had stopped.
        earlier: PathBuf,
        /// The records of a replica that started after that.
        later: PathBuf,
    },
}

/// What the files of one replica say. Times are on the run's clock.
struct ReplicaFiles {
    records: PathBuf,
    member: Member,
    started_at: Micros,
    /// When it stopped. Without its last metrics, this is the time of its last record.
    stopped_at: Micros,
    has_restarted: bool,
    /// The messages in its records.
    sent: u64,
    /// What its controller has decided, in order.
    decisions: Vec<Decision>,
    metrics: Option<LastMetrics>,
}

/// A run that another simulator has done.
#[derive(Debug)]
pub struct ExternalRun {
    /// What `run.json` would say.
    pub json: Value,
    /// The requests, each from its receipt by a replica to that replica's answer.
    pub requests: Vec<ClientRequest>,
    /// What is missing from the directory, one line each.
    pub problems: Vec<String>,
    /// Those of the `problems` that say that a replica's records are missing or begin late.
    pub missing_records: Vec<String>,
    replicas: usize,
    /// The replicas that stopped before the run was over, in order of time.
    kills: Vec<(Micros, Member)>,
}

impl ExternalRun {
    /// Whether `directory` has the records of replicas, but none of our simulator's files.
    pub fn is_in(directory: &Path) -> bool {
        let has = |name| directory.join(name).exists();
        has("records") && !has("run.json") && !has("simulator.bin")
    }

    /// Reads the run in `directory`.
    ///
    /// # Errors
    /// If it has no records, or those of several runs.
    pub fn read(directory: &Path) -> Result<ExternalRun, ExternalError> {
        let records = RunRecords::open(directory)?;
        let mut problems = Vec::new();
        let mut files = open_replicas(directory, records.start_us(), &mut problems)?;
        let replicas = count_replicas(&files);
        let requests = follow(records, replicas, &mut files);
        check_one_run(&files)?;
        let missing_records = gaps(directory, replicas, &files);
        problems.extend_from_slice(&missing_records);

        let ended_at = files.iter().map(|one| one.stopped_at).max().unwrap_or_default();
        let is_killed = |one: &&ReplicaFiles| one.stopped_at + STOPPING_TIME < ended_at;
        let killed = files.iter().filter(is_killed).map(|one| (one.stopped_at, one.member));
        let mut kills = Vec::from_iter(killed);
        kills.sort();
        let json = describe(directory, replicas, ended_at, &files, &requests);
        Ok(ExternalRun { json, requests, problems, missing_records, replicas, kills })
    }

    /// The run's `records`, with those that a simulator would have added. Each message counts as
    /// forwarded at once, unless its receiver has stopped.
    pub fn complete(&self, records: impl Iterator<Item = Record>) -> impl Iterator<Item = Record> {
        let mut kills = self.kills.iter().peekable();
        records.flat_map(move |record| {
            let mut all = Vec::new();
            while let Some(&(at, member)) = kills.next_if(|(at, _)| *at < record.at) {
                let fact = Fact::Killed { member, by_itself: false };
                all.push(Record { at, source: SIMULATOR, fact });
            }
            all.extend(once(record).chain(self.routings(&record)));
            all
        })
    }

    /// What a simulator would have recorded of the message that `record` sends, if it sends one.
    fn routings(&self, record: &Record) -> Vec<Record> {
        let Record { at, source: from, fact: Fact::Sent { to, number, bytes, .. } } = *record
        else {
            return Vec::new();
        };
        let routing = |to: Member| {
            let is_dead = self.kills.iter().any(|kill| kill.1 == to && kill.0 < at);
            let fate = if is_dead { Fate::Dead } else { Fate::Delivered };
            Record { at, source: SIMULATOR, fact: Fact::Routed { from, to, number, fate, bytes } }
        };
        to.receivers(from, self.replicas).iter().map(routing).collect()
    }
}

/// The replicas whose record files in `directory` can be opened, by rank. Whoever reads the records
/// reports the other files.
fn open_replicas(
    directory: &Path,
    start_us: u64,
    problems: &mut Vec<String>,
) -> Result<Vec<ReplicaFiles>, RecordFileError> {
    let inner = directory.join("records");
    let unreadable = |source| RecordFileError::Io { path: inner.clone(), source };
    let mut paths = Vec::new();
    for entry in std::fs::read_dir(&inner).map_err(unreadable)? {
        paths.push(entry.map_err(unreadable)?.path());
    }
    paths.retain(|path| path.extension().is_some_and(|ending| ending == "bin"));
    paths.sort();
    let mut files = Vec::new();
    for records in paths {
        let Ok(reader) = RecordReader::open(&records) else {
            continue;
        };
        let name = records.with_extension("prom");
        let metrics = LastMetrics::read(&directory.join(name.file_name().unwrap_or_default()));
        let metrics = metrics.map_err(|problem| problems.push(problem)).ok();
        let started_at = Micros(reader.header().clock_start_us.saturating_sub(start_us));
        files.push(ReplicaFiles {
            records,
            member: reader.header().source,
            started_at,
            stopped_at: started_at + metrics.as_ref().map_or(Micros(0), LastMetrics::uptime),
            has_restarted: false,
            sent: 0,
            decisions: Vec::new(),
            metrics,
        });
    }
    if files.is_empty() {
        return Err(RecordFileError::NoRecords(directory.to_owned()));
    }
    Ok(files)
}

/// How many replicas the run had. Some of them may have left no files.
fn count_replicas(files: &[ReplicaFiles]) -> usize {
    let of_one = |one: &ReplicaFiles| {
        let stated = one.metrics.as_ref().map_or(0, LastMetrics::replicas);
        stated.max(one.member.rank() + 1)
    };
    files.iter().map(of_one).max().unwrap_or_default()
}

/// Adds what the `records` say of each replica to its `files`. Returns the clients' requests.
fn follow(records: RunRecords, replicas: usize, files: &mut [ReplicaFiles]) -> Vec<ClientRequest> {
    let mut requests: Vec<ClientRequest> = Vec::new();
    let mut unanswered = FxHashMap::<RequestId, usize>::default();
    for Record { at, source, fact } in records {
        let Some(own) = files.iter_mut().find(|one| one.member == source) else {
            continue;
        };
        own.stopped_at = own.stopped_at.max(at);
        match fact {
            Fact::Sent { to, .. } => own.sent += to.receivers(source, replicas).len() as u64,
            Fact::Began { life, .. } => own.has_restarted |= life > 1,
            Fact::Decided(decision) => own.decisions.push(decision),
            Fact::Asked { client, request, operation } => {
                unanswered.insert(request, requests.len());
                requests.push(ClientRequest {
                    client,
                    mid: format!("{request:016x}").into(),
                    request,
                    operation,
                    key: "".into(),
                    value: None,
                    invoked_at_us: at.0,
                    answered_at_us: None,
                    answer: None,
                });
            }
            Fact::Answered { request, outcome, .. } => {
                if let Some(place) = unanswered.remove(&request) {
                    requests[place].answered_at_us = Some(at.0);
                    requests[place].answer = Some(outcome);
                }
            }
            _ => {}
        }
    }
    requests
}

/// Checks that no replica was first started after another one had stopped for good.
fn check_one_run(files: &[ReplicaFiles]) -> Result<(), ExternalError> {
    // Only the last metrics say for sure when a replica has stopped.
    let stopped = files.iter().filter(|one| one.metrics.is_some());
    let earlier = stopped.min_by_key(|one| one.stopped_at);
    let later = files.iter().filter(|one| !one.has_restarted).max_by_key(|one| one.started_at);
    match earlier.zip(later) {
        Some((earlier, later)) if earlier.stopped_at < later.started_at => {
            let (earlier, later) = (earlier.records.clone(), later.records.clone());
            Err(ExternalError::SeveralRuns { earlier, later })
        }
        _ => Ok(()),
    }
}

/// One line for each replica whose records are missing or begin late.
fn gaps(directory: &Path, replicas: usize, files: &[ReplicaFiles]) -> Vec<String> {
    let gap = |member: Member| match files.iter().find(|one| one.member == member) {
        None => Some(format!("{}: has no records of replica {member}", directory.display())),
        Some(own) if own.has_restarted => Some(format!(
            "{}: the replica has restarted, and the file has only its latest start",
            own.records.display()
        )),
        Some(_) => None,
    };
    (0..=u8::MAX).take(replicas).map(Member).filter_map(gap).collect()
}

/// The name of the built-in profile that has exactly these settings.
fn profile_of(tuning: &Tuning) -> &'static str {
    let is_it = |name: &&str| tuning_file::load(name).is_ok_and(|known| known.tuning == *tuning);
    EMBEDDED.iter().map(|(name, _)| *name).find(is_it).unwrap_or(OWN_PROFILE)
}

/// The content of `run.json`. The settings are those of the first replica that has left any.
fn describe(
    directory: &Path,
    replicas: usize,
    ended_at: Micros,
    files: &[ReplicaFiles],
    requests: &[ClientRequest],
) -> Value {
    let first = files.iter().find_map(|one| Some((one.metrics.as_ref()?, &one.decisions)));
    let tuning = first.and_then(|(metrics, decisions)| metrics.first_tuning(decisions));
    let counted = |one: &ReplicaFiles| one.metrics.as_ref().map_or(one.sent, LastMetrics::sent);
    let served = || requests.iter().filter(|one| one.answer == Some(AnswerKind::Ok));
    let gets = served().filter(|one| one.operation == OperationKind::Get).count();
    let place = directory.canonicalize().unwrap_or_else(|_| directory.to_owned());
    json!({
        "laconic_version": first.map_or("unknown", |(metrics, _)| metrics.version()),
        // These keep the advice above the fewest messages that the course's scenarios accept.
        "scenario": {
            "replicas": replicas,
            "requests": served().count(),
            "mix": gets as f64 / served().count().max(1) as f64,
            "drops": 0.0,
            "tests": { "maximum_appends_batched_fraction": USUAL_BATCHED_FRACTION },
        },
        "own_scenario": true,
        "tuning": tuning.clone().unwrap_or_default(),
        "budget": first.map_or(json!({}), |(metrics, _)| metrics.limits()),
        "outcome": {
            "schema": SCHEMA,
            "engine": EXTERNAL_ENGINE,
            "timing": "",
            "profile": tuning.as_ref().map_or(UNKNOWN_PROFILE, profile_of),
            "foreign": false,
            "scenario": place.file_name().unwrap_or_default().to_string_lossy(),
            "seed": 0,
            "ended_at_us": ended_at.0,
            "messages": { "counted": files.iter().map(counted).sum::<u64>() },
        },
    })
}
