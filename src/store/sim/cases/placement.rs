//! When leadership moves to a faster member, and when it stays (rule R92).

use laconic_campaign::test_seeds;
use laconic_raft::Micros;
use laconic_raft::tuning::Reads;
use laconic_records::message_type::SURVEY;

use super::script::{apart, apart_with, seconds};
use crate::cluster::{Cluster, Path};
use crate::workload::{get, put, put_of};

const FAR: Micros = Micros::from_millis(40);
const MOVES: &str = "moves of the lead for speed";

const UNDONE: &str = "such moves undone";

/// A cluster with `--leader-placement=true`.
fn placing<const N: usize>(seed: u64, millis: u64) -> (Cluster, [usize; N]) {
    apart_with(seed, millis, |settings| settings.has_leader_placement = true)
}

/// Two followers in an office, each with this bandwidth towards their distant leader.
fn office(bytes_per_second: u64) -> (Cluster, [usize; 3]) {
    let (mut cluster, hosts @ [leader, one, other]) = placing(0, 2);
    cluster.hosts[leader].extra_network_delay = FAR;
    for host in [one, other] {
        cluster.paths.insert((host, leader), Path { bytes_per_second, ..Path::IDEAL });
    }
    (cluster, hosts)
}

/// The leader after `span` seconds with a light load at `host`.
fn leader_after(cluster: &mut Cluster, host: usize, span: u64) -> usize {
    cluster.longest_wait(host, put, 2, span);
    cluster.leader().unwrap()
}

fn leaves_a_far_leader<const N: usize>() {
    let (mut cluster, hosts) = placing::<N>(0, 2);
    cluster.hosts[hosts[0]].extra_network_delay = FAR;
    assert_ne!(leader_after(&mut cluster, hosts[1], 50), hosts[0]);
    assert!(cluster.longest_wait(hosts[1], put, 5, 5) < 10);

    let counts = [MOVES, "measured gains of such moves", UNDONE, "requests timed out"];
    assert_eq!(counts.map(|name| cluster.count_of(name)), [1, 1, 0, 0]);
}

#[test]
fn r92_the_lead_leaves_a_far_member() {
    leaves_a_far_leader::<3>();
    leaves_a_far_leader::<5>();
}

#[test]
fn r92_the_lead_leaves_a_slow_disk_but_not_for_a_member_that_has_stalled() {
    for stalled in [1, 2] {
        let (mut cluster, hosts) = placing::<3>(0, 2);
        cluster.hosts[hosts[0]].sync_delay = Micros::from_millis(30);
        cluster.starve(hosts[stalled], Micros::from_millis(400));
        assert_eq!(leader_after(&mut cluster, hosts[0], 40), hosts[3 - stalled]);
    }
}

#[test]
fn r92_the_lead_stays_without_the_flag_and_while_a_voter_is_down() {
    let switched_off = apart::<5>(0, 2);
    let mut degraded = placing(0, 2);
    degraded.0.cut_power_of(&[degraded.1[4]]);
    for (mut cluster, [leader, follower, ..]) in [switched_off, degraded] {
        cluster.hosts[leader].extra_network_delay = FAR;
        assert_eq!(leader_after(&mut cluster, follower, 50), leader);
    }
}

#[test]
fn r92_the_lead_stays_with_clients_that_a_move_would_harm() {
    // Five members: a write at the former leader would take two long round trips, not one.
    let (mut cluster, [leader, near, far @ ..]) = placing::<5>(0, 2);
    cluster.hosts[leader].extra_network_delay = FAR;
    cluster.hosts[near].extra_network_delay = Micros::from_millis(5);
    for host in far {
        cluster.hosts[host].extra_network_delay = Micros::from_millis(8);
    }
    assert_eq!(leader_after(&mut cluster, leader, 45), leader);

    // Most clients would gain, but one reads under the leader's lease.
    let (mut cluster, [leader, follower, _]) = apart_with(0, 2, |settings| {
        settings.has_leader_placement = true;
        settings.tuning.reads = Reads::Lease;
    });
    cluster.hosts[leader].extra_network_delay = FAR;
    cluster.offer(leader, get, 1, seconds(45));
    assert_eq!(leader_after(&mut cluster, follower, 45), leader);
    assert_eq!(cluster.count_of(MOVES), 0);
}

