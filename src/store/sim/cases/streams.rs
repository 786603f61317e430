//! Slow links, stalled disks and slow applies.

use laconic_mvcc::Error;
use laconic_mvcc::frame::ReadResult;
use laconic_mvcc::node::Settings;
use laconic_raft::tuning::Reads;
use laconic_raft::{MemberSet, Micros};
use strum::VariantArray;

use super::script::{MOMENT, apart, seconds, short_log, started, started_with};
use crate::case::scaled;
use crate::cluster::Path;
use crate::conditions::Condition;
use crate::judge::Reply;
use crate::workload::{get, put, put_of};

fn small(settings: &mut Settings) {
    *settings = scaled(settings.clone(), 60);
    short_log(settings);
}

fn survives_with_seed(condition: Condition, seed: u64) {
    condition.check(&mut started_with::<3>(seed, small).0);
    condition.check(&mut started_with::<5>(seed, small).0);
}

fn survives(condition: Condition) {
    survives_with_seed(condition, 0);
}

#[test]
#[ignore = "slow"]
fn slow_each_condition_is_survived_with_further_seeds() {
    for &condition in Condition::VARIANTS {
        (1..4).for_each(|seed| survives_with_seed(condition, seed));
    }
}

#[test]
fn r52_a_distant_follower_keeps_up() {
    survives(Condition::FarFollower);
}

#[test]
fn r52_answers_count_after_thousands_of_later_rounds() {
    let (mut cluster, [leader, far, near]) = started();
    cluster.retire(near);
    cluster.hosts[far].extra_network_delay = Micros::from_millis(200);
    // Each probe is a round. None is answered in time, so only the first answer can commit the put.
    let rank = cluster.hosts[far].rank;
    cluster.ask(leader, put());
    cluster.run_for(MOMENT);
    cluster.block(leader, far, seconds(2));
    (0..2_000).for_each(|_| cluster.input(leader, |node, now| node.on_connected(now, rank)));
    cluster.run_for(Micros::from_millis(400));
    assert_eq!(cluster.revision_at(leader), 3);
}

#[test]
fn r53_large_puts_on_slow_links_cause_no_election_and_no_copy() {
    survives(Condition::SlowLinks);
}

#[test]
fn r53_silent_connections_are_opened_again() {
    for (from, to) in [(0, 1), (1, 0)] {
        let (mut cluster, hosts) = started::<2>();
        cluster.black_hole_connection(hosts[from], hosts[to]);
        cluster.run_for(seconds(12));
        cluster.puts(hosts[1], 1);
    }
}

#[test]
fn r54_a_leader_with_a_stalled_disk_commits_through_the_others_and_hands_over() {
    survives(Condition::StalledLeader);
}

#[test]
fn r52_a_follower_with_a_stalled_disk_is_sent_one_window() {
    survives(Condition::StalledFollower);
}

#[test]
fn r52_a_follower_that_cannot_apply_is_not_sent_more_and_more() {
    let (mut cluster, [leader, slow, _]) = started_with(0, small);
    cluster.hosts[slow].apply_stalled_until = cluster.now + seconds(100);
    let limit = cluster.setup.settings.backlog_bytes;
    for _ in 0..100 {
        assert_eq!(cluster.call(leader, put_of(limit / 25)), Ok(Reply::Written));
    }
    let log = cluster.node(slow).raft().log();
    assert!(log.encoded_bytes(1, log.last_index()) < limit * 3 / 2);
}

#[test]
fn r45_a_follower_that_stores_a_snapshot_slowly_needs_only_one() {
    survives(Condition::SlowSnapshot);
}

#[test]
fn r50_a_renewal_wins_although_it_waits_behind_a_long_apply() {
    survives(Condition::SlowApply);
}

#[test]
fn r38_a_transfer_under_load_reaches_its_target() {
    survives(Condition::Transfer);
}

#[test]
fn r47_a_follower_syncs_within_200_ms_and_at_once_when_it_stops() {
    let (mut cluster, [leader, one, other]) = started();
    for stops in [false, true] {
        cluster.call(leader, put()).unwrap();
        assert!(cluster.run_until(seconds(1), |it| it.is_current(one) && it.is_current(other)));
        cluster.run_for(MOMENT);
        let commit = cluster.judge.commit();
        let lazy = if cluster.process(one).synced_log_end.index < commit { one } else { other };
        assert!(cluster.process(lazy).synced_log_end.index < commit);
        if stops {
            cluster.input(lazy, |node, _| node.flush());
        }
        cluster.run_for(Micros::from_millis(if stops { 5 } else { 170 }));
        assert_eq!(cluster.process(lazy).synced_log_end.index, commit);
    }
}

#[test]
fn confirming_a_read_costs_no_sync() {
    let (mut cluster, [leader, _, _]) =
        started_with(0, |settings| settings.tuning.reads = Reads::Confirm);
    cluster.counts.clear();
    for _ in 0..10 {
        cluster.puts(leader, 1);
        for _ in 0..2 {
            assert_eq!(cluster.call(leader, get()), Ok(Reply::Read(ReadResult::Confirmed)));
        }
    }
    assert_eq!(cluster.count_of("syncs"), 20);
}

