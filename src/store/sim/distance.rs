//! Clusters with long round trips. There a follower commits before its leader does (rule R93), and
//! replaces a leader that refuses its connections (rule R91). Random faults rarely hit the one
//! round trip in which that can go wrong, so some runs end with a scripted scenario (a trap) that
//! does.

use laconic_campaign::random_stream::RandomStream;
use laconic_mvcc::command::{Command, Write};
use laconic_mvcc::node::Settings;
use laconic_raft::tuning::Reads;
use laconic_raft::{Micros, Raft};
use prost::Message;

use crate::cluster::{Cluster, LogEnd, Setup};
use crate::judge::Judge;
use crate::workload::{get, put};

/// One seed in this many ends with one of the scripted scenarios.
const SEED_INTERVAL: u64 = 4;
const SECOND: Micros = Micros::from_seconds(1);
const OUTAGE: Micros = Micros::from_seconds(12);

/// The leader, the follower that has the clients, and the other follower.
type Hosts = [usize; 3];

impl Judge {
    /// Checks the entries that a follower has committed before its leader did. `synced` is how far
    /// that follower's log is on disk.
    pub fn check_early_commit(&mut self, raft: &Raft, synced: LogEnd) {
        let last = raft.log().position(raft.commit());
        let follows = raft.leader().is_some_and(|leader| leader != raft.member());
        if !follows || last.index <= self.commit() || last.term < raft.term() {
            return;
        }

        assert!(last.index <= synced.index, "a follower counts its unsynced copy");
        assert!(raft.configuration().voters.len() == 3, "two members are taken for a majority");
        assert!(raft.tuning().reads == Reads::Confirm, "a follower is ahead of a read lease");
        let is_sound = raft.may_vote() && raft.has_caught_up() && raft.loss().is_none();
        assert!(is_sound, "a recovering follower counts its copy");

        for entry in raft.log().range(self.commit() + 1, last.index).iter() {
            let write = Command::decode(&*entry.command).ok().and_then(|command| command.write);
            assert!(matches!(write, Some(Write::Keys(_))), "a follower commits more than keys");
            self.early_commits += 1;
        }
    }
}

impl Cluster {
    /// Gives the members different network delays until the time `until`. Meanwhile each
    /// acknowledged write is followed by a read at another member.
    pub fn vary_network_delays(&mut self, until: Micros) {
        self.reads_back_until = until;
        for host in 0..self.hosts.len() {
            let millis = *self.random.pick(&[0, 3, 15, 40]).expect("there are some");
            self.hosts[host].extra_network_delay = Micros::from_millis(millis);
            self.at(until, move |cluster| cluster.hosts[host].extra_network_delay = Micros(0));
        }
    }

    /// Reads at another member after a write at `host` was acknowledged, if this phase of the run
    /// does that.
    pub fn maybe_read_back(&mut self, host: usize) {
        if self.now < self.reads_back_until
            && let Some(other) = self.any_running().filter(|other| *other != host)
        {
            self.ask(other, get());
        }
    }

    /// Gives each link this `round_trip`, and lets a leader measure that. Returns the hosts, the
    /// leader first.
    pub fn settle_with_round_trip<const N: usize>(&mut self, round_trip: Micros) -> [usize; N] {
        for host in &mut self.hosts {
            host.extra_network_delay = Micros(round_trip.0 / 4);
        }
        self.run_for(Micros::from_seconds(6));

        let leader = self.leader().expect("a calm cluster has a leader");
        for _ in 0..8 {
            self.call(leader, put()).expect("a calm cluster serves");
        }
        self.run_for(Micros::from_millis(150) + round_trip);
        std::array::from_fn(|place| (leader + place) % N)
    }

    /// Sends `count` puts to `follower`, and runs until `leader` has reported them to that follower
    /// as synced, which lets the follower commit them first.
    fn put_until_announced(&mut self, leader: usize, follower: usize, count: u64) {
        let last = self.judge.commit() + count;
        for _ in 0..count {
            self.ask(follower, put());
        }
        let is_announced =
            self.run_until(SECOND, |it| it.node(leader).highest_early_commit_index() == last);
        assert!(is_announced, "a distant follower gets no announcement");
    }

    fn wait_for_successor(&mut self, leader: usize) {
        let is_replaced = self.run_until(OUTAGE, |it| it.leader().is_some_and(|new| new != leader));
        assert!(is_replaced, "a leader that is cut off is never replaced");
    }
}

