//! The data of a run as the fold leaves it. Figures and findings are made from it.

use laconic_model::run_info::RunInfo;

use super::disks::Disks;
use super::evidence::Evidence;
use super::idle::IdleTime;
use super::leaderships::PastLeaderships;
use super::ledger::Closed;
use super::minimum::Minimum;
use super::report::{LatencyRow, LingerPoint};

/// The data of a run.
pub struct RunData {
    /// How the run was done.
    pub info: RunInfo,
    /// The counts of all messages.
    pub ledger: Closed,
    /// What the leaders did.
    pub led: PastLeaderships,
    /// The least that the run's puts could have cost.
    pub minimum: Minimum,
    /// What a longer linger would have merged.
    pub linger: Vec<LingerPoint>,
    /// What the findings need beyond the ledger.
    pub evidence: Evidence,
    /// Puts answered `ok`.
    pub puts: u64,
    /// Reads answered `ok`.
    pub reads: u64,
    /// When nothing was asked and the cluster was steady, and what it sent.
    pub idle: Vec<IdleTime>,
    /// Where the time of answered requests went.
    pub latency: Vec<LatencyRow>,
    /// What was stored.
    pub disks: Disks,
    /// Messages lost at random, as a share of those that the simulator counted.
    pub loss: f64,
}

impl RunData {
    /// The number of all messages.
    pub fn messages(&self) -> u64 {
        self.ledger.count(|_| true)
    }
}
