//! `laconic records`: a run's records as JSON lines, or as lines for people.

use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum};
use laconic_import::log::{self, Line, Request};
use laconic_import::observe::LogExporter;
use laconic_instruments::metrics::KeptMetrics;
use laconic_model::run_info::{RunInfo, read_run};
use laconic_raft::Micros;
use laconic_records::archive::{RunFiles, RunRecords, Unknown};
use laconic_records::{Record, Sink};

use super::failure::{ExitStatus, Failure};
use super::names::{named, names_in};
use super::output::{complain, print};
use super::saved_run::SavedRun;

/// Lines are printed in pieces of about this many bytes.
const CHUNK_BYTES: usize = 1 << 16;

/// Print the raw records of a simulated run, as JSON lines or text
#[derive(Args)]
#[command(after_help = "\
Each line is an object: at_us (microseconds since the start of the run), source
(a replica's rank, or \"simulator\"), fact, and the fields of that fact:
  sent         to, n, kind, why, term, first, entries, bytes
  received     from, n, kind, why, term, disposition
  asked        client, request, operation
  taken        client, request, index, term
  refused      client, request, reason, bytes
  held         client, request
  answered     client, request, outcome, index, term
  garbage      reason, bytes
  woken
  retuned      knobs (how many changed)
  began        life, term, last (of its log)
  stored       entries, bytes, took_us
  decided      knob, before, after, reason, measured
  routed       from, to, n, fate, bytes
  killed       member, by_itself
  partitioned  majority (the ranks of that side; none: the partition ended)
and, for each change of a replica's state:
  term_started          term
  leader_heard          leader, term
  became_pre_candidate  term
  became_candidate      term
  became_leader         term, heard_commit, opened
  stepped_down          term, reason
  voted                 candidate, term
  appended              first, last, term
  truncated             first, last
  committed             through
  batch_sent            first, last
  resend_timeout        member, attempt, batch_waits
  suspected             member
  trusted               member
  leader_given_up       leader, term
  members_changed       voters, learner

A message has a type too, if its kind only says how it is stored: forward,
read_request, read_answer, commit_notice, snapshot or alive.

Examples:
  laconic sim simple-2 --seed 1 --out run
  laconic records run | head
  laconic records run --text | less
  laconic records run --as message-log > messages.jsonl
  laconic records run --as open-metrics > run.om
  laconic records run/records/0002.bin | grep '\"became_leader\"'")]
pub struct RecordsArguments {
    /// A run directory from `laconic sim ... --out`, or one record file
    run: PathBuf,
    /// Print one sentence per record instead of JSON
    #[arg(long, conflicts_with = "form")]
    text: bool,
    /// Export the run in another format
    #[arg(long = "as", value_enum, value_name = "FORM")]
    form: Option<RecordsForm>,
}

/// Another form of a run's records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum RecordsForm {
    /// The messages as seen on the network, for laconic import and other programs
    MessageLog,
    /// Metrics, second by second, for promtool tsdb create-blocks-from openmetrics
    OpenMetrics,
}

/// Prints the records.
pub fn run(arguments: &RecordsArguments) -> Result<ExitStatus, Failure> {
    let mut records = RunRecords::open(&arguments.run).map_err(Failure::input)?;
    match arguments.form {
        Some(RecordsForm::MessageLog) => print_message_log(&arguments.run, &mut records)?,
        Some(RecordsForm::OpenMetrics) => print_metrics(&arguments.run, &mut records)?,
        None => {}
    }
    // A record file is in the directory `records`.
    let directory = arguments.run.ancestors().nth(if arguments.run.is_file() { 2 } else { 0 });
    let names = directory.map(names_in).unwrap_or_default();
    let saved = directory.and_then(|directory| read_run(directory).ok());
    let unknown = Unknown::of_run(&saved.unwrap_or_default());
    let json_line = |record: &Record| {
        let keys = unknown.iter().filter_map(|what| what.record_key());
        keys.fold(record.json_line(), |line, key| {
            line.replace(&format!("\"{key}\":0"), &format!("\"{key}\":null"))
        })
    };
    let mut lines = String::new();
    for record in records.by_ref() {
        lines +=
            &if arguments.text { named(record.to_string(), &names) } else { json_line(&record) };
        lines.push('\n');
        if lines.len() >= CHUNK_BYTES {
            print(&std::mem::take(&mut lines))?;
        }
    }
    print(&lines)?;
    records.problems().iter().for_each(complain);
    Ok(if records.problems().is_empty() { ExitStatus::Good } else { ExitStatus::BadInput })
}

