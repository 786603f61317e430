//! Puts a healthy cluster under one lasting adverse condition, such as a slow link or disk, and a
//! steady load. The cluster must keep committing, its followers must catch up, and its queues must
//! stay bounded.
//!
//! Sizes are given as multiples of the largest append, so that they also fit scaled-down settings.
//! With the server's settings, such an append is 60 kB.

use laconic_mvcc::api::LeaseGrantRequest;
use laconic_mvcc::command::Write;
use laconic_mvcc::frame::{Query, ReadResult};
use laconic_raft::{MemberSet, Micros};
use strum::VariantArray;

use crate::checks::max_request_latency;
use crate::cluster::{Cluster, Setup};
use crate::judge::{Call, Reply};
use crate::workload::{get, put, put_of};

const SECOND: Micros = Micros::from_seconds(1);
/// The time between two puts of the load.
const LOAD_GAP: Micros = Micros::from_millis(125);

/// An adverse condition, such as a slow link or disk, that lasts for a whole check.
#[derive(Clone, Copy, Debug, VariantArray)]
pub enum Condition {
    FarFollower,
    SlowLinks,
    StalledLeader,
    StalledFollower,
    SlowSnapshot,
    SlowApply,
    Transfer,
}

/// The hosts of the leader and of two voters that follow it.
type Hosts = [usize; 3];

impl Condition {
    /// Applies the condition, unless the cluster has fewer than three voters.
    pub fn check(self, cluster: &mut Cluster) {
        let leader = cluster.leader().expect("a leader");
        let voters = cluster.configuration().voters;
        let mut followers = cluster.running();
        followers.retain(|host| *host != leader && voters.contains(cluster.hosts[*host].rank));
        let [one, other, ..] = followers[..] else { return };
        cluster.setup = Setup::calm(cluster.setup.members, cluster.setup.settings.clone());
        // These machines may be slower than those of the run so far.
        cluster.max_allowed_latency =
            cluster.max_allowed_latency.max(max_request_latency(&cluster.setup));
        cluster.run_for(SECOND);
        // The leader measures the new round trips.
        for _ in 0..12 {
            cluster.serve(leader, put());
        }
        // The counter keeps its former name, because saved campaign results use that name.
        cluster.count("strains");
        let hosts = [leader, one, other];
        let leaders = cluster.judge.leaders.len();
        match self {
            Condition::FarFollower => far_follower(cluster, hosts),
            Condition::SlowLinks => slow_links(cluster, hosts),
            Condition::StalledLeader => stalled_disk(cluster, leader, one),
            Condition::StalledFollower => stalled_disk(cluster, other, one),
            Condition::SlowSnapshot => slow_snapshot(cluster, hosts),
            Condition::SlowApply => slow_apply(cluster, hosts),
            Condition::Transfer => transfer(cluster, hosts),
        }
        let expected = usize::from(matches!(self, Condition::StalledLeader | Condition::Transfer));
        let elected = cluster.judge.leaders.len() - leaders;
        assert!(elected == expected, "{self:?} causes {elected} elections");
        let has_all =
            |cluster: &Cluster, host| cluster.node(host).state().index == cluster.judge.commit();
        let is_done =
            |cluster: &Cluster| cluster.running().iter().all(|host| has_all(cluster, *host));
        assert!(
            cluster.run_until(Micros(8 * SECOND.0), is_done),
            "{self:?} leaves a member behind"
        );
    }
}

impl Cluster {
    fn append_bytes(&self) -> u64 {
        self.setup.settings.tuning.batch_most_bytes
    }

    fn serve(&mut self, host: usize, call: Call) {
        let answer = self.call(host, call);
        assert!(answer.is_ok(), "a healthy majority does not serve a client: {answer:?}");
    }

    /// Writes at `host` for `seconds`, at a rate of `appends` full-size appends per second.
    /// Compactions keep the state small.
    fn load(&mut self, host: usize, appends: u64, seconds: u64) {
        let count = seconds * SECOND.0 / LOAD_GAP.0;
        let call = put_of(appends * self.append_bytes() * LOAD_GAP.0 / SECOND.0);
        for number in 0..count {
            self.ask(host, call.clone());
            if number % 4 == 0 {
                self.ask(host, Call::Write(Write::Compact(self.judge.model.latest().revision)));
            }
            self.run_for(LOAD_GAP);
        }
    }

    /// Waits for the last answers.
    fn finish_load(&mut self) {
        let is_idle = |cluster: &Cluster| {
            cluster
                .hosts
                .iter()
                .flat_map(|host| &host.process)
                .all(|one| one.pending_calls.is_empty())
        };
        assert!(self.run_until(SECOND, is_idle), "a healthy majority does not keep committing");
    }

