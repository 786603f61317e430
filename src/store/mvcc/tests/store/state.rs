//! Single rules of the state machine, which the simulator's seeds reach only rarely.

use laconic_mvcc::Error;
use laconic_mvcc::api::*;
use laconic_mvcc::command::Write;
use laconic_mvcc::state::{Alarms, Members, State};

use crate::requests::{apply, delete, txn};

fn put(key: &'static str) -> PutRequest {
    PutRequest { key: key.into(), ..Default::default() }
}

fn range(key: &'static str, end: &'static str) -> Request {
    Request::Range(RangeRequest { key: key.into(), range_end: end.into(), ..Default::default() })
}

/// A state with the lease 7, and with the key `a` under that lease.
fn with_leased_key() -> State {
    let mut state = State::new(Members::default());
    state.apply(Write::Grant(LeaseGrantRequest { id: 7, ttl: 60 })).unwrap();
    apply(&mut state, Request::Put(PutRequest { lease: 7, ..put("a") })).unwrap();
    state
}

#[test]
fn each_lease_and_each_member_counts_towards_the_quota() {
    let mut state = State::new(Members::initial(vec![MemberInfo::default(); 3]));
    state.apply(Write::Grant(LeaseGrantRequest { id: 7, ttl: 60 })).unwrap();
    assert_eq!(state.size() - State::new(Members::default()).size(), 4 * 28);
}

#[test]
fn a_closed_store_can_be_read_unless_it_is_corrupt_too() {
    let mut state = State { alarms: Alarms::closed_if(true), ..with_leased_key() };
    assert!(state.read(&range("a", "")).is_ok());
    assert_eq!(apply(&mut state, Request::Put(put("a"))), Err(Error::Corrupt));
    let corrupt = AlarmMember { member_id: 5, alarm: alarm::CORRUPT };
    state.alarms = Alarms::from_iter([AlarmMember::CLOSED_FOR_MIGRATION, corrupt]);
    assert_eq!(state.read(&range("a", "")), Err(Error::Corrupt));
}

#[test]
fn the_last_running_voter_cannot_be_removed() {
    let running = MemberInfo { id: 1, name: "first".into(), ..MemberInfo::default() };
    let learner = MemberInfo { id: 2, is_learner: true, ..running.clone() };
    let not_started = MemberInfo { id: 2, ..MemberInfo::default() };
    for other in [learner, not_started] {
        let members = Members::initial([running.clone(), other]);
        let mut state = State { index: 1, ..State::new(members) };
        assert_eq!(state.apply(Write::RemoveMember(1)), Err(Error::NotEnoughStarted));
        state.apply(Write::RemoveMember(2)).unwrap();
        assert_eq!(state.members.current().count(), 1);
    }
}

#[test]
fn a_transaction_is_undone_if_its_put_needs_a_key_that_it_has_deleted() {
    for (ignore_value, ignore_lease) in [(true, false), (false, true)] {
        let mut state = with_leased_key();
        let before = state.read(&range("a", ""));
        let update = PutRequest { ignore_value, ignore_lease, ..put("a") };
        let request = txn([delete("a"), Request::Put(update)]);
        assert_eq!(apply(&mut state, request), Err(Error::KeyNotFound));
        assert_eq!(state.read(&range("a", "")), before);
    }
}

#[test]
fn a_transaction_compares_leases() {
    for (key, lease, is_equal) in [("a", 7, true), ("a", 8, false), ("b", 0, true), ("b", 7, false)]
    {
        let target = compare_target::LEASE;
        let compare = vec![Compare { key: key.into(), target, lease, ..Default::default() }];
        let request = Request::Txn(TxnRequest { compare, ..Default::default() });
        let Ok(Response::Txn(response)) = with_leased_key().read(&request) else { panic!() };
        assert_eq!(response.succeeded, is_equal, "{key} and {lease}");
    }
}

#[test]
fn each_operator_of_a_comparison_holds_only_for_its_order() {
    for (result, expected) in [
        (compare_result::EQUAL, [false, true, false]),
        (compare_result::NOT_EQUAL, [true, false, true]),
        (compare_result::GREATER, [true, false, false]),
        (compare_result::LESS, [false, false, true]),
    ] {
        let holds = |version| {
            let (key, target) = ("a".into(), compare_target::VERSION);
            let compare = vec![Compare { key, target, result, version, ..Default::default() }];
            let request = Request::Txn(TxnRequest { compare, ..Default::default() });
            let Ok(Response::Txn(response)) = with_leased_key().read(&request) else { panic!() };
            response.succeeded
        };
        assert_eq!([0, 1, 2].map(holds), expected, "operator {result}");
    }
}

#[test]
fn r64_a_transaction_leaves_only_its_ranges_of_several_keys_to_the_clients_thread() {
    let state = with_leased_key();
    assert!(state.read_lazily(&txn([range("a", "")])).unwrap().is_complete());
    let list = txn([range("a", "z")]);
    let whole = state.read(&list).unwrap().into();
    let mut draft = state.read_lazily(&list).unwrap();
    assert_ne!(draft, whole);
    draft.read().unwrap();
    assert_eq!(draft, whole);
}
