//! The threads that use the disk and apply entries, so that neither delays the core.

use std::path::PathBuf;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use laconic_common::Failure;
use laconic_history::WorkMeter;
use laconic_mvcc::api::alarm;
use laconic_mvcc::disk::{
    Disk, LogSnapshot, LogState, NeededFiles, SaveJob, SaveResult, SavedSnapshot, WriteJob,
};
use laconic_mvcc::node::{ApplyJob, ApplyResult, Node};
use laconic_mvcc::repair::RepairJob;
use laconic_mvcc::values::{RemovalResult, ValueFiles};
use laconic_raft::{Index, Micros};
use laconic_records::MonotonicClock;
use laconic_wal::{Directory, StoreError, Written};
use tokio::sync::oneshot;

use crate::member::directory::OwnDirectory;
use crate::member::events::DriverEvent;
use crate::member::handle::NodeHandle;
use crate::tasks::{self, locked};
use crate::telemetry::metrics::{DiskFigures, SERIES};
use crate::telemetry::sensors::kernel;
use crate::telemetry::spans::{Parent, span_below};
use crate::telemetry::{Telemetry, damage};

/// A write that takes this long is logged.
const SLOW_WRITE: Duration = Duration::from_secs(1);

/// The interval at which the needed files are checked, and the removal of unused files is retried.
const FILE_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// After a snapshot, how long to wait until no clone of the state holds the files that are now
/// unused. The next constant is the interval between the checks.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(3);
const REMOVAL_RETRY_INTERVAL: Duration = Duration::from_millis(10);
/// The free disk space is checked after this many written bytes.
const SPACE_CHECK_BYTES: usize = 256 << 10;
/// Puts are refused when a disk has less free space than this, and less than an eighth of its size.
/// The rest is for deletions, compaction and garbage collection.
const RESERVED_BYTES: u64 = 128 << 20;

/// Whether a member's directory has all that its next start needs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum DirectoryState {
    Intact,
    /// Both copies of the identity were deleted, and are not written again yet.
    LacksIdentity,
    /// A needed file was deleted, replaced or truncated, and its repair has not ended.
    LacksFiles,
    /// The data directory was missing and has returned without some needed files. The log has
    /// stopped, so no snapshot can help.
    ReturnedWithoutFiles,
    Lost,
}

enum LogJob {
    Write(Box<WriteJob>),
    /// Prepare the log for dropping the files that a saved snapshot replaces.
    BeginRetiring(Arc<SaveJob>, SavedSnapshot, Sender<(SavedSnapshot, Option<LogSnapshot>)>),
    /// Release the files that a saved snapshot replaces.
    Retire(Arc<SaveJob>, SavedSnapshot, Sender<Result<SaveResult, StoreError>>),
    /// Seal the log with a last write, which records this commit index, because the member stops.
    Seal(Index, oneshot::Sender<Result<(), StoreError>>),
}

/// The queue of each thread. The node has at most one job of each kind in progress.
pub struct Workers {
    log: Sender<LogJob>,
    save: Sender<Box<SaveJob>>,
    repair: Sender<Box<RepairJob>>,
    apply: Sender<Box<ApplyJob>>,
    directory: Arc<OwnDirectory>,
}

fn spawn<J: Send + 'static>(
    name: &str,
    work: impl FnOnce(Receiver<J>) + Send + 'static,
) -> Result<Sender<J>, Failure> {
    let (queue, jobs) = channel();
    let spawned = thread::Builder::new().name(name.to_owned()).spawn(|| work(jobs));
    spawned.map_err(|error| Failure::environment("cannot start a thread", error))?;
    Ok(queue)
}

/// Runs `job`, and records in `meter` that it is running.
fn run_metered<T>(clock: MonotonicClock, meter: &Mutex<WorkMeter>, job: impl FnOnce() -> T) -> T {
    locked(meter).begin(clock.now());
    let result = job();
    locked(meter).end(clock.now());
    result
}

/// The event that tells the driver that an apply job has finished. `began` is when the job started.
pub fn apply_finished_event(applied: ApplyResult, began: Instant) -> DriverEvent {
    SERIES.apply_time.observe(began.elapsed());
    DriverEvent::call(move |node, now| node.on_applied(now, applied))
}

