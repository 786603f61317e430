//! Values on disk: their clean-up, and the state files of 0.1.3.

use std::ops::Range;

use laconic_mvcc::Error;
use laconic_mvcc::api::*;
use laconic_mvcc::command::Write;
use laconic_mvcc::frame::{Body, Frame};
use laconic_mvcc::state::Keys;
use laconic_wal::names::SEGMENT;
use laconic_wal::{Files, Volume};

use super::script::{MOMENT, seconds, short_log, started_with};
use crate::cluster::Cluster;
use crate::judge::Call;
use crate::network::encoded;
use crate::space;
use crate::workload::put_of;

const VALUE_BYTES: usize = 1_000;

impl Cluster {
    /// Puts a value of its own under each of these keys.
    fn fill(&mut self, host: usize, keys: impl Iterator<Item = u8>) {
        for key in keys {
            let (key, value) = (vec![key].into(), vec![key; VALUE_BYTES].into());
            let put = Request::Put(PutRequest { key, value, ..PutRequest::default() });
            self.call(host, Call::Write(Write::Keys(put.into()))).unwrap();
        }
        self.run_for(seconds(1));
    }

    fn compact_all(&mut self, host: usize) {
        self.call(host, Call::Write(Write::Compact(self.revision_at(host)))).unwrap();
        self.run_for(seconds(2));
    }
}

/// One member with 100 keys, of which all but every tenth are replaced and compacted.
fn with_garbage(seed: u64) -> Cluster {
    let (mut cluster, [only]) = started_with(seed, |_| {});
    cluster.fill(only, 1..=100);
    cluster.fill(only, (1..=100).filter(|key| key % 10 > 0));
    cluster.compact_all(only);
    cluster
}

fn all_of(keys: &Keys) -> Vec<KeyValue> {
    keys.versions().map(Result::unwrap).collect()
}

#[test]
fn r65_a_value_of_the_compacted_revision_counts_once_for_its_file() {
    let (mut cluster, [only]) = started_with(0, |_| {});
    // Both versions go into one segment, of which the second fills three eighths.
    cluster.ask(only, put_of(500_000));
    cluster.ask(only, put_of(300_000));
    cluster.run_for(seconds(1));
    cluster.compact_all(only);

    cluster.wait_for_clean_up(only);
    cluster.check_directory(only, 200, 0);
}

#[test]
fn a_value_is_written_once_however_often_the_state_is_saved() {
    let (mut cluster, [only]) = started_with(0, short_log);
    cluster.fill(only, 1..=200);
    assert!(cluster.count_of("snapshots saved") > 20);
    let files = &cluster.hosts[only].files;
    let copies: u64 = files.list("values-").iter().map(|it| files.size(it).unwrap()).sum();
    let state = files.size(&files.list("state-")[0]).unwrap();
    assert!(copies + state < 20 * VALUE_BYTES as u64, "{copies} + {state}");
}

#[test]
fn r60_a_file_stays_until_no_older_view_can_read_it() {
    let (mut cluster, [only]) = started_with(0, |_| {});
    cluster.fill(only, 1..=200);
    let view = cluster.node(only).state().keys.clone();
    let before = all_of(&view);
    let all = DeleteRangeRequest { key: "\0".into(), range_end: "\0".into(), prev_kv: false };
    cluster.call(only, Call::Write(Write::Keys(Request::DeleteRange(all).into()))).unwrap();
    cluster.puts(only, 1);
    cluster.compact_all(only);
    cluster.input(only, |node, _| node.defragment());
    cluster.run_for(seconds(2));
    assert_eq!(all_of(&view), before);
    let held = cluster.directory_bytes(only);
    drop(view);
    cluster.run_for(seconds(1));
    assert!(cluster.directory_bytes(only) < held / 3, "{:?}", cluster.hosts[only].files.list(""));
}

/// How many runs should end before their fault, if one in `step` of the 80 runs is tried.
const fn some_but_not_all(step: usize) -> Range<usize> {
    10_usize.div_ceil(step)..75_usize.div_ceil(step)
}

