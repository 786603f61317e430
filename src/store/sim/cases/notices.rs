//! When followers hear of commits, and what that costs (rule R75).

use laconic_mvcc::api::{AlarmRequest, LeaseGrantRequest, PutRequest, Request};
use laconic_mvcc::api::{alarm, alarm_action};
use laconic_mvcc::command::Write;
use laconic_mvcc::frame::{Body, Frame, Query};
use laconic_mvcc::node::Node;
use laconic_raft::Micros;

use super::script::{seconds, started, started_with};
use crate::cluster::Cluster;
use crate::judge::Call;
use crate::notices::{DELIVERY_TIME, put_at};
use crate::workload::{get, put};

const LONGEST: Micros = Node::LONGEST_NOTICE_DELAY;

/// The messages of `work`, and their minimum.
fn messages(cluster: &mut Cluster, work: impl FnOnce(&mut Cluster)) -> [u64; 2] {
    let before = cluster.balance();
    work(cluster);
    let after = cluster.balance();
    [after.messages - before.messages, after.min_messages - before.min_messages]
}

/// Makes `call` at `host`, and returns which of `others` hear of it at once.
fn hear<const N: usize>(
    it: &mut Cluster,
    host: usize,
    call: Call,
    others: [usize; N],
) -> [bool; N] {
    it.call(host, call).unwrap();
    it.run_for(DELIVERY_TIME);
    let heard = others.map(|other| it.is_current(other));
    it.run_for(LONGEST);
    assert!(others.iter().all(|other| it.is_current(*other)));
    heard
}

#[test]
fn r75_only_a_follower_that_waits_for_a_commit_hears_of_it_at_once() {
    let (mut cluster, [leader, one, other]) = started();
    let both = [one, other];
    assert_eq!(hear(&mut cluster, leader, put_at("pods/a"), both), [false, false]);
    assert_eq!(hear(&mut cluster, other, put_at("pods/a"), both), [false, true]);

    let waiter = cluster.wait_for_key(one, "pods/a");
    assert_eq!(hear(&mut cluster, leader, put_at("pods/a"), both), [true, false]);
    assert_eq!(hear(&mut cluster, leader, put_at("nodes/a"), both), [false, false]);

    drop(waiter);
    cluster.run_for(seconds(8));
    assert_eq!(hear(&mut cluster, leader, put_at("pods/a"), both), [false, false]);
}

#[test]
fn r75_the_end_of_a_lease_reaches_the_watchers_of_its_keys_at_once() {
    let (mut cluster, [leader, one, other]) = started();
    let _waiter = cluster.wait_for_key(one, "locks/a");
    let grant = Call::Write(Write::Grant(LeaseGrantRequest { id: 1, ttl: 5 }));
    assert_eq!(hear(&mut cluster, leader, grant, [one, other]), [false, false]);
    let put = PutRequest { key: "locks/a".into(), lease: 1, ..PutRequest::default() };
    cluster.call(leader, Call::Write(Write::Keys(Request::Put(put).into()))).unwrap();
    let renew = |it: &mut Cluster| assert!(it.call(other, Call::Query(Query::Renew(1))).is_ok());
    renew(&mut cluster);
    assert!(!cluster.is_current(other), "a renewal needs no commit");
    let revoke = Call::Write(Write::Revoke(1));
    assert_eq!(hear(&mut cluster, leader, revoke, [one, other]), [true, false]);
}

#[test]
fn r75_an_alarm_and_a_new_leader_reach_every_follower_at_once() {
    let (mut cluster, [leader, one, other]) = started();
    let request =
        AlarmRequest { action: alarm_action::ACTIVATE, member_id: 1, alarm: alarm::NO_SPACE };
    cluster.judge.expects_divergence = true;
    let raise = Call::Write(Write::Alarm(request));
    assert_eq!(hear(&mut cluster, leader, raise, [one, other]), [true, true]);

    let commit = cluster.judge.commit();
    cluster.crash(leader, false, seconds(60));
    assert!(cluster.run_until(seconds(9), |it| it.judge.commit() > commit));
    cluster.run_for(DELIVERY_TIME);
    assert!(cluster.is_current(one) && cluster.is_current(other));
}

