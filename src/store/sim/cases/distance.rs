//! What clients wait for on long or imperfect links, and after the end of a leader's process.

use laconic_campaign::test_seeds;
use laconic_mvcc::api::LeaseGrantRequest;
use laconic_mvcc::command::Write;
use laconic_mvcc::node::Settings;
use laconic_raft::Micros;
use laconic_raft::tuning::Reads;

use super::script::{apart, apart_with, seconds};
use crate::cluster::{Cluster, Path, Setup};
use crate::judge::Call;
use crate::workload::{get, put, renewal};

/// Twice a second, the next of `followers` stalls for 150 ms.
fn pause_in_turn(cluster: &mut Cluster, followers: &[usize], span: u64) {
    for (turn, &host) in (0..2 * span).zip(followers.iter().cycle()) {
        cluster.at(cluster.now + Micros::from_millis(500 * turn), move |cluster| {
            cluster.hosts[host].paused_until = cluster.now + Micros::from_millis(150);
        });
    }
}

fn spares(cluster: &Cluster, leader: usize) -> u64 {
    cluster.node(leader).raft().tuning().quorum_spares
}

/// The time of one call, in milliseconds.
fn time_of(cluster: &mut Cluster, host: usize, call: Call) -> u64 {
    let began = cluster.now;
    cluster.call(host, call).unwrap();
    cluster.now.since(began).0 / 1_000
}

#[test]
fn r90_paused_followers_delay_no_client_and_calm_ones_cost_no_message() {
    let (mut cluster, [leader, one, other]) = apart(0, 2);
    pause_in_turn(&mut cluster, &[one, other], 9);
    assert!(cluster.longest_wait(leader, put, 50, 2) > 15);
    for call in [put, get] {
        let longest = cluster.longest_wait(leader, call, 100, 3);
        assert!(longest < 10, "{longest} ms");
    }

    // Of the four messages for a read, two are spare.
    cluster.run_for(seconds(1));
    let before = cluster.node(leader).costs().spare_messages;
    cluster.call(leader, get()).unwrap();
    cluster.run_for(seconds(1));
    assert_eq!(cluster.node(leader).costs().spare_messages, before + 2);

    cluster.longest_wait(leader, get, 100, 6);
    assert_eq!(spares(&cluster, leader), 0);
    cluster.balance().check();
}

#[test]
fn r90_one_unreliable_follower_of_four_needs_one_spare() {
    let (mut cluster, [leader, unreliable, ..]) = apart::<5>(0, 2);
    pause_in_turn(&mut cluster, &[unreliable], 6);
    cluster.longest_wait(leader, put, 50, 2);
    assert!(cluster.longest_wait(leader, put, 50, 3) < 10);
    assert_eq!(spares(&cluster, leader), 1);
}

#[test]
fn r90_a_far_follower_and_a_pause_of_all_need_no_spare() {
    let (mut cluster, [leader, near, far]) = apart(0, 2);
    pause_in_turn(&mut cluster, &[near], 3);
    pause_in_turn(&mut cluster, &[far], 3);
    cluster.longest_wait(leader, put, 50, 3);
    assert_eq!(cluster.node(leader).costs().spare_messages, 0);

    cluster.hosts[far].extra_network_delay = Micros::from_millis(40);
    cluster.longest_wait(leader, get, 100, 12);
    assert_eq!(spares(&cluster, leader), 0);
}

#[test]
fn r90_spares_get_only_what_a_budget_leaves() {
    for (rate, has_spares) in [(20, true), (80, false)] {
        let (mut cluster, [leader, one, other]) =
            apart_with(0, 2, |settings| settings.goals.budget.messages_per_second = Some(200));
        pause_in_turn(&mut cluster, &[one, other], 14);
        cluster.longest_wait(leader, get, rate, 14);
        assert_eq!(spares(&cluster, leader) > 0, has_spares, "{rate} reads a second");
    }
}

#[test]
fn r90_confirmations_overlap_on_long_links() {
    let (mut cluster, [leader, follower, _]) = apart(0, 60);
    for host in [leader, follower] {
        cluster.call(host, get()).unwrap();
        let longest = cluster.longest_wait(host, get, 100, 2);
        assert!(longest <= 66, "{longest} ms");
    }
}

