//! The threads that write to the disk and apply entries, so that neither delays the core.

use std::sync::mpsc::{Sender, channel};
use std::thread;
use std::time::{Duration, Instant};

use laconic_mvcc::disk::{self, Disk, WriteJob};
use laconic_mvcc::node::ApplyJob;
use laconic_mvcc::snapshot::Snapshot;
use laconic_raft::Micros;
use laconic_wal::{Folder, StoreError, Written};
use metrics::counter;
use tokio::sync::{mpsc, oneshot};

use crate::exemplars;
use crate::failure::Failure;
use crate::handle::Event;

pub const SYNCS: &str = "laconic_syncs_total";

/// A write that takes this long is logged.
const SLOW_WRITE: Duration = Duration::from_secs(1);

pub enum LogJob {
    Write(Box<WriteJob>),
    /// Remove the files that a saved snapshot replaces.
    Retire(Box<Snapshot>),
    /// Make the last write, because the member stops.
    Seal(oneshot::Sender<Result<(), StoreError>>),
}

/// The queue of each thread. The node has at most one job of each kind in progress.
pub struct Workers {
    pub log: Sender<LogJob>,
    pub save: Sender<Box<Snapshot>>,
    pub apply: Sender<Box<ApplyJob>>,
}

fn spawn<J: Send + 'static>(
    name: &str,
    events: &mpsc::Sender<Event>,
    mut work: impl FnMut(J) -> Option<Event> + Send + 'static,
) -> Result<Sender<J>, Failure> {
    let ((queue, jobs), events) = (channel(), events.clone());
    let run = move || {
        jobs.into_iter().filter_map(&mut work).all(|event| events.blocking_send(event).is_ok())
    };
    let spawned = thread::Builder::new().name(name.to_owned()).spawn(run);
    spawned.map(|_| queue).map_err(|error| Failure::environment("cannot start a thread", error))
}

fn saved(result: Result<(), StoreError>) -> Event {
    if let Err(error) = result {
        tracing::warn!("{error}; the log keeps growing until the next snapshot");
    }
    Event::call(|node, _| node.on_saved())
}

fn write(disk: &mut Disk<Folder>, job: &WriteJob) -> Result<Event, StoreError> {
    let began = Instant::now();
    let bytes = disk.write(job)?;
    disk.sync()?;
    let took = began.elapsed();
    if took >= SLOW_WRITE {
        tracing::warn!("the disk took {took:.1?} for a write of {bytes} bytes");
    }
    let cause = match (&job.snapshot, job.unstored.entries.len()) {
        (Some(_), _) => "catch_up",
        (None, 0) => "state",
        (None, _) => "entries",
    };
    counter!(SYNCS, "cause" => cause).increment(1);
    exemplars::record("etcd_disk_wal_fsync_duration_seconds", &[], took);
    let written = Written { bytes, took: Micros(took.as_micros() as u64) };
    Ok(Event::call(move |node, now| node.on_written(now, written)))
}

impl Workers {
    pub fn start(mut disk: Disk<Folder>, events: &mpsc::Sender<Event>) -> Result<Workers, Failure> {
        let mut folder = disk.files().beside()?;
        let mut has_failed = false;
        let log = spawn("log", events, move |job| {
            Some(match job {
                _ if has_failed => return None,
                // After a failed write the disk's content is unknown, so the member must stop.
                LogJob::Write(job) => write(&mut disk, &job).unwrap_or_else(|error| {
                    has_failed = true;
                    Event::Stop(Err(error.into()))
                }),
                LogJob::Seal(done) => {
                    let _ = done.send(disk.seal());
                    return None;
                }
                LogJob::Retire(snapshot) => saved(disk.retire(&snapshot)),
            })
        })?;
        let retire = log.clone();
        let save = spawn("snapshot", events, move |snapshot: Box<Snapshot>| {
            let bytes = match disk::save(&mut folder, &snapshot) {
                Ok(bytes) => bytes,
                Err(error) => return Some(saved(Err(error))),
            };
            counter!(SYNCS, "cause" => "snapshot").increment(1);
            tracing::info!(index = snapshot.state.index, bytes, "saved a snapshot");
            let _ = retire.send(LogJob::Retire(snapshot));
            None
        })?;
        let apply = spawn("apply", events, |job: Box<ApplyJob>| {
            let began = Instant::now();
            let applied = job.run();
            exemplars::record("etcd_disk_backend_commit_duration_seconds", &[], began.elapsed());
            Some(Event::call(move |node, now| node.on_applied(now, applied)))
        })?;
        Ok(Workers { log, save, apply })
    }
}
