//! Estimates the cost of a request for admission control. One unit of cost is one small write.

use crate::api::{RangeRequest, Request};
use crate::state::{Keys, RangeSizes};

/// This many bytes, compared keys or changed keys each take a member about as long as one small
/// write.
const BYTES_PER_COST_UNIT: u64 = 6_000;
const COMPARED_KEYS_PER_COST_UNIT: u64 = 256;
const CHANGED_KEYS_PER_COST_UNIT: u64 = 4;

/// A read of a range is large from this many keys on.
const LARGE_RANGE_KEYS: u64 = 100;
/// A read of one key is large if its value has this size.
pub const LARGE_VALUE_BYTES: u64 = 64 << 10;
/// A sort of this many bytes is large. Sorting fewer takes only milliseconds.
const LARGE_SORT_BYTES: u64 = 4 << 20;

/// The memory of a decoded operation or comparison, besides its keys and values.
const BYTES_PER_TXN_OP: u64 = 150;

/// The memory of `request`. A transaction's parts can take far more than their encoding.
pub fn memory_of(request: &Request) -> u64 {
    request.encoded_len() as u64 + BYTES_PER_TXN_OP * count_txn_ops(request)
}

fn count_txn_ops(request: &Request) -> u64 {
    let Request::Txn(txn) = request else { return 1 };
    1 + txn.compare.len() as u64 + txn.operations().map(count_txn_ops).sum::<u64>()
}

/// Whether ranges of these `sizes` sort so many bytes that such reads must be queued to limit their
/// concurrency.
pub const fn is_large_sort(sizes: RangeSizes) -> bool {
    sizes.sorted_bytes >= LARGE_SORT_BYTES
}

/// The admission cost of a request of this size, in units of one small write.
pub const fn cost_of(bytes: u64) -> u64 {
    1 + bytes / BYTES_PER_COST_UNIT
}

/// The further admission cost of applying `request` to `keys`. A request of a few bytes can touch
/// many keys.
pub fn cost_to_apply(request: &Request, keys: &Keys) -> u64 {
    work_in_compared_keys(request, keys) / COMPARED_KEYS_PER_COST_UNIT
}

/// The work of applying `request`, in units of one compared key. Range reads inside a write count
/// little, because the client's thread reads them later.
fn work_in_compared_keys(request: &Request, keys: &Keys) -> u64 {
    const WORK_PER_CHANGED_KEY: u64 = COMPARED_KEYS_PER_COST_UNIT / CHANGED_KEYS_PER_COST_UNIT;
    match request {
        Request::Range(_) => 1,
        Request::Put(_) => WORK_PER_CHANGED_KEY,
        Request::DeleteRange(deletion) => {
            WORK_PER_CHANGED_KEY * count_keys(keys, &deletion.key, &deletion.range_end)
        }
        Request::Txn(txn) => {
            let compared = txn.compare.iter().map(|it| count_keys(keys, &it.key, &it.range_end));
            compared.chain(txn.operations().map(|it| work_in_compared_keys(it, keys))).sum()
        }
    }
}

fn count_keys(keys: &Keys, start: &[u8], end: &[u8]) -> u64 {
    if end.is_empty() {
        return 1;
    }
    let (count, _) = keys.count_range(start, end, keys.revision());
    count as u64
}

/// Whether `range` probably has a large response.
pub fn has_large_response(range: &RangeRequest, keys: &Keys) -> bool {
    if range.count_only {
        return false;
    }
    if range.range_end.is_empty() {
        return keys
            .get(&range.key)
            .is_some_and(|it| it.metadata().value_bytes >= LARGE_VALUE_BYTES);
    }
    let has_low_limit = (1..LARGE_RANGE_KEYS as i64).contains(&range.limit);
    !has_low_limit && count_keys(keys, &range.key, &range.range_end) >= LARGE_RANGE_KEYS
}