fn check_crashes_in_a_clean_up(step: usize) {
    let mut cleaned = 0;
    for changes in (0..80).step_by(step) {
        let mut cluster = with_garbage(changes);
        let before = all_of(&cluster.node(0).state().keys);
        let bytes = cluster.directory_bytes(0);
        cluster.hosts[0].files.fail_after(changes / 2);
        cluster.input(0, |node, _| node.defragment());
        cluster.run_for(seconds(1));
        assert_eq!(all_of(&cluster.node(0).state().keys), before);
        cluster.crash(0, changes % 2 == 0, MOMENT);
        cluster.run_for(seconds(3));
        assert_eq!(all_of(&cluster.node(0).state().keys), before);
        cleaned += usize::from(cluster.directory_bytes(0) < bytes * 3 / 4);
    }
    assert!(some_but_not_all(step).contains(&cleaned), "{cleaned} clean-ups ended");
}

#[test]
fn r60_a_crash_or_an_error_in_a_clean_up_loses_nothing() {
    check_crashes_in_a_clean_up(27);
}

#[test]
#[ignore = "slow"]
fn slow_r60_a_crash_or_an_error_in_a_clean_up_loses_nothing() {
    check_crashes_in_a_clean_up(1);
}

fn check_crashes_in_a_migration(step: usize) {
    let mut migrated = 0;
    for changes in (0..80).step_by(step) {
        let mut cluster = with_garbage(changes);
        let snapshot = cluster.node(0).snapshot();
        let before = all_of(&snapshot.state.keys);
        let old = encoded(&snapshot);
        cluster.retire(0);
        let mut files = cluster.hosts[0].files.clone();
        let name = format!("state-{:020}", snapshot.state.index);
        files.create(&name, 0).and_then(|()| files.write(&name, 0, &old)).unwrap();
        files.sync(&name).and_then(|()| files.sync_folder()).unwrap();
        files.fail_after(changes / 2);
        migrated += usize::from(cluster.open(0).is_ok());
        cluster.crash(0, changes % 2 == 0, MOMENT);
        let (_, found) = cluster.open(0).unwrap();
        assert_eq!(all_of(&found.state.keys), before);
        assert!(files.size(&name).unwrap() < old.len() as u64 / 10);
    }
    assert!(some_but_not_all(step).contains(&migrated), "{migrated} migrations ended");
}

#[test]
fn the_migration_of_a_state_file_with_values_survives_a_crash_at_some_points() {
    check_crashes_in_a_migration(27);
}

#[test]
#[ignore = "slow"]
fn slow_the_migration_of_a_state_file_with_values_survives_a_crash_at_any_point() {
    check_crashes_in_a_migration(1);
}

#[test]
fn later_compactions_do_not_delay_a_requested_snapshot() {
    let (mut cluster, [only]) = started_with(0, |_| {});
    for round in 0..50 {
        cluster.puts(only, 1);
        cluster.call(only, Call::Write(Write::Compact(cluster.revision_at(only)))).unwrap();
        if round == 1 {
            cluster.input(only, |node, _| node.defragment());
        }
    }
    assert_eq!(cluster.count_of("snapshots saved"), 1);
}

/// Tries `min_seeds` seeds, and then more until both situations have occurred.
fn check_garbage_is_freed(min_seeds: u64) {
    let mut counts = [0; 2];
    for seed in 0..16 {
        let (mut cluster, _) = started_with::<3>(seed, |_| {});
        space::check(&mut cluster);
        counts[0] += cluster.count_of("nearly full disks");
        counts[1] += cluster.count_of("stopped backups");
        if seed + 1 >= min_seeds && !counts.contains(&0) {
            break;
        }
    }
    assert!(counts.iter().all(|count| *count > 0), "{counts:?}");
}

#[test]
fn r65_garbage_is_freed_on_a_full_disk_and_beside_a_stopped_backup() {
    check_garbage_is_freed(1);
}

#[test]
#[ignore = "slow"]
fn slow_r65_garbage_is_freed_on_a_full_disk_and_beside_a_stopped_backup() {
    check_garbage_is_freed(16);
}

