//! `laconic postmortem`: analyses a cluster's last failure from black boxes or records.

mod from_faults;
mod from_records;
mod served;

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use clap::Args;
use laconic_instruments::recorder::{Postmortem, ReadBox, examine, read_box};
use laconic_model::run_info::read_run;
use laconic_raft::Member;
use laconic_records::ClientRequest;
use laconic_records::archive::{RecordFileError, RunFiles, read_records};
use laconic_util::terminal::text;
use serde::Serialize;

use super::endpoints::Endpoints;
use super::failure::{ExitStatus, Failure};
use super::names::names_in;
use super::output::{complain, print, print_styled};
use super::saved_run::SavedRun;
use from_records::{Recovered, collect};

/// Explain the last failure of a simulated run or a served cluster
#[derive(Args)]
#[command(after_help = "\
If simulator.bin is next to the boxes, the failure is the last time a replica
was killed or exited. Otherwise it is the end of the box that ends first. Times
are relative to it. `last n` is the number of the replica's last message. A
message sent more than a second before counts as lost, not as in flight. A box
keeps 65,536 records: overwritten values are shown as `?`. A run without boxes,
virtual or imported, is read from its records. In a capture, a member counts as
failed if it sent nothing in the last three seconds. The boxes of laconic serve
show no failure (kind none) unless a member has missed another.

If a simulated run had no crash, but a partition, another fault or a failed
check, the output has the cause of each election instead. Its JSON has only
failure and events.

JSON (--json): failure (replica, at_us, kind, silent_for_us), leaders,
replicas (role, term, last, commit, last_sent, box_ends_us, records, torn),
in_flight (from, to, n, kind, why, sent_us, fate), requests (request, client,
operation, replica, asked_us, state, entry, holders, later), next_leader.
The boxes of laconic serve add names: the name of the member with each ID.

Exit status: 0 success; 2 if a box is missing, foreign or damaged (the rest is
reported), there are no boxes, or no replica failed.

With --endpoints, it explains each change of leader that the members remember,
and gives the verdict of `laconic doctor` for all that time.

Examples:
  laconic postmortem --endpoints localhost:2379
  laconic sim crash-4 --real --out run
  laconic postmortem run
  laconic sim crash-4 --out run; laconic postmortem run
  LACONIC_BLACK_BOX=boxes ./run config.json; laconic postmortem boxes")]
pub struct PostmortemArguments {
    /// The run's directory, or that of its black boxes
    #[arg(required_unless_present = "endpoints")]
    directory: Option<PathBuf>,
    /// Print one JSON object
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    endpoints: Endpoints,
}

/// Prints the postmortem.
pub fn run(arguments: &PostmortemArguments) -> Result<ExitStatus, Failure> {
    arguments.endpoints.is_chosen(arguments.directory.is_some())?;
    let Some(directory) = &arguments.directory else {
        #[cfg(feature = "serve")]
        return super::live::postmortem(&arguments.endpoints, arguments.json);
        #[cfg(not(feature = "serve"))]
        return Err(super::serve::not_built());
    };
    if let Some(status) = from_faults::explain(directory, arguments.json)? {
        return Ok(status);
    }
    let mut evidence = BoxEvidence::collect(directory)?;
    let simulator = evidence.simulator.take();
    let simulator = simulator.as_ref().map(|(start_us, records)| (*start_us, &**records));
    let mut names = names_in(directory);
    let is_healthy = !names.is_empty() && !served::is_anyone_missed(&evidence.boxes);
    // These hold boxes that were set aside at a restart.
    if directory.ends_with("crash") || directory.ends_with("previous") {
        names = names_in(&directory.join(".."));
    }
    for (id, read) in evidence.boxes.iter_mut().filter(|_| !arguments.json) {
        if let Some(name) = names.get(&read.header.source.0) {
            id.clone_from(name);
        }
    }
    let Some(mut postmortem) = examine(&evidence.boxes, simulator) else {
        let directory = directory.display();
        return Err(Failure::input(format!("{directory}: its black boxes hold no records")));
    };
    if is_healthy {
        postmortem.failure.kind = "none";
    }
    print(&text_of(&postmortem, &names, arguments.json))?;
    if !arguments.json {
        print(&unreceived_requests(directory, &postmortem))?;
        print_styled(&text(&from_faults::wrong_answers(&read_run(directory).unwrap_or_default())))?;
    }
    Ok(if evidence.complete { ExitStatus::Good } else { ExitStatus::BadInput })
}

/// A sentence about the requests that were on their way at the failure, and were never answered.
/// No replica has a record of them, so only the clients of a saved run know them.
fn unreceived_requests(directory: &Path, postmortem: &Postmortem) -> String {
    /// A request that is older than this has had the time to arrive.
    const TRANSIT_US: u64 = 100_000;

    let failed_at_us = postmortem.failure.at_us;
    let shortly_before = failed_at_us.saturating_sub(TRANSIT_US)..=failed_at_us;
    let is_held = |id: String| postmortem.requests.iter().any(|held| held.request == id);
    let is_lost = |request: &&ClientRequest| {
        request.answer.is_none()
            && shortly_before.contains(&request.invoked_at_us)
            && !is_held(format!("{:016x}", request.request))
    };

    let requests = SavedRun::open(directory).ok().and_then(|run| run.requests().ok());
    match requests.iter().flatten().filter(is_lost).count() {
        0 => String::new(),
        1 => "1 request was still on its way, and never got an answer.\n".to_owned(),
        lost => format!("{lost} requests were still on their way, and never got an answer.\n"),
    }
}

