//! Reads the logs of etcd's members. `line` finds the JSON in each line, `entry` says what it
//! means, `members` finds the cluster, and `replay` makes a member's slices of its entries.
//!
//! etcd logs only what is slow or fails. So these slices have no ordinary requests and no
//! ordinary syncs.

mod entry;
mod line;
mod members;
mod replay;

use std::collections::BTreeMap;

use laconic_history::counts::{Observation, printable};
use laconic_history::{Evidence, MemberHistory};
use laconic_raft::Micros;
use laconic_server::Failure;
use laconic_util::text_file::read_line;
use xxhash_rust::xxh3::xxh3_64;

use super::files::LogFile;
use super::roster::{Roster, parse_id};
use entry::Entry;
use line::Line;
use members::Members;
use replay::Replay;

const MAX_LINE_BYTES: usize = 1 << 20;
const TEXT_FORMAT: &str = "it has the text format of etcd 3.4, which the doctor does not read; \
                           start etcd with --logger=zap";

/// The lines of one member in one file.
#[derive(Default)]
struct Journal {
    id: Option<u64>,
    /// The name from the last start, or else that of the file.
    name: String,
    entries: Vec<(Micros, Entry)>,
}

impl Journal {
    fn add(&mut self, line: &Line, entry: Entry) {
        if matches!(entry, Entry::Start { .. }) {
            self.name = line.text("name").to_owned();
        }
        // Of the other lines, one in a second is enough to show that the member ran.
        let is_repeat = |(at, last): &mut (Micros, Entry)| {
            matches!((last, &entry), (Entry::Other, Entry::Other))
                && at.0 / 1_000_000 == line.at.0 / 1_000_000
        };
        self.entries.pop_if(is_repeat);
        self.entries.push((line.at, entry));
    }

    /// Splits off the last start, because it is that of a new member.
    fn split_at_last_start(&mut self) -> Journal {
        let is_start = |(_, entry): &(Micros, Entry)| matches!(entry, Entry::Start { .. });
        let place = self.entries.iter().rposition(is_start).unwrap_or(self.entries.len());
        Journal { id: None, name: self.name.clone(), entries: self.entries.split_off(place) }
    }
}

/// The ID of the member that has written `line`, if the line has it.
fn writer_of(line: &Line) -> Option<u64> {
    let of_raft = || parse_id(line.text("msg").strip_prefix("raft.node: ")?.split(' ').next()?);
    line.id("local-member-id").or_else(of_raft)
}

/// The journals in `file`. `problems` gets a line if a part of it cannot be read.
fn read(
    LogFile { path, mut text }: LogFile,
    members: &mut Members,
    problems: &mut Vec<String>,
) -> Vec<Journal> {
    let stem = path.file_stem().unwrap_or_default().to_string_lossy();
    let mut open = BTreeMap::<String, Journal>::new();
    let mut journals = Vec::new();
    let (mut bytes, mut number, mut unknown) = (Vec::new(), 0, Vec::new());
    let mut has_text_format = false;
    loop {
        bytes.clear();
        match read_line(&mut text, &mut bytes, MAX_LINE_BYTES) {
            // The second half of CRLF is no line.
            Ok(true) if bytes.is_empty() => continue,
            Ok(true) => number += 1,
            Ok(false) => break,
            Err(error) => {
                problems.push(format!(
                    "{}: it breaks off after line {number}: {error}",
                    path.display()
                ));
                break;
            }
        }
        let raw = String::from_utf8_lossy(&bytes);
        let Some(line) = Line::parse(&raw) else {
            has_text_format |=
                [" I | ", " W | ", " N | ", " E | "].iter().any(|it| raw.contains(it));
            unknown.extend((!raw.trim().is_empty()).then_some(number));
            continue;
        };
        // `kubectl logs --prefix` mixes several pods.
        let pod = raw.strip_prefix("[pod/").and_then(|rest| rest.split('/').next());
        let name = pod.unwrap_or(&stem);
        let new = || Journal { name: name.to_owned(), ..Journal::default() };
        let journal = open.entry(name.to_owned()).or_insert_with(new);
        if let Some(id) = writer_of(&line) {
            if journal.id.is_some_and(|known| known != id) {
                let successor = journal.split_at_last_start();
                journals.push(std::mem::replace(journal, successor));
            }
            journal.id = Some(id);
        }
        let entry = Entry::of(&line);
        members.learn(&line, &entry);
        journal.add(&line, entry);
    }
    journals.extend(open.into_values());
    let cause = match unknown.first() {
        _ if has_text_format => TEXT_FORMAT.to_owned(),
        _ if journals.is_empty() => {
            "not a file of `laconic doctor --out`, a snapshot or a log of etcd".to_owned()
        }
        Some(only) if unknown.len() == 1 => format!("line {only} is not etcd's JSON"),
        Some(first) => {
            format!("{} lines are not etcd's JSON, the first being line {first}", unknown.len())
        }
        None => return journals,
    };
    problems.push(format!("{}: {cause}", path.display()));
    journals
}

