//! The minimum, the timelines of requests, and the evidence about changes of leader.

use laconic_mvcc::measure::{Bottleneck, StepDownCause};
use laconic_raft::{MemberSet, Micros};

use super::script::{seconds, started};
use crate::cluster::Cluster;
use crate::workload::{get, put, put_of};

/// What `work` adds to the cluster's minimum of messages and syncs.
fn minimum(cluster: &mut Cluster, work: impl FnOnce(&mut Cluster)) -> [u64; 2] {
    let before = cluster.balance();
    work(cluster);
    let after = cluster.balance();
    [after.min_messages - before.min_messages, after.min_syncs - before.min_syncs]
}

#[test]
fn the_minimum_counts_only_requests_that_could_not_share_messages() {
    let (mut cluster, [leader, follower, _]) = started();
    assert_eq!(minimum(&mut cluster, |cluster| cluster.puts(leader, 10)), [20, 20]);
    assert_eq!(minimum(&mut cluster, |cluster| cluster.puts(follower, 10)), [40, 20]);
    assert_eq!(minimum(&mut cluster, |it| assert!(it.call(follower, get()).is_ok())), [2, 0]);
    let together = |cluster: &mut Cluster| {
        (0..10).for_each(|_| cluster.ask(leader, put()));
        cluster.run_for(seconds(1));
    };
    assert_eq!(minimum(&mut cluster, together), [2, 2]);
    assert_eq!(minimum(&mut cluster, |cluster| cluster.run_for(seconds(26))), [30, 0]);
}

#[test]
fn a_timeline_names_the_stage_that_took_the_time() {
    let (mut cluster, [leader, one, other]) = started();
    let slow = Micros::from_millis(40);
    let timeline = |cluster: &mut Cluster, host| {
        cluster.call(host, put()).unwrap();
        cluster.latency_stats.last_timeline.clone()
    };
    cluster.hosts[leader].stalled_until = cluster.now + slow;
    let last = timeline(&mut cluster, leader);
    assert!(last.bottleneck == Bottleneck::Disk && last.consensus_time >= slow, "{last:?}");
    cluster.hosts[leader].stalled_until = cluster.now + slow;
    assert_eq!(timeline(&mut cluster, one).bottleneck, Bottleneck::Leader);
    [one, other].iter().for_each(|host| cluster.hosts[*host].stalled_until = cluster.now + slow);
    let last = timeline(&mut cluster, leader);
    let blames_follower =
        matches!(last.bottleneck, Bottleneck::Follower(_)) && last.consensus_time >= slow;
    assert!(blames_follower, "{last:?}");

    cluster.hosts[leader].apply_stalled_until = cluster.now + seconds(1);
    cluster.ask(one, put_of(300_000));
    cluster.run_for(slow);
    cluster.ask(leader, put());
    cluster.run_for(seconds(2));
    let last = &cluster.latency_stats.last_timeline;
    assert!(last.apply_time > Micros::from_millis(900), "{last:?}");
    assert_eq!(last.delayed_by.as_ref().unwrap().origin, cluster.hosts[one].rank);
}

#[test]
fn each_end_of_a_leader_leaves_its_own_evidence() {
    let evidence = |fault: fn(&mut Cluster, usize)| {
        let (mut cluster, [leader, _, _]) = started();
        fault(&mut cluster, leader);
        cluster.run_for(seconds(10));
        let all = &cluster.leader_changes;
        let own_cause = all.iter().find_map(|change| change.own_cause);
        (own_cause, all.iter().any(|it| it.has_closed), all.iter().any(|it| it.was_announced))
    };
    assert_eq!(evidence(|it, host| it.crash(host, false, seconds(4))), (None, true, false));
    assert_eq!(evidence(|it, host| it.crash(host, true, seconds(8))), (None, false, false));
    let cut_off = evidence(|it, host| it.partition(&[host], seconds(4))).0;
    assert_eq!(cut_off, Some(StepDownCause::CutOff));
    let paused = evidence(|cluster, host| {
        cluster.hosts[host].paused_until = cluster.now + seconds(4);
        cluster.run_for(seconds(4));
        cluster.input(host, |node, now| node.on_pause(now, seconds(4)));
    });
    assert_eq!(paused, (Some(StepDownCause::Paused(seconds(4))), false, false));
    let stalled = evidence(|cluster, host| {
        cluster.hosts[host].stalled_until = cluster.now + seconds(5);
        cluster.ask(host, put());
    });
    assert_eq!(stalled, (Some(StepDownCause::StalledDisk), false, true));
    let moved =
        evidence(|it, host| it.input(host, |node, now| node.hand_over(now, MemberSet::all(3))));
    assert_eq!(moved, (Some(StepDownCause::Transfer), false, true));
}

#[test]
fn followers_do_not_take_a_lost_majority_for_a_transfer() {
    let (mut cluster, [leader, one, other]) = started();
    cluster.block(one, leader, seconds(30));
    cluster.block(other, leader, seconds(30));
    cluster.ask(leader, put());
    assert!(cluster.run_until(seconds(20), |it| it.leader_changes.len() == 2));

    for change in &cluster.leader_changes {
        let words = laconic_history::counts::explain(*change, |rank| format!("m{rank}")).words;
        assert!(words.contains("heard no majority and stepped down"), "{words}");
    }
}

#[test]
fn no_member_counts_a_minimum_of_bytes_that_it_has_not_spent() {
    let (mut cluster, [leader, _, dead]) = started();
    cluster.crash(dead, false, seconds(60));
    for _ in 0..50 {
        cluster.call(leader, put_of(5_000)).unwrap();
    }
    cluster.run_for(seconds(2));
    for host in (0..3).filter(|host| *host != dead) {
        let costs = cluster.node(host).costs();
        let sent: u64 = costs.sent_messages.values().map(|traffic| traffic.bytes).sum();
        assert!(costs.lower_bound.bytes_sent <= sent, "{costs:?}");
        assert!((250_000..255_000).contains(&costs.lower_bound.bytes_written), "{costs:?}");
    }
    assert!(cluster.node(leader).costs().lower_bound.bytes_sent >= 250_000);
}

#[test]
fn a_request_that_failed_before_the_next_leader_was_known_has_waited() {
    let (mut cluster, [leader, _, _]) = started();
    cluster.partition(&[leader], seconds(20));
    cluster.ask(leader, put());
    cluster.run_for(seconds(30));
    let own = cluster.leader_changes.iter().find(|change| change.own_cause.is_some()).unwrap();
    assert!(own.longest_wait > seconds(1), "{own:?}");
}

#[test]
fn a_transfer_keeps_its_cause_if_the_disk_recovers_meanwhile() {
    let mut transfers = 0;
    for stall_ms in (500..2_500).step_by(100) {
        let (mut cluster, [leader, one, other]) = started();
        let end = cluster.now + Micros::from_millis(stall_ms);
        cluster.hosts[leader].stalled_until = end;
        cluster.ask(leader, put());
        cluster.run_for(Micros::from_millis(400));
        // The successors lack the next entry until after the leader's disk has recovered.
        for host in [one, other] {
            cluster.hosts[host].stalled_until = end + Micros::from_millis(20);
        }
        cluster.ask(leader, put());
        cluster.run_for(seconds(5));
        for cause in cluster.leader_changes.iter().filter_map(|change| change.own_cause) {
            assert_eq!(cause, StepDownCause::StalledDisk, "after {stall_ms} ms");
            transfers += 1;
        }
    }
    assert!(transfers > 0);
}
