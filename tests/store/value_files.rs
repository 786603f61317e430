//! The store's values in a real directory. A simulated disk has no cache, and no file that is
//! deleted but still open.

use std::fs;

use laconic_mvcc::api::*;
use laconic_mvcc::state::{Members, NEVER_COMPACTED, Restorer, State};
use laconic_mvcc::values::ValueFiles;
use laconic_wal::Directory;
use tempfile::TempDir;

/// A restorer that has written the keys `a` and `b`, each into a file of its own.
fn restorer() -> (TempDir, Restorer) {
    let directory = tempfile::tempdir().unwrap();
    let files = ValueFiles::open(Directory::take(directory.path()).unwrap(), 1).unwrap();
    let mut restorer = Restorer::new(NEVER_COMPACTED, Some(&files)).unwrap();
    for (key, revision) in [("a", 2), ("b", 3)] {
        restorer.add(first_version(key, revision, 100)).unwrap();
    }
    (directory, restorer)
}

fn first_version(key: &'static str, revision: i64, bytes: usize) -> KeyValue {
    KeyValue {
        key: key.into(),
        value: key.repeat(bytes).into(),
        create_revision: revision,
        mod_revision: revision,
        version: 1,
        lease: 0,
    }
}

fn with_values_on_disk() -> (TempDir, State) {
    let (directory, restorer) = restorer();
    (directory, State { keys: restorer.finish().unwrap(), ..State::new(Members::default()) })
}

#[test]
fn r64_a_put_needs_the_disk_only_if_it_keeps_the_old_value() {
    let (_directory, state) = with_values_on_disk();
    for (ignore_value, count) in [(false, 0), (true, 1)] {
        let request =
            Request::Put(PutRequest { key: "a".into(), ignore_value, ..Default::default() });
        assert_eq!(state.values_on_disk(&request).len(), count);
    }
}

#[test]
fn a_read_from_the_cache_leaves_no_value_out() {
    let (_directory, state) = with_values_on_disk();
    let [single, list] = ["", "z"].map(|end| {
        Request::Range(RangeRequest {
            key: "a".into(),
            range_end: end.into(),
            ..Default::default()
        })
    });
    let success = vec![single.clone().into(), list.clone().into()];
    for request in [single, list, Request::Txn(TxnRequest { success, ..Default::default() })] {
        let mut draft = state.read_lazily(&request).unwrap();
        draft.read_cached();
        draft.read().unwrap();
        assert_eq!(Ok(draft.into_response()), state.read(&request));
    }
}

#[test]
fn an_abandoned_snapshot_leaves_no_files() {
    let (directory, restorer) = restorer();
    assert_eq!(fs::read_dir(&directory).unwrap().count(), 2);
    drop(restorer);
    assert_eq!(fs::read_dir(&directory).unwrap().count(), 0);
}

#[test]
fn r89_no_value_moves_into_a_file_that_was_deleted_while_it_was_written() {
    let directory = tempfile::tempdir().unwrap();
    let files = ValueFiles::open(Directory::take(directory.path()).unwrap(), 1 << 20).unwrap();
    let mut restorer = Restorer::new(NEVER_COMPACTED, Some(&files)).unwrap();
    restorer.add(first_version("a", 2, 1 << 20)).unwrap();
    fs::remove_file(directory.path().join("values-00000001")).unwrap();
    assert_eq!(restorer.finish().unwrap_err().kind(), std::io::ErrorKind::NotFound);
}

/// A smaller reserve might not suffice to delete keys from a full disk.
#[test]
fn r65_the_reserve_has_room_for_twelve_segments() {
    let directory = tempfile::tempdir().unwrap();
    let files = ValueFiles::open(Directory::take(directory.path()).unwrap(), 4_096).unwrap();
    files.space().restore_reserve();
    let reserve = directory.path().join(laconic_wal::names::RESERVE);
    assert_eq!(fs::metadata(reserve).unwrap().len(), 12 * 4_096);
}
