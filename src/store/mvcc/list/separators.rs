//! The separator keys of a B-tree branch, shortened to a common prefix and eight bytes each.
//!
//! A separator is the last key of a child. Without these copies, each comparison in a search would
//! follow pointers down to a leaf, and most would miss the processor's cache.

use std::cmp::Ordering;
use std::ops::Range;

/// The longest common prefix that is stored, so that long keys cannot make a branch large. Keys
/// that differ only later are compared in full.
const MAX_PREFIX_BYTES: usize = 256;

/// A compact summary of a branch's sorted separator keys.
#[derive(Clone, Debug)]
pub(super) struct Separators {
    /// The common prefix of all the keys.
    prefix: Box<[u8]>,
    /// The eight bytes of each key that follow the prefix.
    abbreviated_keys: Vec<u64>,
}

/// The first eight bytes, filled up with zeros. A lower head means a lower key.
fn key_prefix_as_u64(bytes: &[u8]) -> u64 {
    let mut head = [0; 8];
    let length = bytes.len().min(head.len());
    head[..length].copy_from_slice(&bytes[..length]);
    u64::from_be_bytes(head)
}

impl Separators {
    /// Summarises the sorted `keys`. Returns `None` if there are none.
    pub fn of(keys: &[&[u8]]) -> Option<Separators> {
        let (first, last) = (keys.first()?, keys.last()?);
        let pairs = first.iter().zip(*last).take(MAX_PREFIX_BYTES);
        let shared = pairs.take_while(|(one, other)| one == other).count();
        let abbreviated_keys = keys.iter().map(|key| key_prefix_as_u64(&key[shared..])).collect();
        Some(Separators { prefix: first[..shared].into(), abbreviated_keys })
    }

    /// A copy of these separators with `key` inserted at `place`. `None` if the key lacks their
    /// prefix.
    pub fn with_inserted(&self, place: usize, key: &[u8]) -> Option<Separators> {
        let rest = key.strip_prefix(&*self.prefix)?;
        let (lower, upper) = self.abbreviated_keys.split_at(place);
        let abbreviated_keys = [lower, &[key_prefix_as_u64(rest)], upper].concat();
        Some(Separators { prefix: self.prefix.clone(), abbreviated_keys })
    }

    /// The positions of the separators that the stored bytes cannot distinguish from `key`. Earlier
    /// separators are lower than `key`, and later ones are higher.
    pub fn tied_range(&self, key: &[u8]) -> Range<usize> {
        let (start, rest) = key.split_at(key.len().min(self.prefix.len()));
        match start.cmp(&self.prefix) {
            Ordering::Less => 0..0,
            Ordering::Greater => self.abbreviated_keys.len()..self.abbreviated_keys.len(),
            Ordering::Equal => {
                let wanted = key_prefix_as_u64(rest);
                let lower = self.abbreviated_keys.partition_point(|head| *head < wanted);
                let equal = self.abbreviated_keys[lower..]
                    .iter()
                    .take_while(|head| **head == wanted)
                    .count();
                lower..lower + equal
            }
        }
    }
}
