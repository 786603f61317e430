//! A map from ranges of keys, which finds the ranges that have a given key.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use crate::api::Bytes;
use crate::key_range::{KeyRange, RangeEnd};
use crate::list::{List, Marked};

/// A smaller hash table is not worth shrinking.
const MIN_CAPACITY: usize = 1_024;

/// A range's mark is its end, so that a search for a key can skip the ranges that end before the
/// key.
impl Marked for Arc<KeyRange> {
    type Mark = RangeEnd;

    fn mark(&self) -> RangeEnd {
        self.end.clone()
    }
}

/// A value for each of some ranges.
#[derive(Default)]
pub struct RangeMap<T> {
    /// The ranges of one key. There can be very many, and a hash finds them most quickly.
    single: HashMap<Bytes, (Arc<KeyRange>, T)>,
    wide: BTreeMap<Arc<KeyRange>, T>,
    /// The keys of `wide`, in the same order.
    searchable: List<Arc<KeyRange>>,
}

impl<T: Default> RangeMap<T> {
    pub fn is_empty(&self) -> bool {
        self.single.is_empty() && self.wide.is_empty()
    }

    /// All ranges, in order.
    pub fn ranges(&self) -> Vec<Arc<KeyRange>> {
        let single = self.single.values().map(|(range, _)| range);
        let mut all = Vec::from_iter(single.chain(self.wide.keys()).cloned());
        all.sort_unstable();
        all
    }

    /// The value of `range`, which is added if it is missing.
    pub fn entry(&mut self, range: Arc<KeyRange>) -> &mut T {
        if range.is_single_key() {
            let entry = self.single.entry(range.start.clone());
            let (_, value) = entry.or_insert_with(|| (range, T::default()));
            return value;
        }
        if !self.wide.contains_key(&range) {
            self.searchable.insert(self.position(&range), range.clone());
        }
        self.wide.entry(range).or_default()
    }

    pub fn remove(&mut self, range: &KeyRange) -> Option<T> {
        if range.is_single_key() {
            let (_, value) = self.single.remove(&range.start)?;
            self.single.shrink_to(MIN_CAPACITY.max(4 * self.single.len()));
            return Some(value);
        }
        let value = self.wide.remove(range)?;
        let removed = self.searchable.remove(self.position(range));
        assert_eq!(*removed, *range, "another range is removed");
        Some(value)
    }

    /// The ranges that have `key`, with their values.
    pub fn ranges_containing<'a>(
        &'a self,
        key: &'a [u8],
    ) -> impl Iterator<Item = (&'a Arc<KeyRange>, &'a T)> {
        let single = self.single.get(key).map(|(range, value)| (range, value));
        let (begun, _) = self.searchable.search(|range| *range.start <= *key);
        let candidates = self.searchable.marked(0..begun, |end| end.is_after(key));
        let wide = candidates.filter(|range| range.end.is_after(key));
        wide.map(|range| (range, &self.wide[range])).chain(single)
    }

    fn position(&self, range: &KeyRange) -> usize {
        let (position, _) = self.searchable.search(|other| **other < *range);
        position
    }
}
