//! A replica as a process: one thread, one UDP socket, and the pure [`laconic_replica`] between
//! them.
//!
//! # How to read it
//!
//! - [`Arguments`]: `PORT ID OTHERS...` (interface §1), nothing else;
//! - [`Environment`]: what the launcher's environment asks for (design §8);
//! - `serve`: the event loop; `inbox`: its queue of requests; `waiting`: how it sleeps and wakes;
//!   `unread`: how full the simulator's socket is;
//! - `disk`: the data directory; `failure`: fatal errors;
//! - `admin`: commands from the operator;
//! - `instruments`: where records go: a file, the black box, the log, metrics; `complaint`: the
//!   line that says that one of these has failed;
//! - `telemetry`: the metrics; `endpoint`: the pages that serve them over HTTP;
//! - `spans`: where the time goes, if asked for; `scan`: which datagrams are timed; `span_writer`:
//!   their file.
//!
//! The seed of the replica's election timeouts comes from the operating system's random numbers. No
//! two replicas may draw the same timeouts, and nothing else that a replica knows differs from run
//! to run. A real run cannot be repeated exactly anyway, since the machine's scheduling influences
//! it. The virtual engine is for runs that must be repeatable.

mod admin;
mod arguments;
mod complaint;
mod disk;
mod endpoint;
mod environment;
mod failure;
mod inbox;
mod instruments;
mod scan;
mod serve;
mod span_writer;
mod spans;
mod telemetry;
#[cfg_attr(not(target_os = "linux"), path = "unread_elsewhere.rs")]
mod unread;
mod waiting;

use std::ffi::OsString;
use std::hash::{BuildHasher, RandomState};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use laconic_model::tuning_file;
use laconic_records::MonotonicClock;
use laconic_replica::wire::fit_appends;
use laconic_util::text_file::printable;
use laconic_util::udp::default_send_buffer_bytes;
use laconic_wal::StoreError;

use admin::AdminSocket;
use failure::ServiceError;
use instruments::{Instruments, log_filter, log_to_stderr};
use serve::{Ended, serve};
use spans::Spans;
use waiting::{Waiting, Waker};

pub use admin::{AdminCommand, AdminError, send_admin_command};
pub use arguments::{Arguments, BadArguments};
pub use environment::{BadEnvironment, Environment};
pub use waiting::timer_lateness;

/// Runs a replica until SIGTERM or SIGINT. `arguments` are those of interface §1, without the
/// program's name. Other settings come from the [`Environment`].
///
/// The exit status is normally 0. It is 2 for bad arguments or a bad environment, and 4 if the port
/// fails or records are missing from `LACONIC_OUT`. For 2 and 4 there is one line on stderr.
pub fn run(arguments: &[OsString]) -> ExitCode {
    run_with_data(arguments, None, false)
}

/// Like [`run`]. `data` overrides `LACONIC_DATA`, and `joins` acts like `LACONIC_JOIN`.
pub fn run_with_data(arguments: &[OsString], data: Option<PathBuf>, joins: bool) -> ExitCode {
    match try_run(arguments, data, joins) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::from(4),
        Err(error) => {
            // If stderr is closed, the line is lost.
            let _ = writeln!(io::stderr(), "laconic replica: {}", printable(&error.to_string()));
            ExitCode::from(error.exit_status())
        }
    }
}

/// Checks the variables that replicas launched from this process inherit and that a launcher does
/// not set itself: the log's filter, and the sampling of spans.
///
/// # Errors
/// The first variable that cannot be used, in one line that names it.
pub fn check_inherited() -> Result<(), BadEnvironment> {
    let environment = Environment::of_process()?;
    log_filter(environment.log.as_deref())?;
    Spans::sampling(&environment).map(drop)
}

/// Runs a replica. Returns whether all records that were asked for are in their file.
fn try_run(
    arguments: &[OsString],
    data: Option<PathBuf>,
    joins: bool,
) -> Result<bool, ServiceError> {
    let Arguments { port, members } = Arguments::parse(arguments)?;
    let environment = Environment::of_process()?;
    let (span_layer, spans) = Spans::open(&environment, &members)?;
    log_to_stderr(environment.log.as_deref(), span_layer)?;
    let mut profile = tuning_file::load(environment.profile.as_deref().unwrap_or("course"))?;

    // The course's simulator forwards through a default socket, and ends the receiver on failure.
    let buffer =
        default_send_buffer_bytes().map_err(|source| ServiceError::Port { port, source })?;
    fit_appends(&mut profile.tuning, buffer as u64);

    let clock = MonotonicClock::start();
    spans.anchor(&clock);
    let mut waiting = Waiting::new().map_err(ServiceError::Waiting)?;
    let waker = waiting.waker().map_err(ServiceError::Waiting)?;
    let mut instruments = Instruments::open(&environment, &members, &clock, spans, &profile, waker);
    let seed = RandomState::new().hash_one(0);
    let data = data.or(environment.data);
    let joins = joins || environment.joins;
    let mut place = data.as_deref().map(|data| disk::Place { data, joins, superseded: 0 });
    let mut admin = None;
    waiting.watch_signals().map_err(ServiceError::Waiting)?;
    let link = serve::connect(port)?;
    loop {
        let tuning = profile.tuning.clone();
        let (mut replica, disk) =
            disk::begin(members.clone(), tuning, seed, &clock, place, &mut instruments)?;
        if let Some(data) = data.as_deref().filter(|_| admin.is_none()) {
            admin = listen(&disk::directory_of(data, &members), waiting.waker());
        }
        let ended =
            serve(&link, &mut replica, disk, &clock, &mut waiting, &mut admin, &mut instruments)?;
        instruments.publish(clock.now(), &replica);
        if let (Ended::Outdated { by, incarnation }, Some(place)) = (ended, &mut place) {
            let directory = disk::directory_of(place.data, &members).display().to_string();
            let outdated = StoreError::Outdated { folder: directory, by };
            if !joins {
                return Err(outdated.into());
            }
            tracing::warn!("{outdated}: this replica asks the others for the log");
            place.superseded = incarnation;
            continue;
        }
        // Let the OS reclaim the memory. Freeing a million keys takes a quarter of a second, and
        // the simulator blocks until this process exits (interface §1).
        std::mem::forget(replica);
        return Ok(instruments.close());
    }
}

/// Opens the command socket in `directory`. On failure it warns and returns `None`.
fn listen(directory: &Path, waker: io::Result<Waker>) -> Option<AdminSocket> {
    let listening = waker.and_then(|waker| AdminSocket::listen(directory, waker));
    let warn = |error: &_| {
        tracing::warn!("{}: {error}: operator commands are unavailable", directory.display());
    };
    listening.inspect_err(warn).ok()
}
