//! The controller, in the cells of `docs/internals/store-design.md`. `--nocapture` prints the
//! table.

use laconic_campaign::random_stream::RandomStream;
use laconic_mvcc::node::Settings;
use laconic_raft::Micros;

use super::cell::{Cell, Spent};
use super::script::seconds;
use crate::cluster::Cluster;
use crate::workload::put;

const GOAL: Micros = Micros::from_seconds(3);
const WAIT: Micros = Micros::from_millis(50);
const TRIPS: [Micros; 3] = [Micros(200), Micros(20_000), Micros(150_000)];
const SYNCS: [Micros; 3] = [Micros(100), Micros(5_000), Micros(40_000)];
/// How many leaders die to find the longest failover.
const DEATHS: u64 = 20;

fn controlled() -> Settings {
    Settings::for_goals(GOAL, WAIT)
}

fn idle(round_trip: Micros, sync: Micros) -> Cell {
    Cell { round_trip, sync, arrivals: Vec::new(), span: seconds(120) }
}

/// Independent writes at the leader, `per_second` of them while `is_busy`.
fn writes(cell: &Cell, span: Micros, per_second: f64, is_busy: fn(u64) -> bool) -> Cell {
    let mut random = RandomStream::new(1, "arrivals", 0);
    let mut at = Micros(0);
    let arrivals = std::iter::from_fn(|| {
        let share = (random.below(1_000_000) + 1) as f64 / 1e6;
        at += Micros((-share.ln() / per_second * 1e6) as u64);
        (at < span).then_some(at)
    });
    let arrivals = arrivals.filter(|arrival| is_busy(arrival.0)).collect();
    Cell { arrivals, span: span + seconds(1), ..cell.clone() }
}

fn steady(cell: &Cell) -> Cell {
    writes(cell, seconds(10), 50.0, |_| true)
}

/// Twenty writes within 40 ms, once a second.
fn bursty(cell: &Cell) -> Cell {
    writes(cell, seconds(10), 500.0, |at| at % 1_000_000 < 40_000)
}

/// The given writes, as a fixed wait would release them.
fn held(load: &Cell, wait: Micros) -> Cell {
    let mut held = load.clone();
    let mut until = Micros(0);
    for arrival in &mut held.arrivals {
        until = if *arrival > until { *arrival + wait } else { until };
        *arrival = until;
    }
    held
}

/// The costs of the second of two equal periods.
fn settled(load: &Cell, settings: Settings) -> (Spent, Cluster) {
    let mut cluster = load.cluster(0, settings);
    load.run_on(&mut cluster);
    (load.run_on(&mut cluster), cluster)
}

/// Cuts the leader's power just after a heartbeat, and waits until the next leader has committed.
fn failover(cluster: &mut Cluster) -> Micros {
    let old = cluster.leader().unwrap();
    let sent = cluster.count_of("messages");
    cluster.run_until(seconds(60), |cluster| cluster.count_of("messages") > sent + 1);
    let died_at = cluster.now;
    let commit = cluster.node(old).raft().log().last_index();
    cluster.crash(old, true, seconds(100));
    assert!(cluster.run_until(seconds(60), |cluster| cluster.judge.commit() > commit));
    cluster.now.since(died_at)
}

fn failovers(cell: &Cell, settings: &Settings) -> impl Iterator<Item = Micros> {
    (0..DEATHS).map(|seed| failover(&mut cell.cluster(seed, settings.clone())))
}

/// The longest pinned timeout, in steps of 50 ms, that meets the goal.
fn best_pinned(cell: &Cell) -> Settings {
    let mut all = (10..55).rev().map(|steps| Settings::new(Micros::from_millis(50 * steps)));
    all.find(|settings| failovers(cell, settings).all(|took| took <= GOAL)).unwrap()
}

