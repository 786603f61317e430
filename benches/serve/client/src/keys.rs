//! The keys and values of the workloads.

use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use crate::grpc::{Connection, call};
use crate::protobuf::{bytes, fields};

pub const SMALL_BYTES: u64 = 256;
pub const PUTS_PER_FILL: u64 = 100;

/// Seeds the keys and values of all clients.
pub static DRAWS: AtomicU64 = AtomicU64::new(0);

pub fn key(n: u64) -> Vec<u8> {
    format!("/registry/pods/default/pod-{n:09}").into()
}

/// Bytes that no store can compress, from xorshift.
fn noise(size: u64) -> Vec<u8> {
    let mut state = DRAWS.fetch_add(1, Relaxed).wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1;
    let step = |_| {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        state.to_le_bytes()
    };
    (0..size / 8).flat_map(step).collect()
}

pub fn put_request(n: u64, size: u64) -> Vec<u8> {
    [bytes(1, &key(n)), bytes(2, &noise(size))].concat()
}

/// A put among a transaction's operations for success.
pub fn put_operation(n: u64, size: u64) -> Vec<u8> {
    bytes(2, &bytes(2, &put_request(n, size)))
}

pub async fn fill(to: &Connection, keys: Range<u64>, size: u64) -> Option<()> {
    for first in keys.step_by(PUTS_PER_FILL as usize) {
        let puts = (first..first + PUTS_PER_FILL).flat_map(|n| put_operation(n, size));
        call(to, "KV/Txn", &Vec::from_iter(puts)).await?;
    }
    Some(())
}

/// The first two fields of a request for a range of keys.
pub fn range(keys: Range<u64>) -> Vec<u8> {
    [bytes(1, &key(keys.start)), bytes(2, &key(keys.end))].concat()
}

/// The revision in a response's header.
pub fn revision(response: &[u8]) -> u64 {
    let header = fields(response, 1)[0].bytes;
    fields(header, 3)[0].number
}
