//! etcd's snapshots. `tests/serve/test_migration.py` checks them against etcd itself.

use std::io::{self, Cursor};

use laconic_mvcc::api::KeyValue;
use laconic_mvcc::command::Lease;
use laconic_mvcc::etcd_file::{Database, DatabaseMetadata, Layout, write};

/// Three versions in each revision, of which one is a deletion.
fn versions(count: i64, value_bytes: usize) -> Vec<KeyValue> {
    let version = |number: i64| {
        let key = number.to_string().into();
        let mod_revision = 2 + number / 3;
        let deletion = KeyValue { key, mod_revision, ..KeyValue::default() };
        let value = vec![number as u8; value_bytes].into();
        if number % 3 == 2 { deletion } else { KeyValue { version: 1, value, ..deletion } }
    };
    (0..count).map(version).collect()
}

fn file_of(head: &DatabaseMetadata, versions: &[KeyValue]) -> io::Result<Vec<u8>> {
    let all = || versions.iter().cloned().map(Ok);
    let mut file = Vec::new();
    let layout = Layout::of(head, all())?;
    write(head, all(), layout, |pages| io::Write::write_all(&mut file, pages))?;
    assert_eq!(layout.bytes(), file.len() as u64);
    Ok(file)
}

fn read(file: &[u8]) -> io::Result<(DatabaseMetadata, Vec<KeyValue>)> {
    let mut database = Database::open(Cursor::new(file))?;
    Ok((database.metadata()?, database.versions()?.collect::<io::Result<_>>()?))
}

#[test]
fn trees_of_every_height_are_read_back() {
    let leases = [7, -7].map(|id| Lease { id, ttl: 60, granted: 1 }).into();
    let head = DatabaseMetadata { compacted: 2, leases, ..DatabaseMetadata::default() };
    for (count, value_bytes) in (0..12).map(|count| (count, 9_000)).chain([(30_000, 30)]) {
        let versions = versions(count, value_bytes);
        assert_eq!(read(&file_of(&head, &versions).unwrap()).unwrap(), (head.clone(), versions));
    }
}

#[test]
fn versions_that_fail_or_are_out_of_order_fail_the_backup() {
    let backwards = Vec::from_iter(versions(6, 1).into_iter().rev());
    assert!(file_of(&DatabaseMetadata::default(), &backwards).is_err());
    assert!(
        Layout::of(&DatabaseMetadata::default(), [Err(io::Error::other("disk"))].into_iter())
            .is_err()
    );
}

#[test]
fn damage_to_the_start_of_any_page_never_panics() {
    let whole = file_of(&DatabaseMetadata::default(), &versions(12, 1_500)).unwrap();
    let mut refused = 0;
    for at in (0..whole.len()).filter(|at| at % 4_096 < 64) {
        for byte in [0, 3, 0xff] {
            let mut file = whole.clone();
            file[at] = byte;
            refused += usize::from(read(&file).is_err());
        }
    }
    assert!(refused > 100, "{refused}");
    assert!(read(&whole[..whole.len() - 1]).unwrap_err().to_string().contains("truncated"));
}

#[test]
fn a_branch_that_is_its_own_child_is_refused() {
    let mut file = file_of(&DatabaseMetadata::default(), &versions(12, 1_500)).unwrap();
    let branch = file.chunks_mut(4_096).find(|page| page[8..10] == [1, 0]).unwrap();
    branch.copy_within(..8, 24);
    assert!(read(&file).unwrap_err().to_string().contains("not a part of its tree"));
}
