//! What a request costs, in units of one small write.

use crate::api::{RangeRequest, Request, sort_target};
use crate::state::Keys;

/// Each of these takes a member about as long as one small write.
const BYTES: u64 = 6_000;
const COMPARED_KEYS: u64 = 256;
const CHANGED_KEYS: u64 = 4;

/// A read of a range is large from this many keys on.
const LARGE_KEYS: u64 = 100;
/// A read of one key is large if its value has this size.
pub const LARGE_BYTES: u64 = 64 << 10;

/// The memory of a decoded operation or comparison, besides its keys and values.
const PART_BYTES: u64 = 150;

/// The memory of `request`. A transaction's parts can take far more than their encoding.
pub fn memory_of(request: &Request) -> u64 {
    request.encoded_len() as u64 + PART_BYTES * parts(request)
}

fn parts(request: &Request) -> u64 {
    let Request::Txn(txn) = request else { return 1 };
    1 + txn.compare.len() as u64 + txn.operations().map(parts).sum::<u64>()
}

/// Whether `request` holds the values of a whole range to sort them.
pub fn sorts_values(request: &Request) -> bool {
    let sorts =
        |it: &RangeRequest| it.sort_target == sort_target::VALUE && !it.range_end.is_empty();
    request.any(|part| matches!(part, Request::Range(range) if sorts(range)))
}

/// What a request of this size costs.
pub const fn cost_of(bytes: u64) -> u64 {
    1 + bytes / BYTES
}

/// What applying `request` to `keys` adds to that. A few bytes can name many keys.
pub fn cost_to_apply(request: &Request, keys: &Keys) -> u64 {
    work(request, keys) / COMPARED_KEYS
}

/// In compared keys. The ranges of a write are read later, by a thread of its client.
fn work(request: &Request, keys: &Keys) -> u64 {
    const CHANGE: u64 = COMPARED_KEYS / CHANGED_KEYS;
    match request {
        Request::Range(_) => 1,
        Request::Put(_) => CHANGE,
        Request::DeleteRange(deletion) => CHANGE * count(keys, &deletion.key, &deletion.range_end),
        Request::Txn(txn) => {
            let compared = txn.compare.iter().map(|it| count(keys, &it.key, &it.range_end));
            compared.chain(txn.operations().map(|it| work(it, keys))).sum()
        }
    }
}

fn count(keys: &Keys, start: &[u8], end: &[u8]) -> u64 {
    if end.is_empty() {
        return 1;
    }
    let (count, _) = keys.count_range(start, end, keys.revision());
    count as u64
}

/// About how many bytes of old values the response to the write `request` has. Counting those of a
/// range would take as long as its deletion, so each gets the mean size.
pub fn old_value_bytes(request: &Request, keys: &Keys) -> u64 {
    let of_key = |key| keys.get(key).map_or(0, |version| version.numbers().value_bytes);
    match request {
        Request::Put(put) if put.prev_kv => of_key(&put.key),
        Request::DeleteRange(it) if it.prev_kv && it.range_end.is_empty() => of_key(&it.key),
        Request::DeleteRange(it) if it.prev_kv => {
            keys.bytes() / keys.count().max(1) as u64 * count(keys, &it.key, &it.range_end)
        }
        Request::Txn(txn) => txn.operations().map(|it| old_value_bytes(it, keys)).sum(),
        Request::Put(_) | Request::DeleteRange(_) | Request::Range(_) => 0,
    }
}

/// Whether `range` probably has a large response.
pub fn is_large(range: &RangeRequest, keys: &Keys) -> bool {
    if range.count_only {
        return false;
    }
    if range.range_end.is_empty() {
        return keys.get(&range.key).is_some_and(|it| it.numbers().value_bytes >= LARGE_BYTES);
    }
    let has_low_limit = (1..LARGE_KEYS as i64).contains(&range.limit);
    !has_low_limit && count(keys, &range.key, &range.range_end) >= LARGE_KEYS
}
