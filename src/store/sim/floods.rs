//! One client floods a member through the server's admission control. A quiet client's writes must
//! still get through, and its lease must stay alive. On slow disks, a flood of cancelled calls must
//! leave little work behind (rule R87).

use std::collections::BTreeMap;

use laconic_campaign::random_stream::RandomStream;
use laconic_mvcc::admission::{
    AdmissionGate, CompletedWrite, ConcurrencyLimit, Flow, QueuePosition, cost_of,
};
use laconic_mvcc::api::LeaseGrantRequest;
use laconic_mvcc::command::{RequestId, Write};
use laconic_mvcc::control::Goals;
use laconic_mvcc::frame::Query;
use laconic_mvcc::node::Settings;
use laconic_raft::Micros;

use crate::cluster::{Cluster, Setup};
use crate::judge::{Call, Sender};
use crate::workload::put_of;

/// One seed in this many has each kind of flood.
const SEED_INTERVAL: u64 = 100;
const GREEDY_FLOW: Flow = Flow { client: 1, subflow: 0 };
const LEASE: LeaseGrantRequest = LeaseGrantRequest { id: 1, ttl: 2 };
const STEP: Micros = Micros::from_millis(10);
/// The quiet client writes and renews its lease once in this many steps of the flood.
const QUIET_STEPS: u64 = 30;
const FLOOD_STEPS: u64 = 500;
const LONGEST_QUIET_WRITE: Micros = Micros::from_millis(1_500);
/// After a flood of abandoned calls, a write may take as long as this many syncs.
const SYNCS_AFTER_A_FLOOD: u64 = 6;
/// The most bytes that admission control lets in at once, plus room for framing. A flood sends far
/// more.
const MAX_UNCOMMITTED_BYTES: u64 = 26 << 20;

#[derive(Clone, Copy)]
struct Put {
    flow: Flow,
    bytes: u64,
    sent_at: Micros,
}

/// Stands in for the client-facing part of a server, with its admission control.
struct Frontend {
    host: usize,
    gate: AdmissionGate<Put>,
    /// The admitted puts that the node has not answered yet.
    admitted: BTreeMap<RequestId, AdmittedPut>,
}

#[derive(Clone, Copy)]
struct AdmittedPut {
    put: Put,
    at: Micros,
    concurrent_cost: u64,
}

impl Frontend {
    /// Offers a put to admission control. Returns its position in the queue if it must wait.
    fn send(&mut self, cluster: &mut Cluster, flow: Flow, bytes: u64) -> Option<QueuePosition> {
        let put = Put { flow, bytes, sent_at: cluster.now };
        if !self.gate.try_admit(cost_of(bytes)) {
            return Some(self.gate.enqueue(flow, cost_of(bytes), bytes, put));
        }
        self.submit(cluster, put);
        None
    }

    fn submit(&mut self, cluster: &mut Cluster, put: Put) {
        let id = cluster.ask_now(self.host, put_of(put.bytes), Sender::Member);
        let concurrent_cost = self.gate.cost_in_progress();
        self.admitted.insert(id, AdmittedPut { put, at: cluster.now, concurrent_cost });
    }

    /// Returns the puts that were answered, and admits others in their place.
    fn take_answered(&mut self, cluster: &mut Cluster) -> Vec<Put> {
        let mut answered = Vec::new();
        let mut next = Vec::new();
        self.admitted.retain(|id, &mut AdmittedPut { put, at, concurrent_cost }| {
            let waits = cluster.process(self.host).pending_calls.contains_key(id);
            if !waits {
                let cost = cost_of(put.bytes);
                let latency = cluster.now.since(at);
                let path = cluster.node(self.host).write_path();
                self.gate.on_write_completed(
                    cluster.now,
                    CompletedWrite { cost, concurrent_cost, latency, path },
                );
                self.gate.release(cost, |put| next.push(put));
                answered.push(put);
            }
            waits
        });
        next.into_iter().for_each(|put| self.submit(cluster, put));
        answered
    }
}

fn setup_with_delays(members: u64, round_trip: Micros, sync: Micros) -> Setup {
    let settings = Settings::for_goals(Goals::FAILOVER, Micros(0));
    let mut setup = Setup { page_bytes: 4_096, ..Setup::calm(members, settings) };
    setup.set_delays(round_trip, sync);
    setup
}

