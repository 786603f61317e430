//! Bad pages of 4 KiB, torn writes and old directories.

use laconic_campaign::BadPage;
use laconic_mvcc::disk::{LogState, NeededFiles};
use laconic_raft::log::Log;
use laconic_raft::{Entry, Micros};
use laconic_wal::{Files, Flag, PAGE_BYTES};

use super::script::{MOMENT, seconds};
use crate::accidents::Roles;
use crate::case::Case;
use crate::cluster::Cluster;
use crate::damage::used_bytes;
use crate::quota;
use crate::workload::put_of;

/// Three stopped members. The third lacks the last puts, which had these `sizes`.
fn after_puts(sizes: &[u64]) -> (Cluster, [usize; 3]) {
    let mut cluster = Cluster::on_real_pages(0, 3, 1_000);
    let Roles { victim, up_to_date_hosts, lagging_hosts } = cluster.roles();
    cluster.cut_power_of(&lagging_hosts);
    for size in sizes {
        cluster.call(victim, put_of(*size)).unwrap();
    }
    cluster.cut_power_of(&[victim, up_to_date_hosts[0]]);
    (cluster, [victim, up_to_date_hosts[0], lagging_hosts[0]])
}

impl Cluster {
    fn zero_last_pages(&mut self, host: usize, count: usize) {
        let (name, end) = self.end_of_log(host);
        for page in 0..count {
            self.hosts[host].files.disk().spoil(&name, end - page * PAGE_BYTES, BadPage::Zeroed);
        }
    }

    fn elects_within(&mut self, span_seconds: u64) -> bool {
        self.run_until(seconds(span_seconds), |cluster| cluster.leader().is_some())
    }
}

fn check_pages_that_a_start_reads(last_sizes: &[u64]) {
    for &last_size in last_sizes {
        let mut cluster = Cluster::on_real_pages(0, 1, 8);
        for size in [40_000, 30_000].into_iter().chain([300; 16]).chain([last_size]) {
            cluster.run_for(seconds(1));
            cluster.call(0, put_of(size)).unwrap();
        }
        let names = cluster.files_read_at_startup(0);
        assert!(names.iter().any(|name| name.starts_with("snapshot-")));
        cluster.cut_power_of(&[0]);
        let whole = cluster.copy_of_disk(0);
        let files = cluster.hosts[0].files.clone();
        for name in names {
            *files.disk() = whole.clone();
            for at in (0..used_bytes(&files, &name) + PAGE_BYTES).step_by(PAGE_BYTES) {
                for how in BadPage::ALL {
                    *files.disk() = whole.clone();
                    files.disk().spoil(&name, at, how);
                    cluster.open_repairing(0).unwrap().unwrap();
                    let state = cluster.state_after_power_loss(0);
                    assert_eq!(state.index, cluster.judge.commit(), "{name} at {at}: {how:?}");
                    assert!(state.keys.versions().all(|version| version.is_ok()));
                }
            }
        }
    }
}

#[test]
fn r78_a_lone_member_loses_nothing_to_any_page_that_its_start_reads() {
    check_pages_that_a_start_reads(&[10]);
}

#[test]
#[ignore = "slow"]
fn slow_r78_a_lone_member_loses_nothing_to_any_page_that_its_start_reads() {
    check_pages_that_a_start_reads(&[10, 30_000]);
}