#[test]
fn r65_garbage_from_before_a_restart_is_freed() {
    let (mut cluster, [only]) = started_with(0, |_| {});
    for _ in 0..3 {
        cluster.fill(only, 1..=200);
    }
    cluster.call(only, Call::Write(Write::Compact(cluster.revision_at(only)))).unwrap();
    cluster.crash(only, false, MOMENT);
    cluster.run_for(seconds(5));
    cluster.check_directory(only, 200, 0);
}

#[test]
fn r65_an_idle_member_frees_a_last_segment_that_one_write_has_stretched() {
    let (mut cluster, [only]) = started_with(0, |_| {});
    cluster.call(only, put_of(300_000)).unwrap();
    cluster.puts(only, 1);
    cluster.compact_all(only);
    cluster.run_for(seconds(5));
    cluster.check_directory(only, 200, 0);
}

/// If no write follows, only this count can start the clean-up that frees the segment.
#[test]
fn r65_a_segment_that_is_made_in_advance_counts_towards_the_directory() {
    let (mut cluster, [only]) = started_with(0, |_| {});
    let counted =
        |it: &Cluster| it.node(only).state().keys.files().unwrap().space().directory_bytes();
    let has_prepared = |it: &mut Cluster| {
        let (_, last) = it.process(only).disk.segments();
        it.hosts[only].files.size(&SEGMENT.name(last + 1)).is_ok()
    };
    let uncounted = cluster.directory_bytes(only) - counted(&cluster);

    let is_prepared = (0..20).any(|_| {
        cluster.call(only, put_of(3_000)).unwrap();
        has_prepared(&mut cluster)
    });
    assert!(is_prepared);
    assert_eq!(cluster.directory_bytes(only), counted(&cluster) + uncounted);
}

#[test]
fn r65_an_idle_member_frees_the_states_that_it_has_declined() {
    let (mut cluster, [leader, follower, _]) = started_with(0, |_| {});
    cluster.fill(leader, 1..=200);
    assert_eq!(cluster.defragment(follower), Ok(()));
    let rank = cluster.hosts[follower].rank;
    for _ in 0..3 {
        let term = cluster.node(leader).raft().term();
        let wish = Frame::new(1, term, Body::StateRequest(1));
        cluster.input(leader, |node, now| node.receive(now, rank, wish, None));
        cluster.run_for(seconds(3));
    }
    assert_eq!(cluster.count_of("snapshots sent"), 3);
    cluster.check_directory(follower, 200, 0);
}

#[test]
#[ignore = "slow"]
fn slow_r65_a_clean_up_without_room_pauses_and_says_so() {
    let (mut cluster, [only]) = started_with(0, |_| {});
    for _ in 0..4 {
        cluster.fill(only, 1..=200);
    }
    let mut files = cluster.hosts[only].files.clone();
    files.remove("reserve").unwrap();
    cluster.call(only, Call::Write(Write::Compact(cluster.revision_at(only)))).unwrap();
    files.set_capacity(cluster.directory_bytes(only));
    cluster.run_for(seconds(60));
    assert!(cluster.count_of("saves begun") < 8);
    assert_eq!(cluster.defragment(only), Err(Error::NoRoomToCleanUp));

    files.set_capacity(u64::MAX);
    cluster.run_for(seconds(300));
    cluster.check_directory(only, 200, 0);
}

#[test]
fn r66_a_put_that_keeps_its_value_copies_nothing() {
    let (mut cluster, [only]) = started_with(0, |_| {});
    cluster.fill(only, 1..=100);
    let before = cluster.directory_bytes(only);
    let put = |key| PutRequest { key: vec![key].into(), ignore_value: true, ..Default::default() };
    cluster.must_put(only, (1..=100).map(put));
    assert!(cluster.node(only).state().keys.value_memory_bytes() < 20 * VALUE_BYTES);
    let all = all_of(&cluster.node(only).state().keys);
    cluster.crash(only, true, MOMENT);
    cluster.run_for(seconds(5));
    assert_eq!(all_of(&cluster.node(only).state().keys), all);
    assert!(cluster.directory_bytes(only) < before + 20 * VALUE_BYTES as u64);
}
