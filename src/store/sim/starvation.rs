//! Members get too little CPU, and pause again and again. The controller must then lengthen the
//! timeouts beyond the failover goal, so that the cluster keeps its leader (rule R58).

use laconic_raft::Micros;

use crate::cluster::Cluster;
use crate::workload::put;

const PAUSES: usize = 6;

impl Cluster {
    /// Pauses `host` for `length`. Afterwards the node is told of the pause, as the server would
    /// tell it.
    pub fn starve(&mut self, host: usize, length: Micros) {
        self.hosts[host].paused_until = self.now + length;
        self.at_host(host, self.now, move |cluster| {
            cluster.input(host, |node, now| node.on_pause(now, length));
        });
    }
}

/// Checks that only the first pause can cause an election. Members keep longer timeouts for minutes
/// after a pause, so no check of latency may follow this one.
pub fn check(cluster: &mut Cluster) {
    let Some(goal) = cluster.setup.settings.goals.failover else { return };
    if cluster.configuration().voters.len() < 2 || !cluster.one_in(3) {
        return;
    }
    cluster.count("starved clusters");
    let longest = cluster.random_time_up_to_double(Micros::from_millis(1_600));
    let first = cluster.any_running().expect("a member runs");
    cluster.starve(first, longest);
    cluster.run_for(longest + Micros::from_seconds(6));

    let leaders = cluster.judge.leaders.len();
    for _ in 0..PAUSES {
        let leader = cluster.leader().expect("a starved cluster has no leader");
        let length = cluster.random_time_up_to_double(Micros(longest.0 / 2));
        for host in cluster.running() {
            if host == leader || cluster.one_in(3) {
                cluster.starve(host, length);
            } else if cluster.one_in(2) {
                // A client that waits makes its member check on the leader.
                cluster.ask(host, put());
            }
        }
        let rest = cluster.random_time_up_to_double(Micros::from_millis(400));
        cluster.run_for(length + rest);
    }
    let elections = cluster.judge.leaders.len() - leaders;
    assert!(elections == 0, "known pauses cause elections: {elections} for {longest} s");
    let leader = cluster.node(cluster.leader().expect("a starved cluster has no leader"));
    let timeout = leader.raft().tuning().election_timeout_min();
    assert!(timeout > longest, "the election timeout is shorter than a pause: {timeout} s");
    let (_, plan) = leader.timer_plan().expect("a leader with a goal has a plan");
    assert!(plan.failover > goal, "a starved leader claims to meet its goal");
}
