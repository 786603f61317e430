//! Members that lag, or cannot reach their leader.

use laconic_mvcc::command::AuthChange;

use super::script::{MOMENT, seconds, started};
use crate::judge::Call;
use crate::workload::put;

#[test]
fn r71_a_read_of_users_waits_only_for_entries_that_change_them() {
    let (mut cluster, [leader, slow, _]) = started();
    cluster.hosts[slow].applies_from = cluster.now + seconds(2);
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
        node.send_clients_away();
    });
    assert_eq!(cluster.node(cut).oldest_request_at(), Some(sent_at));
    cluster.run_for(seconds(10));
    assert_eq!(cluster.revision_at(cut), 3, "only the first write is applied");
}