#[test]
fn r78_a_kill_between_a_batch_and_its_parity_leaves_room_for_any_bad_page() {
    for size in [10, 10_000] {
        let mut cluster = Cluster::on_real_pages(0, 1, 1_000);
        cluster.wait_for_recovery();
        cluster.puts(0, 3);
        cluster.run_for(seconds(1));
        let files = cluster.hosts[0].files.clone();
        let mut earlier = cluster.copy_of_disk(0);
        let acknowledged = cluster.judge.commit();
        cluster.call(0, put_of(size)).unwrap();
        cluster.cut_power_of(&[0]);
        // The last batch stays, and both parity pages are as they were before it.
        let (name, end) = cluster.end_of_log(0);
        for page in [1, 2] {
            files.disk().make_stale(&name, page * PAGE_BYTES, &mut earlier);
        }
        let whole = cluster.copy_of_disk(0);
        for at in (0..end).step_by(PAGE_BYTES) {
            for how in BadPage::ALL {
                *files.disk() = whole.clone();
                files.disk().spoil(&name, at, how);
                let (_, recovered) = cluster.open_repairing(0).unwrap().unwrap();
                let last = recovered.raft_state.log.last_index();
                assert!(last >= acknowledged, "{size} bytes, at {at}: {how:?}");
            }
        }
    }
}

#[test]
fn r89_a_clean_stop_finishes_the_repair_of_a_deleted_log() {
    let mut cluster = Cluster::on_real_pages(0, 1, 1_000);
    cluster.wait_for_recovery();
    cluster.puts(0, 3);
    let (name, _) = cluster.end_of_log(0);
    cluster.hosts[0].files.clone().remove(&name).unwrap();
    assert!(!cluster.node(0).is_repairing());
    NeededFiles::default().repair(&cluster.node(0).state().keys, LogState::Writing).unwrap();
    assert!(cluster.input(0, |node, _| node.is_repairing()));
    assert!(cluster.run_until(seconds(1), |it| !it.node(0).is_repairing()));
    cluster.cut_power_of(&[0]);
    let state = cluster.state_after_power_loss(0);
    assert_eq!(state.index, cluster.judge.commit());
    assert!(state.keys.versions().all(|version| version.is_ok()));
}

fn check_power_losses(seeds: u64) {
    for seed in 0..seeds {
        let mut cluster = Cluster::on_real_pages(seed, 1, 1_000);
        let files = cluster.hosts[0].files.clone();
        for round in 0..16 {
            cluster.wait_for_recovery();
            cluster.call(0, put_of(100)).unwrap();
            files.fail_after(2);
            cluster.ask(0, put_of(round % 3 * 4_000));
            cluster.run_for(MOMENT);
            for changes in [round, u64::MAX] {
                cluster.cut_power_of(&[0]);
                files.fail_after(changes);
                cluster.start(0);
            }
            assert!(cluster.node(0).raft().log().last_index() >= cluster.judge.commit());
        }
    }
}

#[test]
fn r78_a_power_loss_during_a_write_or_a_start_spares_the_earlier_writes() {
    check_power_losses(1);
}

#[test]
#[ignore = "slow"]
fn slow_r78_a_power_loss_during_a_write_or_a_start_spares_the_earlier_writes() {
    check_power_losses(8);
}

#[test]
fn r78_zeros_over_several_writes_never_pass_for_the_end_of_the_log() {
    let (mut cluster, [victim, keeper, behind]) = after_puts(&[1_000; 14]);
    cluster.zero_last_pages(victim, 3);
    cluster.start(victim);
    cluster.start(behind);
    assert!(!cluster.elects_within(120));
    cluster.start(keeper);
    cluster.wait_for_recovery();
    assert_eq!(cluster.revision_at(behind), 15);
}

#[test]
fn r79_a_member_in_doubt_waits_for_the_others_also_after_a_restart() {
    let (mut cluster, [victim, keeper, behind]) = after_puts(&[20_000]);
    cluster.zero_last_pages(victim, 3);
    cluster.start(victim);
    cluster.run_for(seconds(30));
    cluster.crash(victim, true, MOMENT);
    cluster.start(behind);
    assert!(!cluster.elects_within(9));
    cluster.start(keeper);
    cluster.wait_for_recovery();
    cluster.run_for(seconds(1));
    assert_eq!(cluster.revision_at(victim), 2);
    assert!(!Flag::DroppedTornWrite.is_set(&mut cluster.hosts[victim].files).unwrap());
}

