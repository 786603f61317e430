//! A request costs what it touches.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use laconic_mvcc::admission::{cost_to_apply, has_large_response};
use laconic_mvcc::api::*;
use laconic_mvcc::command::Write;
use laconic_mvcc::state::{Members, State};
use laconic_mvcc::watch::{PollError, WatchIndex, Watchers};
use prost::Message;

fn key(number: usize) -> Bytes {
    format!("{number:05}").into()
}

fn put(state: &mut State, number: usize) {
    let put = PutRequest { key: key(number), ..Default::default() };
    state.apply(Write::Keys(Request::Put(put).into())).unwrap();
}

fn filled(keys: usize) -> State {
    let mut state = State::new(Members::default());
    (0..keys).for_each(|number| put(&mut state, number * 7_919 % keys));
    state
}

fn indexed(keys: usize) -> (State, WatchIndex) {
    let state = filled(keys);
    let index = WatchIndex::default();
    index.advance(&state.keys);
    (state, index)
}

#[test]
fn a_count_looks_only_at_the_keys_that_changed_after_its_revision() {
    let mut state = filled(5_000);
    let then = state.keys.revision();
    [10, 2_000, 2_000, 6_000].into_iter().for_each(|number| put(&mut state, number));
    let gone = DeleteRangeRequest { key: key(3_000), range_end: key(3_005), prev_kv: false };
    state.apply(Write::Keys(Request::DeleteRange(gone).into())).unwrap();
    assert_eq!(state.keys.count_range(&key(1_000), &[0], then), (4_000, 9));
    assert_eq!(state.keys.count_range(&key(1_000), &[0], state.keys.revision()), (3_996, 0));
    assert_eq!(state.keys.range(&key(1_000), &[0], then).count(), 4_000);
}

#[test]
fn r62_a_put_wakes_only_the_streams_that_watch_its_key() {
    let (mut state, index) = indexed(1);
    let woken = Arc::<AtomicUsize>::default();
    let stream = |(number, range_end): (usize, Bytes)| {
        let woken = woken.clone();
        let mut stream = Watchers::new(&index, 1 << 20, move || _ = woken.fetch_add(1, Relaxed));
        let request = WatchCreateRequest { key: key(number), range_end, ..Default::default() };
        stream.create(&state.keys, request);
        stream
    };
    let ranges = [(400, key(500)), (400, key(501)), (501, "\0".into()), (3, "\0".into())];
    let all = (0..1_000).map(|number| (number, Bytes::new())).chain(ranges);
    let mut streams = Vec::from_iter(all.map(stream));
    put(&mut state, 500);
    index.advance(&state.keys);
    assert_eq!(woken.load(Relaxed), 3);
    let served = (0..1_004).filter(|at| !streams[*at].poll(&state.keys).unwrap().is_empty());
    assert_eq!(Vec::from_iter(served), [500, 1_001, 1_003]);
}

#[test]
fn r62_a_lock_is_woken_only_by_the_key_that_it_waits_for() {
    let (mut state, index) = indexed(1);
    let woken = Arc::<AtomicUsize>::default();
    let counter = woken.clone();
    let wake = move || _ = counter.fetch_add(1, Relaxed);
    let mut waiter = index.subscribe(&key(7), &Bytes::new(), wake);
    let mut woken_after = |number| {
        put(&mut state, number);
        index.advance(&state.keys);
        woken.load(Relaxed)
    };
    assert_eq!([6, 7, 7].map(&mut woken_after), [0, 1, 1]);
    assert_eq!([waiter.take(), waiter.take()], [Some(4), None]);
    assert_eq!([8, 7].map(&mut woken_after), [1, 2]);
    waiter.take();
    drop(waiter);
    assert_eq!(woken_after(7), 2);
}

#[test]
fn r62_an_idle_watcher_outlasts_a_compaction() {
    let (mut state, index) = indexed(1);
    let mut stream = Watchers::new(&index, 1 << 20, || ());
    stream.create(&state.keys, WatchCreateRequest { key: key(7), ..Default::default() });
    [1, 2, 3].into_iter().for_each(|number| put(&mut state, number));
    index.advance(&state.keys);
    assert_eq!(stream.poll(&state.keys), Ok(Vec::new()));
    state.apply(Write::Compact(5)).unwrap();
    state.keys.release_history(5);
    put(&mut state, 7);
    index.advance(&state.keys);
    assert_eq!(stream.poll(&state.keys).unwrap()[0].events.len(), 1);
}

#[test]
fn r62_a_watcher_costs_what_it_receives_also_from_the_past() {
    let (mut state, index) = indexed(50_000);
    let mut stream = Watchers::new(&index, 1 << 20, || ());
    for start_revision in [0, 1] {
        for number in (0..50_000).step_by(500) {
            let range_end = key(number + 3);
            let key = key(number);
            let request = WatchCreateRequest { key, range_end, start_revision, ..<_>::default() };
            stream.create(&state.keys, request);
        }
    }
    let all = DeleteRangeRequest { key: key(0), range_end: "\0".into(), prev_kv: false };
    state.apply(Write::Keys(Request::DeleteRange(all).into())).unwrap();
    assert!(!index.advance_if_quick(&state.keys));
    index.advance(&state.keys);
    assert!(stream.poll_if_quick(&state.keys, &|_| true).is_none());
    let responses = stream.poll(&state.keys).unwrap();
    assert_eq!(responses.iter().map(|response| response.events.len()).sum::<usize>(), 900);
    assert!(stream.steps() < 200 * 250, "{} steps", stream.steps());
}