fn check_cells(round_trip: Micros) {
    for cell in SYNCS.map(|sync| idle(round_trip, sync)) {
        let longest = failovers(&cell, &controlled()).max().unwrap();
        let pinned = best_pinned(&cell);
        assert!(longest <= GOAL, "{longest} s with {cell:?}");
        for (name, load) in [("steady", steady(&cell)), ("bursty", bursty(&cell)), ("idle", cell)] {
            let (ours, mut cluster) = settled(&load, controlled());
            let best = settled(&held(&load, WAIT), pinned.clone()).0;
            let [messages, syncs] = [(ours.messages, best.messages), (ours.syncs, best.syncs)]
                .map(|(ours, best)| ours.max(1) as f64 / best.max(1) as f64);
            let sync = load.sync;
            let queued = cluster.latency_stats.longest_queue;
            println!(
                "trip {round_trip} sync {sync} {name}: failover {longest}, wait {queued}, \
                 messages {messages:.2}, syncs {syncs:.2}"
            );
            assert!(messages <= 1.1 && syncs <= 1.1, "{name}: {ours:?} against {best:?}");
            // A turn takes a moment.
            assert!(queued <= WAIT + Micros(100), "{name}: a write waits for {queued} s");
            assert!(failover(&mut cluster) <= GOAL, "{name}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn slow_r58_the_goals_are_met_cheaply_on_a_local_network() {
    check_cells(TRIPS[0]);
}

#[test]
#[ignore = "slow"]
fn slow_r58_the_goals_are_met_cheaply_within_a_region() {
    check_cells(TRIPS[1]);
}

#[test]
#[ignore = "slow"]
fn slow_r58_the_goals_are_met_cheaply_across_regions() {
    check_cells(TRIPS[2]);
}

#[test]
fn r58_an_impossible_goal_is_reported_and_the_cluster_still_works() {
    let goal = Micros::from_millis(500);
    for (trip, is_possible) in [(TRIPS[0], true), (TRIPS[2], false)] {
        let mut cluster = idle(trip, SYNCS[1]).cluster(0, Settings::for_goals(goal, WAIT));
        cluster.run_for(seconds(600));
        let (_, plan) = cluster.node(cluster.leader().unwrap()).timer_plan().unwrap();
        assert_eq!((plan.failover <= goal, cluster.judge.leaders.len()), (is_possible, 1));
        assert!(failover(&mut cluster) <= plan.failover);
    }
}

fn check_changing_delays(half_hours: usize) {
    let mut cluster = idle(TRIPS[0], SYNCS[0]).cluster(0, controlled());
    let timeout = |cluster: &Cluster| {
        cluster.node(cluster.leader().unwrap()).raft().tuning().election_timeout_min_us as f64
    };
    for half_hour in 0..half_hours {
        let cell = idle(TRIPS[half_hour * 2 % 3], SYNCS[half_hour / 3 % 3]);
        cluster.setup.set_delays(cell.round_trip, cell.sync);
        let load = writes(&cell, seconds(9), [0.001, 5.0][half_hour % 2], |_| true);
        load.run_on(&mut cluster);
        let early = timeout(&cluster);
        load.run_on(&mut cluster);
        let late = timeout(&cluster);
        // The delays themselves vary by a third.
        assert!((0.75..1.33).contains(&(early / late)), "{early} and {late} in {half_hour}");
        cluster.run_for(seconds(1_780));
    }
    assert_eq!(cluster.judge.leaders.len(), 1);
}

#[test]
fn r58_timers_settle_within_ten_seconds_and_cause_no_election_in_an_hour() {
    check_changing_delays(2);
}

#[test]
#[ignore = "slow"]
fn slow_r58_timers_settle_within_ten_seconds_and_cause_no_election_in_a_day() {
    check_changing_delays(48);
}

#[test]
fn r58_a_leader_that_pauses_sends_its_heartbeats_earlier() {
    let mut cluster = idle(TRIPS[0], SYNCS[0]).cluster(0, controlled());
    let leader = cluster.leader().unwrap();
    let pause = Micros::from_millis(1_200);
    cluster.input(leader, |node, now| node.on_pause(now, pause));
    cluster.run_for(seconds(5));
    for _ in 0..50 {
        cluster.hosts[leader].paused_until = cluster.now + pause;
        cluster.run_for(Micros::from_millis(3_130));
    }
    assert_eq!(cluster.judge.leaders.len(), 1);
}

#[test]
fn r58_the_timeout_outlasts_the_pause_of_any_member_until_that_is_forgotten() {
    for place in 0..2 {
        let mut cluster = idle(TRIPS[0], SYNCS[0]).cluster(0, controlled());
        let pause = Micros::from_millis(2_100);
        cluster.starve((cluster.leader().unwrap() + place) % 3, pause);
        cluster.run_for(seconds(10));
        let leader = cluster.leader().unwrap();
        let leaders = cluster.judge.leaders.len();
        for _ in 0..20 {
            cluster.starve(leader, pause);
            cluster.ask((leader + 1) % 3, put());
            cluster.run_for(Micros::from_millis(3_130));
        }
        let failover = |cluster: &Cluster| cluster.node(leader).timer_plan().unwrap().1.failover;
        assert!(failover(&cluster) > GOAL);
        cluster.run_for(seconds(620));
        assert!(failover(&cluster) <= GOAL);
        assert_eq!(cluster.judge.leaders.len(), leaders);
    }
}

#[test]
#[ignore = "slow"]
fn slow_r59_fifty_independent_writes_a_second_share_their_syncs() {
    let load = writes(&idle(TRIPS[0], SYNCS[0]), seconds(20), 50.0, |_| true);
    let per_commit = |wait| {
        let spent = settled(&load, Settings::for_goals(GOAL, wait)).0;
        spent.syncs as f64 / load.arrivals.len() as f64
    };
    assert!(per_commit(Micros(0)) > 1.9 && per_commit(WAIT) <= 0.8, "{}", per_commit(WAIT));
}

#[test]
fn r59_a_lone_client_never_waits() {
    for (member, rest) in [(0, Micros(0)), (1, Micros(0)), (0, Micros(20_000)), (2, WAIT)] {
        let mut cluster = idle(TRIPS[0], SYNCS[1]).cluster(0, controlled());
        let host = (cluster.leader().unwrap() + member) % 3;
        cluster.max_allowed_latency = Micros::from_millis(20);
        for _ in 0..100 {
            cluster.call(host, put()).unwrap();
            cluster.run_for(rest);
        }
        assert_eq!(cluster.count_of("requests answered"), 100);
    }
}

#[test]
fn r59_clients_that_all_wait_for_the_same_batch_get_it_early() {
    let mut cluster = idle(TRIPS[0], SYNCS[0]).cluster(0, controlled());
    let leader = cluster.leader().unwrap();
    for round in 1..=50 {
        if round == 10 {
            cluster.max_allowed_latency = Micros::from_millis(3);
        }
        (0..8).for_each(|_| cluster.ask(leader, put()));
        assert!(cluster.run_until(WAIT + WAIT, |it| it.count_of("requests answered") == 8 * round));
    }
}
