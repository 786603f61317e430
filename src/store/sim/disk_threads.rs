//! The threads of a process that write its log and save its snapshots.

use laconic_mvcc::disk::{SaveJob, SaveResult, SavedSnapshot, WriteJob};
use laconic_mvcc::frame::DiskCounters;
use laconic_mvcc::values::RemovalResult;
use laconic_raft::{Index, Micros};
use laconic_wal::{PAGE_BYTES, StoreError, Written};

use crate::cluster::{Cluster, Host, LogEnd};

const REMOVAL_PAUSE: Micros = Micros::from_millis(300);
/// How many times saving a snapshot retries to delete unused files that an open view of the state
/// still holds.
const REMOVAL_ATTEMPTS: u32 = 10;

impl Cluster {
    /// Queues a job that writes `bytes` on the log's thread, and returns when it begins and ends.
    fn log_job(&mut self, host: usize, bytes: usize) -> (Micros, Micros) {
        let begin = self.now.max(self.process(host).log_free_at);
        let Host { stalled_until, sync_delay, .. } = self.hosts[host];
        let disk = self.hosts[host].measured_disk.as_ref();
        let measured = disk.map(|it| it.draw(bytes as u64 * self.size_factor, &mut self.random));
        let delay = sync_delay + measured.unwrap_or_default();
        let end = begin.max(stalled_until) + delay + self.random_time_up_to_double(self.setup.sync);
        self.process(host).log_free_at = end;
        (begin, end)
    }

    /// A write takes whole pages, and one more for the parity.
    fn count_log_bytes(&mut self, host: usize, bytes: usize) {
        let is_measured = self.hosts[host].measured_disk.is_some();
        let page = if is_measured { PAGE_BYTES } else { self.setup.page_bytes };
        let bytes = bytes * self.size_factor as usize;
        let process = self.process(host);
        process.log_bytes += (bytes.next_multiple_of(page) + page) as u64;
        let counters = DiskCounters { log_bytes: process.log_bytes, ..DiskCounters::default() };
        process.node.on_disk_counted(counters);
    }

    pub fn write(&mut self, host: usize, job: WriteJob) {
        self.meter(host, |meters, now| meters.syncs.begin(now));
        if job.snapshot.is_some() {
            let Host { stalled_until, install_time, .. } = &mut self.hosts[host];
            *stalled_until = (self.now + *install_time).max(*stalled_until);
        }
        if job.unstored.term > self.process(host).synced_log_end.term {
            // The term file is synced first.
            self.log_job(host, 0);
        }
        let bytes = job.unstored.entries.iter().map(|entry| entry.command.len()).sum();
        let (begin, end) = self.log_job(host, bytes);
        let index = job.unstored.after + job.unstored.entries.len() as Index;
        let synced = LogEnd { term: job.unstored.term, index };
        self.highest_written_index = self.highest_written_index.max(synced.index);
        // The bytes reach the disk some time before their sync, so a crash can come in between.
        let midway = begin + Micros(self.random.below(end.since(begin).0));
        self.at_host(host, midway, move |cluster| {
            if job.snapshot.is_some() {
                cluster.count("snapshots installed");
                cluster.maybe_break_disk(host);
            }
            match cluster.process(host).disk.write(&job) {
                Ok(bytes) => cluster.count_log_bytes(host, bytes),
                Err(error) => return cluster.on_disk_error(host, &error),
            }
            if job.snapshot.is_some() {
                cluster.remove_unused(host);
            }
        });
        self.at_host(host, end, move |cluster| {
            if let Err(error) = cluster.process(host).disk.sync() {
                return cluster.on_disk_error(host, &error);
            }
            cluster.count("syncs");
            cluster.meter(host, |meters, now| meters.syncs.end(now));
            cluster.process(host).synced_log_end = synced;
            let written = Written { bytes: 0, took: end.since(begin) };
            cluster.input(host, |node, now| node.on_written(now, written));
        });
    }

    pub fn save(&mut self, host: usize, job: SaveJob) {
        self.count("saves begun");
        let end = self.now + self.random_time_up_to_double(Micros(self.setup.sync.0 * 4));
        self.at_host(host, end, move |cluster| {
            cluster.maybe_break_disk(host);
            let mut saved = job.run();
            let index = job.snapshot.state.index;
            cluster.log_event(host, format_args!("saves state {index}: {saved:?}"));
            let (_, end) = cluster.log_job(host, 0);
            cluster.at_host(host, end, move |cluster| {
                let disk = &mut cluster.process(host).disk;
                let log_snapshot =
                    match saved.as_mut().map(|it| disk.begin_retiring(&job.snapshot, it)) {
                        Ok(Err(error)) => return cluster.on_disk_error(host, &error),
                        Ok(Ok(log_snapshot)) => log_snapshot,
                        Err(_) => None,
                    };
                // The log keeps being written during the save, and may even be replaced by a
                // snapshot from the leader.
                cluster.at_host(host, end + cluster.setup.sync, move |cluster| {
                    let values =
                        cluster.node(host).state().keys.files().expect("a member has files");
                    if let (Some(log_snapshot), Ok(saved)) = (log_snapshot, &mut saved) {
                        log_snapshot.write(values, saved);
                    }
                    cluster.retire_files(host, job, saved);
                });
            });
        });
    }

    fn retire_files(
        &mut self,
        host: usize,
        job: SaveJob,
        saved: Result<SavedSnapshot, StoreError>,
    ) {
        let (_, end) = self.log_job(host, 0);
        self.at_host(host, end, move |cluster| {
            let disk = &mut cluster.process(host).disk;
            let retired = saved.and_then(|saved| disk.retire(&job.snapshot, &saved));
            if retired.is_ok() {
                cluster.count("snapshots saved");
            }
            drop(job);
            let result = retired.unwrap_or_else(|error| SaveResult::of_error(&error));
            cluster.end_save(host, result, REMOVAL_ATTEMPTS);
        });
    }

    /// Removes the unused files, and tells the node that the snapshot is saved. If an open view of
    /// the state still holds such a file, it first retries up to `attempts` times.
    fn end_save(&mut self, host: usize, result: SaveResult, attempts: u32) {
        let (result, removal) = match self.try_removal(host) {
            Some(RemovalResult::RetainedByView) if attempts > 0 => {
                let again =
                    move |cluster: &mut Cluster| cluster.end_save(host, result, attempts - 1);
                return self.at_host(host, self.now + REMOVAL_PAUSE, again);
            }
            Some(removal) => (result, removal),
            None => (SaveResult::Failed, RemovalResult::Done),
        };
        self.input(host, |node, now| node.on_saved(now, result, removal));
        self.remove_unused(host);
    }

    fn try_removal(&self, host: usize) -> Option<RemovalResult> {
        self.node(host).state().keys.files().expect("a member has files").remove_unused().ok()
    }

    /// Removes the files that no view needs, as soon as possible.
    fn remove_unused(&mut self, host: usize) {
        if self.try_removal(host).is_some_and(|removal| removal != RemovalResult::Done) {
            self.count("removals that wait for a view");
            self.at_host(host, self.now + REMOVAL_PAUSE, move |cluster| {
                cluster.remove_unused(host)
            });
        }
    }
}