/// Raises the alarm if the disk is nearly full. That stops all puts, so a member does not raise it
/// if other files have filled its disk and the cluster can do without it.
fn check_free_space(directory: &Directory, handle: &NodeHandle) {
    let Ok(room) = directory.room() else { return };
    let view = handle.view();

    let least = RESERVED_BYTES.min(room.size / 8);
    // A running garbage collection will free the space that it has used for copies.
    let borrowed = view.state.keys.files().map_or(0, |files| files.space().borrowed_bytes());
    let is_nearly_full = room.free + borrowed.min(least / 2) < least;
    if !is_nearly_full || view.state.has_alarm(alarm::NO_SPACE) {
        return;
    }

    let voters = view.configuration.voters;
    let others =
        voters.iter().filter(|it| view.connected.contains(*it) && *it != handle.identity.me());
    let is_needed_for_quorum = 2 * others.count() <= voters.len();
    let is_filled_by_store = view.state.size() > room.size / 4;
    if is_needed_for_quorum || is_filled_by_store {
        let free = room.free;
        tracing::error!(free_bytes = free, "{}: only {free} bytes are free", directory.name());
        let alarm = handle.no_space_alarm();
        handle.inbox.blocking_send(DriverEvent::call(|node, now| {
            node.write(now, alarm);
        }));
    }
}

fn write(disk: &mut Disk<Directory>, job: &WriteJob) -> Result<Written, StoreError> {
    let began = Instant::now();
    let bytes = disk.write(job)?;
    disk.sync()?;
    let took = began.elapsed();

    if took >= SLOW_WRITE {
        let took_us = took.as_micros() as u64;
        tracing::warn!(took_us, bytes, "the disk took {took:.1?} for a write of {bytes} bytes");
    }

    let syncs = if job.snapshot.is_some() {
        &SERIES.catch_up_syncs
    } else if job.unstored.entries.is_empty() {
        &SERIES.state_syncs
    } else {
        &SERIES.entry_syncs
    };
    syncs.increment(1);
    SERIES.sync_time.observe(took);
    Ok(Written { bytes, took: Micros(took.as_micros() as u64) })
}

/// Whether the member's directory is lost. The first thread to see that tells the driver (rule
/// R89).
fn is_lost(directory: &OwnDirectory, handle: &NodeHandle) -> bool {
    directory.is_lost(|| {
        // The probes must fail by the time that a client sees its write refused.
        DiskFigures::set_lacks_directory();
        handle.inbox.blocking_send(DriverEvent::call(Node::on_directory_lost));
        tracing::error!("{}", damage::NO_DIRECTORY);
    })
}

/// Does the log's jobs, until one fails or the directory is lost.
fn run_log_writer(
    mut disk: Disk<Directory>,
    jobs: Receiver<LogJob>,
    handle: &NodeHandle,
    telemetry: &Telemetry,
    directory: &OwnDirectory,
) -> Result<(), StoreError> {
    kernel::mark_log_thread();
    let mut unchecked = 0;
    for job in jobs {
        match job {
            LogJob::Write(job) => {
                let syncs = &telemetry.meters.syncs;
                let written =
                    run_metered(telemetry.profiler.clock, syncs, || write(&mut disk, &job))?;
                locked(syncs).add_size(written.bytes as u64, written.took);
                // A write to a deleted file succeeds, but must not be acknowledged.
                if is_lost(directory, handle) {
                    break;
                }

                let event = DriverEvent::call(move |node, now| node.on_written(now, written));
                handle.inbox.blocking_send(event);
                unchecked += written.bytes;
            }
            LogJob::Seal(commit, done) => {
                // This fails if the driver has given up waiting.
                let _ = done.send(disk.seal(commit));
            }
            LogJob::BeginRetiring(job, mut saved, done) => {
                let log_snapshot = disk.begin_retiring(&job.snapshot, &mut saved)?;
                let _ = done.send((saved, log_snapshot));
            }
            LogJob::Retire(job, saved, done) => {
                let retired = disk.retire(&job.snapshot, &saved);
                // Drop this reference before replying, so that the snapshot thread is the one that
                // frees the large state. That takes too long for the log's thread.
                drop(job);
                let _ = done.send(retired);
            }
        }

        if unchecked >= SPACE_CHECK_BYTES {
            unchecked = 0;
            check_free_space(disk.files(), handle);
        }
    }
    Ok(())
}

/// Stops the member, because the disk's content is unknown after a failed write.
fn on_log_failed(error: StoreError, directory: &OwnDirectory, handle: &NodeHandle) {
    // Without its directory the member goes on: its open files may be the last copy of the store.
    if is_lost(directory, handle) {
        return;
    }

    // A deleted segment may have caused the failure. Restore it first, because the exit would close
    // its last open descriptor.
    repair_files(directory, handle, LogState::Stopped);
    handle.inbox.blocking_send(DriverEvent::Stop(Err(error.into())));
}

