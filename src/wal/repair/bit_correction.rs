//! Corrects one flipped bit, which needs no other copy (rule R68).
//!
//! A checksum only shows that something is wrong. In a few bytes, each bit can be tried. A long
//! buffer has an [`ErrorLocator`], which points at one damaged byte. The checksum then decides.

use std::ops::Range;

use crate::batch::{CLOSING_BYTES, MIN_BYTES, stated_length, verified_batch};
use crate::locator::{Correction, ErrorLocator};

/// A locator does not cover the ends of a batch, so each bit of this many bytes is tried there.
const TRIED_BYTES: usize = CLOSING_BYTES;

/// Every change of one bit in `range`.
pub fn bit_flips(range: Range<usize>) -> impl Iterator<Item = Correction> {
    range.flat_map(|at| (0..u8::BITS).map(move |bit| Correction::of_bit(at, bit)))
}

/// The first of `candidates` that makes `bytes` valid. `bytes` are left unchanged.
pub fn first_that_works(
    bytes: &mut [u8],
    candidates: impl IntoIterator<Item = Correction>,
    is_whole: impl Fn(&[u8]) -> bool,
) -> Option<Correction> {
    candidates.into_iter().find(|candidate| {
        candidate.apply(bytes);
        let works = is_whole(bytes);
        candidate.apply(bytes);
        works
    })
}

/// The correction of one byte that makes `bytes` begin with a valid batch, if one is found. `bytes`
/// are left unchanged.
pub(crate) fn correct_batch(bytes: &mut [u8], id: u64) -> Option<Correction> {
    let length = stated_length(bytes).min(bytes.len());
    let located = bytes.get(MIN_BYTES..length).and_then(ErrorLocator::correction);
    let located = located.map(|found| found.moved_by(MIN_BYTES));
    let front = bit_flips(0..MIN_BYTES.min(bytes.len()));
    let back = bit_flips(length.saturating_sub(TRIED_BYTES)..length);
    let candidates = located.into_iter().chain(front).chain(back);
    first_that_works(bytes, candidates, |bytes| verified_batch(bytes, id).is_some())
}
