//! Checks that each member judges the quota by the store's true size (rule R83).

use laconic_mvcc::api::{DeleteRangeRequest, Request};
use laconic_mvcc::command::Write;
use laconic_mvcc::quota::{Freshness, QuotaDecision, check_quota};
use laconic_raft::Micros;

use crate::cluster::Cluster;
use crate::workload::{get, put_of};

const VALUE_BYTES: u64 = 2_000;

/// Whether `host` would accept a put under `quota`, decided by the same steps as in the server.
fn quota_decision(cluster: &mut Cluster, host: usize, quota: u64) -> QuotaDecision {
    let at_once = check_quota(cluster.node(host).state(), Freshness::Unknown, VALUE_BYTES, quota);
    if at_once != QuotaDecision::CatchUp {
        return at_once;
    }
    cluster.call(host, get()).expect("a healthy member answers");
    cluster.run_until(Micros::from_seconds(1), |it| !it.node(host).state().keys.is_compacting());
    check_quota(cluster.node(host).state(), Freshness::Confirmed, VALUE_BYTES, quota)
}

/// Fills the store, frees it at the leader, and at once puts at any member.
pub fn check(cluster: &mut Cluster) {
    let leader = cluster.leader().expect("a healthy cluster has a leader");
    let host = cluster.any_running().expect("a member runs");
    cluster.call(host, put_of(VALUE_BYTES)).expect("a healthy member answers");
    let quota = cluster.node(host).state().size();
    let decision = quota_decision(cluster, host, quota);
    assert_eq!(decision, QuotaDecision::RaiseAlarm, "a full store takes a put");
    let all = DeleteRangeRequest { key: "a".into(), range_end: "z".into(), prev_kv: false };
    cluster.must_write(leader, Write::Keys(Request::DeleteRange(all).into()));
    cluster.must_compact(leader);
    let decision = quota_decision(cluster, host, quota);
    assert_eq!(decision, QuotaDecision::Accept, "an empty store counts as full");
}