fn save(
    job: Arc<SaveJob>,
    values: &ValueFiles,
    log: &Sender<LogJob>,
) -> Result<SaveResult, StoreError> {
    let _span = span_below!(Parent::Root, "snapshot", index = job.snapshot.state.index as i64);
    let saved = job.run()?;
    SERIES.snapshot_syncs.increment(1);
    tracing::info!(index = job.snapshot.state.index, bytes = saved.bytes, "saved a snapshot");

    // Only the log's thread decides about the log's files. If it has stopped, the save fails.
    let (done, begun) = channel();
    let _ = log.send(LogJob::BeginRetiring(job.clone(), saved, done));
    let Ok((mut saved, log_snapshot)) = begun.recv() else { return Ok(SaveResult::Failed) };
    if let Some(log_snapshot) = log_snapshot {
        log_snapshot.write(values, &mut saved);
    }

    let (done, retired) = channel();
    let _ = log.send(LogJob::Retire(job.clone(), saved, done));
    let result = retired.recv().unwrap_or(Ok(SaveResult::Failed))?;
    if result == SaveResult::NoSpace {
        tracing::warn!("the disk is too full to clean up: remove other files from it");
    }
    Ok(result)
}

/// Removes the unused files. It waits for the views that keep them, but only for this `timeout`.
fn remove_unused(values: &ValueFiles, timeout: Duration) -> Option<RemovalResult> {
    let until = Instant::now() + timeout;
    loop {
        match values.remove_unused() {
            Ok(RemovalResult::RetainedByView) if Instant::now() < until => {
                thread::sleep(REMOVAL_RETRY_INTERVAL)
            }
            Ok(removal) => return Some(removal),
            Err(error) => {
                tracing::warn!("cannot remove an unused file: {error}");
                return None;
            }
        }
    }
}

/// Writes a deleted identity again. Returns whether the directory has its identity now.
fn restore_identity(directory: &OwnDirectory, handle: &NodeHandle) -> bool {
    match directory.restore_identity() {
        Ok(None) => {}
        Ok(Some(path)) => NeededFiles::report_restored(&handle.view().state.keys, &path),
        Err(error) => {
            tracing::warn!("cannot write the deleted identity again: {error}");
            return directory.has_identity();
        }
    }
    true
}

/// Repairs the needed files that were deleted or changed. Returns false if a copy has failed.
fn repair_files(directory: &OwnDirectory, handle: &NodeHandle, log: LogState) -> bool {
    if !restore_identity(directory, handle) {
        return false;
    }

    let repaired = directory.needed_files.repair(&handle.view().state.keys, log);
    if let Err(error) = &repaired {
        tracing::warn!("cannot copy a deleted file back: {error}");
    }
    repaired.is_ok()
}

fn directory_state(directory: &OwnDirectory, handle: &NodeHandle) -> DirectoryState {
    let has_files = || directory.needed_files.are_intact(&handle.view().state.keys);
    if is_lost(directory, handle) {
        let needs_copies = directory.has_returned() && !(directory.has_identity() && has_files());
        return if needs_copies {
            DirectoryState::ReturnedWithoutFiles
        } else {
            DirectoryState::Lost
        };
    }

    if !directory.has_identity() {
        DirectoryState::LacksIdentity
    } else if has_files() {
        DirectoryState::Intact
    } else {
        DirectoryState::LacksFiles
    }
}

/// Looks for a directory that was lost or has returned, and for faulty files (rule R89).
fn check_directory(directory: &OwnDirectory, handle: &NodeHandle) {
    if !is_lost(directory, handle) {
        repair_files(directory, handle, LogState::Writing);
    } else if directory.has_returned() && repair_files(directory, handle, LogState::Stopped) {
        handle.inbox.blocking_send(DriverEvent::DirectoryReturned);
    }
}

/// Keeps the stored identity whole and up to date. Call this before each snapshot, which may remove
/// the segment that shows that the directory was not emptied.
fn update_identity(directory: &OwnDirectory, handle: &NodeHandle) {
    if is_lost(directory, handle) || !restore_identity(directory, handle) {
        return;
    }

    let view = handle.view();
    // Store the member list only after this member has caught up. Until then, the list in its state
    // may be older than the one in its identity file.
    if view.is_ready {
        directory.remember_members(&view.state.members);
    }
}

fn run_snapshot_writer(
    jobs: &Receiver<Box<SaveJob>>,
    log: &Sender<LogJob>,
    handle: &NodeHandle,
    directory: &OwnDirectory,
) {
    let values = handle.value_files().expect("a member's state has files");
    let mut check_at = Instant::now();
    loop {
        // A check can trigger a snapshot, so a check after each snapshot could keep the disk busy
        // for ever.
        if Instant::now() >= check_at {
            check_directory(directory, handle);
            check_at = Instant::now() + FILE_CHECK_INTERVAL;
        }

        let lost_values = handle.view().state.keys.lost_versions().len() as u64;
        DiskFigures::set_measured(values.space().disk_capacity().ok(), lost_values);

        let next = jobs.recv_timeout(FILE_CHECK_INTERVAL);
        update_identity(directory, handle);
        let job = match next {
            // If the data directory was deleted or emptied, fail the snapshot instead of creating
            // new files there.
            Ok(_) if is_lost(directory, handle) => {
                report_save(handle, SaveResult::Failed, RemovalResult::Done);
                continue;
            }
            Ok(job) => job,
            Err(RecvTimeoutError::Timeout) => {
                remove_unused(&values, Duration::ZERO);
                continue;
            }
            Err(RecvTimeoutError::Disconnected) => return,
        };

        let result = save(job.into(), &values, log).unwrap_or_else(|error| {
            tracing::warn!("cannot save a snapshot: {error}");
            SaveResult::of_error(&error)
        });
        match remove_unused(&values, REMOVAL_TIMEOUT) {
            Some(removal) => report_save(handle, result, removal),
            None => report_save(handle, SaveResult::Failed, RemovalResult::Done),
        }
    }
}

