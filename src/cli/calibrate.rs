//! `laconic calibrate`: measures, in real runs, how long things take on this machine, and writes
//! the model from which virtual runs draw their delays.

use std::io;
use std::path::PathBuf;
use std::time::Instant;

use clap::Args;
use laconic_raft::Micros;
use laconic_sim::calibration::Samples;
use laconic_sim::delays::{Delays, Syncs};
use laconic_sim::real::RealOptions;
use laconic_sim::scenario::Scenario;
use laconic_wal::{Directory, Files};

use super::compare::machine;
use super::failure::{ExitStatus, Failure};
use super::output::{check_file, print, write};
use super::sim::whole_real_run;

/// Runs in which every delay occurs: appends under load, and replicas that are killed.
const RUNS: [&str; 3] = ["simple-2", "unreliable-2", "crash-4"];

/// How many timers are measured, and how long the shortest is. The others are up to a millisecond
/// longer, so that no regular work of the machine meets all of them.
const TIMERS: u64 = 300;
const SHORTEST: Micros = Micros::from_millis(3);

/// How many batches are stored to measure syncs, and how long each is, in bytes.
const SYNCS: usize = 500;
const BATCH_BYTES: usize = 4 << 10;
const BATCHES: &str = "batches";

/// Measure this machine's delays for simulated runs (takes two minutes)
#[derive(Args)]
#[command(after_help = "\
Examples:
  laconic calibrate --out mine.json
  laconic compare engines --delays mine.json
                        how well virtual runs with these delays fit real ones
Sync times are measured on the disk of the current directory.
To build the measured delays into the program, run this in the source tree:
  laconic calibrate --out src/course/sim/delays.json && cargo build --release")]
pub struct CalibrateArguments {
    /// File to write [default: standard output]
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
}

/// Measures and writes.
pub fn run(arguments: &CalibrateArguments) -> Result<ExitStatus, Failure> {
    arguments.out.iter().try_for_each(|path| check_file(path))?;
    laconic_process::check_inherited().map_err(Failure::input)?;
    let timer_late = timer_late()?;
    let sync_us = syncs()?;
    let mut samples = Samples::default();
    for name in RUNS {
        let mut scenario = Scenario::load(name).map_err(Failure::input)?;
        // The simulator's deliberate pauses would distort the measurement.
        scenario.pace = false;
        let options = RealOptions { seed: 1, progress: true, ..RealOptions::default() };
        let run = whole_real_run(&scenario, &options)?;
        samples.add(&run);
    }
    let delays = Delays { sync_us, ..samples.into_delays(machine(), timer_late) };
    let text = lines(&delays);
    match &arguments.out {
        None => print(&text)?,
        Some(path) => write(path, &text)?,
    }
    Ok(ExitStatus::Good)
}

/// The model as JSON, one distribution on each line.
fn lines(delays: &Delays) -> String {
    let value = serde_json::to_value(delays).unwrap_or_default();
    let keys = value.as_object().into_iter().flatten();
    let lines: Vec<String> = keys.map(|(key, value)| format!("  \"{key}\": {value}")).collect();
    format!("{{\n{}\n}}\n", lines.join(",\n"))
}

/// How long the disk of the current directory takes to store a batch, as a replica's store does it.
fn syncs() -> Result<Syncs, Failure> {
    let scratch = tempfile::TempDir::with_prefix_in("syncs-", ".").map_err(Failure::environment)?;
    let measure = |mut directory: Directory| {
        directory.create(BATCHES, SYNCS * BATCH_BYTES)?;
        directory.sync(BATCHES)?;
        let store = |place| {
            let began_at = Instant::now();
            directory.write(BATCHES, place * BATCH_BYTES, &[1; BATCH_BYTES])?;
            directory.sync(BATCHES)?;
            Ok(began_at.elapsed().as_micros() as u64)
        };
        (0..SYNCS).map(store).collect::<io::Result<Vec<u64>>>()
    };
    let directory = Directory::take(scratch.path()).map_err(Failure::environment)?;
    measure(directory).map(Syncs::of).map_err(|error| Failure::io(scratch.path(), error))
}

/// How late a replica's timers go off, in microseconds.
fn timer_late() -> Result<Vec<u64>, Failure> {
    let waits = (0..TIMERS).map(|place| SHORTEST + Micros(place * 37 % 1_000));
    let late = laconic_process::timer_lateness(waits)
        .map_err(|error| Failure::environment(format!("timers: {error}")))?;
    Ok(late.into_iter().map(|late| late.0).collect())
}
