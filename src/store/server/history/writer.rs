//! The thread that does the history's work on the disk.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::Duration;

use laconic_history::file;

use crate::member::directory::lacks_identity;
use crate::security::tls::Tls;
use crate::telemetry::sensors::kernel::HISTORY_SYNCS;
use crate::telemetry::sensors::meters::Meters;

/// How often the certificates' files are looked at.
const CERTIFICATE_CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// Records to append to the history file, or to replace its content with.
pub enum Job {
    Append(Vec<u8>),
    Replace(Vec<u8>),
}

/// A job that has ended.
pub struct FinishedJob {
    /// The size of the job.
    pub bytes: u64,
    /// The size of the file; `None` if the job has failed.
    pub file_bytes: Option<u64>,
}

/// Writes the history's file, with at most one job in progress.
pub struct HistoryWriter {
    jobs: Sender<Job>,
    results: Receiver<FinishedJob>,
    is_busy: bool,
}

/// Replaces the file, unless the directory was emptied: a reset of the machine must leave nothing.
fn replace(directory: &Path, records: &[u8]) -> io::Result<u64> {
    if lacks_identity(directory) {
        return Err(io::Error::other("the member's files are gone"));
    }
    file::replace(directory, records)
}

fn run_writer(
    directory: &Path,
    meters: &Meters,
    tls: &[Arc<Tls>],
    jobs: &Receiver<Job>,
    results: &Sender<FinishedJob>,
) {
    let mut has_warned = false;
    loop {
        meters
            .set_certificates(tls.iter().flat_map(|tls| tls.current().validity_periods).collect());
        let (written, records) = match jobs.recv_timeout(CERTIFICATE_CHECK_INTERVAL) {
            Ok(Job::Append(records)) => (file::append(directory, &records), records),
            Ok(Job::Replace(records)) => {
                HISTORY_SYNCS.fetch_add(1, Ordering::Relaxed);
                (replace(directory, &records), records)
            }
            Err(RecvTimeoutError::Timeout) => continue,
            Err(RecvTimeoutError::Disconnected) => return,
        };
        if let Err(error) = &written
            && !std::mem::replace(&mut has_warned, true)
        {
            tracing::warn!("cannot save the history, which stays in memory: {error}");
        }
        // This fails if the member is stopping.
        let _ = results.send(FinishedJob { bytes: records.len() as u64, file_bytes: written.ok() });
    }
}

impl HistoryWriter {
    /// Starts the thread. It also follows the certificates in `tls`.
    pub fn start(
        directory: PathBuf,
        meters: Arc<Meters>,
        tls: Vec<Arc<Tls>>,
    ) -> io::Result<HistoryWriter> {
        let (jobs, queued) = channel();
        let (done, results) = channel();
        let thread = std::thread::Builder::new().name("history-file".into());
        thread.spawn(move || run_writer(&directory, &meters, &tls, &queued, &done))?;
        Ok(HistoryWriter { jobs, results, is_busy: false })
    }

    pub const fn is_busy(&self) -> bool {
        self.is_busy
    }

    pub fn begin(&mut self, job: Job) {
        assert!(!self.is_busy, "two saves of the history are in progress");
        self.is_busy = self.jobs.send(job).is_ok();
    }

    /// The result of the job in progress, if it ends within `timeout`.
    pub fn result(&mut self, timeout: Duration) -> Option<FinishedJob> {
        let done = if self.is_busy { self.results.recv_timeout(timeout).ok() } else { None }?;
        self.is_busy = false;
        Some(done)
    }
}