fn report_save(handle: &NodeHandle, result: SaveResult, removal: RemovalResult) {
    let event = DriverEvent::call(move |node, now| node.on_saved(now, result, removal));
    handle.inbox.blocking_send(event);
}

fn run_repairer(jobs: Receiver<Box<RepairJob>>, handle: &NodeHandle) {
    for job in jobs {
        let span = job.repair_task().map(|task| span_below!(Parent::Root, "repair", %task));
        let result = job.run();
        drop(span);

        let event = DriverEvent::call(move |node, now| node.on_repair_done(now, result));
        handle.inbox.blocking_send(event);
    }
}

fn run_applier(jobs: Receiver<Box<ApplyJob>>, handle: &NodeHandle, telemetry: &Telemetry) {
    for job in jobs {
        let began = Instant::now();
        let result =
            run_metered(telemetry.profiler.clock, &telemetry.meters.apply_jobs, || job.run());
        handle.inbox.blocking_send(apply_finished_event(result, began));
    }
}

/// Queues a job for a worker thread. A thread ends only after it has told the driver why, so a
/// failed send can be ignored.
fn queue<J>(thread: &Sender<J>, job: J) {
    let _ = thread.send(job);
}

impl Workers {
    /// Starts the threads. Each reports the end of a job to the driver.
    pub fn start(
        disk: Disk<Directory>,
        directory: PathBuf,
        handle: &Arc<NodeHandle>,
        telemetry: &Telemetry,
    ) -> Result<Workers, Failure> {
        let values = handle.value_files().expect("a member's state has files");
        let opened = OwnDirectory::at(directory.clone(), handle.identity.clone(), values);
        let directory =
            Arc::new(opened.map_err(|it| Failure::environment(directory.display(), it))?);

        let log = spawn("log", {
            let (handle, telemetry, directory) =
                (handle.clone(), telemetry.clone(), directory.clone());
            move |jobs| {
                if let Err(error) = run_log_writer(disk, jobs, &handle, &telemetry, &directory) {
                    on_log_failed(error, &directory, &handle);
                }
            }
        })?;
        let save = spawn("snapshot", {
            let (handle, log, directory) = (handle.clone(), log.clone(), directory.clone());
            move |jobs| run_snapshot_writer(&jobs, &log, &handle, &directory)
        })?;
        let apply = spawn("apply", {
            let (handle, telemetry) = (handle.clone(), telemetry.clone());
            move |jobs| run_applier(jobs, &handle, &telemetry)
        })?;
        let repair = spawn("repair", {
            let handle = handle.clone();
            move |jobs| run_repairer(jobs, &handle)
        })?;

        Ok(Workers { log, save, repair, apply, directory })
    }

    /// The state in which the next start would find the data directory.
    pub async fn directory_state(&self, handle: &Arc<NodeHandle>) -> DirectoryState {
        let (directory, handle) = (self.directory.clone(), handle.clone());
        let look = move || directory_state(&directory, &handle);
        tasks::blocking(look).await.unwrap_or(DirectoryState::Intact)
    }

    /// Copies the deleted files back into a directory that was away. Returns false if that fails.
    pub async fn copy_files_back(&self, handle: &Arc<NodeHandle>) -> bool {
        let (directory, handle) = (self.directory.clone(), handle.clone());
        let copy = move || repair_files(&directory, &handle, LogState::Stopped);
        tasks::blocking(copy).await.unwrap_or(false)
    }

    pub fn write(&self, job: Box<WriteJob>) {
        queue(&self.log, LogJob::Write(job));
    }

    pub fn save(&self, job: Box<SaveJob>) {
        queue(&self.save, job);
    }

    pub fn repair(&self, job: Box<RepairJob>) {
        queue(&self.repair, job);
    }

    pub fn apply(&self, job: Box<ApplyJob>) {
        queue(&self.apply, job);
    }

    /// Makes the log's last write, after all that are queued.
    pub async fn seal(&self, commit: Index) -> Result<(), StoreError> {
        let (done, sealed) = oneshot::channel();
        queue(&self.log, LogJob::Seal(commit, done));
        sealed.await.unwrap_or(Ok(()))
    }
}