/// A follower acknowledges a write to a client, and its disk loses that write before the leader
/// gets the follower's reply. The leader is killed just after the follower's next start, and
/// returns within an election timeout.
fn forgotten_write(cluster: &mut Cluster, [leader, follower, other]: Hosts) {
    cluster.judge.expects_damage = true;
    let before = cluster.copy_of_disk(follower);
    cluster.black_hole_connection(leader, other);
    cluster.put_until_announced(leader, follower, 1);
    cluster.black_hole_connection(follower, leader);
    cluster.run_until(SECOND, |it| it.node(follower).waiting_requests() == 0);

    cluster.crash(follower, false, Micros::from_millis(20));
    cluster.roll_back(follower, before);
    cluster.run_for(Micros::from_millis(21));
    cluster.run_until(SECOND, |it| it.node(follower).raft().leader().is_some());
    cluster.crash(leader, false, Settings::ELECTION_TIMEOUT.since(Micros::from_millis(300)));
}

/// A follower restarts before it receives entries that the leader has allowed it to commit early.
/// The leader reports that they are missing, and then disappears.
fn missed_entries(cluster: &mut Cluster, [leader, follower, other]: Hosts) {
    cluster.black_hole_connection(leader, other);
    cluster.black_hole_connection(leader, follower);
    cluster.put_until_announced(leader, follower, 1);

    cluster.crash(follower, false, Micros::from_millis(20));
    cluster.run_for(Micros::from_millis(21));
    cluster.run_until(SECOND, |it| it.node(follower).raft().leader().is_some());
    cluster.crash(leader, true, Micros::from_seconds(40));

    let failed_at = cluster.now;
    let is_served = cluster.call(other, put()).is_ok();
    let is_in_time = cluster.now < failed_at + Micros(3 * Settings::ELECTION_TIMEOUT.0);
    assert!(is_served && is_in_time, "a healthy majority waits for announced entries");
    cluster.run_for(OUTAGE + OUTAGE);
}

/// A read waits for entries that the leader has allowed a follower to commit early, but the next
/// leader lacks those entries.
fn abandoned_entries(cluster: &mut Cluster, [leader, follower, other]: Hosts) {
    cluster.black_hole_connection(leader, follower);
    cluster.put_until_announced(leader, follower, 3);
    cluster.ask(leader, get());
    cluster.run_for(Micros::from_millis(1));
    cluster.black_hole_connection(leader, other);

    // After its restart, the follower has no client that would repeat the writes.
    cluster.block(leader, follower, OUTAGE);
    cluster.block(leader, other, OUTAGE);
    cluster.crash(follower, false, Micros::from_millis(20));
    cluster.wait_for_successor(leader);
    cluster.blocked_until.clear();
    cluster.disconnect(leader, follower);
    cluster.disconnect(leader, other);

    cluster.run_for(OUTAGE);
    assert!(cluster.last_reply.is_some_and(|it| it.is_ok()), "a read waits for an abandoned entry");
}

/// A firewall makes the leader seem dead, while it is alive and still holds a read lease.
fn refusal_under_a_lease(cluster: &mut Cluster, [leader, follower, _]: Hosts) {
    cluster.call(leader, put()).expect("a calm cluster serves");
    cluster.put_behind_firewall(leader, OUTAGE);
    cluster.call(follower, put()).expect("a majority serves");
    cluster.ask(leader, get());
}

/// For some seeds, replaces `cluster` with a new one and runs one of the scripted scenarios on it.
pub fn check(cluster: &mut Cluster, seed: u64) {
    if !seed.is_multiple_of(SEED_INTERVAL) {
        return;
    }
    let mut random = RandomStream::new(seed, "distance", 0);
    let mut settings = Settings::new(Settings::ELECTION_TIMEOUT);
    settings.tuning.reads = Reads::Confirm;
    let trap: fn(&mut Cluster, Hosts) = match seed / SEED_INTERVAL % 6 {
        0 | 3 => forgotten_write,
        1 | 4 => {
            // A tight message budget stops the leader from sending each batch to both followers.
            // Otherwise the next leader would have the entries.
            settings.goals.budget.messages_per_second = Some(1);
            abandoned_entries
        }
        2 => missed_entries,
        _ => {
            settings.tuning.reads = Reads::Lease;
            refusal_under_a_lease
        }
    };
    settings.request_timeout = OUTAGE;

    let old = std::mem::replace(cluster, Cluster::new(seed, Setup::calm(3, settings)));
    cluster.counts = old.counts;
    cluster.event_log = old.event_log.map(|story| story + "A new cluster has long links.\n");
    cluster.count("traps on long links");

    let hosts = cluster.settle_with_round_trip(Micros::from_millis(15 + random.below(60)));
    trap(cluster, hosts);
    cluster.run_for(OUTAGE + OUTAGE);
    for host in hosts {
        assert!(cluster.call(host, get()).is_ok(), "a member does not serve after a trap");
    }
}