#[test]
fn r87_a_watcher_without_room_names_its_size_and_loses_no_event() {
    let (state, index) = indexed(10);
    let mut stream = Watchers::new(&index, 1 << 20, || ());
    let all = WatchCreateRequest { range_end: "\0".into(), start_revision: 1, ..<_>::default() };
    stream.create(&state.keys, all);

    let Err(PollError::NeedsMemory(needed)) = stream.poll_within(&state.keys, &|_| false) else {
        panic!("the events were loaded without room")
    };
    let response = stream.poll_within(&state.keys, &|bytes| bytes <= needed).unwrap().remove(0);
    assert_eq!(response.events.len(), 10);
    assert!((1..10 * 128).contains(&(needed - response.encoded_len() as u64)));
}

#[test]
fn r62_watchers_that_do_not_read_cost_later_writes_nothing() {
    let (mut state, index) = indexed(1);
    let mut stream = Watchers::new(&index, 1 << 20, || ());
    for _ in 0..1_000 {
        stream.create(&state.keys, WatchCreateRequest { key: key(7), ..Default::default() });
    }
    let mut is_quick = || {
        put(&mut state, 7);
        let is_quick = index.advance_if_quick(&state.keys);
        index.advance(&state.keys);
        is_quick
    };
    assert_eq!([is_quick(), is_quick(), is_quick()], [false, true, true]);
}

#[test]
fn r62_a_stream_sends_nothing_that_the_index_has_not_reached() {
    let (mut state, index) = indexed(1);
    let woken = Arc::<AtomicUsize>::default();
    let counter = woken.clone();
    let mut stream = Watchers::new(&index, 1 << 20, move || _ = counter.fetch_add(1, Relaxed));
    stream.create(&state.keys, WatchCreateRequest { key: key(7), ..Default::default() });
    put(&mut state, 8);
    stream.request_progress(&state.keys);
    assert_eq!(stream.poll(&state.keys), Ok(Vec::new()));
    index.advance(&state.keys);
    assert_eq!(woken.load(Relaxed), 1);
    let progress = stream.poll(&state.keys).unwrap().remove(0);
    assert_eq!(progress.header.unwrap().revision, state.keys.revision());
}

#[test]
fn a_compaction_frees_its_versions_in_steps() {
    let mut state = filled(1_000);
    let live = state.keys.bytes();
    (0..1_000).for_each(|number| put(&mut state, number));
    state.apply(Write::Compact(state.keys.revision())).unwrap();
    state.keys.sweep(1_500);
    assert_eq!((state.keys.bytes(), state.keys.is_compacting()), (live * 3 / 2, true));
    state.keys.sweep(500);
    assert_eq!((state.keys.bytes(), state.keys.is_compacting()), (live, false));
}

#[test]
fn equal_watchers_share_an_event_and_others_get_their_own() {
    let (mut state, index) = indexed(2);
    let plain = WatchCreateRequest { key: key(0), ..Default::default() };
    let others = [
        WatchCreateRequest { prev_kv: true, ..plain.clone() },
        WatchCreateRequest { range_end: key(2), ..plain.clone() },
        WatchCreateRequest { start_revision: 1, ..plain.clone() },
        WatchCreateRequest { filters: vec![filter::NO_PUT], ..plain.clone() },
        WatchCreateRequest { filters: vec![filter::NO_DELETE], ..plain.clone() },
    ];
    for other in others {
        let mut streams = [&plain, &plain, &other].map(|request| {
            let mut stream = Watchers::new(&index, 1 << 20, || ());
            stream.create(&state.keys, request.clone());
            stream
        });
        [0, 1].into_iter().for_each(|number| put(&mut state, number));
        let deletion = DeleteRangeRequest { key: key(0), ..Default::default() };
        state.apply(Write::Keys(Request::DeleteRange(deletion).into())).unwrap();
        index.advance(&state.keys);
        let [first, second, third] =
            streams.each_mut().map(|it| it.poll(&state.keys).unwrap()[0].encode_to_vec());
        assert!(first == second && first != third, "{other:?}");
        assert_eq!(WatchResponse::decode(&*second).unwrap().events.len(), 2);
        assert_eq!(streams[1].steps(), 0);
    }
}

#[test]
fn r87_a_request_costs_the_keys_that_it_names() {
    let mut state = filled(5_120);
    let large = PutRequest { key: key(1), value: vec![0; 100_000].into(), ..Default::default() };
    state.apply(Write::Keys(Request::Put(large).into())).unwrap();
    let cost = |compares, range_end: &'static str, puts| {
        let compare = Compare { key: key(0), range_end: range_end.into(), ..Default::default() };
        let success = vec![Request::Put(PutRequest::default()).into(); puts];
        let txn = TxnRequest { compare: vec![compare; compares], success, failure: Vec::new() };
        cost_to_apply(&Request::Txn(txn), &state.keys)
    };
    assert_eq!([cost(1, "", 1), cost(0, "", 128), cost(60, "\0", 1)], [0, 32, 1_200]);

    let reads = [(0, "", 0), (1, "", 0), (0, "\0", 0), (0, "\0", 1), (5_100, "\0", 0)];
    let verdicts = reads.map(|(first, end, limit)| {
        let range =
            RangeRequest { key: key(first), range_end: end.into(), limit, ..<_>::default() };
        has_large_response(&range, &state.keys)
    });
    assert_eq!(verdicts, [false, true, true, false, false]);
}
