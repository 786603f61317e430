//! Snapshots and backups. The input is also cut into chunks with the right checksums, or no fuzzer
//! would get past them.
#![no_main]

use laconic_mvcc::recovery::{initial_state_hash, snapshot_from_backup};
use laconic_mvcc::snapshot::Snapshot;
use laconic_mvcc::state::Members;
use libfuzzer_sys::fuzz_target;
use xxhash_rust::xxh3::xxh3_64_with_seed;

fuzz_target!(|bytes: &[u8]| {
    let (mut mended, mut checksum) = (b"laconic state 1\n".to_vec(), 0);
    for chunk in bytes.split(|byte| *byte == b'|').chain([&[][..]]) {
        checksum = xxh3_64_with_seed(chunk, checksum);
        mended.extend((chunk.len() as u32).to_le_bytes());
        mended.extend(checksum.to_le_bytes());
        mended.extend(chunk);
    }
    for snapshot in [bytes, &mended].into_iter().flat_map(|it| Snapshot::decode(it, None)) {
        let first = snapshot_from_backup(snapshot.state, &Members::default());
        initial_state_hash(&first.state);
        let load = |version: &_| Some(first.state.keys.load(version).expect("in memory"));
        first.encode(load, |_| Ok(())).expect("nothing is written");
    }
});
