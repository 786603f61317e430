//! Gets the evidence about etcd: from its members, a snapshot, its logs and Prometheus.

use std::path::PathBuf;
use std::time::Duration;

use humantime::format_duration;
use laconic_history::Evidence;
use laconic_raft::Micros;
use laconic_sources::{
    Cluster, LogSource, Prometheus, PrometheusAccess, Purpose, Sampler, Snapshot, add_logs,
    add_snapshot,
};
use laconic_util::interrupt;

use crate::cli::endpoints::PrometheusFlags;
use crate::cli::failure::Failure;
use crate::cli::output::{complain, progress_bar};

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

/// The Prometheus that `flags` name, if any.
pub fn prometheus(flags: &PrometheusFlags) -> Result<Option<Prometheus>, Failure> {
    let Some(url) = &flags.prometheus else { return Ok(None) };
    let selector = flags.selector.as_deref().unwrap_or_default().parse();
    let selector = selector.map_err(|cause| Failure::input(format!("--selector: {cause}")))?;
    let access = PrometheusAccess {
        url,
        token_file: flags.prometheus_token_file.as_deref(),
        headers: &flags.prometheus_header,
        ca_file: flags.prometheus_cacert.clone(),
        identity: flags.prometheus_cert.clone().zip(flags.prometheus_key.clone()),
    };
    Ok(Some(Prometheus::new(access, selector)?))
}

/// Samples `cluster` for this `length`, or until Ctrl-C.
pub fn sample(cluster: Cluster, length: Duration, purpose: Purpose) -> Result<Evidence, Failure> {
    interrupt::watch().map_err(Failure::environment)?;
    if purpose != Purpose::Diagnosis {
        complain(format!("sampling etcd for {}; Ctrl-C ends this early", format_duration(length)));
    }
    if purpose == Purpose::CostsByWriter {
        complain("watching all writes: one member sends each value once more, and none is kept");
    }

    let sampler = Sampler::start(cluster, purpose)?;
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
