//! `laconic trace`: a kept run, or a served cluster, as one Chrome trace file.

use std::fs::{self, File};
use std::io::{BufReader, BufWriter, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use flate2::Compression;
use flate2::write::GzEncoder;
use laconic_instruments::trace::{Arrows, Labels, SpanFile, Window, draw};
use laconic_model::faults::AppliedFault;
use laconic_model::run_info::read_run;
use laconic_raft::Micros;
use laconic_records::archive::{RunFiles, RunRecords, read_history};
use laconic_records::{ClientRequest, Record, SIMULATOR};
use laconic_sim::directory::files_of_a_run;
use laconic_sim::external::ExternalRun;
use laconic_util::times::Unit;

use super::endpoints::{Endpoints, parse_period};
use super::failure::{ExitStatus, Failure};
#[cfg(feature = "serve")]
use super::live::{self, MemberFiles, Recent};
use super::names::names_in;
use super::output::{check_files, complain, print};

/// Draw a simulated run or a served cluster as a Chrome trace, for ui.perfetto.dev
#[derive(Args)]
#[command(after_help = "\
The upper rows show who leads, the elections, each replica's role, the batches,
and the messages in flight, with a row for each type and cause. Their slices
last as long as what they show. Messages that overlap share a slice.

Below, a `handling` shows how a replica handled one datagram or wake-up. Records
have its start but not its duration, so it is drawn at most 10 µs wide. Select
one, or `on its way` in a client's request, to see the arrows: to the leader, to
the followers, and back. A lost message ends on a row that names the reason.
A real run under LACONIC_SPANS (see laconic replica --help) also has rows of
spans, with the measured time of receive, decode, step, encode and send.

For a served cluster, give the directory of `laconic cluster --chrome-trace`, or
the files of `laconic serve --chrome-trace`. With --endpoints, running members
hand out their latest records instead. Such a trace has Unix times, and --from
and --to count from its start.

Exit status: 0 success; 2 if a file of the run cannot be read in full (the rest
is drawn) or there is none; 4 if the trace cannot be written.

Examples:
  laconic sim crash-4 --seed 1 --out run
  laconic trace run -o trace.json
  laconic trace run --from 12 --to 15 -o kill.json.gz
  LACONIC_SPANS=1/10 laconic sim simple-2 --real --trace trace.json
  laconic trace data           # after laconic cluster data --chrome-trace
  laconic trace --endpoints localhost:2379 --last 10s")]
pub struct TraceArguments {
    /// A run directory from `laconic sim ... --out`, or directories and files from `--chrome-trace`
    #[arg(required_unless_present = "endpoints")]
    run: Vec<PathBuf>,
    /// The file to write
    #[arg(short, long, value_name = "FILE", default_value = "trace.json")]
    output: PathBuf,
    /// Compress the trace to about a tenth (implied if FILE ends in .gz); Perfetto still opens it
    #[arg(long)]
    gzip: bool,
    /// Start the trace at this time of the run, such as 12.5s
    #[arg(long, value_name = "T", value_parser = parse_moment)]
    from: Option<Micros>,
    /// End the trace at this time of the run
    #[arg(long, value_name = "T", value_parser = parse_moment)]
    to: Option<Micros>,
    #[command(flatten)]
    endpoints: Endpoints,
    /// Draw this much of its past, as far as the members remember it
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = parse_period)]
    #[arg(conflicts_with = "run")]
    last: Duration,
}

/// Reads a moment of the run. A bare number is seconds.
pub(super) fn parse_moment(text: &str) -> Result<Micros, String> {
    let seconds = Unit::Seconds.number(text);
    match seconds.filter(|seconds| (0.0..=MAX_SECONDS).contains(seconds)) {
        Some(seconds) => Ok(Micros((seconds * 1e6).round() as u64)),
        None => Err(format!("must be seconds from 0 to {MAX_SECONDS:.0}, or a time such as 500ms")),
    }
}

/// A year: no run lasts longer.
const MAX_SECONDS: f64 = 366.0 * 86_400.0;

/// Which part of a run is drawn, and how it is written.
#[derive(Clone, Copy)]
pub(super) struct DrawingOptions {
    window: Window,
    gzip: bool,
}

impl DrawingOptions {
    /// All of a run, compressed if the file's name says so.
    pub(super) fn whole(output: &Path) -> DrawingOptions {
        DrawingOptions { window: Window::ALL, gzip: is_gzip(output) }
    }

    fn of(arguments: &TraceArguments) -> Result<DrawingOptions, Failure> {
        let gzip = arguments.gzip || is_gzip(&arguments.output);
        let window = match (arguments.from, arguments.to) {
            (None, None) => Window::ALL,
            (from, to) => {
                let from = from.unwrap_or_default();
                let to = to.unwrap_or(Micros(u64::MAX));
                if from >= to {
                    let line = "--from must be less than --to: nothing would be drawn";
                    return Err(Failure::input(line));
                }
                Window::new(from, to)
            }
        };
        Ok(DrawingOptions { window, gzip })
    }
}