#[test]
fn r75_a_read_at_a_follower_does_not_wait_for_a_late_notice() {
    let (mut cluster, [leader, follower, _]) = started();
    cluster.call(leader, put()).unwrap();
    let began = cluster.now;
    cluster.call(follower, get()).unwrap();
    assert!(cluster.now < began + DELIVERY_TIME + DELIVERY_TIME);
}

#[test]
fn r75_a_new_leader_and_a_restarted_follower_learn_who_watches() {
    let (mut cluster, [first, one, other]) = started();
    let _waiters = [one, other].map(|host| cluster.wait_for_key(host, "pods/a"));
    cluster.crash(first, false, seconds(4));
    cluster.run_for(seconds(9));
    let leader = cluster.leader().unwrap();
    let watching = one + other - leader;
    assert_eq!(hear(&mut cluster, leader, put_at("pods/a"), [watching, first]), [true, false]);
    cluster.crash(watching, false, seconds(1));
    cluster.run_for(seconds(5));
    assert_eq!(hear(&mut cluster, leader, put_at("pods/a"), [watching, first]), [false, false]);
}

#[test]
fn r75_a_follower_that_has_named_no_topics_hears_of_every_commit() {
    let (mut cluster, [leader, old, new]) = started();
    // The leader sees a restart, and no report of topics after it.
    let number = laconic_records::numbers_before(cluster.process(old).incarnation + 1) + 1;
    let frame = Frame::new(number, cluster.node(old).raft().term(), Body::Alive);
    let rank = cluster.hosts[old].rank;
    cluster.input(leader, |node, now| node.receive(now, rank, frame, None));
    let grant = Call::Write(Write::Grant(LeaseGrantRequest { id: 1, ttl: 5 }));
    for call in [put(), grant] {
        assert_eq!(hear(&mut cluster, leader, call, [old, new]), [true, false]);
    }
}

#[test]
fn r75_topics_that_were_lost_are_repeated_within_a_minute() {
    let (mut cluster, [leader, follower, _]) = started();
    cluster.black_hole_connection(follower, leader);
    let _waiter = cluster.wait_for_key(follower, "pods/a");
    cluster.run_for(DELIVERY_TIME);
    cluster.link(follower, leader).is_silent = false;
    assert_eq!(hear(&mut cluster, leader, put_at("pods/a"), [follower]), [false]);
    cluster.run_for(seconds(60));
    hear(&mut cluster, leader, put_at("pods/a"), [follower]);
    assert_eq!(hear(&mut cluster, leader, put_at("pods/a"), [follower]), [true]);
}

#[test]
fn r75_a_follower_with_progress_requests_asks_for_every_change_only_while_those_are_rare() {
    let (mut cluster, [leader, asked, other]) = started();
    let ask = |cluster: &mut Cluster| {
        let gets_all = cluster.input(asked, Node::on_progress_request);
        cluster.run_for(DELIVERY_TIME);
        gets_all
    };
    assert_eq!([(); 3].map(|()| ask(&mut cluster)), [false, false, true]);
    assert_eq!(hear(&mut cluster, leader, put_at("pods/a"), [asked, other]), [true, false]);

    for _ in 0..8 {
        cluster.puts(leader, 20);
        ask(&mut cluster);
    }
    assert!(!ask(&mut cluster));
    cluster.run_for(seconds(40));
    assert_eq!(hear(&mut cluster, leader, put_at("pods/a"), [asked, other]), [false, false]);
}

#[test]
fn r75_fifty_writes_a_second_need_no_notices() {
    let (mut cluster, [leader, _, _]) = started();
    let steady = |cluster: &mut Cluster| {
        for _ in 0..100 {
            cluster.ask(leader, put());
            cluster.run_for(Micros::from_millis(20));
        }
    };
    assert_eq!(messages(&mut cluster, steady), [200, 200]);
}

