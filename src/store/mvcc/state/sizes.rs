//! The size of a response, from the index alone. A member reserves that much memory before it loads
//! any value (rule R87).

use std::cell::Cell;

use super::keys::{Keys, in_range};
use super::range;
use super::read_limit::{RESPONSE_OVERHEAD_BYTES, ReadLimit, returned_bytes};
use crate::api::{PutRequest, RangeRequest, Request};
use crate::error::Error;

/// The memory that the ranges of one request need.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RangeSizes {
    /// The bytes that the ranges return. Of a transaction's branches, the larger one counts.
    pub returned_bytes: u64,
    /// The bytes that the ranges load in order to sort by value.
    pub sorted_bytes: u64,
}

impl RangeSizes {
    /// The sizes for `request`, unless it may read too much.
    pub(super) fn of(keys: &Keys, request: &Request) -> Result<RangeSizes, Error> {
        let sorted = Cell::new(0);
        let count_range = |request: &Request, limit: &mut ReadLimit| {
            let Request::Range(request) = request else { return Ok(()) };
            match range::measure(keys, request, limit) {
                Ok(bytes) => sorted.set(sorted.get() + bytes),
                Err(Error::ReadsTooMuch) => return Err(Error::ReadsTooMuch),
                // Ignore other errors, because the request will run in a later state, in which they
                // may not occur.
                Err(_) => {}
            }
            Ok(())
        };

        let whole = ReadLimit::of(keys);
        let mut left = whole;
        left.estimate(keys, request, &count_range)?;
        Ok(RangeSizes { returned_bytes: left.bytes_since(whole), sorted_bytes: sorted.get() })
    }

    /// The largest sizes that any request can load from `keys` before it is refused.
    pub fn largest(keys: &Keys) -> RangeSizes {
        let bytes = ReadLimit::of(keys).bytes();
        RangeSizes { returned_bytes: bytes, sorted_bytes: bytes }
    }
}

/// The bytes that the writes of `request` would add to its response now: the previous versions that
/// they return, and the new versions that its ranges read.
pub fn written_value_bytes(request: &Request, keys: &Keys) -> u64 {
    let mut bytes = reread_bytes(request);
    add_old_values(request, keys, &mut bytes);
    bytes.min(ReadLimit::of(keys).bytes())
}

/// The most that the ranges of `request` can return of its own puts, which the index lacks.
fn reread_bytes(request: &Request) -> u64 {
    if !request.any(|part| matches!(part, Request::Range(_))) {
        return 0;
    }
    let mut puts = Vec::new();
    let mut ranges = Vec::new();
    collect(request, &mut puts, &mut ranges);

    // A request can have thousands of puts and ranges, so use prefix sums instead of comparing all
    // pairs.
    puts.sort_unstable_by_key(|put| &put.key);
    let mut total = 0;
    let mut bytes_before = vec![total];
    for put in &puts {
        total += (put.key.len() + put.value.len()) as u64 + RESPONSE_OVERHEAD_BYTES;
        bytes_before.push(total);
    }

    let bytes_in = |range: &RangeRequest| {
        let first = puts.partition_point(|put| put.key < range.key);
        let count =
            puts[first..].partition_point(|put| in_range(&put.key, &range.key, &range.range_end));
        bytes_before[first + count] - bytes_before[first]
    };
    ranges.into_iter().filter(|range| !range.count_only).map(bytes_in).sum()
}

fn collect<'a>(
    request: &'a Request,
    puts: &mut Vec<&'a PutRequest>,
    ranges: &mut Vec<&'a RangeRequest>,
) {
    match request {
        Request::Put(put) => puts.push(put),
        Request::Range(range) => ranges.push(range),
        Request::Txn(txn) => txn.operations().for_each(|it| collect(it, puts, ranges)),
        Request::DeleteRange(_) => {}
    }
}

fn add_old_values(request: &Request, keys: &Keys, bytes: &mut u64) {
    // Stop counting at the read limit, which no response can exceed. Thousands of deletions may
    // name the same keys.
    if *bytes >= ReadLimit::of(keys).bytes() {
        return;
    }

    match request {
        Request::Put(put) if put.prev_kv => *bytes += keys.get(&put.key).map_or(0, returned_bytes),
        Request::DeleteRange(deletion) if deletion.prev_kv => {
            let deleted = keys.range(&deletion.key, &deletion.range_end, keys.revision());
            *bytes += deleted.map(returned_bytes).sum::<u64>();
        }
        Request::Txn(txn) => txn.operations().for_each(|it| add_old_values(it, keys, bytes)),
        Request::Put(_) | Request::DeleteRange(_) | Request::Range(_) => {}
    }
}
