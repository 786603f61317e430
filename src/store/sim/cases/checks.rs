//! Rare but correct behaviour that the simulator's own checks must accept.

use laconic_mvcc::api::{Limit, MemberInfo};
use laconic_mvcc::command::Write;
use laconic_mvcc::control::Budget;
use laconic_mvcc::node::Node;
use laconic_raft::Micros;
use laconic_wal::Flag;

use super::script::{MOMENT, seconds, short_log, started, started_with};
use crate::cluster::Cluster;
use crate::conditions::Condition;
use crate::workload::{put, put_of};
use crate::{bit_rot, budgets, checks, notices};

/// Sends a put, and runs until `leader` has committed it but has not had its next turn.
fn stop_before_turn_of_commit(cluster: &mut Cluster, leader: usize) {
    let before = cluster.judge.commit();
    cluster.ask(leader, put());
    assert!(cluster.run_until(MOMENT, |it| it.node(leader).raft().commit() > before));
    assert_eq!(cluster.judge.commit(), before);
}

#[test]
fn the_judge_sees_a_commit_that_a_leader_makes_in_the_moment_of_its_stop() {
    let (mut cluster, [only]) = started();
    stop_before_turn_of_commit(&mut cluster, only);
    let commit = cluster.node(only).raft().commit();

    cluster.process(only).turn_at = cluster.now + seconds(1);
    cluster.terminate(only, seconds(9), Micros::NEVER);
    cluster.run_for(MOMENT);
    assert_eq!(cluster.judge.commit(), commit);
}

/// Between two turns, the followers have been sent all commits and have then missed a new one.
#[test]
fn a_follower_that_falls_behind_again_is_not_late() {
    let (mut cluster, [leader, ..]) = started::<3>();
    cluster.run_for(Node::LONGEST_NOTICE_DELAY);
    stop_before_turn_of_commit(&mut cluster, leader);

    let long_ago = cluster.clock(leader).since(Node::LONGEST_NOTICE_DELAY);
    let behind = cluster.node(leader).raft().lacks_commit();
    assert!(!behind.is_empty());
    cluster.process(leader).behind_since = behind.iter().map(|rank| (rank, long_ago)).collect();
    cluster.run_for(MOMENT);
}

/// A learner's sync may take longer than a watcher may wait, because it serves none (rule R75).
#[test]
fn a_learner_may_hear_of_a_commit_after_its_own_sync() {
    let (mut cluster, [founder]) = started();
    let learner = MemberInfo { id: 9, is_learner: true, ..MemberInfo::default() };
    cluster.must_write(founder, Write::AddMember(learner));
    cluster.start_new_members();
    cluster.wait_for_recovery();

    cluster.hosts[1].sync_delay = Micros::from_millis(10);
    for _ in 0..4 {
        notices::check(&mut cluster);
    }
}

/// A lasting condition begins with calm machines, which may be slower than those before it.
#[test]
fn the_bound_on_a_request_follows_the_machines() {
    let (mut cluster, _) = started::<3>();
    cluster.setup.set_delays(Micros(10), Micros(10));
    cluster.setup.apply = Micros(10);
    cluster.max_allowed_latency = checks::max_request_latency(&cluster.setup);
    Condition::SlowApply.check(&mut cluster);
}

/// Here the leader spends its spare messages on more frequent heartbeats.
#[test]
fn the_bound_on_idle_messages_follows_the_heartbeats() {
    let budget = Budget { messages_per_second: Some(100), ..Budget::default() };
    let interval =
        |it: &Cluster| it.node(it.leader().unwrap()).raft().tuning().heartbeat_interval_us;
    let elected = || {
        let mut cluster = Cluster::new(0, budgets::setup(3, budget));
        cluster.wait_for_recovery();
        cluster.run_for(seconds(1));
        cluster
    };

    // Equal seeds give equal runs, so a first run shows when the interval shrinks.
    let mut trial = elected();
    let before = interval(&trial);
    assert!(trial.run_until(seconds(30), |it| 2 * interval(it) < before));

    let mut cluster = elected();
    cluster.run_for(trial.now.since(cluster.now + MOMENT));
    checks::check_idle_cluster(&mut cluster);
}

#[test]
fn the_bound_on_a_directory_waits_for_a_clean_up_in_progress() {
    let (mut cluster, [only]) = started_with(0, |settings| settings.snapshot_entries = 1);
    for _ in 0..100 {
        cluster.call(only, put_of(3_000)).unwrap();
    }
    cluster.puts(only, 1);
    cluster.run_for(seconds(2));

    cluster.setup.sync = Micros::from_millis(200);
    cluster.must_compact(only);
    checks::check_space(&mut cluster);
}

#[test]
fn a_member_may_be_removed_while_damaged_values_are_repaired() {
    // Equal seeds give equal runs, so a first run shows when the check ends.
    let (mut trial, _) = started::<3>();
    bit_rot::check(&mut trial);

    let (mut cluster, [_, follower, _]) = started::<3>();
    cluster.at(trial.now.since(MOMENT), move |cluster| cluster.retire(follower));
    bit_rot::check(&mut cluster);
    assert!(cluster.hosts[follower].is_retired);
}

/// Damage can take the write with the member's latest announcement (rule R80).
#[test]
fn a_damaged_directory_may_count_as_outdated() {
    let (mut cluster, [_, follower, _]) = started_with(0, short_log);
    cluster.damaged_host = Some(follower);
    cluster.judge.expects_damage = true;
    cluster.on_outdated_directory(follower, Flag::Outdated);
    cluster.wait_for_recovery();
}

/// The limit covers the key that the check of a recovered cluster puts.
#[test]
fn a_recovered_cluster_may_inherit_a_limit() {
    let (mut cluster, [only]) = started();
    let limit = Write::Limit(Limit { prefix: "a".into(), max_bytes: 1, ..Limit::default() });
    cluster.must_write(only, limit);
    assert!(cluster.call(only, put_of(100)).is_err());
    cluster.back_up_and_restore(only);
    cluster.force_new_cluster(only);
}