#[test]
fn r75_flowing_appends_bring_watchers_their_commits() {
    let (mut cluster, [leader, one, other]) = started();
    cluster.setup.sync = Micros(100);
    let _waiters = [one, other].map(|host| cluster.wait_for_key(host, "a"));
    cluster.run_for(seconds(1));
    let serial = |cluster: &mut Cluster| {
        for _ in 0..500 {
            cluster.call(leader, put()).unwrap();
            let commit = cluster.judge.commit();
            assert!([one, other].iter().all(|it| cluster.node(*it).state().index + 3 >= commit));
        }
    };
    let [sent, _] = messages(&mut cluster, serial);
    assert!(sent <= 2 * 500 + 2 * 16, "{sent} messages");
    cluster.run_for(DELIVERY_TIME + DELIVERY_TIME);
    assert!(cluster.is_current(one) && cluster.is_current(other), "the last commit is late");
}

#[test]
fn r75_a_client_that_waits_for_its_events_seldom_waits_for_a_notice() {
    let (mut cluster, [leader, follower, _]) = started();
    let _waiter = cluster.wait_for_key(follower, "a");
    let mut late = 0;
    for _ in 0..160 {
        cluster.call(leader, put()).unwrap();
        late += u32::from(!cluster.run_until(DELIVERY_TIME, |it| it.is_current(follower)));
        assert!(cluster.run_until(DELIVERY_TIME, |it| it.is_current(follower)));
    }
    assert!(late <= 10, "{late} events are late");
}

#[test]
fn the_minimum_has_a_notice_only_where_a_watcher_is_woken() {
    let (mut cluster, [leader, follower, _]) = started();
    let mut waiter = cluster.wait_for_key(follower, "pods/a");
    cluster.run_for(LONGEST);
    for (key, minimum) in [("pods/a", 3), ("pods/b", 2), ("nodes/a", 2), ("pods/a", 3)] {
        let write = |cluster: &mut Cluster| {
            cluster.call(leader, put_at(key)).unwrap();
            cluster.run_for(LONGEST + LONGEST);
            // A member counts its woken watchers in its next turn.
            cluster.turn(follower);
        };
        assert_eq!(messages(&mut cluster, write), [4, minimum], "{key}");
        waiter.take();
    }
}

#[test]
fn the_minimum_has_no_read_that_only_late_notices_make_necessary() {
    let (mut cluster, [leader, follower, _]) = started();
    cluster.call(leader, put()).unwrap();
    let catch_up = |cluster: &mut Cluster| {
        cluster.input(follower, Node::read_for_watch);
        cluster.run_for(DELIVERY_TIME + DELIVERY_TIME);
    };
    assert_eq!(messages(&mut cluster, catch_up), [3, 0]);
    assert!(cluster.is_current(follower) && cluster.node(follower).waiting_requests() == 0);
}

/// Without faults a cluster is closest to its minimum, so this is where a wrong one would show.
fn stays_above_the_minimum<const N: usize>(seed: u64) {
    let (mut cluster, hosts) = started_with::<N>(seed, |_| {});
    let watching = hosts.iter().take(cluster.random.below(N as u64 + 1) as usize);
    let mut waiters = Vec::from_iter(watching.map(|host| cluster.wait_for_key(*host, "a")));
    let clients = 1 + cluster.random.below(N as u64);
    let reads = cluster.random.below(3);
    let gap = 100 << (2 * cluster.random.below(9));
    let before = cluster.balance();
    for _ in 0..60 {
        let host = hosts[cluster.random.below(clients) as usize];
        let call = if cluster.random.below(3) < reads { get() } else { put() };
        cluster.ask(host, call);
        let pause = Micros(cluster.random.below(gap));
        cluster.run_for(pause);
        for waiter in &mut waiters {
            waiter.take();
        }
        let now = cluster.balance();
        let (sent, minimum) =
            (now.messages - before.messages, now.min_messages - before.min_messages);
        assert!(sent >= minimum, "seed {seed}: {sent} messages for a minimum of {minimum}");
    }
}

fn check_loads(seeds: u64) {
    for seed in 0..seeds {
        stays_above_the_minimum::<2>(seed);
        stays_above_the_minimum::<3>(seed);
        stays_above_the_minimum::<5>(seed);
    }
}

#[test]
fn no_load_falls_below_the_minimum() {
    check_loads(1);
}

#[test]
#[ignore = "slow"]
fn slow_no_load_falls_below_the_minimum() {
    check_loads(laconic_campaign::test_seeds::count(60));
}
