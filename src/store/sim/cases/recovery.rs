//! Backups without a quorum, forced clusters, and damaged files.

use laconic_mvcc::recovery::{
    initial_state_hash, single_member_snapshot, snapshot_from_backup, start_from, with_whole_log,
};
use laconic_mvcc::state::{Members, State};

use super::script::{MOMENT, seconds, short_log, started, started_with};

#[test]
fn r57_a_backup_of_a_restarted_survivor_has_all_that_it_served() {
    for survivor in 0..3 {
        let (mut cluster, hosts) = started::<3>();
        cluster.puts(hosts[0], 5);
        cluster.run_for(seconds(1));
        let host = hosts[survivor];
        cluster.crash(host, true, MOMENT);
        hosts.into_iter().filter(|other| *other != host).for_each(|other| cluster.retire(other));
        cluster.run_for(seconds(1));
        let node = cluster.node(host);
        let backup = with_whole_log(node.state().clone(), node.raft().log().clone());
        assert_eq!(backup.state.keys.revision(), 7);
        cluster.back_up_and_restore(host);
        cluster.force_new_cluster(host);
    }
}

#[test]
fn r57_a_crash_while_a_cluster_is_forced_loses_nothing() {
    for changes in 0..30 {
        let (mut cluster, [survivor, _, _]) = started_with(changes, short_log);
        cluster.puts(survivor, 12);
        cluster.retire(survivor);
        let id = cluster.hosts[survivor].id;
        let files = cluster.hosts[survivor].files.clone();
        let (mut disk, mut found) = cluster.open(survivor).unwrap();
        files.fail_after(changes);
        let whole = with_whole_log(found.state.clone(), found.raft_state.log.clone());
        let forced = single_member_snapshot(whole, id, found.raft_state.term).unwrap();
        let is_done = start_from(forced, &mut disk, &mut found).is_ok();
        assert!(is_done || changes < 29);
        cluster.crash(survivor, true, MOMENT);
        let (_, found) = cluster.open(survivor).unwrap();
        let voters = found.raft_state.log.members().map_or(3, |members| members.voters.len());
        let state = with_whole_log(found.state, found.raft_state.log).state;
        assert_eq!((state.keys.revision(), state.members.current().count()), (14, voters));
        assert!(voters == 1 || !is_done);
    }
}

#[test]
fn r57_founders_have_the_same_origin_only_with_the_same_state() {
    let (mut cluster, [only]) = started();
    let earlier = cluster.node(only).state().clone();
    cluster.puts(only, 1);
    let states = [earlier, cluster.node(only).state().clone(), State::new(Members::default())];
    let origins = |members: &Members| {
        states.clone().map(|one| initial_state_hash(&snapshot_from_backup(one, members).state))
    };
    let [first, second, empty] = origins(&Members::default());
    assert!(first != second && first != empty && second != empty);
    assert_eq!(origins(&cluster.judge.members), [first, second, empty]);
}

#[test]
fn r55_damage_to_a_members_files_never_goes_unnoticed() {
    let (mut cluster, [leader, follower, _]) = started_with(0, short_log);
    // The follower's log then begins with a snapshot from the leader.
    cluster.crash(follower, false, seconds(2));
    cluster.puts(leader, 20);
    cluster.run_for(seconds(2));
    for _ in 0..12 {
        cluster.puts(leader, 1);
        (0..40).for_each(|_| {
            [leader, follower].into_iter().for_each(|host| cluster.damage_files(host))
        });
    }
}
