//! A healthy cluster with equal links and disks, and given requests.

use laconic_mvcc::node::Settings;
use laconic_raft::Micros;

use crate::cluster::{Cluster, Setup};
use crate::workload::put_of;

/// A cluster of three members, and its requests.
#[derive(Clone, Debug)]
pub struct Cell {
    /// The mean round trip between them.
    pub round_trip: Micros,
    /// The mean time of a sync.
    pub sync: Micros,
    /// When the writes arrive at the leader, counted from the start.
    pub arrivals: Vec<Micros>,
    /// How long to run.
    pub span: Micros,
}

/// What a [`Cell`] has cost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Spent {
    /// The messages between the members.
    pub messages: u64,
    /// Their syncs.
    pub syncs: u64,
}

impl Cell {
    /// A cluster that is ready for the requests: it has a leader, and its controller has settled.
    pub fn cluster(&self, seed: u64, settings: Settings) -> Cluster {
        let mut setup = Setup::calm(3, settings);
        setup.set_delays(self.round_trip, self.sync);
        Cluster::for_load(seed, setup)
    }

    pub fn run_on(&self, cluster: &mut Cluster) -> Spent {
        let leader = cluster.leader().expect("a leader is elected");
        let start = cluster.now;
        for &at in &self.arrivals {
            cluster.at(start + at, move |cluster| cluster.ask(leader, put_of(8)));
        }
        cluster.counts.clear();
        cluster.latency_stats = Default::default();
        cluster.run_for(self.span);
        Spent { messages: cluster.count_of("messages"), syncs: cluster.count_of("syncs") }
    }
}
