//! The steps that the scripts share.

use laconic_mvcc::node::Settings;
use laconic_raft::Micros;

use crate::cluster::{Cluster, Setup};
use crate::workload::put;

pub const MOMENT: Micros = Micros::from_millis(50);

pub fn seconds(count: u64) -> Micros {
    Micros::from_seconds(count)
}

/// A cluster with the server's settings, and its hosts with the leader first.
pub fn started<const N: usize>() -> (Cluster, [usize; N]) {
    started_with(0, |_| {})
}

pub fn started_with<const N: usize>(seed: u64, change: fn(&mut Settings)) -> (Cluster, [usize; N]) {
    let mut settings = Settings::new(Settings::ELECTION_TIMEOUT);
    change(&mut settings);
    let mut cluster = Cluster::new(seed, Setup::calm(N as u64, settings));
    cluster.run_for(seconds(3));
    let leader = cluster.leader().unwrap();
    cluster.puts(leader, 1);
    (cluster, std::array::from_fn(|place| (leader + place) % N))
}

pub fn short_log(settings: &mut Settings) {
    settings.snapshot_entries = 8;
    settings.kept_entries = 2;
}

impl Cluster {
    pub fn puts(&mut self, host: usize, count: usize) {
        for _ in 0..count {
            self.call(host, put()).unwrap();
            self.run_for(MOMENT);
        }
    }

    pub fn revision_at(&self, host: usize) -> i64 {
        self.node(host).state().keys.revision()
    }
}