fn is_gzip(path: &Path) -> bool {
    path.extension().is_some_and(|ending| ending == "gz")
}

/// Draws the trace, and prints what is in it.
pub fn run(arguments: &TraceArguments) -> Result<ExitStatus, Failure> {
    let drawing = DrawingOptions::of(arguments)?;
    arguments.endpoints.is_chosen(!arguments.run.is_empty())?;
    #[cfg(feature = "serve")]
    if let Some(status) = run_served(arguments, drawing)? {
        return Ok(status);
    }
    let [run] = &arguments.run[..] else { return Err(super::serve::not_built()) };
    check_from(arguments, run, ended_at(run))?;
    check_files(&[&arguments.output], &files_of_a_run(run).unwrap_or_default())?;
    let (arrows, problems) = draw_run(run, &arguments.output, drawing)?;
    let part = if drawing.window == Window::ALL { "" } else { "a part of " };
    print(&format!("{}: {part}{}\n", arguments.output.display(), summary(&arrows)))?;
    problems.iter().for_each(complain);
    Ok(if problems.is_empty() { ExitStatus::Good } else { ExitStatus::BadInput })
}

/// By default no more records are drawn. They make about 150 MB, which Perfetto still opens.
#[cfg(feature = "serve")]
const MAX_RECORDS: usize = 400_000;

/// Draws a served cluster. `None` if the arguments name a saved run instead.
#[cfg(feature = "serve")]
fn run_served(
    arguments: &TraceArguments,
    drawing: DrawingOptions,
) -> Result<Option<ExitStatus>, Failure> {
    if arguments.run.is_empty() {
        check_files(&[&arguments.output], &[])?;
        let recent = live::trace(&arguments.endpoints, arguments.last)?;
        return draw_recent(recent, arguments, drawing).map(Some);
    }
    let files = MemberFiles::read(&arguments.run)?;
    files.map(|files| merge(files, arguments, drawing)).transpose()
}

#[cfg(feature = "serve")]
fn merge(
    files: MemberFiles,
    arguments: &TraceArguments,
    mut drawing: DrawingOptions,
) -> Result<ExitStatus, Failure> {
    check_files(&[&arguments.output], &files.paths())?;
    let (recent, mut notes) = files.merge()?;
    check_from(arguments, &arguments.run[0], Some(recent.length))?;
    let last_omitted = recent.records.iter().nth_back(MAX_RECORDS);
    if let Some(record) = last_omitted.filter(|_| drawing.window == Window::ALL) {
        drawing.window = Window::new(record.at, Micros::NEVER);
        notes.push(format!(
            "the whole trace would be too large, so it begins at {:.3} s; --from and --to choose \
             another part",
            record.at.as_seconds()
        ));
    }
    let status = draw_recent(recent, arguments, drawing)?;
    notes.iter().for_each(complain);
    Ok(status)
}

#[cfg(feature = "serve")]
fn draw_recent(
    Recent { records, names, spans, start, length, problems }: Recent,
    arguments: &TraceArguments,
    drawing: DrawingOptions,
) -> Result<ExitStatus, Failure> {
    let sources = records.iter().map(|record| record.source.0);
    let ranks = sources.chain(spans.iter().map(SpanFile::rank)).chain(names.keys().copied());
    let members = ranks.max().unwrap_or(0).saturating_add(1);
    let labels = Labels { origin: Some(start), ..Labels::new(names, members) };
    let arrows = write(records, labels, Vec::new(), spans, &arguments.output, drawing)?;
    let output = arguments.output.display();
    let part = if drawing.window == Window::ALL { "" } else { "a part of " };
    let seconds = length.as_seconds();
    print(&format!("{output}: {part}the last {seconds:.1} s, {}\n", summary(&arrows)))?;
    problems.iter().for_each(complain);
    Ok(if problems.is_empty() { ExitStatus::Good } else { ExitStatus::BadInput })
}

/// Refuses a `--from` that is not before the `end` of `input`.
fn check_from(
    arguments: &TraceArguments,
    input: &Path,
    end: Option<Micros>,
) -> Result<(), Failure> {
    let Some((from, end)) = arguments.from.zip(end).filter(|(from, end)| from >= end) else {
        return Ok(());
    };
    let from = from.as_seconds();
    let input = input.display();
    let end = end.as_seconds();
    Err(Failure::input(format!("--from {from}: {input} ended at {end:.3} s")))
}

/// When the kept run `run` ended, if its `run.json` says so.
fn ended_at(run: &Path) -> Option<Micros> {
    read_run(run).ok()?["outcome"]["ended_at_us"].as_u64().map(Micros)
}

