//! A healthy cluster with equal links and disks, and given requests.

use laconic_mvcc::node::Settings;
use laconic_raft::Micros;

use crate::cluster::{Cluster, Setup};
use crate::workload::{get, put_of};

/// By then the cluster has a leader, and its controller has settled.
const WARM_UP: Micros = Micros::from_seconds(15);

/// One request.
#[derive(Clone, Copy, Debug)]
pub struct Arrival {
    /// When it arrives, counted from the start.
    pub at: Micros,
    /// The member that it goes to. 0 is the leader.
    pub member: usize,
    /// The size of a write; `None` for a read.
    pub write_bytes: Option<u64>,
}

/// A cluster and its requests.
#[derive(Clone, Debug)]
pub struct Cell {
    /// The number of members.
    pub members: u64,
    /// The mean round trip between them.
    pub round_trip: Micros,
    /// The mean time of a sync.
    pub sync: Micros,
    /// The requests.
    pub arrivals: Vec<Arrival>,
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
    /// A cluster that is ready for the requests.
    pub fn cluster(&self, seed: u64, settings: Settings) -> Cluster {
        let mut setup = Setup::calm(self.members, settings);
        setup.set_delays(self.round_trip, self.sync);
        let mut cluster = Cluster::new(seed, setup);
        cluster.max_events = u64::MAX;
        cluster.run_for(WARM_UP);
        cluster
    }

    pub fn run_on(&self, cluster: &mut Cluster) -> Spent {
        let leader = cluster.leader().expect("a leader is elected");
        let start = cluster.now;
        for &Arrival { at, member, write_bytes } in &self.arrivals {
            let host = (leader + member) % self.members as usize;
            cluster.at(start + at, move |cluster| {
                cluster.ask(host, write_bytes.map_or_else(get, put_of));
            });
        }
        cluster.counts.clear();
        cluster.latency_stats = Default::default();
        cluster.run_for(self.span);
        Spent { messages: cluster.count_of("messages"), syncs: cluster.count_of("syncs") }
    }
}
