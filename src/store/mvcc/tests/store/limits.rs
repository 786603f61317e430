//! Limits by prefix.

use laconic_mvcc::Error;
use laconic_mvcc::admission::RateLimiter;
use laconic_mvcc::api::*;
use laconic_mvcc::command::Write;
use laconic_mvcc::state::{Limits, Members, State};
use laconic_raft::Micros;

/// A put of a key with 4 bytes. It costs 100.
fn put(key: &'static str) -> Request {
    Request::Put(PutRequest { key: key.into(), value: vec![0; 60].into(), ..Default::default() })
}

fn write(state: &mut State, request: Request) -> Result<(), Error> {
    state.apply(Write::Keys(request.into())).map(drop)
}

fn limited(max_bytes: u64, writes_per_second: u64) -> State {
    let mut state = State::new(Members::default());
    write(&mut state, put("/a/1")).unwrap();
    state
        .apply(Write::Limit(Limit { prefix: "/a/".into(), max_bytes, writes_per_second }))
        .unwrap();
    state
}

#[test]
fn r86_a_full_prefix_refuses_only_its_own_puts_until_a_compaction() {
    let mut state = limited(300, 0);
    let results = ["/a/1", "/a/2", "/a/3", "/b/1"].map(|key| write(&mut state, put(key)));
    assert_eq!(results, [Ok(()), Ok(()), Err(Error::PrefixFull), Ok(())]);

    let both =
        TxnRequest { success: vec![put("/b/2").into(), put("/a/3").into()], ..Default::default() };
    assert_eq!(write(&mut state, Request::Txn(both)), Err(Error::PrefixFull));
    assert!(state.keys.get(b"/b/2").is_none() && state.list_alarms().is_empty());

    let deletion = DeleteRangeRequest { key: "/a/2".into(), ..Default::default() };
    write(&mut state, Request::DeleteRange(deletion)).unwrap();
    assert_eq!(state.limits.all()[0].bytes, 300);
    state.apply(Write::Compact(state.keys.revision())).unwrap();
    assert!(state.keys.is_compacting(), "the use must not depend on the sweep");
    assert_eq!(state.limits.all()[0].bytes, 100);
    assert_eq!(write(&mut state, put("/a/3")), Ok(()));
}

fn put_with(key: &str, value_bytes: usize, lease: i64) -> Request {
    let key = key.to_owned().into();
    Request::Put(PutRequest {
        key,
        value: vec![0; value_bytes].into(),
        lease,
        ..Default::default()
    })
}

/// How often `request` succeeds before its prefix refuses it.
fn accepted(state: &mut State, request: impl Fn(usize) -> Request) -> usize {
    (0..1_000).find(|number| write(state, request(*number)) == Err(Error::PrefixFull)).unwrap()
}

#[test]
fn r86_a_prefix_far_above_its_limit_lets_each_key_be_updated_a_few_times() {
    let mut state = limited(1 << 20, 0);
    for _ in 0..50 {
        write(&mut state, put("/a/2")).unwrap();
    }
    let limit = Limit { prefix: "/a/".into(), max_bytes: 1, writes_per_second: 0 };
    state.apply(Write::Limit(limit)).unwrap();
    // The entries of earlier versions replay as they were judged.
    assert_eq!(write(&mut state, put("/a/1")), Err(Error::PrefixFull));

    state.apply(Write::BeginOverdraft(())).unwrap();
    assert_eq!(write(&mut state, put_with("/a/1", 2_000, 0)), Err(Error::PrefixFull));
    assert_eq!(write(&mut state, put("/a/3")), Err(Error::PrefixFull));
    // A hot key uses up only its own overdraft, and each compaction renews that.
    for _ in 0..2 {
        assert_eq!(["/a/2", "/a/1"].map(|key| accepted(&mut state, |_| put(key))), [4, 4]);
        state.apply(Write::Compact(state.keys.revision())).unwrap();
    }
}