fn text_of(postmortem: &Postmortem, names: &BTreeMap<u8, String>, json: bool) -> String {
    #[derive(Serialize)]
    struct Named<'a> {
        #[serde(flatten)]
        postmortem: &'a Postmortem,
        #[serde(skip_serializing_if = "BTreeMap::is_empty")]
        names: BTreeMap<String, &'a String>,
    }
    if json {
        let names = names.iter().map(|(rank, name)| (Member(*rank).to_string(), name)).collect();
        // Numbers, strings and lists of them always serialize.
        serde_json::to_string(&Named { postmortem, names }).unwrap_or_default() + "\n"
    } else {
        postmortem.to_string()
    }
}

/// The boxes and records that could be read.
struct BoxEvidence {
    boxes: Vec<(String, ReadBox)>,
    simulator: Option<(u64, Vec<laconic_records::Record>)>,
    complete: bool,
}

impl BoxEvidence {
    fn collect(directory: &Path) -> Result<BoxEvidence, Failure> {
        let mut evidence = BoxEvidence { boxes: Vec::new(), simulator: None, complete: true };
        let inner = directory.join("boxes");
        let boxes = if inner.is_dir() { &inner } else { directory };
        let mut paths = box_files(boxes)?;
        let of_run = RunFiles::of(directory).unwrap_or_else(|problem| {
            evidence.complain(problem);
            None
        });
        RunFiles::retain(of_run, &mut paths);
        if let Some(files) = of_run.filter(|files| !files.real || paths.is_empty()) {
            let Recovered { boxes, simulator, problems } = collect(directory, files)?;
            problems.iter().for_each(|problem| evidence.complain(problem));
            return Ok(BoxEvidence { boxes, simulator, ..evidence });
        }
        for path in &paths {
            evidence.add_box(path);
        }
        evidence.note_missing(boxes);
        let beside = [directory.join("simulator.bin"), directory.join("../simulator.bin")];
        if let Some(path) = beside.iter().find(|path| path.is_file()) {
            evidence.add_simulator(path);
        }
        if evidence.boxes.is_empty() {
            Err(Failure::input(format!("{}: holds no black boxes", directory.display())))
        } else {
            Ok(evidence)
        }
    }

    fn complain(&mut self, line: impl std::fmt::Display) {
        complain(line);
        self.complete = false;
    }

    fn add_box(&mut self, path: &Path) {
        let read = match read_box(path) {
            Ok(read) => read,
            Err(error) => return self.complain(error),
        };
        if read.damaged_slots > 0 {
            let path = path.display();
            let slots = read.damaged_slots;
            let records = read.records.len();
            self.complain(format!(
                "{path}: {slots} slots are damaged or cut off; {records} records were read"
            ));
        }
        let id = path.file_stem().unwrap_or_default().to_string_lossy().into_owned();
        match self.boxes.iter().find(|(_, other)| other.header.source == read.header.source) {
            Some((other, _)) => {
                let line = format!("{}: the same replica as {other}.box", path.display());
                self.complain(line);
            }
            None => self.boxes.push((id, read)),
        }
    }

    /// Notes which boxes are missing: each box says how many replicas its cluster has.
    fn note_missing(&mut self, directory: &Path) {
        let replicas = self.boxes.iter().map(|(_, read)| read.header.replicas).max();
        let has = |rank| self.boxes.iter().any(|(_, read)| read.header.source.0 == rank);
        let missing: Vec<String> = (0..replicas.unwrap_or(0))
            .filter(|rank| !has(*rank))
            .map(|rank| rank.to_string())
            .collect();
        if !missing.is_empty() {
            let directory = directory.display();
            let ranks = missing.join(", ");
            self.complain(format!("{directory}: no black box of the replica of rank {ranks}"));
        }
    }

    fn add_simulator(&mut self, path: &Path) {
        match read_records(path) {
            Ok(read) => {
                if read.unread_bytes > 0 {
                    let path = path.display();
                    let bytes = read.unread_bytes;
                    self.complain(format!(
                        "{path}: the last {bytes} bytes are not complete records"
                    ));
                }
                self.simulator = Some((read.header.clock_start_us, read.records));
            }
            Err(RecordFileError::Io { source, .. }) if source.kind() == ErrorKind::NotFound => {}
            Err(error) => self.complain(error),
        }
    }
}

fn box_files(directory: &Path) -> Result<Vec<PathBuf>, Failure> {
    let failed = |error| Failure::input_at(directory, error);
    let entries = std::fs::read_dir(directory).map_err(failed)?;
    let mut files: Vec<PathBuf> = entries
        .filter_map(|entry| entry.ok().map(|entry| entry.path()))
        .filter(|path| path.extension().is_some_and(|ending| ending == "box"))
        .collect();
    files.sort();
    Ok(files)
}