/// Adds the `slices` of a log to `evidence`, before any that were sampled from that member.
fn add_history(evidence: &mut Evidence, mut history: MemberHistory) {
    let known = evidence.members.iter_mut().find(|it| it.state.rank == history.state.rank);
    match known {
        Some(sampled) => {
            let first = sampled.slices.first().map_or(Micros::NEVER, |slice| slice.period.from);
            history.slices.retain(|slice| slice.period.until <= first);
            sampled.slices.splice(..0, history.slices);
        }
        None => evidence.members.push(history),
    }
}

/// Adds the members' logs in `files` to `evidence`.
///
/// # Errors
/// If no file is a log of etcd and there is no other evidence, or they are of another cluster.
pub fn add_logs(evidence: &mut Evidence, files: Vec<LogFile>) -> Result<(), Failure> {
    let mut members = Members::new(Roster::of(evidence));
    let mut problems = Vec::new();
    let journals =
        Vec::from_iter(files.into_iter().flat_map(|it| read(it, &mut members, &mut problems)));
    if journals.is_empty() && evidence.members.is_empty() {
        return Err(Failure::Input(problems.join("; ")));
    }
    let sampled = evidence.authority().map(|member| member.state.clone());
    let id = sampled.as_ref().and_then(|state| parse_id(&state.cluster));
    if id.is_some_and(|id| !members.clusters.is_empty() && !members.clusters.contains(&id)) {
        return Err(Failure::input("--endpoints", "the logs are of another cluster"));
    }
    members.find_readers(journals.iter().flat_map(|it| &it.entries).map(|(_, entry)| entry));
    let mut by_member = BTreeMap::<u64, Vec<(Micros, Entry)>>::new();
    for Journal { id, name, entries } in journals {
        let id = id.unwrap_or_else(|| xxh3_64(name.as_bytes()));
        let has_start = entries.iter().any(|(_, entry)| matches!(entry, Entry::Start { .. }));
        if has_start || !members.names.contains_key(&id) {
            members.names.insert(id, printable(name.as_bytes()));
        }
        members.add(id);
        by_member.entry(id).or_default().extend(entries);
    }
    let peers = members.rank_all();
    let end = Some(evidence.period().until).filter(|_| sampled.is_some()).unwrap_or(Micros::NEVER);
    for (id, mut entries) in by_member {
        entries.retain(|(at, _)| *at < end);
        entries.sort_by_key(|(at, _)| *at);
        let rank = members.rank_of(id);
        let slices = Replay::run(rank, entries, &mut members);
        let Some(now) = slices.last().map(|last| last.period.until) else { continue };
        let mut known =
            sampled.as_ref().map_or_else(|| members.peers.clone(), |it| it.members.clone());
        // A removed member still needs its name.
        known.entry(rank).or_insert_with(|| peers[&rank].clone());
        let state =
            Observation { rank, members: known, is_leaderless: true, ..Observation::default() };
        add_history(evidence, MemberHistory { state, now, slices, ..MemberHistory::default() });
        evidence.etcd.get_or_insert_default().logged.push(rank);
    }
    evidence.members.sort_by_key(|member| member.state.rank);
    evidence.problems.extend(problems);
    Ok(())
}