#[test]
fn r86_a_full_prefix_takes_a_few_small_keys_with_leases() {
    let mut state = limited(100, 0);
    state.apply(Write::BeginOverdraft(())).unwrap();
    state.apply(Write::Grant(LeaseGrantRequest { id: 7, ttl: 10 })).unwrap();
    assert_eq!(write(&mut state, put_with("/a/large", 2_000, 7)), Err(Error::PrefixFull));
    let lock = |number| put_with(&format!("/a/{number:05}"), 84, 7);
    assert_eq!(accepted(&mut state, lock), (16 << 10) / 128);
    // With the pool used up, a key can grow only a little.
    assert_eq!(write(&mut state, put_with("/a/00000", 84 + 33, 0)), Err(Error::PrefixFull));
    assert_eq!(write(&mut state, put_with("/a/00000", 84 + 32, 0)), Ok(()));
}

#[test]
fn r86_a_clean_up_never_empties_the_pool_but_a_loop_does() {
    let update_and_delete = |state: &mut State, key: String, value_bytes| {
        write(state, put_with(&key, value_bytes, 7))?;
        let deletion = DeleteRangeRequest { key: key.into(), ..Default::default() };
        write(state, Request::DeleteRange(deletion))
    };
    let mut state = limited(1 << 20, 0);
    state.apply(Write::BeginOverdraft(())).unwrap();
    state.apply(Write::Grant(LeaseGrantRequest { id: 7, ttl: 10 })).unwrap();
    let keys = || (0..300).map(|number| format!("/a/{number}"));
    for key in keys() {
        write(&mut state, put_with(&key, 300, 0)).unwrap();
    }
    let limit = Limit { prefix: "/a/".into(), max_bytes: 1, writes_per_second: 0 };
    state.apply(Write::Limit(limit)).unwrap();
    for key in keys() {
        assert_eq!(update_and_delete(&mut state, key, 900), Ok(()));
    }
    let rounds = (0..1_000).filter(|_| update_and_delete(&mut state, "/a/l".into(), 88).is_ok());
    assert_eq!(rounds.count(), (16 << 10) / 128);
}

#[test]
fn r86_the_running_sums_equal_a_new_count_after_each_compaction() {
    let delete = |key: &'static str| {
        Request::DeleteRange(DeleteRangeRequest { key: key.into(), ..Default::default() })
    };
    let mut state = limited(1 << 20, 0);
    for round in 0..60 {
        state.apply(Write::Grant(LeaseGrantRequest { id: 7, ttl: 10 })).unwrap();
        write(&mut state, put_with("/a/leased", round, 7)).unwrap();
        write(&mut state, put_with(&format!("/a/{}", round % 7), round, 0)).unwrap();
        let parts = [delete("/a/1"), put("/a/1"), put("/a/2"), delete("/a/2"), put("/b/1")];
        let success = parts.into_iter().take(round % 6).map(Into::into).collect();
        write(&mut state, Request::Txn(TxnRequest { success, ..Default::default() })).unwrap();
        state.apply(Write::Revoke(7)).unwrap();
        if round % 4 == 3 {
            state.apply(Write::Compact(state.keys.revision() - round as i64 % 5)).unwrap();
            let [used] = state.limits.all() else { panic!() };
            let counted = Limits::applied_to(&state.keys, vec![used.limit.clone()]).unwrap();
            assert_eq!(used.bytes, counted.all()[0].bytes, "round {round}");
        }
    }
}

#[test]
fn r86_a_rate_holds_for_all_members_together() {
    for count in [1, 3, 5] {
        let mut state = limited(0, 10);
        let mut members = Vec::from_iter((0..count).map(|_| RateLimiter::default()));
        // In each 50 ms, all members get 20 puts before any is applied.
        for now in (0..1_200).map(|step| Micros::from_millis(50 * step)) {
            let limits = state.limits.clone();
            for rates in &mut members {
                assert_eq!(rates.admit(now, &limits, &put("/b/1")), Ok(Vec::new()));
                let admitted = (0..20).flat_map(|_| rates.admit(now, &limits, &put("/a/1")));
                for prefixes in Vec::from_iter(admitted) {
                    write(&mut state, put("/a/1")).unwrap();
                    rates.on_write_completed(&prefixes);
                }
            }
        }
        let writes = state.limits.all()[0].writes;
        assert!((600..=615).contains(&writes), "{writes} in a minute at {count} members");
    }
}
