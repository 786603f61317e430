//! Damaged values: their repair, and what remains when no copy is left (rule R61).

use laconic_mvcc::Error;
use laconic_mvcc::api::*;
use laconic_mvcc::command::Write;
use laconic_mvcc::watch::{WatchIndex, Watchers};
use laconic_wal::Files;

use super::script::{MOMENT, seconds, short_log, started, started_with};
use crate::bit_rot::{get, replace_if, touch};
use crate::cluster::Cluster;
use crate::judge::Call;

impl Cluster {
    fn read_error(&self, host: usize, key: &str) -> Option<Error> {
        self.node(host).state().read(&get(key)).err()
    }

    fn lost_keys(&self, host: usize) -> Vec<String> {
        let lost = self.node(host).state().keys.lost_versions();
        lost.iter().map(|version| version.key().escape_ascii().to_string()).collect()
    }

    fn digests(&self) -> Vec<u64> {
        self.running().into_iter().map(|host| self.node(host).state().keys.digest()).collect()
    }
}

#[test]
fn r61_three_members_with_damage_in_different_places_lose_nothing() {
    let (mut cluster, hosts) = started::<3>();
    cluster.store_cold_values();
    let keys = ["r1", "r2", "r3"];
    for (keeper, key) in hosts.into_iter().zip(keys) {
        for host in hosts.into_iter().filter(|host| *host != keeper) {
            cluster.flip_value(host, key);
        }
    }
    for host in hosts {
        for key in keys {
            cluster.call(host, Call::Read(get(key))).unwrap();
            cluster.run_for(MOMENT);
            assert_eq!(cluster.read_error(host, key), None);
        }
    }
    cluster.run_for(seconds(3));
    cluster.check_files_are_whole();
}

#[test]
fn r61_values_that_share_a_read_are_each_checked() {
    for damaged in ["r1", "r3", "r4"] {
        let (mut cluster, [host, ..]) = started::<3>();
        cluster.store_cold_values();
        let all = RangeRequest { key: "r".into(), range_end: "s".into(), ..Default::default() };
        let all = Request::Range(all);
        let whole = cluster.node(host).state().read(&all);
        assert!(matches!(&whole, Ok(Response::Range(range)) if range.kvs.len() == 4));

        cluster.flip_value(host, damaged);
        assert_eq!(cluster.node(host).state().read(&all), Err(Error::Repairing));
        cluster.run_for(seconds(1));
        assert_eq!(cluster.node(host).state().read(&all), whole);
    }
}

#[test]
fn r61_a_member_starts_without_a_file_of_values_and_fetches_them() {
    for seed in 0..4 {
        let (mut cluster, [_, damaged, _]) = started_with(seed, |_| {});
        cluster.store_cold_values();
        cluster.crash(damaged, true, MOMENT);
        cluster.lose_file(damaged, "r2");
        cluster.run_for(seconds(5));
        cluster.check_files_are_whole();
    }
}

#[test]
fn r61_the_scrub_finds_damage_and_writes_nothing_without_any() {
    let (mut cluster, [leader, ..]) = started_with::<3>(0, |it| it.scrub_period = seconds(2));
    cluster.store_cold_values();
    cluster.hosts[leader].files.fail_after(1_000);
    cluster.run_for(seconds(10));
    assert_eq!(cluster.hosts[leader].files.left(), 1_000);

    cluster.flip_value(leader, "r4");
    cluster.run_for(seconds(4));
    cluster.check_files_are_whole();
}

#[test]
fn r61_the_scrub_replaces_a_damaged_state_file_or_log() {
    for prefix in ["state-", "snapshot-", "log-"] {
        let (mut cluster, [only]) = started_with(0, |it| it.scrub_period = seconds(2));
        cluster.store_cold_values();
        cluster.puts(only, 3);
        let mut files = cluster.hosts[only].files.clone();
        let name = files.list(prefix).pop().unwrap();
        files.write(&name, 130, b"damaged").and_then(|()| files.sync(&name)).unwrap();
        cluster.run_for(seconds(5));
        assert_eq!(cluster.count_of("damaged files found"), 1, "{name}");
        cluster.check_files_are_whole();
    }
}

#[test]
fn r61_a_lone_member_repairs_a_new_value_from_its_memory() {
    let (mut cluster, [only]) = started_with(0, |it| it.scrub_period = seconds(2));
    cluster.judge.expects_damage = true;
    cluster.put_marked_values(only);
    cluster.flip_value(only, "r1");
    cluster.run_for(seconds(6));
    assert_eq!(cluster.count_of("repairs of values"), 1);
    cluster.check_files_are_whole();
}

#[test]
fn r61_an_entry_waits_for_the_repair_of_its_value() {
    for write in [touch("r1"), replace_if("r1", compare_result::LESS)] {
        let (mut cluster, [leader, damaged, _]) = started();
        cluster.store_cold_values();
        cluster.flip_value(damaged, "r1");
        cluster.call(leader, Call::Write(write)).unwrap();
        cluster.run_for(seconds(3));
        assert_eq!(cluster.count_of("repairs of values"), 1);
        assert_eq!(cluster.node(damaged).state().index, cluster.judge.commit());
    }
}

#[test]
fn r61_a_member_takes_a_state_if_the_others_have_dropped_the_value() {
    for role in 0..2 {
        let (mut cluster, hosts) = started::<3>();
        let (damaged, other) = (hosts[role], hosts[2]);
        cluster.store_cold_values();
        cluster.flip_value(damaged, "r1");
        cluster.hosts[damaged].apply_stalled_until = cluster.now + seconds(4);
        cluster.call(other, Call::Write(touch("r1"))).unwrap();
        cluster.must_compact(other);
        cluster.run_for(seconds(8));
        assert_eq!(cluster.count_of("states taken"), 1);
        cluster.puts(damaged, 1);
        cluster.run_for(seconds(2));
        cluster.check_files_are_whole();
    }
}

