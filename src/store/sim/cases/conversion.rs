//! What the conversion of a flat data directory moves, and what it leaves behind (rule R88).

use laconic_campaign::SharedFiles;
use laconic_mvcc::disk::conversion::{Layout, MARKER_TEXT};
use laconic_wal::Files;
use laconic_wal::names::{IDENTITY, SEGMENT, SNAPSHOT, STATE, UNFINISHED_MARKER};

use super::script::{short_log, started_with};
use crate::conversion::store;

/// The files of a stopped member that has taken a snapshot.
fn flat_directory() -> SharedFiles {
    let (mut cluster, [only]) = started_with(0, short_log);
    cluster.puts(only, 30);
    cluster.cut_power_of(&[only]);
    cluster.hosts[only].files.clone()
}

/// Whether a conversion would take the file `name` into the subdirectory.
fn is_claimed(files: &SharedFiles, name: &str) -> bool {
    let Layout::OldLayout(claims) = Layout::of(files).unwrap() else { panic!("no store is found") };
    claims.certain.iter().chain(&claims.possible).any(|claimed| claimed == name)
}

/// Only the newest state file counts, so the member would not start with a foreign one.
#[test]
fn r88_a_conversion_takes_no_foreign_state_file() {
    let mut files = flat_directory();
    let own = files.list(STATE.prefix).remove(0);
    assert!(is_claimed(&files, &own));
    let copy = files.read(&own).unwrap();
    // A rebuilt log has a snapshot, but no state file.
    files.remove(&own).unwrap();

    for (index, content) in [(98, &copy[..]), (99, &[7; 9_000])] {
        store(&mut files, &STATE.name(index), content);
        assert!(!is_claimed(&files, &STATE.name(index)), "{index}");
    }
}

/// A snapshot begins with the header of a segment, so the header of such a copy fits its name.
#[test]
fn r88_a_conversion_takes_no_copy_of_a_segment_for_a_snapshot() {
    let mut files = flat_directory();
    let number = SEGMENT.numbers(&files.list("")).pop().unwrap();
    let copy = files.read(&SEGMENT.name(number)).unwrap();
    store(&mut files, &SNAPSHOT.name(number), &copy);
    assert!(!is_claimed(&files, &SNAPSHOT.name(number)));
}

/// A power loss during the last renaming can leave the marker with both names.
#[test]
fn r88_an_interrupted_conversion_leaves_no_file_behind() {
    let mut files = SharedFiles::new(0);
    for name in [IDENTITY, UNFINISHED_MARKER] {
        store(&mut files, name, MARKER_TEXT.as_bytes());
    }
    Layout::of(&files).unwrap().convert(&files).unwrap();
    assert_eq!(files.list(""), [IDENTITY]);
}