/// The time without service after the leader's process is killed, in milliseconds.
fn failover<const N: usize>((mut cluster, hosts): (Cluster, [usize; N])) -> u64 {
    // Only a bare quorum has the last entry.
    for _ in 0..=cluster.random.below(4) {
        cluster.call(hosts[0], put()).unwrap();
    }
    cluster.crash(hosts[0], false, seconds(60));
    time_of(&mut cluster, hosts[1], put())
}

#[test]
fn r91_a_killed_leader_is_replaced_at_once() {
    for seed in 0..test_seeds::count(100) {
        let near = [failover::<3>(apart(seed, 2)), failover::<5>(apart(seed, 2))];
        let far = [failover::<3>(apart(seed, 60)), failover::<5>(apart(seed, 60))];
        assert!(near.iter().all(|time| *time < 100), "seed {seed}: {near:?} ms");
        assert!(far.iter().all(|time| *time < 700), "seed {seed}: {far:?} ms");
    }
}

#[test]
fn r91_a_refusal_counts_once_the_leaders_own_connection_has_closed_too() {
    let (mut cluster, [leader, follower, other]) = apart(0, 2);
    cluster.restart_proxy(leader, Micros::from_millis(200));
    assert!(time_of(&mut cluster, follower, put()) < 250);
    cluster.run_for(seconds(3));
    assert_eq!(cluster.leader(), Some(leader));

    // The refusals come first here. For a killed leader, they come last.
    cluster.restart_proxy(leader, seconds(5));
    cluster.run_for(Micros::from_millis(30));
    for host in [follower, other] {
        cluster.reject(leader, host, seconds(5));
    }
    assert!(time_of(&mut cluster, follower, put()) < 100);
}

#[test]
fn r16_a_leader_that_has_handed_over_hears_of_its_successor_at_once() {
    let (mut cluster, [leader, follower, other]) = apart(0, 2);
    cluster.hosts[leader].extra_network_delay = Micros::from_millis(40);
    // The successor's pre-vote overtakes the leader's last append.
    cluster.paths.insert((leader, other), Path { delay: Micros::from_millis(15), ..Path::IDEAL });
    let successor = cluster.hosts[follower].rank;
    cluster.input(leader, |node, now| node.move_leader(now, successor));
    cluster.run_until(seconds(1), |it| it.leader() == Some(follower));

    let time = time_of(&mut cluster, leader, get());
    assert!(time < 200, "{time} ms");
}

#[test]
fn r90_a_confirmation_goes_to_another_follower_when_its_connection_closes() {
    for place in [1, 2] {
        let (mut cluster, hosts) = apart::<3>(0, 2);
        cluster.crash(hosts[place], false, seconds(60));
        let time = time_of(&mut cluster, hosts[0], get());
        assert!(time < 10, "{time} ms");
    }
}

#[test]
fn r90_a_confirmation_goes_to_another_follower_when_its_own_stays_silent() {
    let (mut cluster, [leader, slow, silent]) = apart(0, 2);
    cluster.hosts[slow].sync_delay = Micros::from_millis(20);
    cluster.puts(leader, 20);
    cluster.crash(silent, true, seconds(60));

    // The silent follower is still the quickest one when the read arrives.
    cluster.call(leader, put()).unwrap();
    let time = time_of(&mut cluster, leader, get());
    assert!(time < 150, "{time} ms");
}

fn check_overtaken_transfers(seeds: u64) {
    for seed in 0..seeds {
        let (mut cluster, [leader, successor, others @ ..]) = apart::<5>(seed, 2);
        for host in others {
            let path = Path { delay: Micros::from_millis(40), ..Path::IDEAL };
            cluster.paths.insert((leader, host), path);
        }
        let rank = cluster.hosts[successor].rank;
        cluster.at(cluster.now + seconds(1), move |cluster| {
            cluster.input(leader, |node, now| node.move_leader(now, rank));
        });

        let longest = cluster.longest_wait(successor, put, 50, 4);
        assert!(longest < 300, "seed {seed}: {longest} ms");
        assert_eq!(cluster.leader(), Some(successor));
    }
}

#[test]
fn r38_a_transfer_under_load_is_quick_although_its_pre_votes_overtake_it() {
    check_overtaken_transfers(1);
}

