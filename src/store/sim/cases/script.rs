//! The steps that the scripts share.

use laconic_mvcc::control::Goals;
use laconic_mvcc::node::Settings;
use laconic_raft::Micros;
use laconic_raft::tuning::Reads;

use crate::cluster::{Cluster, Setup};
use crate::judge::Call;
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

/// A cluster with the server's default flags, whose round trips take this many milliseconds.
pub fn apart<const N: usize>(seed: u64, millis: u64) -> (Cluster, [usize; N]) {
    apart_with(seed, millis, |_| {})
}

pub fn apart_with<const N: usize>(
    seed: u64,
    millis: u64,
    change: fn(&mut Settings),
) -> (Cluster, [usize; N]) {
    let mut settings = Settings::for_goals(Goals::FAILOVER, Micros(0));
    settings.tuning.reads = Reads::Confirm;
    change(&mut settings);

    let mut cluster = Cluster::new(seed, Setup::calm(N as u64, settings));
    cluster.max_events = u64::MAX;
    let hosts = cluster.settle_with_round_trip(Micros::from_millis(millis));
    (cluster, hosts)
}

pub fn short_log(settings: &mut Settings) {
    settings.snapshot_entries = 8;
    settings.retained_log_entries = 2;
}

impl Cluster {
    pub fn puts(&mut self, host: usize, count: usize) {
        for _ in 0..count {
            self.call(host, put()).unwrap();
            self.run_for(MOMENT);
        }
    }

    /// Schedules about `rate` calls a second at `host`, at random times during `span`.
    pub fn offer(&mut self, host: usize, call: fn() -> Call, rate: u64, span: Micros) {
        for _ in 0..rate * span.0 / 1_000_000 {
            let at = self.now + Micros(self.random.below(span.0));
            self.at(at, move |cluster| cluster.ask(host, call()));
        }
    }

    /// Runs such a load to its end. Returns the longest wait, in milliseconds.
    pub fn longest_wait(&mut self, host: usize, call: fn() -> Call, rate: u64, span: u64) -> u64 {
        self.latency_stats = Default::default();
        self.offer(host, call, rate, seconds(span));
        self.run_for(seconds(span) + Micros::from_millis(250));
        self.latency_stats.longest.0 / 1_000
    }

    pub fn revision_at(&self, host: usize) -> i64 {
        self.node(host).state().keys.revision()
    }
}
