//! A map from ranges of keys, which finds the ranges that have a given key.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use crate::api::Bytes;
use crate::key_range::{KeyRange, RangeEnd};
use crate::list::{List, Summarised};

/// A smaller hash table is not worth shrinking.
const MIN_CAPACITY: usize = 1_024;

/// A range's summary is its end, so that a search for a key can skip the ranges that end before the
/// key.
impl Summarised for Arc<KeyRange> {
    type Summary = RangeEnd;

    fn summary(&self) -> RangeEnd {
        self.end.clone()
    }
}

/// A value for each of some ranges.
#[derive(Default)]
pub struct RangeMap<T> {
    /// The ranges of one key. There can be very many, and a hash finds them most quickly.
    single_keys: HashMap<Bytes, (Arc<KeyRange>, T)>,
    wide_ranges: BTreeMap<Arc<KeyRange>, T>,
    /// The keys of `wide_ranges`, in the same order.
    wide_range_index: List<Arc<KeyRange>>,
}

impl<T: Default> RangeMap<T> {
    pub fn is_empty(&self) -> bool {
        self.single_keys.is_empty() && self.wide_ranges.is_empty()
    }

    /// All ranges, in order.
    pub fn ranges(&self) -> Vec<Arc<KeyRange>> {
        let single = self.single_keys.values().map(|(range, _)| range);
        let mut all = Vec::from_iter(single.chain(self.wide_ranges.keys()).cloned());
        all.sort_unstable();
        all
    }

    /// The value of `range`, which is added if it is missing.
    pub fn entry(&mut self, range: Arc<KeyRange>) -> &mut T {
        if range.is_single_key() {
            let entry = self.single_keys.entry(range.start.clone());
            let (_, value) = entry.or_insert_with(|| (range, T::default()));
            return value;
        }
        if !self.wide_ranges.contains_key(&range) {
            self.wide_range_index.insert(self.position(&range), range.clone());
        }
        self.wide_ranges.entry(range).or_default()
    }

    pub fn remove(&mut self, range: &KeyRange) -> Option<T> {
        if range.is_single_key() {
            let (_, value) = self.single_keys.remove(&range.start)?;
            self.single_keys.shrink_to(MIN_CAPACITY.max(4 * self.single_keys.len()));
            return Some(value);
        }
        let value = self.wide_ranges.remove(range)?;
        let removed = self.wide_range_index.remove(self.position(range));
        assert_eq!(*removed, *range, "another range is removed");
        Some(value)
    }

    /// The ranges that have `key`, with their values.
    pub fn ranges_containing<'a>(
        &'a self,
        key: &'a [u8],
    ) -> impl Iterator<Item = (&'a Arc<KeyRange>, &'a T)> {
        let single = self.single_keys.get(key).map(|(range, value)| (range, value));
        let (begun, _) = self.wide_range_index.search(|range| *range.start <= *key);
        let candidates = self.wide_range_index.pruned_by_summary(0..begun, |end| end.is_after(key));
        let wide = candidates.filter(|range| range.end.is_after(key));
        wide.map(|range| (range, &self.wide_ranges[range])).chain(single)
    }

    fn position(&self, range: &KeyRange) -> usize {
        let (position, _) = self.wide_range_index.search(|other| **other < *range);
        position
    }
}
