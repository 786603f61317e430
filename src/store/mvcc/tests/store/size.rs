//! Requests that are small but deep, or small but costly.

use std::sync::Arc;

use laconic_mvcc::Error;
use laconic_mvcc::api::*;
use laconic_mvcc::command::{Command, Write};
use laconic_mvcc::node::replay;
use laconic_mvcc::state::{Members, RangeSizes, State, written_value_bytes};
use laconic_raft::Entry;
use prost::Message;

use crate::requests::{put, txn};

fn everything() -> Request {
    Request::Range(RangeRequest { key: "\0".into(), range_end: "\0".into(), ..Default::default() })
}

fn nested(depth: usize) -> Request {
    (0..depth).fold(put("deep", 1), |inner, _| txn([inner]))
}

/// The revision after an entry with `request`.
fn revision_after(request: Request, is_deep: bool) -> i64 {
    let command =
        Command { write: Some(Write::Keys(request.into())), is_deep, ..Command::default() };
    let entries = Arc::from([Entry { term: 1, command: command.encode_to_vec().into() }]);
    replay(State::new(Members::default()), entries).keys.revision()
}

fn filled(keys: usize, bytes: usize) -> State {
    let mut state = State::new(Members::default());
    let puts = (0..keys).map(|key| put(key.to_string(), bytes));
    state.apply(Write::Keys(txn(puts).into())).unwrap();
    state
}

#[test]
fn r56_every_accepted_depth_applies_from_the_log() {
    assert_eq!(nested(128).check(128), Ok(()));
    assert_eq!(nested(129).check(128), Err(Error::TooManyOps));
    for depth in 1..=MAX_TXN_DEPTH {
        let request = nested(depth);
        assert_eq!((request.check(1_000), request.is_deeply_nested()), (Ok(()), depth >= 50));
        assert_eq!(revision_after(request, depth >= 50), 2, "depth {depth}");
    }
}

#[test]
fn r56_a_transaction_beyond_the_depth_limit_is_decoded_and_refused() {
    // These are the headers of an operation and of its transaction, from the inside out.
    let mut headers = Vec::new();
    let mut length = 0;
    for tag in [4, 2].repeat(100_000) {
        let mut header = vec![tag << 3 | 2];
        prost::encode_length_delimiter(length, &mut header).unwrap();
        length += header.len();
        headers.push(header);
    }
    headers.reverse();
    let request = Request::Txn(TxnRequest::decode(&*headers.concat()).unwrap());
    assert_eq!(request.check(usize::MAX), Err(Error::TooManyOps));
}

#[test]
fn a_deep_entry_that_an_earlier_version_skipped_stays_skipped() {
    assert_eq!([49, 50].map(|depth| revision_after(nested(depth), false)), [2, 1]);
}

#[test]
fn r56_a_transaction_that_returns_the_store_many_times_is_refused() {
    let state = filled(100, 100_000);
    let ranges = |count| std::iter::repeat_n(everything(), count);
    assert!(state.read(&txn(ranges(7))).is_ok());
    assert_eq!(state.read(&txn(ranges(8))), Err(Error::ReadsTooMuch));
    let write = txn(ranges(127).chain([put("a", 1)]));
    assert_eq!(state.check_cost(&write), Err(Error::ReadsTooMuch));
    // The store may grow between that check and the write's turn.
    let mut asked = state.clone();
    assert_eq!(asked.apply(Write::Keys(write.clone().into())), Err(Error::ResponseTooLarge));
    let command = Command { write: Some(Write::Keys(write.into())), ..Command::default() };
    let other = replay(state, [Entry { term: 1, command: command.encode_to_vec().into() }].into());
    assert_eq!((asked.keys.revision(), asked.keys.digest()), (3, other.keys.digest()));
}

