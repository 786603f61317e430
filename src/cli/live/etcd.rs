//! Gets the evidence about etcd: from its members, a snapshot and its logs.

use std::path::PathBuf;
use std::time::Duration;

use laconic_history::Evidence;
use laconic_raft::Micros;
use laconic_sources::{Cluster, LogSource, Sampler, Snapshot, add_logs, add_snapshot};
use laconic_util::interrupt;

use crate::cli::failure::Failure;
use crate::cli::output::progress_bar;

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The given files of etcd.
#[derive(Default)]
pub struct Files {
    pub snapshots: Vec<PathBuf>,
    pub logs: Vec<LogSource>,
}

impl Files {
    pub const fn is_empty(&self) -> bool {
        self.snapshots.is_empty() && self.logs.is_empty()
    }

    /// Reads the snapshot, if one was given.
    pub fn read_snapshot(&self) -> Result<Option<Snapshot>, Failure> {
        match &self.snapshots[..] {
            [] => Ok(None),
            [only] => Ok(Some(Snapshot::open(only)?)),
            [_, second, ..] => Err(Failure::input_at(second, "give only one snapshot at a time")),
        }
    }

    /// Adds the logs and the `snapshot` to `evidence`.
    pub fn add_to(
        self,
        mut evidence: Evidence,
        snapshot: Option<Snapshot>,
    ) -> Result<Evidence, Failure> {
        if !self.logs.is_empty() {
            match add_logs(&mut evidence, self.logs) {
                // The snapshot still gives an answer.
                Err(failure) if snapshot.is_some() && evidence.members.is_empty() => {
                    evidence.problems.push(failure);
                }
                added => added.map_err(Failure::input)?,
            }
        }
        if let Some(snapshot) = snapshot {
            add_snapshot(&mut evidence, snapshot);
        }
        Ok(evidence)
    }
}

/// Samples `cluster` for this `length`, or until Ctrl-C.
pub fn sample(cluster: Cluster, length: Duration) -> Result<Evidence, Failure> {
    interrupt::watch().map_err(Failure::environment)?;
    let sampler = Sampler::start(cluster)?;
    let bar = progress_bar(length.as_secs().max(1), "sampling etcd [{bar:40}] {pos}/{len} s");
    while sampler.length() < length && !interrupt::seen() {
        bar.set_position(sampler.length().as_secs());
        std::thread::sleep(POLL_INTERVAL);
    }
    bar.finish_and_clear();
    if sampler.length().is_zero() {
        return Err(Failure::interrupted("interrupted before the first sample"));
    }
    Ok(sampler.evidence(Micros(0))?)
}