/// Ends some runs with a new cluster under a flood.
pub fn check(cluster: &mut Cluster, seed: u64) {
    match seed % SEED_INTERVAL {
        7 => flood_slow_links(cluster, seed),
        57 => flood_slow_disks(cluster, seed),
        _ => {}
    }
}

/// Floods a cluster with slow disks. The flooding client cancels each call after one step, and
/// stops after a few seconds.
fn flood_slow_disks(cluster: &mut Cluster, seed: u64) {
    let mut random = RandomStream::new(seed, "floods", 0);
    let mut pick = |values: &[u64]| values[random.below(values.len() as u64) as usize];
    let sync = Micros::from_millis(pick(&[100, 250, 500]));
    let bytes = pick(&[500, 5_000, 50_000]);
    let setup = setup_with_delays(3, Micros(300), sync);
    let old = std::mem::replace(cluster, Cluster::for_load(seed, setup));
    cluster.event_log =
        old.event_log.map(|story| story + "A new cluster with slow disks is flooded.\n");

    let gate = AdmissionGate::new(ConcurrencyLimit::for_writes(pick(&[1, 2])));
    let mut front = Frontend { host: pick(&[0, 1, 2]) as usize, gate, admitted: BTreeMap::new() };
    for _ in 0..FLOOD_STEPS / 2 {
        let waiting = Vec::from_iter((0..12).flat_map(|_| front.send(cluster, GREEDY_FLOW, bytes)));
        cluster.run_for(STEP);
        front.take_answered(cluster);
        waiting.into_iter().for_each(|place| front.gate.withdraw(place));
        let leader = cluster.leader().expect("a flood causes an election");
        let raft = cluster.node(leader).raft();
        let held = raft.log().encoded_bytes(raft.commit() + 1, raft.log().last_index());
        assert!(held <= MAX_UNCOMMITTED_BYTES, "a leader holds {held} bytes of abandoned puts");
    }
    // `Cluster::call` would return with the next answer, which is that of an abandoned put.
    let host = pick(&[0, 1, 2]) as usize;
    let quiet = cluster.ask_now(host, put_of(0), Sender::Member);
    let is_answered = |cluster: &Cluster| {
        cluster.hosts[host]
            .process
            .as_ref()
            .is_some_and(|it| !it.pending_calls.contains_key(&quiet))
    };
    let is_served = cluster.run_until(Micros(SYNCS_AFTER_A_FLOOD * sync.0), is_answered);
    assert!(is_served, "a quiet client waits long after a flood has ended");
    assert!(cluster.last_reply.is_some_and(|it| it.is_ok()), "a put fails after a flood has ended");
    cluster.counts = old.counts;
    cluster.count("floods of slow disks");
}

fn flood_slow_links(cluster: &mut Cluster, seed: u64) {
    let mut random = RandomStream::new(seed, "floods", 0);
    let mut pick = |values: &[u64]| values[random.below(values.len() as u64) as usize];
    let members = pick(&[3, 3, 5]);
    let bytes = pick(&[500, 5_000, 50_000]);
    let round_trip = Micros(pick(&[300, 10_000, 60_000]));
    let sync = Micros(pick(&[1_000, 30_000]));
    let mut setup = setup_with_delays(members, round_trip, sync);
    // The links are the bottleneck. Their bandwidth is set to carry 300 or 600 units of admission
    // cost per second.
    setup.bandwidth = pick(&[300, 600]) * bytes / cost_of(bytes);
    let old = std::mem::replace(cluster, Cluster::for_load(seed, setup));
    cluster.event_log = old.event_log.map(|story| story + "A new cluster is flooded.\n");

    let host = pick(&[0, 1, 2]) as usize;
    let gate = AdmissionGate::new(ConcurrencyLimit::for_writes(pick(&[1, 2])));
    let mut front = Frontend { host, gate, admitted: BTreeMap::new() };
    cluster.call(host, Call::Write(Write::Grant(LEASE))).expect("a calm cluster grants a lease");
    // The larger flood overfills the queue.
    for _ in 0..pick(&[4_000, 12_000]) {
        front.send(cluster, GREEDY_FLOW, bytes);
    }
    // The quiet requests come from another client, or from the flooding client but for another
    // resource.
    let quiet = Flow { client: pick(&[1, 2]), subflow: 1 };
    write_quietly(cluster, &mut front, quiet);
    cluster.counts = old.counts;
    cluster.count("floods");
}