#[test]
#[ignore = "slow"]
fn slow_r38_a_transfer_under_load_is_quick_although_its_pre_votes_overtake_it() {
    check_overtaken_transfers(test_seeds::count(40));
}

#[test]
fn r26_a_follower_that_is_half_as_far_again_delays_no_client() {
    let (mut cluster, [leader, _, far]) = apart(0, 30);
    cluster.hosts[far].extra_network_delay += Micros::from_millis(8);
    cluster.longest_wait(leader, get, 20, 3);
    let longest = cluster.longest_wait(leader, get, 20, 3);
    assert!(longest < 40, "{longest} ms");
}

#[test]
fn r91_a_read_lease_keeps_its_promises() {
    let cluster = apart_with(0, 2, |settings| settings.tuning.reads = Reads::Lease);
    assert!((790..1_000).contains(&failover::<3>(cluster)));
}

#[test]
fn r91_a_live_leader_survives_resets_and_the_refusals_of_a_minority() {
    let (mut cluster, hosts @ [leader, follower, _]) = apart(0, 60);
    let leaders = cluster.judge.leaders.len();
    for _ in 0..20 {
        // An idle follower's last promise may have ended long ago.
        let idle = cluster.random_time_up_to_double(seconds(2));
        cluster.run_for(idle);
        for host in hosts {
            for to in hosts.into_iter().filter(|to| *to != host) {
                cluster.block(host, to, Micros::from_millis(150));
                cluster.disconnect(host, to);
            }
        }
        cluster.run_for(seconds(3));
        cluster.reject(follower, leader, seconds(1));
    }
    assert_eq!(cluster.judge.leaders.len(), leaders);
}

#[test]
fn r93_a_put_at_a_follower_takes_one_round_trip_one_sync_and_six_messages() {
    let (mut cluster, [leader, follower, _]) = apart(0, 60);
    let third_copies = cluster.node(leader).costs().third_copy_messages;
    for host in &mut cluster.hosts {
        host.sync_delay = Micros::from_millis(10);
    }
    cluster.run_for(Micros::from_millis(300));
    cluster.counts.clear();
    let time = time_of(&mut cluster, follower, put());
    assert!((71..=73).contains(&time), "{time} ms");
    cluster.run_for(Micros::from_millis(100));
    assert_eq!(cluster.count_of("messages"), 6);
    assert_eq!(cluster.node(leader).costs().third_copy_messages, third_copies + 2);

    // Only the other follower still needs a notice.
    cluster.run_for(Micros::from_millis(500));
    assert_eq!(cluster.count_of("messages"), 7);
}

#[test]
fn r93_steady_puts_at_one_follower_need_no_notices_for_the_other() {
    let (mut cluster, [_, follower, _]) = apart(0, 60);
    cluster.counts.clear();
    let first = cluster.judge.commit();
    let longest = cluster.longest_wait(follower, put, 25, 8);
    assert!(longest <= 66, "{longest} ms");

    let per_put = cluster.count_of("messages") as f64 / (cluster.judge.commit() - first) as f64;
    assert!(per_put <= 6.0 * 1.05, "{per_put} messages");
}

#[test]
fn r93_third_copies_get_only_what_a_budget_leaves() {
    for (rate, has_copies) in [(10, true), (60, false)] {
        let (mut cluster, [leader, follower, _]) =
            apart_with(0, 60, |settings| settings.goals.budget.messages_per_second = Some(200));
        cluster.longest_wait(follower, put, rate, 8);
        let before = cluster.node(leader).costs().third_copy_messages;
        cluster.longest_wait(follower, put, rate, 3);
        let is_spending = cluster.node(leader).costs().third_copy_messages > before;
        assert_eq!(is_spending, has_copies, "{rate} puts a second");
    }
}

#[test]
fn r93_a_new_leader_with_a_budget_sends_third_copies_before_it_has_measured_its_spending() {
    let (mut cluster, [first, second, follower]) =
        apart_with(0, 60, |settings| settings.goals.budget.messages_per_second = Some(10_000));
    let rank = cluster.hosts[second].rank;
    cluster.input(first, |node, now| node.move_leader(now, rank));
    cluster.run_for(Micros::from_millis(500));
    cluster.puts(follower, 4);
    assert!(cluster.node(second).costs().third_copy_messages > 0);
}

