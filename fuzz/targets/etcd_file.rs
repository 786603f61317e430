//! etcd's snapshots. The input also overwrites bytes of a valid file, or no fuzzer would get past
//! its meta pages.
#![no_main]

use std::io::{self, Cursor, Write};
use std::sync::LazyLock;

use laconic_mvcc::api::KeyValue;
use laconic_mvcc::command::Lease;
use laconic_mvcc::etcd_file::{Database, DatabaseMetadata, Layout, write};
use libfuzzer_sys::fuzz_target;

static VALID: LazyLock<Vec<u8>> = LazyLock::new(|| {
    let head = DatabaseMetadata {
        compacted: 3,
        leases: vec![Lease::default()],
        ..DatabaseMetadata::default()
    };
    let version = |mod_revision| {
        let (key, value, version) = (vec![1].into(), vec![0; 900].into(), mod_revision % 4);
        Ok(KeyValue { key, value, mod_revision, version, ..KeyValue::default() })
    };
    let (versions, mut file) = ((2..20).map(version), Vec::new());
    let layout = Layout::of(&head, versions.clone()).expect("the versions are in order");
    write(&head, versions, layout, |pages| file.write_all(pages)).expect("memory does not fail");
    file
});

fn read(file: &[u8]) -> io::Result<usize> {
    let mut database = Database::open(Cursor::new(file))?;
    let _ = database.metadata();
    Ok(database.versions()?.count())
}

fuzz_target!(|bytes: &[u8]| {
    let mut changed = VALID.clone();
    for &[page, offset, byte] in bytes.as_chunks().0 {
        changed[(usize::from(page) * 4_096 + usize::from(offset)) % VALID.len()] = byte;
    }
    let _ = (read(bytes), read(&changed));
});