#[test]
fn r61_an_entry_does_without_a_value_only_if_all_members_lack_it() {
    let (mut cluster, hosts @ [leader, _, absent]) = started();
    cluster.store_cold_values();
    cluster.judge.expects_divergence = true;
    for host in hosts {
        cluster.flip_value(host, "r1");
    }
    cluster.crash(absent, false, seconds(12));
    let before = cluster.node(leader).state().index;
    cluster.ask(leader, Call::Write(touch("r1")));
    cluster.run_for(seconds(11));
    assert_eq!(cluster.node(leader).state().index, before);

    cluster.run_for(seconds(20));
    cluster.puts(leader, 1);
    cluster.run_for(seconds(3));
    assert_eq!(cluster.digests(), [cluster.digests()[0]; 3]);
    assert!(cluster.node(leader).state().list_alarms().is_empty());
    assert_eq!(cluster.read_error(leader, "r1"), Some(Error::Unreadable));
    assert_eq!(cluster.read_error(leader, "r2"), None);
}

#[test]
fn r61_a_lone_member_starts_although_its_log_needs_a_lost_value() {
    let (mut cluster, [only]) = started();
    cluster.store_cold_values();
    cluster.call(only, Call::Write(touch("r1"))).unwrap();
    cluster.puts(only, 3);
    let revision = cluster.revision_at(only);
    cluster.judge.expects_divergence = true;
    cluster.crash(only, true, MOMENT);
    cluster.flip_value(only, "r1");
    cluster.run_for(seconds(5));
    assert_eq!(cluster.revision_at(only), revision);
    assert!(cluster.node(only).state().list_alarms().is_empty());
    assert_eq!(cluster.lost_keys(only), ["r1", "r1"]);
    assert_eq!(cluster.read_error(only, "r2"), None);
}

#[test]
fn r61_a_lost_value_blocks_neither_a_follower_nor_a_clean_up() {
    let (mut cluster, hosts @ [leader, _, late]) = started_with(0, short_log);
    cluster.store_cold_values();
    cluster.crash(late, false, seconds(4));
    for host in hosts {
        cluster.flip_value(host, "r1");
    }
    cluster.puts(leader, 30);
    cluster.run_for(seconds(10));
    assert_eq!(cluster.count_of("snapshots installed"), 1);
    assert_eq!(cluster.node(late).state().index, cluster.judge.commit());
    for host in [leader, late] {
        assert_eq!(cluster.lost_keys(host), ["r1"]);
        assert_eq!(cluster.defragment(host), Ok(()));
    }

    let deletion = DeleteRangeRequest { key: "r1".into(), ..DeleteRangeRequest::default() };
    cluster.must_write(late, Write::Keys(Request::DeleteRange(deletion).into()));
    cluster.must_compact(late);
    cluster.run_for(seconds(2));
    assert!(cluster.lost_keys(late).is_empty());
}

#[test]
fn r61_a_watcher_of_a_lost_value_can_resume_if_that_is_compacted() {
    let (mut cluster, [only]) = started();
    cluster.judge.expects_damage = true;
    let start_revision = cluster.revision_at(only) + 1;
    cluster.put_marked_values(only);
    // This pushes the others out of the cache.
    let large = PutRequest { key: "x".into(), value: vec![1; 20_000].into(), ..<_>::default() };
    cluster.must_put(only, [large].into_iter());
    cluster.puts(only, 2);
    cluster.flip_value(only, "r1");
    assert_eq!(cluster.read_error(only, "r1"), Some(Error::Repairing));
    cluster.puts(only, 1);

    let before = cluster.node(only).state().keys.clone();
    cluster.must_compact(only);
    let after = cluster.node(only).state().keys.clone();
    assert!(after.history_from() <= start_revision);
    let last_response = |keys| {
        let index = WatchIndex::default();
        index.advance(keys);
        let mut watchers = Watchers::new(&index, usize::MAX, || ());
        let request = WatchCreateRequest { key: "r1".into(), start_revision, ..<_>::default() };
        watchers.create(&before, request);
        let response = watchers.poll(keys).unwrap().remove(0);
        assert!(response.canceled);
        (response.compact_revision, response.cancel_reason)
    };
    assert_eq!(last_response(&before), (0, Error::Unreadable.to_string()));
    assert_eq!(last_response(&after), (after.compacted(), String::new()));
}

/// The simulator fails a run in which the core's thread touches the disk.
#[test]
fn r64_slow_reads_delay_only_the_requests_that_need_them() {
    let (mut cluster, [leader, ..]) = started::<3>();
    cluster.store_cold_values();
    cluster.read_time = seconds(3);
    cluster.max_allowed_latency = MOMENT;
    let previous = PutRequest { key: "r2".into(), prev_kv: true, ..PutRequest::default() };
    cluster.must_write(leader, replace_if("r1", compare_result::EQUAL));
    cluster.must_put(leader, [previous].into_iter());
    let sort_target = sort_target::VALUE;
    let sorted =
        RangeRequest { key: "r3".into(), range_end: "s".into(), sort_target, ..<_>::default() };
    let success = vec![
        Request::Range(sorted).into(),
        Request::Put(PutRequest { key: "x".into(), ..<_>::default() }).into(),
    ];
    let txn = Request::Txn(TxnRequest { success, ..TxnRequest::default() });
    cluster.must_write(leader, Write::Keys(txn.into()));

    cluster.max_allowed_latency = seconds(5);
    cluster.must_write(leader, touch("r3"));
    assert_eq!(cluster.judge.leaders.len(), 1);
}
