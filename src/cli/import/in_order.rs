//! Sorts a nearly sorted stream in bounded memory.

use std::collections::VecDeque;

use laconic_raft::Micros;

/// The buffer size. An item that is further out of order counts as late.
const MAX_WAITING: usize = 1 << 16;

/// A buffer that holds items back in case earlier ones follow.
#[derive(Debug)]
pub struct InOrder<T> {
    waiting: VecDeque<(Micros, T)>,
    /// The time of the last item released.
    gone: Micros,
    late: u64,
}

impl<T> Default for InOrder<T> {
    fn default() -> InOrder<T> {
        InOrder { waiting: VecDeque::new(), gone: Micros(0), late: 0 }
    }
}

impl<T> InOrder<T> {
    /// Adds an item with the time `at`. Returns the earliest item if the buffer is full. Items with
    /// equal times keep their order.
    pub fn add(&mut self, at: Micros, what: T) -> Option<T> {
        self.late += u64::from(at < self.gone);
        if self.waiting.back().is_none_or(|(last, _)| *last <= at) {
            self.waiting.push_back((at, what));
        } else {
            let place = self.waiting.partition_point(|(other, _)| *other <= at);
            self.waiting.insert(place, (at, what));
        }
        if self.waiting.len() <= MAX_WAITING {
            return None;
        }
        let (at, first) = self.waiting.pop_front()?;
        self.gone = at;
        Some(first)
    }

    /// How many items arrived after later ones were released.
    pub fn late(&self) -> u64 {
        self.late
    }

    /// The remaining items, in order.
    pub fn rest(self) -> impl Iterator<Item = T> {
        self.waiting.into_iter().map(|(_, what)| what)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slightly_late_item_gets_its_place_and_the_others_are_counted() {
        let mut order = InOrder::default();
        let times = (0..MAX_WAITING as u64 * 2).map(|time| time ^ 63);
        let mut gone: Vec<u64> = times.filter_map(|at| order.add(Micros(at), at)).collect();
        assert_eq!((gone.len(), order.late()), (MAX_WAITING, 0));
        gone.extend(order.add(Micros(3), 3));
        assert_eq!(order.late(), 1);
        assert_eq!(gone.last(), Some(&3));
        gone.pop();
        gone.extend(order.rest());
        assert!(gone.is_sorted() && gone.len() == MAX_WAITING * 2);
    }
}