/// Keeps the flood going, while the `quiet` flow writes and renews the lease.
fn write_quietly(cluster: &mut Cluster, front: &mut Frontend, quiet: Flow) {
    let leaders = cluster.judge.leaders.len();
    let mut unanswered = Vec::new();
    for step in 0..FLOOD_STEPS {
        if step % QUIET_STEPS == 0 {
            front.send(cluster, quiet, 0);
            unanswered.push(cluster.now);
            cluster.ask(front.host, Call::Query(Query::Renew(LEASE.id)));
        }
        cluster.run_for(STEP);
        for put in front.take_answered(cluster) {
            if put.flow == quiet {
                unanswered.retain(|sent_at| *sent_at != put.sent_at);
            } else {
                front.send(cluster, GREEDY_FLOW, put.bytes);
            }
        }
        let is_late = |sent_at: &Micros| cluster.now > *sent_at + LONGEST_QUIET_WRITE;
        assert!(!unanswered.iter().any(is_late), "a quiet client waits behind a flood");
    }
    assert!(
        cluster.judge.lease_expired_at.is_empty(),
        "a flood expires a lease that is being renewed"
    );
    assert_eq!(cluster.count_of("requests timed out"), 0, "an admitted request times out");
    assert_eq!(cluster.judge.leaders.len(), leaders, "a flood causes an election");
}

#[cfg(test)]
fn check_floods(count_name: &str, seeds: impl IntoIterator<Item = u64>) {
    for seed in seeds {
        let mut cluster = Cluster::new(0, Setup::calm(1, Settings::new(Goals::FAILOVER)));
        check(&mut cluster, seed);
        assert_eq!(cluster.count_of(count_name), 1);
    }
}

#[test]
fn r87_a_flood_delays_no_quiet_client_and_expires_no_lease() {
    check_floods("floods", [7]);
}

#[test]
#[ignore = "slow"]
fn slow_r87_a_flood_delays_no_quiet_client_and_expires_no_lease() {
    let numbers = 0..laconic_campaign::test_seeds::count(20);
    check_floods("floods", numbers.map(|number| number * SEED_INTERVAL + 7));
}

#[test]
fn r87_abandoned_puts_leave_little_work_on_slow_disks() {
    check_floods("floods of slow disks", [57]);
}

#[test]
#[ignore = "slow"]
fn slow_r87_abandoned_puts_leave_little_work_on_slow_disks() {
    let numbers = 0..laconic_campaign::test_seeds::count(20);
    check_floods("floods of slow disks", numbers.map(|number| number * SEED_INTERVAL + 57));
}

/// The members save snapshots just when a flood of large puts ends.
#[test]
#[ignore = "slow"]
fn slow_r87_a_quiet_put_does_not_wait_behind_more_bytes_than_a_follower_can_take() {
    check_floods("floods of slow disks", [24_857, 60_457, 77_957]);
}

#[test]
fn r87_a_burst_of_small_puts_takes_few_syncs_on_a_slow_disk() {
    let sync = Micros::from_millis(500);
    for (members, host) in [(1, 0), (3, 0), (3, 1)] {
        let setup = setup_with_delays(members, Micros(300), sync);
        let mut cluster = Cluster::for_load(1, setup);
        let gate = AdmissionGate::new(ConcurrencyLimit::for_writes(2));
        let mut front = Frontend { host, gate, admitted: BTreeMap::new() };
        for puts in [1, 1, 1, 1, 1, 1_000] {
            let began = cluster.now;
            for _ in 0..puts {
                front.send(&mut cluster, GREEDY_FLOW, 10);
            }
            while !front.admitted.is_empty() {
                cluster.run_for(STEP);
                front.take_answered(&mut cluster);
            }
            let syncs = cluster.now.since(began).0 / sync.0;
            assert!(syncs <= SYNCS_AFTER_A_FLOOD, "{puts} puts take {syncs} syncs");
        }
    }
}

#[test]
fn r52_one_sync_carries_all_large_writes_that_wait() {
    let sync = Micros::from_millis(100);
    let mut cluster = Cluster::for_load(1, setup_with_delays(3, Micros(300), sync));
    let leader = cluster.leader().unwrap();
    (0..64).for_each(|_| cluster.ask(leader, put_of(64 << 10)));
    // With 16 appends for each sync, this took four syncs in a row or more.
    assert!(cluster.run_until(Micros(3 * sync.0), |it| it.count_of("requests answered") == 64));
}

