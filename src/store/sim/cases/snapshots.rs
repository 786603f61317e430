//! Truncation, installation, and snapshot files.

use laconic_mvcc::command::Write;
use laconic_raft::Micros;
use laconic_wal::Files;

use super::script::{MOMENT, seconds, short_log, started, started_with};
use crate::cluster::Cluster;
use crate::judge::Call;
use crate::workload::put;

fn kept(cluster: &Cluster, host: usize) -> u64 {
    let log = cluster.node(host).raft().log();
    log.last_index() - log.cleaned_through()
}

#[test]
fn r45_a_follower_behind_the_truncated_log_gets_a_snapshot() {
    let (mut cluster, [leader, follower, _]) = started_with(0, short_log);
    // Entries stay while its connection is open, so only its process may end.
    cluster.crash(follower, false, seconds(2));
    cluster.puts(leader, 20);
    assert!(kept(&cluster, leader) <= 4);
    cluster.run_for(seconds(2));
    assert_eq!((cluster.revision_at(follower), cluster.count_of("snapshots sent")), (22, 1));
}

#[test]
fn r45_entries_stay_for_a_healthy_follower() {
    let (mut cluster, [leader, _, _]) = started_with(0, |settings| {
        settings.retained_log_entries = 2;
        settings.tuning.batch_most_bytes = 1_000;
    });
    (0..200).for_each(|_| cluster.ask(leader, put()));
    cluster.run_for(seconds(1));
    assert_eq!((cluster.revision_at(leader), cluster.count_of("snapshots sent")), (202, 0));
}

#[test]
fn r45_the_log_stays_bounded_while_a_connected_follower_never_answers() {
    let (mut cluster, [leader, follower, _]) = started_with(0, |settings| {
        settings.retained_log_entries = 2;
        settings.snapshot_bytes = 1;
    });
    cluster.hosts[follower].paused_until = cluster.now + seconds(100);
    for _ in 0..150 {
        let no_change = Call::Write(Write::Revoke(1));
        cluster.call(leader, no_change).unwrap_err();
    }
    assert!(kept(&cluster, leader) < 50);
}

#[test]
fn r45_a_crash_at_any_point_of_a_save_loses_nothing() {
    for changes in 0..40 {
        let (mut cluster, [only]) =
            started_with(changes, |settings| settings.snapshot_entries = 40);
        cluster.puts(only, 37);
        cluster.call(only, put()).unwrap();
        cluster.hosts[only].files.fail_after(changes / 2);
        cluster.run_for(MOMENT);
        assert!(changes < 39 || cluster.hosts[only].files.list("log-00000001").is_empty());
        cluster.crash(only, true, MOMENT);
        cluster.run_for(seconds(3));
        assert_eq!(cluster.revision_at(only), 40);
    }
}

#[test]
fn r46_a_crash_at_any_point_of_an_installation_leaves_usable_files() {
    for changes in 0..30 {
        // The old leader's log gets a conflicting end that is longer than the snapshot.
        let (mut cluster, [old, other, _]) = started_with(changes, short_log);
        cluster.partition(&[old], seconds(6));
        (0..15).for_each(|_| cluster.ask(old, put()));
        cluster.run_for(MOMENT);
        cluster.crash(old, false, seconds(7));
        cluster.puts(other, 8);
        let has_snapshot = |cluster: &Cluster| {
            cluster.incarnation(old).is_some() && cluster.revision_at(old) == 10
        };
        assert!(cluster.run_until(seconds(10), has_snapshot));
        cluster.hosts[old].files.fail_after(changes);
        cluster.run_for(MOMENT);
        assert!(changes < 29 || cluster.count_of("disk errors") == 0);
        cluster.crash(old, true, MOMENT);
        let (_, found) = cluster.open(old).unwrap();
        let saved = found.state.index - found.replayed_log.entries;
        assert!(saved == 0 || saved == found.raft_state.log.last_index());
        // The leader pauses for an election timeout before it sends another snapshot.
        cluster.run_for(seconds(2));
        cluster.puts(old, 1);
        cluster.run_for(seconds(6));
        cluster.retire(old);
        let last_index = cluster.open(old).unwrap().1.raft_state.log.last_index();
        assert_eq!(last_index, cluster.judge.commit());
    }
}

#[test]
fn r46_a_snapshot_never_removes_acknowledged_or_committed_entries() {
    let (mut cluster, [leader, follower, other]) = started();
    cluster.retire(other);
    cluster.run_for(MOMENT);
    cluster.block(follower, leader, MOMENT);
    (0..2).for_each(|_| cluster.ask(leader, put()));
    cluster.run_for(Micros(MOMENT.0 / 2));
    let mut raft = cluster.node(follower).raft().clone();
    let log = raft.log().clone();
    let commit = raft.commit();
    assert_eq!(log.last_index(), commit + 2);
    cluster.run_for(MOMENT);
    for index in [commit + 1, commit - 1] {
        let base = cluster.node(leader).raft().snapshot_base(index);
        assert!(!raft.install(cluster.now, raft.term(), &base, &mut Vec::new()));
        assert_eq!((raft.log(), raft.commit()), (&log, commit + 1));
    }
}

#[test]
fn a_damaged_truncated_or_missing_snapshot_file_is_noticed() {
    let (mut cluster, [only]) = started_with(0, short_log);
    cluster.puts(only, 50);
    cluster.retire(only);
    let mut files = cluster.hosts[only].files.clone();
    let name = files.list("state-").remove(0);
    let intact = files.disk().clone();
    let content = files.read(&name).unwrap();
    let flipped = |at: usize| [&content[..at], &[content[at] ^ 4], &content[at + 1..]].concat();
    let places = (0..content.len()).rev().step_by(7);
    for damaged in places.flat_map(|at| [flipped(at), content[..at].to_vec()]) {
        *files.disk() = intact.clone();
        files.create(&name, 0).and_then(|()| files.write(&name, 0, &damaged)).unwrap();
        // Damage to the parity alone is repaired on the spot.
        let expected = match cluster.open(only) {
            Ok(_) => &content,
            Err(error) => {
                assert!(error.to_string().contains(&name));
                &damaged
            }
        };
        assert_eq!(files.read(&name).unwrap(), *expected);
    }
    files.remove(&name).unwrap();
    assert!(cluster.open(only).unwrap_err().to_string().contains("state-"));
    *files.disk() = intact;
    assert!(cluster.open(only).is_ok());
}
