//! When the lead moves to a faster member, and when it stays (rule R92).

use laconic_campaign::test_seeds;
use laconic_raft::Micros;

use super::script::{apart, apart_with, seconds};
use crate::cluster::Cluster;
use crate::workload::put;

const FAR: Micros = Micros::from_millis(40);
const MOVES: &str = "moves of the lead for speed";

/// The leader after `span` seconds with a light load at `host`.
fn leader_after(cluster: &mut Cluster, host: usize, span: u64) -> usize {
    cluster.longest_wait(host, put, 2, span);
    cluster.leader().unwrap()
}

fn leaves_a_far_leader<const N: usize>() {
    let (mut cluster, hosts) = apart::<N>(0, 2);
    cluster.hosts[hosts[0]].distance = FAR;
    assert_ne!(leader_after(&mut cluster, hosts[1], 50), hosts[0]);
    assert!(cluster.longest_wait(hosts[1], put, 5, 5) < 10);

    let counts = [MOVES, "measured gains of such moves", "requests timed out"];
    assert_eq!(counts.map(|name| cluster.counted(name)), [1, 1, 0]);
}

#[test]
fn r92_the_lead_leaves_a_far_member() {
    leaves_a_far_leader::<3>();
    leaves_a_far_leader::<5>();
}

#[test]
fn r92_the_lead_leaves_a_slow_disk_but_not_for_a_member_that_has_stalled() {
    for stalled in [1, 2] {
        let (mut cluster, hosts) = apart::<3>(0, 2);
        cluster.hosts[hosts[0]].sync_delay = Micros::from_millis(30);
        cluster.starve(hosts[stalled], Micros::from_millis(400));
        assert_eq!(leader_after(&mut cluster, hosts[0], 40), hosts[3 - stalled]);
    }
}

#[test]
fn r92_the_lead_stays_with_the_flag_and_while_a_voter_is_down() {
    let switched_off = apart_with::<5>(0, 2, |settings| settings.places_leader = false);
    let mut degraded = apart(0, 2);
    degraded.0.switch_off(&[degraded.1[4]]);
    for (mut cluster, [leader, follower, ..]) in [switched_off, degraded] {
        cluster.hosts[leader].distance = FAR;
        assert_eq!(leader_after(&mut cluster, follower, 50), leader);
    }
}

#[test]
fn r92_an_operators_choice_stands() {
    for chosen in [0, 1] {
        let (mut cluster, hosts) = apart::<3>(0, 2);
        let rank = cluster.hosts[hosts[chosen]].rank;
        cluster.hosts[hosts[chosen]].distance = FAR;
        cluster.input(hosts[0], |node, now| node.move_leader(now, rank));
        assert_eq!(leader_after(&mut cluster, hosts[2], 60), hosts[chosen]);
    }
}

#[test]
fn r92_the_pause_doubles_after_each_move() {
    let (mut cluster, [mut leader, ..]) = apart::<3>(0, 2);
    for pause in [0, 300, 600] {
        cluster.hosts[leader].distance = FAR;
        let began = cluster.now;
        while cluster.leader() == Some(leader) {
            cluster.call(leader, put()).unwrap();
            cluster.run_for(seconds(3));
            assert!(cluster.now < began + seconds(pause + 60), "the lead stays");
        }
        assert!(cluster.now > began + seconds(pause), "the lead moves within {pause} s");

        cluster.hosts[leader].distance = Micros(0);
        leader = leader_after(&mut cluster, leader, 1);
    }
}

#[test]
fn r92_an_idle_cluster_makes_no_survey() {
    let (mut cluster, [leader, ..]) = apart::<3>(0, 60);
    cluster.puts(leader, 10);
    cluster.run_for(seconds(600));
    let mut types = cluster.node(leader).costs().sent.keys().map(|(_, kind, why)| (*kind, *why));
    assert!(!types.any(|it| it == laconic_records::message_type::SURVEY));
}

/// Each run takes an hour, or six minutes in a plain `cargo test`.
#[test]
fn r92_equal_members_keep_their_leader_through_jitter_loss_and_pauses() {
    for (seed, latency) in [500, 7_000, 20_000].into_iter().enumerate() {
        let (mut cluster, _) = apart::<3>(seed as u64, 0);
        let leaders = cluster.judge.leaders.len();
        cluster.setup.latency = Micros(latency);

        // TCP turns a lost packet into a delay of its whole connection.
        cluster.repeat(seconds(1), Micros::NEVER, |cluster| {
            let [from, to] = [(); 2].map(|()| cluster.any_running().unwrap());
            let delay = cluster.about(Micros::from_millis(200));
            cluster.block(from, to, delay);
        });
        cluster.repeat(seconds(5), Micros::NEVER, |cluster| {
            let host = cluster.any_running().unwrap();
            cluster.hosts[host].paused_until = cluster.now + Micros::from_millis(150);
        });
        cluster.repeat(Micros::from_millis(500), Micros::NEVER, |cluster| {
            let host = cluster.any_running().unwrap();
            cluster.ask(host, put());
        });

        cluster.run_for(seconds(60 * test_seeds::count(60)));
        assert_eq!((cluster.judge.leaders.len(), cluster.counted(MOVES)), (leaders, 0));
    }
}