#[test]
fn r56_one_range_may_return_the_whole_store() {
    let state = filled(80, 1 << 20);
    assert!(state.read(&everything()).is_ok());
    assert!(
        state.check_cost(&txn([everything(), put("a", 1)])).is_ok_and(|it| it.returned_bytes > 0)
    );
}

#[test]
fn r56_a_transaction_that_compares_the_store_many_times_is_refused() {
    let all = Compare { key: "\0".into(), range_end: "\0".into(), ..Compare::default() };
    let comparing = |count| {
        let inner =
            Request::Txn(TxnRequest { compare: vec![all.clone(); count], ..<_>::default() });
        Request::Txn(TxnRequest { failure: vec![inner.into()], ..<_>::default() })
    };
    let state = filled(10_000, 0);
    assert_eq!(state.check_cost(&comparing(10)), Ok(RangeSizes::default()));
    assert_eq!(state.check_cost(&comparing(500)), Err(Error::ReadsTooMuch));
}

/// Twenty keys. The later a key is written, the lower it sorts, and the larger its value is.
fn uneven() -> State {
    let mut state = filled(0, 0);
    for number in 1..=20 {
        let write = put(format!("{:02}", 20 - number), number * 10_000);
        state.apply(Write::Keys(write.into())).unwrap();
    }
    state
}

#[test]
fn r87_the_index_gives_the_size_of_a_range() {
    let state = uneven();
    let Request::Range(all) = everything() else { unreachable!() };
    let first_by =
        |sort_target, sort_order| RangeRequest { limit: 3, sort_target, sort_order, ..all.clone() };
    for range in [
        all.clone(),
        RangeRequest { limit: 2, ..all.clone() },
        RangeRequest { revision: 5, ..all.clone() },
        RangeRequest { keys_only: true, ..all.clone() },
        RangeRequest { count_only: true, ..all.clone() },
        RangeRequest { max_mod_revision: 7, ..all.clone() },
        first_by(sort_target::KEY, sort_order::DESCEND),
        first_by(sort_target::MOD, sort_order::NONE),
        first_by(sort_target::VALUE, sort_order::DESCEND),
    ] {
        let request = Request::Range(range.clone());
        let Ok(Response::Range(response)) = state.read(&request) else { panic!("{range:?}") };
        let bytes: usize = response.kvs.iter().map(|it| it.key.len() + it.value.len() + 128).sum();

        let sizes = state.check_cost(&request).unwrap();
        assert_eq!(sizes.returned_bytes, bytes as u64, "{range:?}");
        assert_eq!(sizes.sorted_bytes > 2_100_000, range.sort_target == sort_target::VALUE);
    }
}

/// The server reserves this much memory for a read whose size the index cannot give.
#[test]
fn r87_the_largest_sizes_cover_a_sorted_range_of_the_whole_store() {
    let state = uneven();
    let Request::Range(all) = everything() else { unreachable!() };
    let sorted = Request::Range(RangeRequest { sort_target: sort_target::VALUE, ..all });
    let (sizes, largest) = (state.check_cost(&sorted).unwrap(), RangeSizes::largest(&state.keys));
    assert!(sizes.returned_bytes <= largest.returned_bytes);
    assert!(sizes.sorted_bytes <= largest.sorted_bytes);
}

#[test]
fn r87_the_index_gives_the_size_of_the_deleted_values() {
    let two_smallest =
        DeleteRangeRequest { key: "18".into(), range_end: "2".into(), prev_kv: true };
    assert_eq!(written_value_bytes(&Request::DeleteRange(two_smallest), &uneven().keys), 30_260);
}

#[test]
fn r87_each_range_counts_the_puts_of_its_own_transaction() {
    let get =
        |key: &'static str| Request::Range(RangeRequest { key: key.into(), ..<_>::default() });
    let puts = [put("c", 871), txn([put("a", 9_871)])];
    let write = txn(puts.into_iter().chain([get("a"), get("a"), get("b"), everything()]));
    assert_eq!(written_value_bytes(&write, &uneven().keys), 31_000);
}