#[test]
fn r79_a_member_in_doubt_goes_on_without_one_that_is_gone() {
    let (mut cluster, [victim, keeper, _]) = after_puts(&[20_000]);
    cluster.zero_last_pages(victim, 3);
    cluster.start(victim);
    cluster.start(keeper);
    assert!(cluster.elects_within(15));
}

#[test]
fn r80_no_number_of_restarts_makes_an_old_directory_new() {
    let mut cluster = Cluster::on_real_pages(0, 3, 1_000);
    let Roles { victim, up_to_date_hosts, lagging_hosts } = cluster.roles();
    let copy = cluster.copy_of_disk(victim);
    cluster.crash(victim, false, MOMENT);
    cluster.run_for(seconds(5));
    cluster.cut_power_of(&lagging_hosts);
    cluster.run_for(seconds(5));
    cluster.puts(victim, 3);
    cluster.cut_power_of(&[victim, up_to_date_hosts[0]]);
    cluster.roll_back(victim, copy);
    for start in 0..10 {
        cluster.crash(victim, false, MOMENT);
        if start == 5 {
            cluster.start(lagging_hosts[0]);
        }
        assert!(!cluster.elects_within(6));
    }
    cluster.start(up_to_date_hosts[0]);
    cluster.wait_for_recovery();
    assert_eq!(cluster.revision_at(victim), 4);
}

#[test]
fn r81_a_snapshot_of_another_history_replaces_no_committed_entry() {
    let mut cluster = Cluster::on_real_pages(0, 3, 1_000);
    let follower = cluster.roles().lagging_hosts[0];
    cluster.puts(follower, 3);
    let mut raft = cluster.node(follower).raft().clone();
    let own = raft.log().clone();
    let term = raft.term() + 1;
    let mut other = Log::default();
    other.push_row(raft.commit() - 1, Entry { term: raft.term(), command: [].into() });
    other.push_row(raft.commit() + 9, Entry { term, command: [].into() });
    assert!(!raft.install(Micros::from_seconds(60), term, &other, &mut Vec::new()));
    assert!(raft.has_diverged() && *raft.log() == own);
}

#[test]
fn r82_a_lone_member_that_follows_its_advice_keeps_its_files() {
    for loses_state in [false, true] {
        let mut cluster = Cluster::on_real_pages(0, 1, 8);
        cluster.wait_for_recovery();
        for _ in 0..12 {
            cluster
                .call(0, put_of(if cluster.judge.commit() < 6 { 30_000 } else { 3_000 }))
                .unwrap();
            cluster.run_for(MOMENT);
        }
        cluster.cut_power_of(&[0]);
        let mut files = cluster.hosts[0].files.clone();
        if loses_state {
            files.remove(&files.list("state-")[0]).unwrap();
        } else {
            cluster.zero_last_pages(0, 3);
        }
        cluster.start_alone_as_advised(0);
        assert_eq!(cluster.count_of("lone members that give up entries"), 1);
        assert_eq!(files.list("aside-1/").is_empty(), loses_state);
    }
}

#[test]
fn r83_a_store_that_was_just_freed_is_full_at_no_member() {
    let mut cluster = Cluster::on_real_pages(0, 3, 1_000);
    cluster.wait_for_recovery();
    for _ in 0..10 {
        quota::check(&mut cluster);
    }
}

#[test]
fn r81_a_clean_stop_stores_what_is_committed() {
    let mut cluster = Cluster::on_real_pages(0, 3, 1_000);
    let host = cluster.roles().victim;
    cluster.puts(host, 1);
    cluster.terminate(host, seconds(9), Micros::NEVER);
    cluster.run_for(MOMENT);
    assert_eq!(cluster.open(host).unwrap().1.raft_state.commit, cluster.judge.commit());
}

#[test]
#[ignore = "takes a quarter of an hour with --release"]
fn the_accidents_of_100_000_seeds_lose_nothing() {
    for seed in 1..=100_000 {
        assert_eq!(Case::draw(seed).run_accidents(), Ok(()), "seed {seed}");
    }
}
