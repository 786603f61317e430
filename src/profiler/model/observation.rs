//! What a cluster has done, whichever source has seen it.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::limits::Spent;

/// What was observed, and how.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    /// Laconic's replicas in its own simulator.
    Run,
    /// Laconic's replicas in another simulator.
    ExternalRun,
    /// The messages of another program.
    Capture,
    /// The counters of a served cluster.
    Served,
    /// The metrics of a running etcd, which counts no messages.
    Etcd,
}

impl Source {
    /// The source in a few words.
    pub const fn words(self) -> &'static str {
        match self {
            Source::Run => "a simulated run",
            Source::ExternalRun => "a run of another simulator",
            Source::Capture => "the messages of another program",
            Source::Served => "a served cluster",
            Source::Etcd => "etcd, whose messages are estimated",
        }
    }

    /// Whether its latencies leave out the way between a client and its member.
    pub const fn times_only_members(self) -> bool {
        matches!(self, Source::ExternalRun | Source::Served)
    }
}

/// The cause of another program's messages that are no part of Raft.
pub const UNKNOWN_CAUSE: &str = "unknown";

/// The summary of a run, a capture or a served cluster. A figure that was not measured is `None`.
#[derive(Clone, Debug, PartialEq)]
pub struct Observation {
    /// What was observed.
    pub source: Source,
    /// The number of members.
    pub members: usize,
    /// The length of the run or the period.
    pub seconds: f64,
    /// The requests of clients.
    pub requests: Option<u64>,
    /// The committed writes.
    pub commits: Option<u64>,
    /// What else is known of the load and the cluster, such as a scenario's keys.
    pub conditions: BTreeMap<String, Value>,
    /// The known settings, by their keys in a profile.
    pub settings: BTreeMap<String, Value>,
    /// The messages between members.
    pub messages: u64,
    /// These messages for each of Raft's causes, and then for [`UNKNOWN_CAUSE`] if it can occur.
    pub by_cause: Vec<(&'static str, f64)>,
    /// The proven minimum of these messages.
    pub minimum: Option<f64>,
    /// The figures that limits are about. The messages per commit are those of all causes.
    pub spent: Spent,
    /// The syncs of all disks for each commit.
    pub syncs_per_commit: Option<f64>,
    /// The throughput of closed-loop clients.
    pub answers_per_second: Option<f64>,
    /// The figures that only this source has, by their titles. That of a time ends with `, µs`.
    pub other_figures: BTreeMap<String, f64>,
    /// The messages a second, by a heading such as `client`, and then by name.
    pub rates: Vec<(&'static str, BTreeMap<String, f64>)>,
    /// The checks that a judged run has failed.
    pub failed_checks: Option<Vec<String>>,
}

impl Observation {
    /// Each cause with its messages here and in `other`.
    pub fn causes_beside(&self, other: &Observation) -> Vec<(&'static str, [f64; 2])> {
        let all = |it: &Observation| it.by_cause.clone().into_iter().chain([(UNKNOWN_CAUSE, 0.0)]);
        all(self).zip(all(other)).map(|((cause, own), (_, its))| (cause, [own, its])).collect()
    }

    /// The messages a second.
    pub fn messages_per_second(&self) -> Option<f64> {
        (self.seconds > 0.0).then(|| self.messages as f64 / self.seconds)
    }

    /// The times that clients feel, each with its name, in microseconds.
    pub fn waits(&self) -> [(&'static str, Option<f64>); 3] {
        let is_inside = self.source == Source::ExternalRun;
        let median =
            if is_inside { "median latency inside the replicas" } else { "median latency" };
        [
            (median, self.spent.p50_latency_us),
            ("p99 latency", self.spent.p99_latency_us),
            ("time without a leader", self.spent.leaderless_us),
        ]
    }
}
