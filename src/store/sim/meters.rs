//! The measurements that a process takes for its history. Only the runs that test `laconic doctor`
//! take them.

use std::collections::BTreeMap;

use laconic_history::{
    History, NodeReading, Operation, ProbeMeter, Processor, SaveSchedule, ServedRequest, Usage,
    WorkMeter,
};
use laconic_mvcc::Error;
use laconic_mvcc::measure::RequestTimeline;
use laconic_raft::Micros;

use crate::judge::Call;

/// The server's meters, history and schedule.
#[derive(Default)]
pub struct Meters {
    pub usage: Usage,
    pub syncs: WorkMeter,
    pub apply_jobs: WorkMeter,
    /// The probe meter of the link to each host, and whether that connection was open when it was
    /// last checked.
    pub links: BTreeMap<usize, (ProbeMeter, bool)>,
    pub pauses: Processor,
    pub history: History,
    pub schedule: SaveSchedule,
    /// When the history's last time slice ended. `last_node_reading` has the node's counters at
    /// that time.
    pub sampled_at: Micros,
    pub last_node_reading: NodeReading,
    pub is_ready: bool,
}

impl Meters {
    /// Counts a request in the usage statistics, as the server does.
    pub fn count(
        &mut self,
        call: &Call,
        took: Micros,
        error: Option<Error>,
        timeline: RequestTimeline,
    ) {
        let is_write = matches!(call, Call::Write(_));
        let mut served = ServedRequest {
            client: "client".into(),
            operation: if is_write { Operation::Put } else { Operation::Range },
            error: error.map(Into::into),
            ..ServedRequest::default()
        };
        served.tally.requests = 1;
        served.tally.busy_us = took.0;
        if is_write {
            served.add_write(timeline);
        } else {
            served.add_read(timeline);
        }
        self.usage.add(&served);
    }
}
