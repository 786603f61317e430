//! The threads that write to the disk and apply entries, so that neither delays the core.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread;
use std::time::{Duration, Instant};

use laconic_mvcc::Fatal;
use laconic_mvcc::api::{AlarmRequest, alarm, alarm_action};
use laconic_mvcc::command::Write;
use laconic_mvcc::disk::{self, Disk, SaveResult, Saved, WriteJob};
use laconic_mvcc::node::{Applied, ApplyJob};
use laconic_mvcc::snapshot::Snapshot;
use laconic_mvcc::values::ValueFiles;
use laconic_raft::Micros;
use laconic_wal::{Folder, StoreError, Written};
use metrics::counter;
use tokio::sync::oneshot;

use crate::exemplars;
use crate::failure::{Failure, REPLACE};
use crate::handle::{Event, Handle};

pub const SYNCS: &str = "laconic_syncs_total";

/// A write that takes this long is logged.
const SLOW_WRITE: Duration = Duration::from_secs(1);

/// How often the files that an old view still needs are looked at again.
const REMOVAL_PAUSE: Duration = Duration::from_secs(1);
/// The free space is checked after this many bytes.
const CHECKED_BYTES: usize = 256 << 10;
/// Puts are refused when a disk has less free than this, and less than an eighth. The rest is for
/// deleting, compacting and cleaning up.
const RESERVED_BYTES: u64 = 128 << 20;

pub enum LogJob {
    Write(Box<WriteJob>),
    /// Give up the files that a saved snapshot replaces.
    Retire(Arc<Snapshot>, Saved, Sender<Result<(), StoreError>>),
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
    work: impl FnOnce(Receiver<J>) + Send + 'static,
) -> Result<Sender<J>, Failure> {
    let (queue, jobs) = channel();
    let spawned = thread::Builder::new().name(name.to_owned()).spawn(|| work(jobs));
    spawned.map(|_| queue).map_err(|error| Failure::environment("cannot start a thread", error))
}

/// The event that ends an apply job, which `began` then.
pub fn applied(result: Result<Applied, Fatal>, began: Instant) -> Event {
    exemplars::record("etcd_disk_backend_commit_duration_seconds", &[], began.elapsed());
    match result {
        Ok(applied) => Event::call(move |node, now| node.on_applied(now, applied)),
        Err(error) => Event::Stop(Err(Failure::environment(error, REPLACE))),
    }
}

/// Raises the alarm if the disk is nearly full. That stops all puts, so a member does not raise it
/// if other files have filled its disk and the cluster can do without it.
fn check_room(folder: &Folder, handle: &Handle) {
    let room = folder.room().ok().filter(|room| room.free < RESERVED_BYTES.min(room.size / 8));
    let view = handle.view();
    let voters = view.configured.voters;
    let others =
        voters.iter().filter(|it| view.connected.contains(*it) && *it != handle.identity.me());
    let is_needed = 2 * others.count() <= voters.len();
    if let Some(room) = room.filter(|room| is_needed || view.state.size() > room.size / 4)
        && !view.state.has_alarm(alarm::NO_SPACE)
    {
        tracing::error!("{}: only {} bytes are free", folder.name(), room.free);
        let (action, member_id) = (alarm_action::ACTIVATE, handle.identity.member_id);
        let write = Write::Alarm(AlarmRequest { action, member_id, alarm: alarm::NO_SPACE });
        let _ = handle.events.blocking_send(Event::call(|node, now| _ = node.write(now, write)));
    }
}

fn write(disk: &mut Disk<Folder>, job: &WriteJob) -> Result<Written, StoreError> {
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
    Ok(Written { bytes, took: Micros(took.as_micros() as u64) })
}

fn keep_log(mut disk: Disk<Folder>, jobs: Receiver<LogJob>, handle: &Handle) {
    let mut unchecked = 0;
    for job in jobs {
        match job {
            LogJob::Write(job) => match write(&mut disk, &job) {
                Ok(written) => {
                    let event = Event::call(move |node, now| node.on_written(now, written));
                    let _ = handle.events.blocking_send(event);
                    unchecked += written.bytes;
                }
                // After a failed write the disk's content is unknown, so the member must stop.
                Err(error) => {
                    return drop(handle.events.blocking_send(Event::Stop(Err(error.into()))));
                }
            },
            LogJob::Seal(done) => drop(done.send(disk.seal())),
            LogJob::Retire(snapshot, saved, done) => {
                let retired = disk.retire(&snapshot, &saved);
                // Freeing a large state takes time, so the other thread must hold it last.
                drop(snapshot);
                let _ = done.send(retired);
            }
        }
        if unchecked >= CHECKED_BYTES {
            unchecked = 0;
            check_room(disk.files(), handle);
        }
    }
}

fn save(snapshot: Arc<Snapshot>, log: &Sender<LogJob>) -> Result<SaveResult, StoreError> {
    let saved = disk::save(&snapshot)?;
    counter!(SYNCS, "cause" => "snapshot").increment(1);
    tracing::info!(index = snapshot.state.index, bytes = saved.bytes, "saved a snapshot");
    let (result, (done, retired)) = (saved.result, channel());
    let _ = log.send(LogJob::Retire(snapshot.clone(), saved, done));
    retired.recv().unwrap_or(Ok(())).map(|()| result)
}

fn clean_up(values: &ValueFiles) {
    if let Err(error) = values.remove_unused() {
        tracing::warn!("cannot remove an unused file: {error}");
    }
    values.take_failure().inspect(|failure| tracing::error!("{failure}: {REPLACE}"));
}

fn keep_snapshots(jobs: &Receiver<Box<Snapshot>>, log: &Sender<LogJob>, handle: &Handle) {
    loop {
        let saved = match jobs.recv_timeout(REMOVAL_PAUSE) {
            Ok(snapshot) => Some(save(snapshot.into(), log).unwrap_or_else(|error| {
                tracing::warn!("{error}; the log keeps growing until the next snapshot");
                SaveResult::Failed
            })),
            Err(RecvTimeoutError::Timeout) => None,
            Err(RecvTimeoutError::Disconnected) => return,
        };
        handle.vault().inspect(|values| clean_up(values));
        if let Some(result) = saved {
            let _ = handle.events.blocking_send(Event::call(move |node, _| node.on_saved(result)));
        }
    }
}

impl Workers {
    pub fn start(disk: Disk<Folder>, handle: &Arc<Handle>) -> Result<Workers, Failure> {
        let [for_log, for_save, for_apply] = [(); 3].map(|()| handle.clone());
        let log = spawn("log", move |jobs| keep_log(disk, jobs, &for_log))?;
        let retire = log.clone();
        let save = spawn("snapshot", move |jobs| keep_snapshots(&jobs, &retire, &for_save))?;
        let apply = spawn("apply", move |jobs: Receiver<Box<ApplyJob>>| {
            for job in jobs {
                let began = Instant::now();
                let _ = for_apply.events.blocking_send(applied(job.run(), began));
            }
        })?;
        Ok(Workers { log, save, apply })
    }
}
