//! Faults of reads and watches that other implementations of etcd's API have had.

use laconic_mvcc::Error;
use laconic_mvcc::api::*;
use laconic_mvcc::command::Write;
use laconic_mvcc::snapshot::Snapshot;
use laconic_mvcc::state::{Members, Outcome, State};
use laconic_mvcc::watch::{NO_WATCH, WatchIndex, Watchers};

use crate::requests::{apply, delete, put, txn};

fn all(revision: i64, limit: i64) -> Request {
    let key = "a".into();
    let range_end = "z".into();
    Request::Range(RangeRequest { key, range_end, revision, limit, ..Default::default() })
}

/// Revisions 2 to 4 put a, b and c. Revision 5 deletes a, and 6 puts d.
fn state() -> State {
    let mut state = State::new(Members::default());
    for request in [put("a", 1), put("b", 1), put("c", 1), delete("a"), put("d", 1)] {
        apply(&mut state, request).unwrap();
    }
    state
}

/// That state after a compaction: at once, with the history freed, and restored from a snapshot.
fn compacted(revision: i64) -> [State; 3] {
    let mut state = state();
    let mut bytes = Vec::new();
    state.apply(Write::Compact(revision)).unwrap();
    let snapshot = Snapshot { base: Default::default(), state: state.clone() };
    let load = |version: &_| Some(snapshot.state.keys.load(version).expect("in memory"));
    snapshot.encode(load, |piece| std::io::Write::write_all(&mut bytes, piece)).unwrap();
    state.keys.release_history(revision);
    state.keys.sweep(usize::MAX);
    [snapshot.state, state, Snapshot::decode(&*bytes, None).unwrap().state]
}

fn range(state: &State, revision: i64, limit: i64) -> RangeResponse {
    let Ok(Response::Range(range)) = state.read(&all(revision, limit)) else { panic!("no range") };
    range
}

/// One watcher, and the index of its member.
struct Watch {
    watchers: Watchers,
    index: WatchIndex,
}

impl Watch {
    fn poll(&mut self, state: &State) -> WatchResponse {
        self.index.advance(&state.keys);
        self.watchers.poll(&state.keys).unwrap().remove(0)
    }
}

fn watch(state: &State, start_revision: i64) -> Watch {
    let index = WatchIndex::default();
    index.advance(&state.keys);
    let mut watchers = Watchers::new(&index, 1 << 20, || ());
    let key = "a".into();
    let range_end = "z".into();
    let request = WatchCreateRequest { key, range_end, start_revision, ..Default::default() };
    watchers.create(&state.keys, request);
    Watch { watchers, index }
}

/// The revisions of the events in the next response.
fn next(watch: &mut Watch, state: &State) -> Vec<i64> {
    let events = watch.poll(state).events;
    events.into_iter().map(|event| event.kv.clone().unwrap().mod_revision).collect()
}

#[test]
fn a_key_at_a_compacted_revision_is_an_error_and_not_missing() {
    for state in compacted(4) {
        assert_eq!(state.read(&all(3, 0)), Err(Error::Compacted));
        assert_eq!(range(&state, 4, 0).count, 3);
    }
}

#[test]
fn a_range_at_an_old_revision_has_the_current_one_in_its_header() {
    let found = range(&state(), 2, 0);
    assert_eq!((found.count, found.header.unwrap().revision), (1, 6));
}

#[test]
fn a_write_is_needless_only_if_all_its_operations_put_what_is_there() {
    let is_no_op = |request| match apply(&mut state(), request) {
        Ok(Outcome::Keys(draft)) => draft.is_no_op(),
        other => panic!("{other:?}"),
    };
    assert!(is_no_op(put("b", 1)));
    assert!(is_no_op(txn([put("b", 1), put("c", 1)])));
    assert!(!is_no_op(put("b", 2)));
    assert!(!is_no_op(put("a", 1)));
    assert!(!is_no_op(txn([put("b", 1), put("c", 2)])));
    assert!(!is_no_op(txn([put("b", 1), all(0, 0)])));
}