#[test]
fn r93_an_early_answer_survives_the_leader_and_the_followers_disk() {
    let (mut cluster, [leader, follower, other]) = apart(0, 60);
    cluster.judge.expects_damage = true;
    let before = cluster.copy_of_disk(follower);
    cluster.call(follower, put()).unwrap();
    let revision = cluster.revision_at(follower);

    cluster.crash(leader, true, seconds(60));
    cluster.crash(follower, false, Micros::from_millis(20));
    cluster.roll_back(follower, before);
    cluster.run_for(seconds(15));
    cluster.call(other, get()).unwrap();
    assert_eq!(cluster.revision_at(other), revision);
}

#[test]
fn r93_a_renewal_with_users_passes_an_announced_entry_and_a_read_does_not() {
    for place in 0..3 {
        let (mut cluster, hosts @ [leader, one, other]) = apart(0, 40);
        let grant = Write::Grant(LeaseGrantRequest { id: 1, ttl: 2 });
        cluster.call(leader, Call::Write(grant)).unwrap();
        cluster.run_for(Micros::from_millis(200));
        for host in [one, other] {
            cluster.hosts[host].stalled_until = cluster.now + seconds(6);
        }
        cluster.ask(one, put());
        cluster.run_for(Micros::from_millis(100));
        assert!(cluster.node(leader).highest_early_commit_index() > cluster.judge.commit());

        cluster.ask(hosts[place], get());
        cluster.counts.clear();
        for _ in 0..10 {
            cluster.ask(hosts[place], renewal(1, true));
            cluster.run_for(Micros::from_millis(500));
        }
        assert_eq!(cluster.count_of("requests answered"), 20, "ten checks and ten renewals");
        assert!(cluster.node(leader).lease_deadline(1).is_some());
    }
}

#[test]
fn r93_a_mixed_load_takes_one_round_trip_at_every_member() {
    let (mut cluster, hosts) = apart::<3>(0, 60);
    cluster.reads_back_until = Micros::NEVER;
    for host in hosts {
        cluster.call(host, get()).unwrap();
    }
    for host in hosts {
        cluster.offer(host, put, 25, seconds(5));
    }
    let longest = cluster.longest_wait(hosts[0], get, 25, 5);
    assert!(longest <= 72, "{longest} ms");
    cluster.balance().check();
}

#[test]
fn r93_other_entries_and_other_clusters_wait_for_the_leaders_commit() {
    let (mut cluster, [leader, follower, other]) = apart(0, 60);
    assert!(time_of(&mut cluster, follower, Call::Write(Write::Compact(2))) > 120);
    cluster.crash(other, false, seconds(60));
    assert!(time_of(&mut cluster, follower, put()) > 120);
    assert_eq!(cluster.node(leader).highest_early_commit_index(), 0);

    let with_lease = apart_with(0, 60, |settings| settings.tuning.reads = Reads::Lease);
    for (mut cluster, [leader, follower, _]) in [apart(0, 2), with_lease] {
        cluster.puts(follower, 3);
        assert_eq!(cluster.node(leader).highest_early_commit_index(), 0);
    }
    let (mut cluster, [_, follower, ..]) = apart::<5>(0, 60);
    assert!(time_of(&mut cluster, follower, put()) > 120);
}

#[test]
fn r93_a_follower_whose_disk_stalls_gets_a_notice_after_all() {
    let (mut cluster, [_, follower, _]) = apart(0, 60);
    cluster.hosts[follower].stalled_until = cluster.now + seconds(5);
    let time = time_of(&mut cluster, follower, put());
    assert!(time < 400, "{time} ms");
}

/// Sets each trap on long links at least this many `times`.
fn check_traps(times: u64) {
    for seed in 0..24 * times {
        let setup = Setup::calm(3, Settings::new(Settings::ELECTION_TIMEOUT));
        crate::distance::check(&mut Cluster::new(seed, setup), seed);
    }
}

#[test]
fn r93_the_traps_on_long_links_lose_no_write_and_stop_no_cluster() {
    check_traps(1);
}

#[test]
#[ignore = "slow"]
fn slow_r93_the_traps_on_long_links_lose_no_write_and_stop_no_cluster() {
    check_traps(10);
}
