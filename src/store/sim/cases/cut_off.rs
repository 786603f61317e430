//! Members that lag, cannot reach their leader, or cannot use their disk.

use laconic_mvcc::command::AuthChange;
use laconic_mvcc::node::{Node, Settings};
use laconic_raft::Micros;

use super::script::{MOMENT, apart, seconds, started, started_with};
use crate::case::scaled;
use crate::cluster::Cluster;
use crate::judge::Call;
use crate::workload::{put, put_of};

/// Twenty such puts a second are 4 MB, which fills a follower's window in two seconds.
const PUT_BYTES: u64 = 200_000;

/// The follower that is cut off asks for pre-votes, so the other follower makes inquiries.
#[test]
fn r15_answers_to_inquiries_leave_a_quorum_time_to_answer() {
    let (mut cluster, [leader, cut, late]) = apart(0, 1);
    let leaders = cluster.judge.leaders.len();
    cluster.block(leader, cut, seconds(200));
    cluster.block(late, cut, seconds(200));

    for _ in 0..200 {
        cluster.block(late, leader, Micros::from_millis(400));
        cluster.run_for(Micros::from_millis(730));
        assert_eq!(cluster.leader(), Some(leader));
    }
    assert_eq!(cluster.judge.leaders.len(), leaders);
}

#[test]
fn r71_a_read_of_users_waits_only_for_entries_that_change_them() {
    let (mut cluster, [leader, slow, _]) = started();
    cluster.hosts[slow].apply_stalled_until = cluster.now + seconds(2);
    let new_role = Call::Write(AuthChange::AddRole("new".into()).into());
    for (write, must_wait) in [(put(), false), (new_role, true)] {
        cluster.call(leader, write).unwrap();
        cluster.input(slow, |node, now| node.read_users(now));
        cluster.run_for(MOMENT);
        assert!(cluster.node(slow).state().index < cluster.judge.commit());
        assert_eq!(cluster.node(slow).oldest_request_at().is_some(), must_wait);
    }
    cluster.run_for(seconds(2));
    assert_eq!(cluster.node(slow).oldest_request_at(), None);
}

#[test]
fn r72_only_requests_that_no_leader_can_have_are_sent_away() {
    let (mut cluster, [leader, cut, _]) = started();
    cluster.block(leader, cut, seconds(5));
    let Call::Write(write) = put() else { unreachable!("a put is a write") };
    let sent_at = cluster.clock(cut);
    cluster.input(cut, |node, now| node.write(now, write.clone()));
    cluster.run_for(seconds(3));
    assert_eq!(cluster.node(cut).raft().trusted_leader(), None);
    cluster.input(cut, |node, now| {
        node.write(now, write);
        node.read(now);
        node.fail_retryable_requests();
    });
    assert_eq!(cluster.node(cut).oldest_request_at(), Some(sent_at));
    cluster.run_for(seconds(10));
    assert_eq!(cluster.revision_at(cut), 3, "only the first write is applied");
}

impl Cluster {
    /// Sends twenty puts a second of this many `bytes` to `host`, for `count` seconds. Returns
    /// whether the member `watched` was left behind at any time.
    fn is_left_behind_under_puts(
        &mut self,
        watched: usize,
        host: usize,
        count: u64,
        bytes: u64,
    ) -> bool {
        let mut was_left_behind = false;
        for _ in 0..20 * count {
            self.ask(host, put_of(bytes));
            self.run_for(MOMENT);
            was_left_behind |= self.is_left_behind(watched);
        }
        was_left_behind
    }

    /// Gives the member a turn first, as the server does four times a second.
    fn is_left_behind(&mut self, host: usize) -> bool {
        self.input(host, |_, _| ());
        self.node(host).is_left_behind()
    }
}

fn check_frozen_disks(change: fn(&mut Settings), bytes: u64) {
    for place in [0, 1] {
        let (mut cluster, hosts @ [_, _, healthy]) = started_with(0, change);
        let frozen = hosts[place];
        cluster.hosts[frozen].stalled_until = cluster.now + seconds(8);
        assert!(!cluster.is_left_behind_under_puts(frozen, healthy, 2, bytes));
        assert!(cluster.is_left_behind_under_puts(frozen, healthy, 3, bytes));

        assert!(cluster.run_until(seconds(8), |it| !it.node(frozen).is_left_behind()));
        assert_eq!(cluster.node(frozen).state().index, cluster.judge.commit());
    }
}

#[test]
fn r72_a_member_with_a_frozen_disk_is_left_behind_until_it_has_caught_up() {
    check_frozen_disks(|settings| *settings = scaled(settings.clone(), 20), PUT_BYTES / 20);
}

#[test]
#[ignore = "slow"]
fn slow_r72_a_member_with_a_frozen_disk_is_left_behind_until_it_has_caught_up() {
    check_frozen_disks(|_| {}, PUT_BYTES);
}

#[test]
#[ignore = "slow"]
fn slow_r72_a_slow_disk_or_a_heavy_entry_leaves_no_member_behind() {
    let (mut cluster, [leader, slow, _]) = started();
    cluster.hosts[slow].sync_delay = seconds(2);
    assert!(!cluster.is_left_behind_under_puts(slow, leader, 6, PUT_BYTES));

    let (mut cluster, [leader, busy, _]) = started();
    cluster.hosts[busy].apply_stalled_until = cluster.now + seconds(6);
    assert!(!cluster.is_left_behind_under_puts(busy, leader, 6, PUT_BYTES));
}

#[test]
fn r72_no_member_is_left_behind_if_the_others_cannot_commit_either() {
    let (mut cluster, [leader, one, other]) = started();
    for host in [one, other] {
        cluster.hosts[host].stalled_until = cluster.now + seconds(8);
    }
    assert!(!cluster.is_left_behind_under_puts(one, leader, 6, PUT_BYTES));
    assert!(!cluster.is_left_behind(other));
}

#[test]
fn r72_a_follower_with_a_frozen_disk_serves_while_it_gets_the_entries() {
    let (mut cluster, [leader, frozen, _]) = started();
    cluster.hosts[frozen].stalled_until = cluster.now + seconds(60);
    for _ in 0..200 {
        cluster.puts(leader, 1);
        assert!(!cluster.is_left_behind(frozen));
    }
    cluster.puts(frozen, 3);
}

#[test]
fn r72_a_member_without_its_directory_is_left_behind_once_the_others_commit() {
    let (mut cluster, [leader, victim, _]) = started();
    cluster.input(victim, Node::on_directory_lost);
    cluster.run_for(seconds(10));
    assert!(!cluster.is_left_behind(victim));

    cluster.puts(leader, 1);
    assert!(cluster.run_until(seconds(2), |it| it.node(victim).is_left_behind()));
}