    /// The size of the entries that `host` holds after `index`, as a multiple of the largest
    /// append.
    fn appends_after(&self, host: usize, index: u64) -> u64 {
        let log = self.node(host).raft().log();
        log.encoded_bytes(index.min(log.last_index()) + 1, log.last_index()) / self.append_bytes()
    }
}

fn far_follower(cluster: &mut Cluster, [leader, far, _]: Hosts) {
    cluster.hosts[far].extra_network_delay =
        cluster.random_time_up_to_double(Micros::from_millis(75));
    let snapshots = cluster.count_of("snapshots sent");
    cluster.max_allowed_latency = SECOND;
    cluster.load(leader, 24, 5);
    let behind = cluster.judge.commit() - cluster.node(far).state().index;
    assert!(behind <= 8, "a distant follower falls {behind} entries behind");
    cluster.finish_load();
    cluster.serve(far, get());
    assert_eq!(
        cluster.count_of("snapshots sent"),
        snapshots,
        "a distant follower needs a snapshot"
    );
}

/// Each put takes two seconds on a link, which is as long as the longest election timeout.
fn slow_links(cluster: &mut Cluster, [leader, follower, _]: Hosts) {
    let size = 16 * cluster.append_bytes();
    cluster.run_for(SECOND);
    cluster.setup.latency = Micros::from_millis(30);
    cluster.setup.bandwidth = size / 2;
    cluster.max_allowed_latency = Micros::NEVER;
    for host in [leader, leader, follower] {
        cluster.serve(host, put_of(size));
    }
}

fn stalled_disk(cluster: &mut Cluster, stalled: usize, healthy: usize) {
    cluster.hosts[stalled].stalled_until = cluster.now + Micros(5 * SECOND.0);
    cluster.max_allowed_latency = SECOND;
    // The load fills the flow-control window three times. The member with the stalled disk may be
    // sent half of that load.
    cluster.load(healthy, 96, 4);
    cluster.finish_load();
    let synced = cluster.process(stalled).synced_log_end.index;
    let unsynced = cluster.appends_after(stalled, synced);
    assert!(unsynced <= 192, "a member with a stalled disk collects {unsynced} appends");
    let clock = cluster.clock(stalled);
    assert!(cluster.node(stalled).is_stalled(clock), "a stalled member counts as ready");
}

fn slow_snapshot(cluster: &mut Cluster, [leader, follower, _]: Hosts) {
    cluster.crash(follower, false, Micros(2 * SECOND.0));
    cluster.hosts[follower].install_time = Micros(5 * SECOND.0);
    let snapshots = cluster.count_of("snapshots sent");
    cluster.max_allowed_latency = SECOND;
    cluster.load(leader, 16, 10);
    cluster.finish_load();
    let sent = cluster.count_of("snapshots sent") - snapshots;
    assert!(sent <= 1, "a follower that stores slowly gets {sent} snapshots");
}

/// A lease of 2 s is renewed while the leader needs 3 s to apply an entry.
fn slow_apply(cluster: &mut Cluster, [leader, follower, _]: Hosts) {
    let id = 100;
    cluster.max_allowed_latency = Micros::NEVER;
    cluster.serve(leader, Call::Write(Write::Grant(LeaseGrantRequest { id, ttl: 2 })));
    cluster.hosts[leader].apply_stalled_until = cluster.now + Micros(3 * SECOND.0);
    cluster.serve(follower, put());
    let host = if cluster.one_in(2) { leader } else { follower };
    for _ in 0..4 {
        let answer = cluster.call(host, Call::Query(Query::Renew(id)));
        let renewed = Reply::Read(ReadResult::Renewed { ttl: 2 });
        assert!(answer == Ok(renewed), "a renewal that arrived in time loses its lease");
        cluster.run_for(SECOND);
    }
}

fn transfer(cluster: &mut Cluster, [leader, target, _]: Hosts) {
    cluster.setup.latency = Micros::from_millis(5);
    cluster.max_allowed_latency = SECOND;
    let rank = cluster.hosts[target].rank;
    let delay = cluster.random.below(20_000);
    cluster.at_host(leader, cluster.now + SECOND + Micros(delay), move |cluster| {
        cluster.input(leader, |node, now| node.hand_over(now, MemberSet::only(rank)));
    });
    cluster.load(leader, 48, 2);
    cluster.finish_load();
    assert!(cluster.leader() == Some(target), "a transfer under load misses its target");
}
