//! `laconic import raft-text`: messages that logs describe as etcd's Raft library does.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::io::{Cursor, Read};
use std::path::{Path, PathBuf};

use clap::Args;
use laconic_import::infer::Timing;
use laconic_import::log::Line;
use laconic_import::message::SeenMessage;
use laconic_import::names::Names;
use laconic_import::raft_text::{Log, Logged, Logs, TimeReader};
use laconic_raft::{Member, Micros};
use laconic_sim::directory::begin;
use laconic_util::text_file::{Stream, open_text, printable, shell_word};
use laconic_util::words::counted;
use serde_json::Value;

use super::directory::{RunWriter, program, run_json};
use super::in_order::InOrder;
use super::live::Live;
use crate::cli::failure::Failure;
use crate::cli::output::file_name;

/// Import logs in the format of etcd's Raft library (raft.DescribeMessage)
#[derive(Args)]
#[command(after_help = "\
Other text on a line is allowed: timestamps, fields, JSON, or a log collector's
prefix. Logs may be compressed with gzip. The logs of several members form one
run, and a message logged by both sender and receiver counts once. CockroachDB
and others can log these lines. They have many Raft groups, and a run shows one
of them.

Examples:
  laconic import raft-text node1.log node2.log node3.log -o run
  laconic import raft-text cockroach.log --group r70 -o run")]
pub struct RaftTextArguments {
    /// The members' logs
    #[arg(required = true, value_name = "LOG")]
    logs: Vec<PathBuf>,
    /// The run directory to create
    #[arg(long, short = 'o', value_name = "RUN")]
    pub out: PathBuf,
    /// The Raft group to import: r70, or the value of a field such as region_id= or group=
    #[arg(long, value_name = "NAME")]
    group: Option<String>,
    /// Replace the run in RUN; other files there are kept
    #[arg(long)]
    pub force: bool,
}

/// How many messages show what the lines of a log look like.
const START_MESSAGES: usize = 100;
const YEAR_US: u64 = 365 * 86_400_000_000;

/// A member's log.
struct Source<'a> {
    path: &'a Path,
    /// The buffered input of a pipe, which cannot be read twice.
    kept: Option<Vec<u8>>,
    /// The timestamp format of this log.
    times: TimeReader,
    /// Whether the first message has lost part of its sender or of its time.
    is_cut: bool,
}

impl Source<'_> {
    fn wrong(&self, error: &dyn Display) -> Failure {
        Failure::input_at(self.path, error)
    }

    fn of(path: &Path) -> Result<Source<'_>, Failure> {
        let mut source = Source { path, kept: None, times: TimeReader::default(), is_cut: false };
        if !std::fs::metadata(path).is_ok_and(|found| found.is_file()) {
            let mut kept = Vec::new();
            let read = open_text(path).and_then(|mut input| input.read_to_end(&mut kept));
            read.map_err(|error| source.wrong(&error))?;
            source.kept = Some(kept);
        }
        source.learn_start()?;
        Ok(source)
    }

    /// `tail -c` and log rotation can cut the first line anywhere, so the next lines must say what
    /// it should look like.
    fn learn_start(&mut self) -> Result<(), Failure> {
        let mut log = self.open()?;
        let start = std::iter::from_fn(|| log.next_message().transpose()).take(START_MESSAGES);
        let start: Vec<Logged> = start.collect::<Result<_, _>>().map_err(|e| self.wrong(&e))?;
        self.times = log.times();
        if let [first, rest @ ..] = &start[..] {
            let ids =
                || rest.iter().flat_map(|found| [&found.description.from, &found.description.to]);
            let sender = &first.description.from;
            let is_part_of_id =
                ids().all(|id| id != sender) && ids().any(|id| id.ends_with(sender));
            let again = self.open()?.next_message().map_err(|error| self.wrong(&error))?;
            let apart =
                again.zip(rest.last()).map_or(0, |(first, last)| first.at.0.abs_diff(last.at.0));
            self.is_cut = is_part_of_id || apart > YEAR_US;
        }
        Ok(())
    }

    fn open(&self) -> Result<Log<Stream>, Failure> {
        let input: Stream = match &self.kept {
            Some(kept) => Box::new(Cursor::new(kept.clone())),
            None => open_text(self.path).map_err(|error| self.wrong(&error))?,
        };
        let mut log = Log::new(input, self.times.clone());
        if self.is_cut {
            log.next_message().map_err(|error| self.wrong(&error))?;
        }
        Ok(log)
    }
}