#[test]
fn a_write_whose_client_has_left_is_not_proposed() {
    let (mut cluster, [leader, one, other]) = started();
    [leader, other].into_iter().for_each(|host| cluster.crash(host, false, seconds(3)));
    cluster.run_for(seconds(1));
    cluster.ask(one, put());
    cluster.run_for(MOMENT);
    cluster.input(one, |node, _| node.withdraw_abandoned_writes(|_| true));
    cluster.run_for(seconds(6));
    assert_eq!((cluster.last_reply, cluster.revision_at(one)), (Some(Err(Error::Timeout)), 2));
    cluster.puts(one, 1);
}

#[test]
fn r54_an_election_does_not_wait_for_the_vote_of_a_stalled_member() {
    for successor in [1, 2] {
        let (mut cluster, hosts) = started::<3>();
        cluster.run_for(seconds(1));
        cluster.hosts[hosts[0]].stalled_until = cluster.now + seconds(5);
        let rank = MemberSet::only(cluster.hosts[hosts[successor]].rank);
        cluster.input(hosts[0], |node, now| node.hand_over(now, rank));
        cluster.run_for(Micros::from_millis(20));
        assert_eq!(cluster.leader(), Some(hosts[successor]));
    }
}

/// The leader asks its two near followers, and one of them is paused. The other has answered
/// already, so only a distant follower can complete the quorum.
#[test]
fn r16_a_silent_follower_of_five_members_costs_one_timeout() {
    for call in [put, get] {
        let (mut cluster, [leader, paused, _, distant @ ..]) = apart::<5>(0, 1);
        for host in distant {
            cluster.hosts[host].extra_network_delay = Micros::from_millis(5);
        }
        cluster.longest_wait(leader, put, 10, 10);

        cluster.pause(paused, cluster.now + seconds(1));
        let asked_at = cluster.now;
        cluster.call(leader, call()).unwrap();
        let took = cluster.now.since(asked_at);
        let one_timeout = Micros::from_millis(60)..Micros::from_millis(90);
        assert!(one_timeout.contains(&took), "{:?} takes {took} s", call().kind());
    }
}

/// The link back to the former leader needs 150 ms for each of the recent entries.
#[test]
fn r15_a_transfer_sends_no_entries_back_to_the_former_leader() {
    let (mut cluster, [leader, successor, _]) = apart::<3>(0, 2);
    cluster.paths.insert((successor, leader), Path { bytes_per_second: 20_000, ..Path::IDEAL });
    cluster.longest_wait(leader, || put_of(3_000), 10, 7);
    let revision = cluster.revision_at(leader);

    let rank = cluster.hosts[successor].rank;
    cluster.input(leader, |node, now| node.hand_over(now, MemberSet::only(rank)));
    let longest_wait = cluster.longest_wait(leader, put, 10, 2);
    assert_eq!(cluster.leader(), Some(successor));
    assert!(longest_wait < 50, "a put takes {longest_wait} ms");
    assert_eq!(cluster.revision_at(leader), revision + 20);
}

/// The followers take turns. If the one with the batch is paused, the other is just confirming a
/// read when the reply becomes overdue.
#[test]
fn r16_a_follower_that_confirms_a_read_still_replaces_a_silent_one() {
    for paused in [1, 2] {
        let (mut cluster, hosts @ [leader, ..]) = apart::<3>(0, 2);
        cluster.longest_wait(leader, put, 10, 10);

        cluster.pause(hosts[paused], cluster.now + seconds(1));
        cluster.latency_stats = Default::default();
        cluster.ask(leader, put());
        cluster.run_for(Micros::from_millis(59));
        cluster.ask(leader, get());
        cluster.run_for(seconds(1));
        let longest = cluster.latency_stats.longest;
        assert!(longest < Micros::from_millis(90), "a request takes {longest} s");
    }
}

/// The paused follower has the faster disk, so it stays the leader's first choice until its second
/// timeout. The later request comes between the two timeouts.
#[test]
#[ignore = "slow"]
fn slow_r16_no_new_request_waits_for_an_overdue_follower_alone() {
    for later_request in [get, put] {
        let (mut cluster, [leader, fast, slow]) = apart::<3>(0, 2);
        cluster.hosts[slow].sync_delay = Micros::from_millis(20);
        cluster.longest_wait(leader, put, 100, 30);

        cluster.pause(fast, cluster.now + seconds(1));
        cluster.ask(leader, put());
        cluster.run_for(Micros::from_millis(100));
        cluster.latency_stats = Default::default();
        cluster.ask(leader, later_request());
        cluster.run_for(seconds(1));
        let longest = cluster.latency_stats.longest;
        assert!(longest < Micros::from_millis(30), "a request takes {longest} s");
    }
}

/// Two of the three near followers are paused, so the stand-in for one of them can be the other.
/// Both have timed out when the first read ends.
#[test]
fn r16_an_overdue_follower_is_no_stand_in_for_another() {
    for paused in [[1, 2], [1, 3], [2, 3]] {
        let (mut cluster, hosts @ [leader, .., distant]) = apart::<5>(0, 1);
        cluster.hosts[distant].extra_network_delay = Micros::from_millis(5);
        cluster.longest_wait(leader, put, 10, 10);

        for place in paused {
            cluster.pause(hosts[place], cluster.now + seconds(1));
        }
        cluster.call(leader, get()).unwrap();

        let asked_at = cluster.now;
        cluster.call(leader, get()).unwrap();
        let took = cluster.now.since(asked_at);
        assert!(took < Micros::from_millis(30), "{paused:?}: the second read takes {took} s");
    }
}