fn info_of(run: &Path, saved: &SavedRun) -> Result<RunInfo, Failure> {
    let info = RunInfo::from_json(saved.json());
    info.map_err(|reason| Failure::input_at(&run.join("run.json"), reason))
}

/// Prints the metrics computed from the records.
fn print_metrics(run: &Path, records: &mut RunRecords) -> Result<(), Failure> {
    let saved = SavedRun::open(run)?;
    let is_ours = saved.json()["outcome"]["foreign"] != true;
    let mut metrics = KeptMetrics::new(info_of(run, &saved)?, is_ours);
    saved.complete(records).for_each(|record| metrics.record(&record));
    print(&metrics.finish())
}

/// Prints the run as a message log: its clients' requests, then all that happened, in time order.
fn print_message_log(run: &Path, records: &mut RunRecords) -> Result<(), Failure> {
    let saved = SavedRun::open(run)?;
    let replicas = match RunFiles::of(run).map_err(Failure::input)? {
        Some(files) => files.replicas,
        None => info_of(run, &saved)?.replicas,
    };
    print(&(log::header(replicas, saved.json().clone()) + "\n"))?;
    let requests = saved.requests().map_err(Failure::input)?;
    let mut requests = requests.iter().map(Request::of_client).peekable();
    let mut exporter = LogExporter::new(replicas).without(Unknown::of_run(saved.json()));
    let mut lines = Vec::new();
    let mut text = String::new();
    let mut tell = |lines: &mut Vec<Line>, text: &mut String, until: Micros| {
        for line in lines.drain(..) {
            while let Some(request) = requests.next_if(|request| request.at <= line.at()) {
                text.extend(log::json_line(&Line::Request(request)).map(|line| line + "\n"));
            }
            text.extend(log::json_line(&line).map(|line| line + "\n"));
        }
        while let Some(request) = requests.next_if(|_| until == Micros::NEVER) {
            text.extend(log::json_line(&Line::Request(request)).map(|line| line + "\n"));
        }
        if text.len() >= CHUNK_BYTES { print(&std::mem::take(text)) } else { Ok(()) }
    };
    for record in saved.complete(records) {
        exporter.record(&record, &mut lines);
        tell(&mut lines, &mut text, record.at)?;
    }
    exporter.finish(&mut lines);
    tell(&mut lines, &mut text, Micros::NEVER)?;
    print(&text)
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use clap::Args;

    use super::RecordsArguments;
    use laconic_raft::{Member, Micros};
    use laconic_records::Record;
    use laconic_records::samples::one_of_each;

    /// For each fact, its keys.
    type Keys = BTreeMap<String, BTreeSet<String>>;

    /// The keys that the help names. Each line of it is one fact.
    fn told() -> Keys {
        let help = RecordsArguments::augment_args(clap::Command::new("records"));
        let help = help.get_after_help().unwrap().to_string();
        let list = help.split("\n\nExamples").next().unwrap();
        let rows = list.lines().filter_map(|line| line.strip_prefix("  "));
        let row = |row: &str| {
            let (fact, keys) = row.split_once(' ').unwrap_or((row, ""));
            let keys = keys.split('(').next().unwrap_or_default().split(',').map(str::trim);
            let keys = keys.filter(|key| !key.is_empty()).map(str::to_owned).collect();
            (fact.to_owned(), keys)
        };
        rows.map(row).collect()
    }

    #[test]
    fn the_help_names_every_fact_and_its_keys() {
        let mut written = Keys::new();
        for fact in one_of_each() {
            let record = Record { at: Micros(7), source: Member(2), fact };
            let line: serde_json::Value = serde_json::from_str(&record.json_line()).unwrap();
            let mut keys: BTreeSet<String> = line.as_object().unwrap().keys().cloned().collect();
            assert!(["at_us", "source", "fact"].iter().all(|key| keys.remove(*key)));
            written.insert(line["fact"].as_str().unwrap().to_owned(), keys);
        }
        assert_eq!(written, told());
    }
}
