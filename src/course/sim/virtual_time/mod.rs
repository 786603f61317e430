//! The virtual engine: the same replicas in this process, a clock that jumps, and delays drawn from
//! quantiles that were measured in real runs. The same seed gives exactly the same run (design §7).
//!
//! The simulator is modelled as a process too. It wakes when a datagram arrives or after at most
//! 100 ms, reads one datagram from each socket, routes it, and fires the due events. Each of these
//! takes time (interface §4). Sockets have the kernel's capacity and drop datagrams when full. A
//! replica wakes some time after a datagram arrives, handles everything in its socket, and then
//! sends.
//!
//! In scenarios with disk faults or restarts, each replica runs the real storage code on a virtual
//! disk. A crash may lose any part of the unsynced data.

mod disturbance;
mod engine;
mod link_queues;
mod node;
mod observed;
mod observer;
mod options;
mod socket;
mod splitter;
mod storage;

use laconic_records::ClientRequest;
use laconic_records::archive::RecordFileError;

use super::scenario::Scenario;
use engine::Engine;

pub use node::true_time;
pub use observed::{Outage, VirtualRun};
pub use observer::Observer;
pub use options::{Keep, Retuning, VirtualOptions};

/// Runs `scenario` in virtual time.
///
/// ```
/// use laconic_sim::delays::Delays;
/// use laconic_sim::scenario::Scenario;
/// use laconic_sim::virtual_time::{Keep, VirtualOptions, run};
///
/// let options = VirtualOptions {
///     seed: 1,
///     tuning: laconic_model::tuning_file::load("course")?.tuning,
///     precise: false,
///     through_codec: false,
///     delays: Delays::embedded(),
///     records: Keep::Nothing,
/// };
/// let run = run(&Scenario::load("simple-1")?, &options)?;
/// assert_eq!(run.broken, None);
/// println!("{} messages", run.fold.table.total());
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
///
/// # Errors
/// If records are to be written and cannot be.
pub fn run(scenario: &Scenario, options: &VirtualOptions) -> Result<VirtualRun, RecordFileError> {
    run_observed(scenario, options, None, &mut ())
}

/// Like [`run`], but `observer` sees the run. A `retuning` changes all replicas that live at its
/// moment.
///
/// # Errors
/// As [`run`].
pub fn run_observed(
    scenario: &Scenario,
    options: &VirtualOptions,
    retuning: Option<&Retuning>,
    observer: &mut dyn Observer,
) -> Result<VirtualRun, RecordFileError> {
    Engine::new(scenario, options, retuning, observer)?.run()
}

/// Runs `scenario` with the requests of another run, shifted by `start_wait`.
pub fn run_given(
    scenario: &Scenario,
    options: &VirtualOptions,
    requests: &[ClientRequest],
    observer: &mut dyn Observer,
) -> Result<VirtualRun, RecordFileError> {
    let mut engine = Engine::new(scenario, options, None, observer)?;
    engine.give(requests.iter().map(|asked| (asked.invoked_at(), asked.operation)).collect());
    engine.run()
}
