//! The leases of clients when leaders change.

use laconic_mvcc::Error;
use laconic_mvcc::api::LeaseGrantRequest;
use laconic_mvcc::command::Write;
use laconic_mvcc::frame::{Query, ReadResult};
use laconic_mvcc::node::Action;

use super::script::{MOMENT, seconds, started};
use crate::cluster::Cluster;
use crate::judge::{Call, Reply};

const RENEW: Call = Call::Query(Query::Renew(1));
const RENEWED: Reply = Reply::Read(ReadResult::Renewed { ttl: 5 });
const NOT_FOUND: Reply = Reply::Read(ReadResult::LeaseNotFound);

/// A cluster with a new lease of 5 s.
fn leased() -> (Cluster, [usize; 3]) {
    let (mut cluster, hosts) = started();
    cluster.call(hosts[0], Call::Write(Write::Grant(LeaseGrantRequest { id: 1, ttl: 5 }))).unwrap();
    (cluster, hosts)
}

#[test]
fn r50_a_lease_does_not_expire_early_after_a_leader_change() {
    let (mut cluster, [leader, follower, _]) = leased();
    cluster.run_for(seconds(4));
    assert_eq!(cluster.call(follower, RENEW), Ok(RENEWED));
    cluster.retire(leader);
    cluster.run_for(seconds(5));
    assert!(cluster.judge.lease_expired_at.is_empty());
    cluster.run_for(seconds(3));
    assert_eq!(cluster.call(follower, RENEW), Ok(NOT_FOUND));
}

#[test]
fn r50_a_paused_leader_does_not_revoke_a_lease_that_the_new_leader_renewed() {
    let (mut cluster, [leader, follower, _]) = leased();
    cluster.hosts[leader].paused_until = cluster.now + seconds(8);
    for _ in 0..15 {
        assert_eq!(cluster.call(follower, RENEW), Ok(RENEWED));
        cluster.run_for(seconds(1));
    }
    assert_eq!((cluster.call(leader, RENEW), cluster.judge.leaders.len()), (Ok(RENEWED), 2));
}

#[test]
fn r50_a_lease_neither_expires_nor_is_renewed_without_a_quorum() {
    let (mut cluster, [leader, one, other]) = leased();
    // The leader is still in office when the lease runs out.
    cluster.run_for(seconds(4));
    cluster.puts(leader, 1);
    cluster.retire(other);
    cluster.crash(one, true, seconds(20));
    cluster.run_for(seconds(1) - MOMENT - MOMENT);
    assert_eq!(cluster.call(leader, RENEW), Err(Error::Timeout));
    cluster.run_for(seconds(12));
    assert_eq!(cluster.call(leader, RENEW), Ok(RENEWED));
}

#[test]
fn r50_a_keep_alive_fails_once_the_expiry_is_proposed() {
    let (mut cluster, [leader, _, _]) = leased();
    cluster.setup.sync = MOMENT;
    let is_proposed =
        |cluster: &Cluster| cluster.node(leader).raft().log().last_index() > cluster.judge.commit();
    assert!(cluster.run_until(seconds(6), is_proposed));
    assert_eq!(cluster.call(leader, RENEW), Ok(NOT_FOUND));
}

#[test]
fn r87_a_node_that_refuses_reads_still_takes_a_renewal() {
    let (mut cluster, [_, follower, _]) = leased();
    let now = cluster.clock(follower);
    let node = &mut cluster.hosts[follower].process.as_mut().unwrap().node;
    let reads = Vec::from_iter((0..10_001).map(|_| node.read(now)));
    node.query(now, Query::Renew(1));
    let refused = node.turn(now).into_iter().filter_map(|action| match action {
        Action::ReplyToRead(id, Err(Error::TooManyRequests), _) => Some(id),
        _ => None,
    });
    assert_eq!(Vec::from_iter(refused), reads[10_000 - 4_096..]);
}