#[test]
fn r92_the_lead_stays_if_a_slow_disk_would_send_the_reads_over_a_long_link() {
    let (mut cluster, [leader, near, far]) = placing(0, 0);
    cluster.hosts[leader].sync_delay = Micros::from_millis(25);
    cluster.hosts[near].sync_delay = Micros::from_millis(8);
    cluster.hosts[far].extra_network_delay = Micros::from_millis(5);

    // As a leader, `near` would choose `far` for its quorums, and so for its confirmations too.
    cluster.offer(near, get, 4, seconds(45));
    cluster.longest_wait(far, put, 10, 45);
    assert_eq!(cluster.count_of(MOVES), 0);
}

#[test]
fn r92_a_bandwidth_test_keeps_the_lead_from_a_narrow_uplink() {
    // The second uplink would be less than half full, but a large write would spend 150 ms on it.
    for (bytes_per_second, moves) in [(6_000, 0), (27_000, 0), (1_000_000, 1)] {
        let (mut cluster, [leader, follower, _]) = office(bytes_per_second);
        cluster.offer(leader, || put_of(4_000), 2, seconds(45));
        cluster.longest_wait(follower, put, 4, 45);
        assert_eq!([MOVES, UNDONE].map(|name| cluster.count_of(name)), [moves, 0]);
    }
}

#[test]
fn r92_jitter_fails_no_bandwidth_test_when_writes_are_rare() {
    for seed in 0..20 {
        let (mut cluster, [leader, follower, _]) = placing(seed, 2);
        cluster.hosts[leader].extra_network_delay = FAR;
        // Each message takes up to twice this time, at random.
        cluster.setup.latency = Micros::from_millis(2);
        // The leader learns its new round trips before its first survey.
        cluster.puts(follower, 20);

        for _ in 0..10 {
            cluster.puts(follower, 1);
            cluster.run_for(seconds(20));
        }
        assert_eq!(cluster.count_of(MOVES), 1, "seed {seed}");
    }
}

#[test]
#[ignore = "slow"]
fn slow_r92_one_slow_survey_postpones_a_move_until_the_next_search() {
    for (jitter, moves) in [(Micros(0), 1), (Micros::from_millis(10), 0)] {
        let (mut cluster, [leader, follower, _]) = office(u64::MAX);
        // The slow survey predicts that a move would harm the client of this write.
        cluster.puts(leader, 1);
        cluster.longest_wait(follower, put, 10, 16);

        cluster.hosts[leader].extra_network_delay = FAR + jitter;
        cluster.longest_wait(follower, put, 10, 4);
        cluster.hosts[leader].extra_network_delay = FAR;

        // The next search waits for 30 s, and for 1,400 writes: twenty for each survey message.
        cluster.longest_wait(follower, put, 10, 80);
        assert_eq!(cluster.count_of(MOVES), moves);
        cluster.longest_wait(follower, put, 20, 65);
        assert_eq!(cluster.count_of(MOVES), 1);
    }
}

#[test]
fn r92_a_move_is_undone_if_a_later_load_overfills_the_uplink() {
    let (mut cluster, [leader, follower, _]) = office(10_000);
    assert_ne!(leader_after(&mut cluster, follower, 45), leader);
    // The pause after the move ends.
    cluster.run_for(seconds(310));

    // The backlog takes longer than an election timeout to reach the former leader.
    cluster.longest_wait(leader, || put_of(3_000), 8, 15);
    assert_eq!(cluster.leader(), Some(leader));
    assert_eq!([UNDONE, "requests timed out"].map(|name| cluster.count_of(name)), [1, 0]);
    assert!(cluster.longest_wait(leader, || put_of(3_000), 8, 3) < 200);
}

#[test]
fn r92_a_member_with_few_clients_and_a_worse_link_undoes_no_move() {
    let (mut cluster, [leader, follower, _]) = office(u64::MAX);
    cluster.offer(leader, get, 1, seconds(70));
    cluster.longest_wait(follower, put, 10, 45);
    assert_eq!(cluster.count_of(MOVES), 1);

    cluster.hosts[leader].extra_network_delay = Micros::from_millis(150);
    cluster.longest_wait(follower, put, 10, 25);
    assert_eq!(cluster.count_of(UNDONE), 0);
}