/// A cluster with this `round_trip`, whose links carry 2.5 MB a second, and a follower's gate.
#[cfg(test)]
fn follower_behind_thin_links(round_trip: Micros) -> (Cluster, Frontend) {
    let mut setup = setup_with_delays(3, Micros(round_trip.0 / 2), Micros(1_000));
    setup.bandwidth = 2_500_000;
    let cluster = Cluster::for_load(1, setup);
    let host = (cluster.leader().unwrap() + 1) % 3;
    let gate = AdmissionGate::new(ConcurrencyLimit::for_writes(2));
    (cluster, Frontend { host, gate, admitted: BTreeMap::new() })
}

/// Sends puts of these `bytes` that fill 60 % of a link, and small ones of another client. Returns
/// the longest latency.
#[cfg(test)]
fn longest_latency_beside_large_puts(round_trip: Micros, bytes: u64, large_puts: u64) -> Micros {
    let (mut cluster, mut front) = follower_behind_thin_links(round_trip);
    let steps_per_put = bytes / 15_000;
    let mut longest = Micros(0);
    let mut step = 0;
    while step < large_puts * steps_per_put || !front.admitted.is_empty() {
        if step < large_puts * steps_per_put {
            if step % steps_per_put == 0 {
                front.send(&mut cluster, GREEDY_FLOW, bytes);
            }
            if step % 10 == 0 {
                front.send(&mut cluster, Flow { client: 2, subflow: 0 }, 0);
            }
        }
        cluster.run_for(STEP);
        for put in front.take_answered(&mut cluster) {
            longest = longest.max(cluster.now.since(put.sent_at));
        }
        step += 1;
    }
    longest
}

#[test]
fn r87_large_puts_overlap_on_long_links() {
    let longest = longest_latency_beside_large_puts(Micros::from_millis(60), 500_000, 15);
    assert!(longest < Micros::from_seconds(1), "{longest:?}");
}

#[test]
#[ignore = "slow"]
fn slow_r87_large_puts_overlap_at_any_distance() {
    for round_trip in [2, 20, 150, 300].map(Micros::from_millis) {
        for bytes in [100_000, 500_000, 1_400_000] {
            // A put crosses two links, and needs two round trips at most.
            let alone = Micros(2 * (round_trip.0 + bytes * 2 / 5));
            let longest = longest_latency_beside_large_puts(round_trip, bytes, 40);
            assert!(longest.0 < 3 * alone.0, "{round_trip:?}, {bytes}: {longest:?}");
        }
    }
}

#[test]
fn r87_a_flood_of_large_puts_delays_no_quiet_client_and_expires_no_lease() {
    let (mut cluster, mut front) = follower_behind_thin_links(Micros::from_millis(60));
    cluster.call(front.host, Call::Write(Write::Grant(LEASE))).unwrap();
    for _ in 0..20 {
        front.send(&mut cluster, GREEDY_FLOW, 500_000);
    }
    write_quietly(&mut cluster, &mut front, Flow { client: 2, subflow: 0 });
}

#[test]
fn r87_writes_that_each_fill_the_leaders_link_do_not_overlap() {
    let (mut cluster, mut front) = follower_behind_thin_links(Micros::from_millis(60));
    front.host = cluster.leader().unwrap();
    for (flow, bytes) in [(Flow { client: 2, subflow: 0 }, 0), (GREEDY_FLOW, 1_400_000)] {
        for _ in 0..8 {
            front.send(&mut cluster, flow, bytes);
        }
        while !front.admitted.is_empty() {
            assert!(bytes == 0 || front.admitted.len() == 1, "a quiet write would wait longer");
            cluster.run_for(STEP);
            front.take_answered(&mut cluster);
        }
    }
}

#[test]
fn r87_a_distant_followers_first_large_puts_overlap() {
    let (mut cluster, mut front) = follower_behind_thin_links(Micros::from_millis(300));
    front.send(&mut cluster, GREEDY_FLOW, 0);
    cluster.run_for(Micros::from_seconds(1));
    front.take_answered(&mut cluster);
    for _ in 0..3 {
        front.send(&mut cluster, GREEDY_FLOW, 1_400_000);
    }
    assert_eq!(front.admitted.len(), 2);
}
