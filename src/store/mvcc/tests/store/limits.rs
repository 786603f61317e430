//! Limits by prefix.

use laconic_mvcc::Error;
use laconic_mvcc::admission::Rates;
use laconic_mvcc::api::*;
use laconic_mvcc::command::Write;
use laconic_mvcc::state::{Members, State};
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

#[test]
fn r86_a_rate_holds_for_all_members_together() {
    for count in [1, 3, 5] {
        let mut state = limited(0, 10);
        let mut members = Vec::from_iter((0..count).map(|_| Rates::default()));
        // In each 50 ms, all members get 20 puts before any is applied.
        for now in (0..1_200).map(|step| Micros::from_millis(50 * step)) {
            let limits = state.limits.clone();
            for rates in &mut members {
                assert_eq!(rates.admit(now, &limits, &put("/b/1")), Ok(Vec::new()));
                let admitted = (0..20).flat_map(|_| rates.admit(now, &limits, &put("/a/1")));
                for prefixes in Vec::from_iter(admitted) {
                    write(&mut state, put("/a/1")).unwrap();
                    rates.on_ended(&prefixes);
                }
            }
        }
        let writes = state.limits.all()[0].writes;
        assert!((600..=615).contains(&writes), "{writes} in a minute at {count} members");
    }
}