#[test]
fn r92_one_stall_undoes_no_move() {
    let (mut cluster, [leader, follower, _]) = office(u64::MAX);
    let successor = leader_after(&mut cluster, follower, 45);
    assert_ne!(successor, leader);

    cluster.partition(&[leader], seconds(1));
    cluster.hosts[successor].apply_stalled_until = cluster.now + seconds(3);
    assert_eq!(leader_after(&mut cluster, successor, 10), successor);
}

#[test]
fn r92_an_operators_choice_stands() {
    for chosen in [0, 1] {
        let (mut cluster, hosts) = placing::<3>(0, 2);
        let rank = cluster.hosts[hosts[chosen]].rank;
        cluster.hosts[hosts[chosen]].extra_network_delay = FAR;
        cluster.input(hosts[0], |node, now| node.move_leader(now, rank));
        assert_eq!(leader_after(&mut cluster, hosts[2], 60), hosts[chosen]);
    }
}

/// Checks that each move waits for its pause, which is given in seconds.
fn check_pauses(pauses: &[u64]) {
    let (mut cluster, _) = placing::<3>(0, 2);
    for (moves, &pause) in (0..).zip(pauses) {
        let began = cluster.now;
        while cluster.count_of(MOVES) == moves {
            // Whichever member leads is far from the clients.
            let leader = cluster.leader().unwrap();
            for (place, host) in cluster.hosts.iter_mut().enumerate() {
                host.extra_network_delay = if place == leader { FAR } else { Micros(0) };
            }
            cluster.puts((leader + 1) % 3, 4);
            cluster.run_for(seconds(2));
            assert!(cluster.now < began + seconds(pause + 60), "the lead stays");
        }
        assert!(cluster.now > began + seconds(pause), "the lead moves within {pause} s");
    }
}

#[test]
fn r92_a_pause_follows_a_move() {
    check_pauses(&[0, 300]);
}

#[test]
#[ignore = "slow"]
fn slow_r92_the_pause_doubles_after_each_move() {
    check_pauses(&[0, 300, 600]);
}

#[test]
fn r92_an_idle_cluster_makes_no_survey() {
    let (mut cluster, [leader, ..]) = placing::<3>(0, 60);
    cluster.puts(leader, 10);
    cluster.run_for(seconds(600));
    let mut types =
        cluster.node(leader).costs().sent_messages.keys().map(|(_, kind, why)| (*kind, *why));
    assert!(!types.any(|it| it == SURVEY));
}

#[test]
fn r92_a_cluster_that_falls_idle_between_two_surveys_makes_no_more_and_keeps_its_leader() {
    let (mut cluster, [leader, follower, _]) = office(u64::MAX);
    let survey_messages = |it: &Cluster| {
        let sent = &it.node(leader).costs().sent_messages;
        let of_surveys = sent.iter().filter(|((_, kind, why), _)| (*kind, *why) == SURVEY);
        of_surveys.map(|(_, sent)| sent.messages).sum::<u64>()
    };
    while survey_messages(&cluster) == 0 {
        assert!(cluster.now < seconds(60), "no survey begins");
        cluster.puts(follower, 1);
    }
    cluster.run_for(seconds(1));

    let before = survey_messages(&cluster);
    cluster.run_for(seconds(60));
    assert_eq!((survey_messages(&cluster), cluster.leader()), (before, Some(leader)));
}

fn check_equal_members(minutes: u64) {
    for (seed, latency) in [500, 7_000, 20_000].into_iter().enumerate() {
        let (mut cluster, _) = placing::<3>(seed as u64, 0);
        let leaders = cluster.judge.leaders.len();
        cluster.setup.latency = Micros(latency);

        // TCP turns a lost packet into a delay of its whole connection.
        cluster.repeat(seconds(1), Micros::NEVER, |cluster| {
            let [from, to] = [(); 2].map(|()| cluster.any_running().unwrap());
            let delay = cluster.random_time_up_to_double(Micros::from_millis(200));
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

        cluster.run_for(seconds(60 * minutes));
        assert_eq!((cluster.judge.leaders.len(), cluster.count_of(MOVES)), (leaders, 0));
    }
}

#[test]
fn r92_equal_members_keep_their_leader_through_jitter_loss_and_pauses() {
    check_equal_members(1);
}

#[test]
#[ignore = "slow"]
fn slow_r92_equal_members_keep_their_leader_through_jitter_loss_and_pauses() {
    check_equal_members(test_seeds::count(60));
}
