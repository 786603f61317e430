//! Queues that remember only their newest items, so that no input can exhaust the memory.

use std::collections::VecDeque;

/// Appends `item` to `queue`, and drops the oldest item if there are more than `max`.
pub fn push_bounded<T>(queue: &mut VecDeque<T>, item: T, max: usize) {
    queue.push_back(item);
    if queue.len() > max {
        queue.pop_front();
    }
}