#[test]
fn the_count_is_not_cut_to_the_limit() {
    let found = range(&state(), 0, 1);
    assert_eq!((found.kvs.len(), found.count, found.more), (1, 3, true));
}

#[test]
fn a_negative_revision_reads_the_current_one() {
    compacted(4).iter().for_each(|state| assert_eq!(range(state, -7, 0), range(state, 6, 0)));
}

#[test]
fn members_agree_about_a_range_at_a_revision_inside_a_transaction() {
    for revision in 1..9 {
        let results = compacted(4).map(|mut state| {
            (apply(&mut state, txn([put("a", 1), all(revision, 0)])), state.keys.revision())
        });
        assert!(results.iter().all(|result| *result == results[0]));
        assert_eq!(results[0].1, if (4..=6).contains(&revision) { 7 } else { 6 });
    }
}

#[test]
fn a_transaction_cannot_put_one_key_twice() {
    assert_eq!(txn([put("a", 1), put("a", 2)]).check(128), Err(Error::DuplicateKey));
    let nested = txn([put("a", 1), txn([put("b", 1), put("a", 2)])]);
    assert_eq!(nested.check(128), Err(Error::DuplicateKey));
}

#[test]
fn a_watch_that_starts_at_the_compacted_revision_gets_its_deletion() {
    compacted(5).iter().for_each(|state| assert_eq!(next(&mut watch(state, 5), state), [5, 6]));
}

#[test]
fn a_watch_that_fell_behind_a_compaction_is_told_where_to_resume() {
    let [recent, later @ ..] = compacted(5);
    assert_eq!(next(&mut watch(&state(), 4), &recent), [4, 5, 6]);
    for later in later {
        let mut watch = watch(&state(), 4);
        let response = watch.poll(&later);
        let left = watch.watchers.count();
        assert_eq!((response.canceled, response.compact_revision, left), (true, 5, 0));
    }
}

#[test]
fn a_progress_notification_does_not_overtake_an_event() {
    let mut state = state();
    let mut watch = watch(&state, 0);
    watch.watchers.request_progress(&state.keys);
    apply(&mut state, put("a", 1)).unwrap();
    assert_eq!(next(&mut watch, &state), [7]);
    let progress = watch.poll(&state);
    assert_eq!((progress.watch_id, progress.header.unwrap().revision), (NO_WATCH, 7));
}

#[test]
fn a_progress_request_is_answered_unless_a_watcher_starts_after_the_next_revision() {
    let state = state();
    let notified = |start_revision| {
        let mut watchers = watch(&state, start_revision).watchers;
        watchers.request_progress(&state.keys);
        let responses = watchers.poll(&state.keys).unwrap();
        responses.into_iter().next().map(|progress| progress.header.unwrap().revision)
    };
    assert_eq!([0, 7, 8].map(notified), [Some(6), Some(6), None]);
}

#[test]
fn an_idle_watcher_gets_the_periodic_notification_that_it_asked_for() {
    let state = state();
    let mut watch = watch(&state, 0);
    let request = WatchCreateRequest { key: "x".into(), progress_notify: true, ..<_>::default() };
    let id = watch.watchers.create(&state.keys, request).watch_id;
    assert!(watch.watchers.poll(&state.keys).unwrap().is_empty());

    watch.watchers.tick();
    let progress = watch.poll(&state);
    assert_eq!((progress.watch_id, progress.header.unwrap().revision), (id, 6));
}

#[test]
fn a_client_that_never_reads_keeps_no_version_alive() {
    let mut state = state();
    let _unread = watch(&state, 2);
    let value = Bytes::from(vec![1]);
    let put = PutRequest { key: "a".into(), value: value.clone(), ..Default::default() };
    apply(&mut state, Request::Put(put)).unwrap();
    assert!(!value.is_unique());
    drop(state);
    assert!(value.is_unique());
}

