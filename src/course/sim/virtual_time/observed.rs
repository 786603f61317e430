//! The result of a virtual run.

use laconic_model::faults::AppliedFault;
use laconic_raft::invariants::Broken;
use laconic_raft::{Entry, Member, Micros};
use laconic_records::{Record, Text};
use laconic_replica::Replica;

use crate::accounting::Balance;
use crate::course::score::Conclusion;
use crate::fold::RunFold;

/// A run that has ended.
#[derive(Debug)]
pub struct VirtualRun {
    /// The simulator's judgement.
    pub conclusion: Conclusion,
    /// What the records show.
    pub fold: RunFold,
    /// The message counts, by replica.
    pub balances: Vec<Balance>,
    /// The first invariant that broke, and when.
    pub broken: Option<(Micros, Broken)>,
    /// The committed entries, by index.
    pub committed: Vec<Entry>,
    /// The replicas as they are at the end, or were when they were killed, by rank.
    pub replicas: Vec<Replica>,
    /// MIDs of requests that found a replica's socket full.
    pub lost_requests: Vec<Text>,
    /// MIDs of answers that found the simulator's socket full.
    pub lost_answers: Vec<Text>,
    /// The records, if the options say to keep them in memory.
    pub records: Vec<Record>,
    /// The periods in which replicas were down because of `network.faults`.
    pub outages: Vec<Outage>,
    /// The other `network.faults` that have begun. They leave no record.
    pub applied_faults: Vec<AppliedFault>,
    /// MIDs of requests that came twice to their replica.
    pub repeated: Vec<Text>,
}

/// The time in which a replica was down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Outage {
    /// The replica.
    pub member: Member,
    /// When its machine failed.
    pub from: Micros,
    /// When it restarted.
    pub until: Micros,
}
