//! `laconic import FILE`: imports a message log. A file is read twice, because any line may name a
//! new replica. Piped input is buffered, unless its header lists the replicas.

use std::path::Path;

use laconic_import::Unknown;
use laconic_import::infer::Timing;
use laconic_import::log::{Line, LogError, LogReader};
use laconic_raft::{Member, Micros};
use laconic_sim::directory::begin;
use laconic_util::text_file::{Stream, open_text, shell_word};
use serde_json::Value;

use super::directory::{RunWriter, give_up, program, run_json};
use super::in_order::InOrder;
use super::live::Live;
use crate::cli::failure::Failure;
use crate::cli::output::{complain, file_name};

/// A log, and its name in errors.
struct Source<'a> {
    path: &'a Path,
    name: String,
    is_pipe: bool,
}

/// A log that starts later than this uses another epoch, such as 1970 or boot time. Its times are
/// made relative to its first line.
const LATEST_START: Micros = Micros::from_seconds(60);

/// Writes lines that come in time order.
struct Writer {
    run: RunWriter,
    /// The time origin, known after the first line.
    start: Option<Micros>,
}

impl Writer {
    fn take_in(&mut self, line: Line) -> Result<(), Failure> {
        let first = line.at();
        let start = || if first > LATEST_START { first } else { Micros(0) };
        let start = *self.start.get_or_insert_with(start);
        self.run.take_in(line.since(start))
    }
}

type Log = LogReader<Stream>;

impl Source<'_> {
    fn wrong(&self, error: &LogError) -> Failure {
        Failure::input(format!("{}: {error}", self.name))
    }

    fn open(&self) -> Result<Log, Failure> {
        let input = open_text(self.path);
        let input = input.map_err(|error| Failure::input(format!("{}: {error}", self.name)))?;
        LogReader::new(input).map_err(|error| self.wrong(&error))
    }

    /// Calls `act` for each remaining line of `log`.
    fn each(
        &self,
        log: &mut Log,
        mut act: impl FnMut(Line) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        while let Some(line) = log.next_line().map_err(|error| self.wrong(&error))? {
            act(line)?;
        }
        Ok(())
    }

    /// Reads `log` to its end to learn the replicas' names. Returns its lines if it is a pipe or
    /// too far out of order to stream.
    fn look(&self, log: &mut Log) -> Result<Vec<Line>, Failure> {
        let mut kept = Vec::new();
        let mut order = InOrder::default();
        self.each(log, |line| {
            if self.is_pipe {
                kept.push(line);
            } else {
                let _ = order.add(line.at(), ());
            }
            Ok(())
        })?;
        if order.late() > 0 {
            self.each(&mut self.open()?, |line| {
                kept.push(line);
                Ok(())
            })?;
        }
        Ok(kept)
    }

    /// Writes the rest of `log`. Returns how many lines were too far out of order to keep their
    /// times.
    fn write(&self, log: &mut Log, writer: &mut Writer) -> Result<u64, Failure> {
        let mut order = InOrder::default();
        self.each(log, |line| {
            order.add(line.at(), line).map_or(Ok(()), |line| writer.take_in(line))
        })?;
        let late = order.late();
        order.rest().try_for_each(|line| writer.take_in(line))?;
        Ok(late)
    }
}

/// Writes the run except `run.json`. Returns the content for that file, and the analysis.
pub fn import(input: &Path, out: &Path) -> Result<(Value, Option<Live>), Failure> {
    let is_pipe = !std::fs::metadata(input).is_ok_and(|found| found.is_file());
    let name =
        if input == Path::new("-") { "standard input".into() } else { input.display().to_string() };
    let source = Source { path: input, name, is_pipe };
    let mut log = source.open()?;
    let is_read_once = source.is_pipe && log.names().are_known();
    let mut kept = if is_read_once { Vec::new() } else { source.look(&mut log)? };
    let remark = |log: &Log| {
        log.remarks().into_iter().for_each(|remark| complain(format!("{}: {remark}", source.name)));
    };
    remark(&log);
    let replicas = log.names().all().len();
    if replicas < 3 {
        let words = "but a budget needs 3 to 21";
        return Err(Failure::input(format!("{}: names {replicas} replicas, {words}", source.name)));
    }
    begin(out, &Value::Null).map_err(Failure::environment)?;
    let timing = if log.tells_states() { Timing::EXACT } else { Timing::CAPTURED };
    let mut writer = RunWriter::create(out, replicas, timing, log.tells_states())?;
    let run = log.run();
    if run.is_none() {
        // A Laconic run is analysed afterwards, because that needs its settings from the start.
        writer = writer.analysed()?;
    }
    let start = run.as_ref().map(|_| Micros(0));
    let mut writer = Writer { run: writer, start };
    if !kept.is_empty() {
        kept.sort_by_key(Line::at);
        kept.into_iter().try_for_each(|line| writer.take_in(line))?;
    } else if is_read_once {
        let written = source.write(&mut log, &mut writer);
        let late = written.inspect_err(|_| give_up(out))?;
        remark(&log);
        if late > 0 {
            let words = "lines arrived too far out of order and were given later times: write the \
                         log to a file first";
            complain(format!("{}: {late} {words}", source.name));
        }
    } else {
        source.write(&mut source.open()?, &mut writer)?;
    }
    let (learnt, live) = writer.run.finish()?;
    // The settings of an exported run explain its messages only if these still have their numbers.
    let is_whole = |run: &Value| learnt.unknown.is_subset(&Unknown::of_run(run));
    if let Some(run) = run.filter(is_whole) {
        return Ok((run, live));
    }
    let file = file_name(input);
    let command = format!("laconic import {} -o RUN", shell_word(&file));
    let mut program = program(&learnt, command);
    let ids = (0..replicas as u8).map(|rank| Member(rank).to_string());
    if !ids.eq(log.names().all().iter().cloned()) {
        program.names = log.names().all().to_vec();
    }
    Ok((run_json(&file, replicas, &learnt, &program)?, live))
}
