//! The real engine: replicas are child processes, datagrams are UDP, and the clock is real time. It
//! launches any program that speaks the interface, and treats it as the course's simulator does, in
//! the same order (interface §4).
//!
//! - `options`: how a run is done, and why it may fail;
//! - `engine`: the loop, and how each effect of the [`super::course`] is carried out by system
//!   calls;
//! - `node`: one replica's socket and process; `process`: launching, output, and the end of a
//!   process;
//! - `outages`: the schedule of restarts;
//! - `traffic_log`: message counts and the simulator's own records; `datagram_log`, `printed`: a
//!   foreign program's datagrams and output;
//! - `discovery`: where the replicas serve their metrics;
//! - `recordings`: what the replicas recorded, on the run's clock;
//! - `progress`: the progress bar, and the replicas' output.
//!
//! Replicas write records into the directory that their environment names, so recording costs them
//! nothing but the writing. A foreign program leaves no records.

mod datagram_log;
mod discovery;
mod engine;
mod launch_failure;
mod node;
mod options;
mod outages;
mod printed;
mod process;
mod progress;
mod recordings;
mod traffic_log;

use laconic_raft::Micros;
use laconic_records::{Record, Sink};

use super::accounting::Balance;
use super::course::score::Conclusion;
use super::fold::RunFold;
use super::scenario::Scenario;
use engine::Engine;
use process::Launcher;
use recordings::Recordings;

pub use options::{RealError, RealOptions, RequestSend};

/// A run that has ended.
#[derive(Debug)]
pub struct RealRun {
    /// The simulator's judgement.
    pub conclusion: Conclusion,
    /// What the replicas' records show; empty for foreign replicas.
    pub fold: RunFold,
    /// The message counts, by replica; empty for foreign replicas.
    pub balances: Vec<Balance>,
    /// Messages by `type`, as the simulator counted them.
    pub by_type: Vec<(String, u64)>,
    /// All records, the simulator's included, on the run's clock and in order of time.
    pub records: Vec<Record>,
    /// How each client's request was sent.
    pub request_sends: Vec<RequestSend>,
    /// For each replica that the scenario killed, the time from SIGTERM to its exit.
    pub exits: Vec<Micros>,
}

/// Runs `scenario` over real UDP, in real time. If the user interrupts the run, it ends there and
/// is judged by what it showed, and its conclusion says so.
///
/// # Errors
/// If a socket, a child process or a file cannot be had, or if the user interrupts before the run's
/// clock has begun. No child process is left behind.
pub fn run(scenario: &Scenario, options: &RealOptions) -> Result<RealRun, RealError> {
    laconic_util::interrupt::watch().map_err(RealError::Wait)?;
    let recordings = Recordings::prepare(options.out.as_deref())?;
    let launcher = Launcher::new(options, recordings.directory())?;

    let early_scrapes = match &options.discovery {
        Some(path) if !options.foreign => {
            discovery::announce(path, &scenario.name, scenario.replicas, options.progress)?
        }
        _ => Vec::new(),
    };
    let mut engine = Engine::launch(scenario, options, &launcher, recordings.directory())?;
    engine.start(&recordings)?;
    if let Some(path) = &options.discovery {
        // A replica has another port if some process has taken the announced one meanwhile.
        discovery::write(path, recordings.directory(), &scenario.name, scenario.replicas)?;
        discovery::pass_on(path, early_scrapes);
    }

    while !engine.is_over() && !laconic_util::interrupt::seen() {
        engine.turn()?;
    }
    let finished = engine.finish()?;
    discovery::forget(recordings.directory(), scenario.replicas);
    let records = recordings.read()?;
    let mut fold = RunFold::new(scenario.replicas);
    records.iter().for_each(|record| fold.record(record));
    let accounts = finished.accounts.into_iter();
    let balances = if options.foreign {
        Vec::new()
    } else {
        accounts.zip(&fold.sent_by).map(|(account, sent)| Balance::close(account, *sent)).collect()
    };
    Ok(RealRun {
        conclusion: finished.conclusion,
        fold,
        balances,
        by_type: finished.by_type,
        records,
        request_sends: finished.request_sends,
        exits: finished.exits,
    })
}
