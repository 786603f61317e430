//! A cluster under a budget.

use laconic_mvcc::control::{Budget, BudgetEvent, Goals, Obstacle, Resource};
use laconic_raft::Micros;

use super::script::seconds;
use crate::budgets::{Writers, setup};
use crate::cluster::Cluster;
use crate::workload::put;

/// A cluster of three with this budget, and its leader.
fn with(budget: Budget) -> (Cluster, usize) {
    let mut setup = setup(3, budget);
    setup.sync = Micros::from_millis(3);
    let cluster = Cluster::for_load(1, setup);
    let leader = cluster.leader().unwrap();
    (cluster, leader)
}

fn with_syncs(limit: u64) -> (Cluster, usize) {
    with(Budget { syncs_per_second: Some(limit), ..Budget::default() })
}

#[test]
#[ignore = "slow"]
fn slow_r85_writes_wait_only_while_the_budget_needs_that() {
    let (mut cluster, leader) = with_syncs(60);
    let busy = cluster.settle_on(leader, Writers::Independent(80));
    assert!((51.0..=66.0).contains(&busy.spent[Resource::Syncs as usize]), "{busy:?}");
    let savings = cluster.budget_events.iter().find_map(|news| match news {
        BudgetEvent::Decision(it) => Some((it.predicted_saving, it.measured_saving?)),
        BudgetEvent::Compliance(_) => None,
    });
    let (predicted, measured) = savings.unwrap();
    assert!((0.7..1.3).contains(&(measured / predicted)), "{predicted} and {measured}");

    cluster.settle_on(leader, Writers::Independent(10));
    assert!(cluster.latency_stats.longest_queue < Micros(200));
}

#[test]
#[ignore = "slow"]
fn slow_r85_a_budget_that_cannot_be_met_names_one_that_can() {
    let (mut cluster, leader) = with_syncs(5);
    cluster.write_for(leader, Writers::Independent(60), seconds(25));
    assert!(cluster.latency_stats.longest <= Goals::LATENCY);
    let shortfall = cluster.first_limit_compliance().shortfall.unwrap();
    assert_eq!(shortfall.obstacle, Obstacle::LongestWait(Micros::from_millis(50)));
    for (share, can_be_met) in [(1.0, true), (0.75, false)] {
        let (mut cluster, leader) = with_syncs((shortfall.smallest * share).ceil() as u64);
        cluster.write_for(leader, Writers::Independent(60), seconds(25));
        assert_eq!(cluster.first_limit_compliance().shortfall.is_none(), can_be_met);
    }
}

#[test]
#[ignore = "slow"]
fn slow_r85_a_serial_client_stops_waiting_when_the_others_have_left() {
    let (mut cluster, leader) = with_syncs(50);
    cluster.write_for(leader, Writers::Independent(80), seconds(8));
    assert!(cluster.latency_stats.longest_queue > Micros::from_millis(20));
    cluster.write_for(leader, Writers::Serial(1), seconds(5));
    cluster.latency_stats = Default::default();
    cluster.write_for(leader, Writers::Serial(1), seconds(14));
    assert!(cluster.latency_stats.longest_queue < Micros(200));
    let obstacle = cluster.first_limit_compliance().shortfall.unwrap().obstacle;
    assert_eq!(obstacle, Obstacle::SerialWrites);
}

#[test]
fn r85_evenly_spaced_writes_share_after_one_overlap() {
    let (mut cluster, leader) = with_syncs(60);
    for number in 0..2_000 {
        if number == 600 {
            cluster.ask(leader, put());
        } else if number == 1_500 {
            cluster.counts.clear();
        }
        cluster.ask(leader, put());
        cluster.run_for(Micros::from_millis(10));
    }
    assert!(cluster.count_of("syncs") <= 5 * 66, "{}", cluster.count_of("syncs"));
}

#[test]
fn r85_a_job_that_comes_back_finds_its_gap_and_a_lone_client_between_does_not() {
    let (mut cluster, leader) = with_syncs(50);
    for _ in 0..3 {
        cluster.run_for(seconds(25));
        cluster.counts.clear();
        cluster.write_for(leader, Writers::Independent(100), seconds(8));
    }
    assert!(cluster.count_of("syncs") <= 8 * 55, "{}", cluster.count_of("syncs"));
    cluster.run_for(seconds(12));
    cluster.latency_stats = Default::default();
    cluster.write_for(leader, Writers::Serial(1), seconds(1));
    assert!(cluster.latency_stats.longest_queue < Micros(200));
    cluster.run_for(seconds(80));
    assert_eq!(cluster.node(leader).budget_controller().unwrap().max_batch_wait(), Micros(0));
}

#[test]
fn r85_a_new_leader_keeps_the_budget_from_its_first_second() {
    let (mut cluster, old) = with_syncs(50);
    cluster.write_for(old, Writers::Independent(200), seconds(10));
    cluster.crash(old, true, seconds(100));
    assert!(cluster.run_until(seconds(10), |it| it.leader().is_some_and(|new| new != old)));
    cluster.counts.clear();
    cluster.write_for(cluster.leader().unwrap(), Writers::Independent(200), seconds(4));
    assert!(cluster.count_of("syncs") <= 4 * 55, "{}", cluster.count_of("syncs"));
}

#[test]
fn r85_an_unmet_budget_names_the_largest_cause_of_its_messages() {
    let (mut cluster, leader) = with(Budget { messages_per_second: Some(60), ..Budget::default() });
    cluster.write_for((leader + 1) % 3, Writers::Independent(200), seconds(20));
    assert_eq!(cluster.first_limit_compliance().shortfall.unwrap().obstacle, Obstacle::Forwarding);

    let (mut cluster, _) = with(Budget { messages_per_second: Some(1), ..Budget::default() });
    cluster.run_for(seconds(20));
    assert_eq!(cluster.first_limit_compliance().shortfall.unwrap().obstacle, Obstacle::Heartbeats);
}

/// Their arrivals follow the gap, so a replay alone would find that they need none.
#[test]
#[ignore = "slow"]
fn slow_r85_distant_clients_that_wait_for_their_answers_cause_no_swing() {
    let (mut cluster, leader) = with_syncs(10);
    cluster.setup.set_delays(Micros::from_millis(10), Micros::from_millis(8));
    // A gap stays for 75 s after the last window that has needed it.
    cluster.write_for((leader + 1) % 3, Writers::Serial(2), seconds(30));
    let settled = cluster.settle_on((leader + 1) % 3, Writers::Serial(2));
    assert!(!settled.gaps_us.contains(&0), "{settled:?}");
}

#[test]
fn r85_spare_messages_buy_a_quicker_failover_with_the_same_margin() {
    let outcomes = [3, 6, 100].map(|limit| {
        let (mut cluster, leader) =
            with(Budget { messages_per_second: Some(limit), ..Budget::default() });
        let idle = cluster.settle_on(leader, Writers::Independent(0));
        assert!(idle.spent[Resource::Messages as usize] <= limit as f64, "{idle:?}");
        let (_, plan) = cluster.node(leader).timer_plan().unwrap();
        let commit = cluster.node(leader).raft().log().last_index();
        cluster.crash(leader, true, seconds(100));
        assert!(cluster.run_until(plan.failover, |it| it.judge.commit() > commit));
        (plan.failover, plan.timeout.since(plan.heartbeat))
    });
    assert!(outcomes[0].0 <= Goals::FAILOVER);
    let is_quicker = |pair: &[(Micros, Micros)]| pair[1].0 < pair[0].0 && pair[1].1 == pair[0].1;
    assert!(outcomes.windows(2).all(is_quicker), "{outcomes:?}");
}
