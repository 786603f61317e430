//! Reads during a slow deletion. The judge checks their answers and revisions.

use laconic_mvcc::Error;
use laconic_mvcc::api::*;
use laconic_mvcc::command::Write;

use super::script::{MOMENT, seconds, started};
use crate::judge::Call;

const LEASE: i64 = 7;

fn put(key: &'static str, lease: i64) -> Request {
    Request::Put(PutRequest { key: key.into(), value: "v".into(), lease, ..Default::default() })
}

fn delete(key: &'static str, end: &'static str) -> Request {
    let key = key.into();
    let range_end = end.into();
    Request::DeleteRange(DeleteRangeRequest { key, range_end, prev_kv: false })
}

fn keys(request: Request) -> Write {
    Write::Keys(request.into())
}

fn txn(operations: [Request; 2]) -> Write {
    keys(Request::Txn(TxnRequest {
        success: operations.map(Into::into).into(),
        ..Default::default()
    }))
}

/// The keys are `a` to `e`, and `b` and `d` have the lease. A member then needs long for `writes`.
/// Returns the reads that it answers meanwhile. `c-e` is the range from `c` to before `e`.
fn passing(writes: &[Write]) -> String {
    let (mut cluster, [leader, slow, _]) = started();
    let grant = Write::Grant(LeaseGrantRequest { id: LEASE, ttl: 60 });
    let puts = [put("b", LEASE), put("c", 0), put("d", LEASE), put("e", 0)].map(keys);
    for write in [grant].into_iter().chain(puts) {
        cluster.call(slow, Call::Write(write)).unwrap();
    }
    cluster.hosts[slow].applies_from = cluster.now + seconds(3);
    for write in writes {
        assert_ne!(cluster.call(leader, Call::Write(write.clone())), Err(Error::Timeout));
    }
    let mut passed = Vec::new();
    for read in ["a", "b", "c", "d", "e", "a-b", "a-c", "c-d", "c-e"] {
        let (key, end) = read.split_once('-').unwrap_or((read, ""));
        let range = RangeRequest { key: key.into(), range_end: end.into(), ..Default::default() };
        cluster.answer = None;
        cluster.ask(slow, Call::Read(Request::Range(range)));
        cluster.run_for(MOMENT);
        passed.extend(cluster.answer.map(|_| read));
    }
    let answered = cluster.counted("requests answered");
    cluster.run_for(seconds(3));
    assert_eq!(cluster.counted("requests answered") - answered, 9 - passed.len() as u64);
    passed.join(" ")
}

#[test]
fn r64_reads_of_other_keys_pass_a_deletion_and_the_writes_after_it() {
    assert_eq!(passing(&[keys(delete("b", "d"))]), "a d e a-b");
    assert_eq!(passing(&[keys(delete("c", "\0")), keys(put("a", 0))]), "a b a-b a-c");
    assert_eq!(passing(&[txn([delete("d", "e"), put("a", 0)])]), "a b c e a-b a-c c-d");
}

#[test]
fn r64_reads_of_other_keys_pass_a_revocation() {
    assert_eq!(passing(&[Write::Revoke(LEASE)]), "a b c e a-b a-c c-d");
}

#[test]
fn r64_no_read_passes_a_write_whose_effect_depends_on_deleted_keys() {
    let keeps_value = PutRequest { key: "c".into(), ignore_value: true, ..Default::default() };
    assert_eq!(passing(&[keys(delete("b", "d")), keys(delete("c", ""))]), "");
    assert_eq!(passing(&[keys(delete("a", "e")), Write::Revoke(LEASE)]), "");
    assert_eq!(passing(&[Write::Revoke(LEASE), keys(delete("d", ""))]), "");
    assert_eq!(passing(&[txn([delete("b", "\0"), Request::Put(keeps_value)])]), "");
}