/// A log that is read side by side with others.
struct Reader<'a> {
    source: &'a Source<'a>,
    log: Log<Stream>,
    group: Option<&'a str>,
    next: Option<Logged>,
    taken: u64,
}

impl<'a> Reader<'a> {
    fn open(source: &'a Source<'a>, group: Option<&'a str>) -> Result<Reader<'a>, Failure> {
        let mut reader = Reader { source, log: source.open()?, group, next: None, taken: 0 };
        reader.advance()?;
        Ok(reader)
    }

    /// The next message of the group.
    fn advance(&mut self) -> Result<Option<Logged>, Failure> {
        let before = self.next.take();
        let is_of_group =
            |found: &Logged| self.group.is_none() || found.group.as_deref() == self.group;
        while let Some(found) = self.log.next_message().map_err(|e| self.source.wrong(&e))? {
            if is_of_group(&found) {
                self.next = Some(found);
                break;
            }
        }
        self.taken += 1;
        Ok(before)
    }
}

/// The result of the first pass for one group.
#[derive(Default)]
struct Group {
    names: Names,
    start: Option<Micros>,
    messages: u64,
}

/// The first pass: finds the members and the start time of each group.
fn look(sources: &mut [Source<'_>]) -> Result<BTreeMap<Option<String>, Group>, Failure> {
    let mut groups: BTreeMap<Option<String>, Group> = BTreeMap::new();
    for source in sources {
        let mut log = source.open()?;
        while let Some(found) = log.next_message().map_err(|error| source.wrong(&error))? {
            let group = groups.entry(found.group).or_default();
            for id in [&found.description.from, &found.description.to] {
                group.names.add(id).map_err(|error| source.wrong(&error))?;
            }
            group.start = Some(group.start.map_or(found.at, |start| start.min(found.at)));
            group.messages += 1;
        }
        source.times = log.times();
    }
    Ok(groups)
}

/// Selects the group to import.
fn choose(
    mut groups: BTreeMap<Option<String>, Group>,
    wanted: Option<&str>,
) -> Result<Group, String> {
    let told = |groups: &BTreeMap<Option<String>, Group>| {
        let named = groups.iter().filter_map(|(name, group)| Some((name.as_ref()?, group)));
        let mut named: Vec<_> = named.collect();
        named.sort_by_key(|(_, group)| std::cmp::Reverse(group.messages));
        let first = named.iter().take(8).map(|(name, group)| {
            let lines = counted(group.messages, "line", "lines");
            format!("{} ({lines})", printable(name))
        });
        let more = if named.len() > 8 { ", ..." } else { "" };
        first.collect::<Vec<_>>().join(", ") + more
    };
    if let Some(wanted) = wanted {
        let found = groups.remove(&Some(wanted.to_owned()));
        return found.ok_or_else(|| match told(&groups) {
            known if known.is_empty() => "names no groups: leave --group out".to_owned(),
            known => format!("has no group {wanted}, but {known}"),
        });
    }
    if groups.keys().flatten().count() > 1 {
        let first = groups.iter().filter(|(name, _)| name.is_some());
        let most = first.max_by_key(|(_, group)| group.messages).and_then(|(name, _)| name.clone());
        let most = shell_word(&most.unwrap_or_default());
        let known = told(&groups);
        return Err(format!(
            "has messages of several groups: {known}. A run shows one: add --group {most}"
        ));
    }
    // Lines without a group belong to the only group.
    let mut all = Group::default();
    for group in groups.into_values() {
        for name in group.names.all() {
            all.names.add(name).map_err(|error| error.to_string())?;
        }
        all.start = all.start.into_iter().chain(group.start).min();
        all.messages += group.messages;
    }
    Ok(all)
}

/// Writes the run except `run.json`. Returns the content for that file, and the analysis.
pub fn import(arguments: &RaftTextArguments) -> Result<(Value, Option<Live>), Failure> {
    let sources: Result<Vec<_>, _> = arguments.logs.iter().map(|path| Source::of(path)).collect();
    let mut sources = sources?;
    for other in
        Vec::from_iter(sources.iter().filter(|log| !log.is_cut).map(|log| log.times.clone()))
    {
        sources.iter_mut().for_each(|source| source.times.align(&other));
    }
    let first = &arguments.logs[0].display();
    let wrong = |reason: String| Failure::input(format!("{first}: {reason}"));
    let wanted = arguments.group.as_deref();
    let groups = look(&mut sources)?;
    if groups.is_empty() {
        let words = "describes no message (1->2 MsgApp Term:6 Log:6/49 ...): log the output of \
                     raft.DescribeMessage";
        return Err(wrong(words.to_owned()));
    }
    let Group { names, start, .. } = choose(groups, wanted).map_err(wrong)?;
    let start = start.unwrap_or_default();
    let replicas = names.all().len();
    if replicas < 3 {
        return Err(wrong(format!("names {replicas} members, but a budget needs 3 to 21")));
    }
    begin(&arguments.out, &Value::Null).map_err(Failure::environment)?;
    let writer = RunWriter::create(&arguments.out, replicas, Timing::CAPTURED, false)?;
    let mut writer = writer.analysed()?;
    merge(&sources, wanted, &names, start, &mut writer)?;
    let (learnt, live) = writer.finish()?;
    let files = arguments.logs.iter().map(|path| shell_word(&file_name(path)));
    let files: Vec<String> = files.collect();
    let group = wanted.map_or(String::new(), |group| format!(" --group {}", shell_word(group)));
    let command = format!("laconic import raft-text {}{group} -o RUN", files.join(" "));
    let mut program = program(&learnt, command);
    let ids = names.all().iter().zip(0..);
    if ids.clone().any(|(name, rank)| *name != Member(rank).to_string()) {
        program.names = names.all().to_vec();
    }
    Ok((run_json(&files[0], replicas, &learnt, &program)?, live))
}

/// Reads all logs side by side, and writes each message once.
fn merge(
    sources: &[Source<'_>],
    group: Option<&str>,
    names: &Names,
    start: Micros,
    writer: &mut RunWriter,
) -> Result<(), Failure> {
    let mut order = InOrder::default();
    let mut write = |mut message: SeenMessage| {
        message.at = message.at.since(start);
        message.ended_at = message.ended_at.map(|at| at.since(start));
        let first = order.add(message.at, message);
        first.map_or(Ok(()), |message| writer.take_in(Line::Message(message)))
    };
    let readers: Result<Vec<_>, _> =
        sources.iter().map(|source| Reader::open(source, group)).collect();
    let mut readers = readers?;
    let mut both = Logs::new(names.clone());
    // Logs without timestamps are interleaved.
    let earliest = |readers: &[Reader<'_>]| {
        let heads = readers.iter().enumerate();
        let heads =
            heads.filter_map(|(log, lines)| Some((lines.next.as_ref()?.at, lines.taken, log)));
        heads.min().map(|(.., log)| log)
    };
    while let Some(log) = earliest(&readers) {
        if let Some(Logged { at, description, .. }) = readers[log].advance()? {
            let message = both.add(log, at, description);
            message.map_err(|error| sources[log].wrong(&error))?.map_or(Ok(()), &mut write)?;
        }
    }
    both.rest().try_for_each(&mut write)?;
    order.rest().try_for_each(|message| writer.take_in(Line::Message(message)))
}
