//! Finds the items with certain keys in a list that is not sorted by key, such as the history.
//!
//! A search sorts the items of each tree node that it covers completely by key, and caches that
//! order in the node. Later searches then skip the node's other items, in every clone that shares
//! it. So writes pay nothing for this index, and it is freed with its nodes.

use std::cell::Cell;
use std::ops::Range;

use super::tree::{Content, List, Summarised, child_at};

/// The order by key is cached only for nodes up to this size, so that a position fits into two
/// bytes and sorting takes a few milliseconds.
const MAX_ORDERED_ITEMS: usize = 1 << 15;

/// An item with a key.
pub trait Keyed: Summarised {
    fn key(&self) -> &[u8];
}

/// The keys to find.
pub struct KeyFilter<'a, F> {
    /// The lowest wanted key.
    pub start: &'a [u8],
    /// Tests whether a key is wanted. The wanted keys must form one contiguous range.
    pub contains: F,
    /// Counts the items that are looked at, and the nodes that are searched.
    pub steps: &'a Cell<u64>,
}

impl<F: Fn(&[u8]) -> bool> KeyFilter<'_, F> {
    fn step(&self) {
        self.steps.set(self.steps.get() + 1);
    }
}

impl<T: Keyed> List<T> {
    /// The items at `positions` with a wanted key, in the list's order.
    pub fn with_keys<'a, F: Fn(&[u8]) -> bool + 'a>(
        &'a self,
        positions: Range<usize>,
        wanted: KeyFilter<'a, F>,
    ) -> impl Iterator<Item = &'a T> {
        let mut at = positions.start;
        let end = positions.end.min(self.len());
        let parts = std::iter::from_fn(move || {
            if at >= end {
                return None;
            }
            let (node, first) = self.node_at(at, end);
            let offsets = at - first..node.len().min(end - first);
            at += offsets.len();
            // The nodes at both ends of the list change often, which would discard their cached
            // order.
            let is_inner = first > 0 && first + node.len() < self.len();
            let uses_order = is_inner && offsets.len() == node.len();
            Some(if uses_order {
                node.look_up_by_cached_order(&wanted)
            } else {
                node.scan(offsets, &wanted)
            })
        });
        parts.flatten()
    }

    /// The largest inner node that begins at the position `at` and does not pass `end`, or else the
    /// leaf that has `at`. Also the position of its first item.
    fn node_at(&self, at: usize, end: usize) -> (&List<T>, usize) {
        let mut node = self;
        let mut first = 0;
        while let Content::Branch(children) = node.content() {
            let (place, offset) = child_at(children, at - first);
            node = &children[place];
            first = at - offset;
            let fits = first == at && at + node.len() <= end;
            let is_inner = first > 0 && first + node.len() < self.len();
            if fits && is_inner && node.len() <= MAX_ORDERED_ITEMS {
                break;
            }
        }
        (node, first)
    }

    fn scan<F: Fn(&[u8]) -> bool>(&self, offsets: Range<usize>, wanted: &KeyFilter<F>) -> Vec<&T> {
        let items = self.range(offsets).inspect(|_| wanted.step());
        items.filter(|item| (wanted.contains)(item.key())).collect()
    }

    fn look_up_by_cached_order<F: Fn(&[u8]) -> bool>(&self, wanted: &KeyFilter<F>) -> Vec<&T> {
        wanted.step();
        let order = self.order_by_key().get_or_init(|| {
            let mut keys = Vec::from_iter(self.iter().map(T::key).zip(0_u16..));
            keys.sort();
            keys.into_iter().map(|(_, offset)| offset).collect()
        });
        let item = |offset: &u16| self.get((*offset).into()).expect("an order fits its node");
        let from_start = &order[order.partition_point(|it| item(it).key() < wanted.start)..];
        let count = from_start.partition_point(|it| (wanted.contains)(item(it).key()));
        let mut offsets = from_start[..count].to_vec();
        offsets.sort_unstable();
        offsets.iter().map(item).inspect(|_| wanted.step()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Summarised for [u8; 2] {
        type Summary = ();

        fn summary(&self) {}
    }

    impl Keyed for [u8; 2] {
        fn key(&self) -> &[u8] {
            self
        }
    }

    #[test]
    fn a_search_by_key_finds_what_a_scan_finds_in_few_steps() {
        let draw = |number: usize| xxhash_rust::xxh3::xxh3_64(&number.to_le_bytes()) as usize;
        let mut list = List::default();
        for round in 0..40 {
            for number in round * 3_000..(round + 1) * 3_000 {
                list.push((draw(number) as u16).to_be_bytes());
            }
            // Nodes that have an order already lose items.
            for _ in 0..500 {
                list.remove(0);
            }
            let first = draw(round) % 2_000;
            let positions = first..list.len() - first / 2;
            let start = [round as u8, 0];
            let contains = |key: &[u8]| key[0] == start[0] && key[1] < 20;
            let steps = Cell::new(0);
            let wanted = KeyFilter { start: &start, contains, steps: &steps };
            let found = Vec::from_iter(list.with_keys(positions.clone(), wanted));
            assert!(list.range(positions).filter(|key| contains(*key)).eq(found.iter().copied()));
            assert!(steps.get() < found.len() as u64 + 250, "{} steps", steps.get());
        }
    }
}