/// Draws the kept run `run` into the file `output`, which was checked before. Returns how its
/// messages ended, and what could not be read, one line each.
pub(super) fn draw_run(
    run: &Path,
    output: &Path,
    drawing: DrawingOptions,
) -> Result<(Arrows, Vec<String>), Failure> {
    let mut records = RunRecords::open(run).map_err(Failure::input)?;
    let ranks = records.sources().filter(|source| *source != SIMULATOR).map(|source| source.0);
    let Some(highest) = ranks.max() else {
        let is_foreign = RunFiles::of(run).ok().flatten().is_some_and(|files| files.foreign);
        let left = if is_foreign {
            "are a foreign program, so only deliveries were recorded: laconic records prints them"
        } else {
            "have left no records"
        };
        let line = format!("{}: its replicas {left}", run.display());
        return Err(Failure::input(line));
    };
    let mut problems = Vec::new();
    let spans = open_spans(run, records.start_us(), &mut problems);
    let highest = spans.iter().map(SpanFile::rank).fold(highest, u8::max);
    let requests = read_history(run).unwrap_or_else(|problem| {
        // Only the simulator records what its clients saw.
        if run.join("simulator.bin").exists() || run.join("run.json").exists() {
            problems.push(problem.to_string());
        }
        Vec::new()
    });
    let faults = read_run(run).map(|json| AppliedFault::all_of(&json)).unwrap_or_default();
    let labels = Labels { faults, ..Labels::new(names_in(run), highest.saturating_add(1)) };
    // Without `run.json`, only the other replicas' metrics show that a replica's file is missing.
    if !labels.is_store && ExternalRun::is_in(run) {
        problems.extend(ExternalRun::read(run).map_err(Failure::input)?.missing_records);
    }
    let arrows = write(records.by_ref(), labels, requests, spans, output, drawing)?;
    problems.extend_from_slice(records.problems());
    Ok((arrows, problems))
}

fn write(
    records: impl IntoIterator<Item = Record>,
    labels: Labels,
    requests: Vec<ClientRequest>,
    spans: Vec<SpanFile>,
    output: &Path,
    DrawingOptions { window, gzip }: DrawingOptions,
) -> Result<Arrows, Failure> {
    let failed = |error| Failure::io(output, error);
    let mut out = BufWriter::with_capacity(1 << 16, File::create(output).map_err(failed)?);
    let arrows = if gzip {
        let mut out = GzEncoder::new(out, Compression::default());
        let drawn = draw(records, labels, requests, spans, window, &mut out);
        drawn.and_then(|arrows| out.finish()?.flush().map(|()| arrows))
    } else {
        draw(records, labels, requests, spans, window, &mut out)
    };
    arrows.map_err(failed)
}

/// The span files of the replicas of `run`, if there are any. A run in virtual time has none, so
/// files there belong to another run.
pub(super) fn open_spans(
    run: &Path,
    run_start_us: u64,
    problems: &mut Vec<String>,
) -> Vec<SpanFile> {
    let Some(listing) = fs::read_dir(run.join("spans")).ok().filter(|_| run_start_us > 0) else {
        return Vec::new();
    };
    let mut paths: Vec<PathBuf> = listing.flatten().map(|entry| entry.path()).collect();
    paths.retain(|path| path.extension().is_some_and(|ending| ending == "json"));
    // If `run.json` cannot be read, reading the records has already reported it.
    RunFiles::retain(RunFiles::of(run).ok().flatten(), &mut paths);
    paths.sort();
    let mut files = Vec::new();
    for path in paths {
        let opened = File::open(&path).map_err(|error| error.to_string()).and_then(|file| {
            let input = Box::new(BufReader::new(file));
            SpanFile::open(input, run_start_us).map_err(|error| error.to_string())
        });
        match opened {
            Ok(file) => files.extend(file),
            Err(error) => problems.push(format!("{}: {error}", path.display())),
        }
    }
    files
}

fn summary(arrows: &Arrows) -> String {
    let parts = [
        (arrows.taken_in, "received"),
        (arrows.not_taken_in, "forwarded and not received"),
        (arrows.dropped, "dropped"),
        (arrows.cut_off, "cut off"),
        (arrows.dead, "to dead replicas"),
        (arrows.blocked, "refused"),
        (arrows.against_the_clock, "with clock skew"),
    ];
    let parts: Vec<String> = parts
        .iter()
        .filter(|(count, _)| *count > 0)
        .map(|(count, how)| format!("{count} {how}"))
        .collect();
    let counted = arrows.counted();
    let unread = arrows.unread;
    let ends = if parts.is_empty() { String::new() } else { format!(" ({})", parts.join(", ")) };
    format!("{counted} messages{ends}, and {unread} never read")
}
