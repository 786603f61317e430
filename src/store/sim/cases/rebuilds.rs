//! Members that start with a damaged log or state file.

use laconic_raft::Micros;
use laconic_wal::Files;

use super::script::{MOMENT, seconds, short_log, started, started_with};
use crate::cluster::Cluster;
use crate::judge::Sender;
use crate::workload::put_of;

impl Cluster {
    fn delete(&mut self, host: usize, prefix: &str) {
        let mut files = self.hosts[host].files.clone();
        for name in files.list(prefix) {
            files.remove(&name).and_then(|()| files.sync_folder()).unwrap();
        }
    }
}

#[test]
fn r67_a_follower_without_its_log_is_refilled_without_an_election() {
    let (mut cluster, [leader, follower, other]) = started_with(0, short_log);
    cluster.puts(leader, 30);
    for prefix in ["state-", "snapshot-", "log-", ""] {
        cluster.damaged_host = Some(follower);
        cluster.judge.expects_damage = true;
        cluster.crash(follower, true, MOMENT);
        cluster.delete(follower, prefix);
        cluster.wait_for_recovery();
        cluster.crash(other, true, seconds(1));
        cluster.puts(leader, 10);
        cluster.wait_for_recovery();
    }
    assert_eq!((cluster.judge.leaders.len(), cluster.count_of("lost terms replaced")), (1, 1));
}

/// The member may repeat an incarnation, and an old entry must not answer a new request.
#[test]
fn r67_a_member_that_loses_its_term_twice_repeats_no_request_id() {
    let (mut cluster, [_, follower, _]) = started();
    cluster.damaged_host = Some(follower);
    cluster.judge.expects_damage = true;
    let [first, second] = [(); 2].map(|()| {
        cluster.crash(follower, true, MOMENT);
        cluster.delete(follower, "");
        cluster.wait_for_recovery();
        cluster.ask_now(follower, put_of(1), Sender::Member)
    });
    assert_eq!(cluster.count_of("lost terms replaced"), 2);
    assert_ne!(first, second);
}

#[test]
fn r67_a_member_that_has_lost_an_entry_elects_no_leader_without_it() {
    for loses_its_end in [false, true] {
        let (mut cluster, [leader, damaged, behind]) = started();
        cluster.put_markers(2);
        let [leader, damaged, behind] = match cluster.leader().unwrap() {
            now if now == damaged => [damaged, leader, behind],
            now if now == behind => [behind, damaged, leader],
            _ => [leader, damaged, behind],
        };
        cluster.crash(behind, false, seconds(2));
        cluster.puts(leader, 3);
        let revision = cluster.revision_at(leader);
        cluster.crash(leader, false, seconds(30));
        cluster.crash(damaged, false, MOMENT);
        if loses_its_end {
            cluster.delete(damaged, "log-");
            // Its loss outlasts another restart.
            cluster.run_for(seconds(1));
            cluster.crash(damaged, true, MOMENT);
        } else {
            cluster.destroy_marker(damaged, 0);
        }
        cluster.run_for(seconds(25));
        // The member that is behind has the marker, which leads to the entries behind the gap.
        assert_eq!(cluster.leader(), (!loses_its_end).then_some(damaged));
        cluster.wait_for_recovery();
        assert_eq!(cluster.revision_at(behind), revision);
    }
}

fn check_crashes_in_repairs(step: usize) {
    for changes in (0..45).step_by(step) {
        let (mut cluster, hosts) = started_with::<3>(changes, |_| {});
        cluster.put_markers(8);
        let revision = cluster.revision_at(hosts[0]);
        for (place, host) in hosts.into_iter().enumerate() {
            cluster.crash(host, true, MOMENT);
            cluster.destroy_marker(host, 2 * place + 1);
            cluster.hosts[host].files.fail_after(changes);
        }
        // Each of them crashes at the same step, so none keeps what another loses.
        cluster.run_for(seconds(10));
        hosts.iter().for_each(|host| cluster.hosts[*host].files.fail_after(u64::MAX));
        cluster.wait_for_recovery();
        cluster.run_for(seconds(1));
        for host in hosts {
            assert_eq!(cluster.revision_at(host), revision);
            // A torn write can leave a copy of its own.
            let mut files = cluster.hosts[host].files.clone();
            let mut copies = files.list("damaged-log-");
            copies.retain(|it| files.read(it).unwrap().windows(8).any(|part| part == b"????????"));
            assert_eq!((copies.len(), files.list("salvage").len()), (1, 0));
        }
    }
}

#[test]
fn r67_three_members_with_gaps_lose_nothing_if_their_repairs_crash() {
    check_crashes_in_repairs(7);
}

#[test]
#[ignore = "slow"]
fn slow_r67_three_members_with_gaps_lose_nothing_wherever_their_repairs_crash() {
    check_crashes_in_repairs(1);
}

#[test]
fn r61_a_value_behind_a_gap_survives_a_state_that_lacks_it() {
    let values_without_a_copy = |marker| {
        let (mut cluster, hosts @ [ahead, ..]) = started_with::<3>(3, |_| {});
        cluster.put_markers(6);
        assert_eq!(cluster.defragment(ahead), Ok(()));
        for host in hosts {
            cluster.crash(host, true, MOMENT);
            cluster.destroy_marker(host, if host == ahead { marker } else { 1 });
        }
        cluster.wait_for_recovery();
        cluster.run_for(seconds(8));
        cluster.check_files_are_whole();
        cluster.count_of("values without a copy")
    };
    // The clean-up copies some markers out of the log, where they escape the damage.
    assert!((2..6).map(values_without_a_copy).sum::<u64>() > 0);
}

#[test]
fn r67_an_acknowledged_write_that_looks_torn_is_fetched_again() {
    let (mut cluster, [leader, follower, other]) = started();
    cluster.crash(other, false, seconds(1));
    cluster.call(leader, put_of(1_000)).unwrap();
    cluster.crash(follower, false, MOMENT);
    let mut files = cluster.hosts[follower].files.clone();
    let content = files.read("log-00000001").unwrap();
    let end = content.iter().rposition(|byte| *byte != 0).unwrap() + 1;
    files.write("log-00000001", end - 600, &[0; 600]).unwrap();
    cluster.judge.expects_damage = true;
    cluster.wait_for_recovery();
    assert_eq!(cluster.count_of("damaged files found"), 1);
}

fn check_damage_to_a_lone_member(rounds: u64) {
    let (mut cluster, [only]) = started_with(0, short_log);
    for _ in 0..rounds {
        cluster.puts(only, 3);
        cluster.damage_page_at_rest(only, Micros(1));
        cluster.wait_for_recovery();
    }
    assert!(cluster.count_of("repairs at a start") > rounds * 2 / 3);
    cluster.check_files_are_whole();
}

#[test]
fn r68_a_lone_member_loses_nothing_to_any_flipped_bit_or_bad_page() {
    check_damage_to_a_lone_member(60);
}

#[test]
#[ignore = "slow"]
fn slow_r68_a_lone_member_loses_nothing_to_any_flipped_bit_or_bad_page() {
    check_damage_to_a_lone_member(300);
}
