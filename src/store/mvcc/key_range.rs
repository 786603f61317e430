//! Ranges of keys with an explicit end, which can be compared and merged.

use crate::api::Bytes;

/// Where a range ends. A range that reaches further sorts later.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RangeEnd {
    Before(Bytes),
    Unbounded,
}

impl Default for RangeEnd {
    /// The lowest end, which serves as the maximum of an empty list of ranges.
    fn default() -> RangeEnd {
        RangeEnd::Before(Bytes::new())
    }
}

impl RangeEnd {
    pub fn is_after(&self, key: &[u8]) -> bool {
        match self {
            RangeEnd::Before(end) => key < &**end,
            RangeEnd::Unbounded => true,
        }
    }
}

/// The keys from `start` up to `end`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct KeyRange {
    pub start: Bytes,
    pub end: RangeEnd,
}

impl KeyRange {
    /// Whether the range has no key but its start.
    pub fn is_single_key(&self) -> bool {
        matches!(&self.end, RangeEnd::Before(end) if end.strip_suffix(&[0]) == Some(&self.start))
    }

    /// A range as etcd writes it: see [`in_range`](crate::state::in_range).
    pub fn new(start: &Bytes, end: &Bytes) -> KeyRange {
        let end = match &**end {
            // The key that follows a single key has one more zero byte.
            [] => RangeEnd::Before([&**start, &[0]].concat().into()),
            [0] => RangeEnd::Unbounded,
            _ => RangeEnd::Before(end.clone()),
        };
        KeyRange { start: start.clone(), end }
    }
}