#[test]
fn the_long_keys_of_all_watchers_share_one_bound() {
    let keys = state().keys;
    let index = WatchIndex::default();
    let [mut greedy, mut other] = [(); 2].map(|()| Watchers::new(&index, usize::MAX, || ()));
    let accepts = |stream: &mut Watchers, key_bytes| {
        let request = WatchCreateRequest { key: vec![b'k'; key_bytes].into(), ..<_>::default() };
        !stream.create(&keys, request).canceled
    };
    assert_eq!((0..40).filter(|_| accepts(&mut greedy, 1 << 20)).count(), 32);
    assert!(!accepts(&mut other, 1_025));
    assert!(accepts(&mut other, 1_024));

    greedy.cancel(&keys, 0).unwrap();
    assert_eq!((0..40).filter(|_| accepts(&mut other, 1 << 20)).count(), 1);
    drop(greedy);
    assert_eq!((0..40).filter(|_| accepts(&mut other, 1 << 20)).count(), 31);
}

#[test]
fn the_events_of_one_transaction_are_not_split() {
    let mut state = state();
    let mut watchers = watch(&state, 0);
    for _ in 0..2 {
        apply(&mut state, txn([put("a", 700_000), put("b", 700_000)])).unwrap();
    }
    assert_eq!([(); 2].map(|()| next(&mut watchers, &state)), [[7, 7], [8, 8]]);
}

#[test]
fn a_transaction_reports_the_error_of_its_first_failing_operation() {
    let update = PutRequest { key: "x".into(), ignore_value: true, ..Default::default() };
    let bad_put = |lease| Request::Put(PutRequest { lease, ..update.clone() });
    let error = |requests| apply(&mut state(), txn(requests)).unwrap_err();
    assert_eq!(error([all(9, 0), bad_put(7)]), Error::FutureRevision);
    assert_eq!(error([bad_put(7), all(9, 0)]), Error::LeaseNotFound);
    assert_eq!(error([bad_put(0), all(9, 0)]), Error::KeyNotFound);
}

#[test]
fn keys_only_leaves_out_the_lease_unless_it_sorts_by_value() {
    let mut state = state();
    state.apply(Write::Grant(LeaseGrantRequest { id: 7, ttl: 10 })).unwrap();
    let leased = PutRequest { key: "x".into(), lease: 7, ..Default::default() };
    apply(&mut state, Request::Put(leased)).unwrap();
    let lease = |keys_only, sort_target| {
        let get = RangeRequest { key: "x".into(), keys_only, sort_target, ..Default::default() };
        let Ok(Response::Range(range)) = state.read(&Request::Range(get)) else {
            panic!("no range")
        };
        range.kvs[0].lease
    };
    assert_eq!(lease(false, sort_target::KEY), 7);
    assert_eq!(lease(true, sort_target::KEY), 0);
    assert_eq!(lease(true, sort_target::VALUE), 7);
}

#[test]
fn a_snapshot_that_states_a_value_of_an_impossible_size_is_refused() {
    // A version of the key `k` at revision 2, whose value is left out (field 14).
    let stored = KeyValue { key: "k".into(), mod_revision: 2, ..KeyValue::default() };
    let mut version = prost::Message::encode_to_vec(&stored);
    prost::encoding::uint64::encode(14, &(1 << 32), &mut version);
    let mut versions = Vec::new();
    prost::encoding::bytes::encode(1, &version, &mut versions);

    // The chunks are a head without members (field 2), the version, and the end.
    let mut stream = b"laconic state 1\n".to_vec();
    let mut checksum = 0;
    for body in [&[0x12, 0][..], &versions, &[]] {
        checksum = xxhash_rust::xxh3::xxh3_64_with_seed(body, checksum);
        stream.extend((body.len() as u32).to_le_bytes());
        stream.extend(checksum.to_le_bytes());
        stream.extend(body);
    }

    let error = Snapshot::decode(&*stream, None).unwrap_err();
    assert_eq!(error.to_string(), "the snapshot has a value of an impossible size");
}
