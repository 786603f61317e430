//! Bounds the memory that the keys of a member's watchers take.
//!
//! The limit on the number of watchers bounds the usual keys. But a key can be as long as a
//! request, so the long ones share a budget. A client that uses it up cannot block the usual ones.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// A watcher's keys count as short if its key and its range end together have at most this size.
const LONG_KEY_THRESHOLD_BYTES: usize = 1 << 10;
/// The most bytes that the keys of all watchers with long keys may take together.
const LONG_KEY_BUDGET_BYTES: usize = 32 << 20;

/// The size of the long keys of all watchers. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct KeyBudget(Arc<AtomicUsize>);

/// One watcher's part of the [`KeyBudget`]. Dropping it returns that part.
#[derive(Debug)]
pub struct KeyBudgetPermit {
    budget: KeyBudget,
    bytes: usize,
}

impl KeyBudget {
    /// The share for a watcher whose keys have `key_bytes`; `None` if too little is left.
    pub fn take(&self, key_bytes: usize) -> Option<KeyBudgetPermit> {
        let bytes = if key_bytes > LONG_KEY_THRESHOLD_BYTES { key_bytes } else { 0 };
        let add = |used: usize| Some(used + bytes).filter(|sum| *sum <= LONG_KEY_BUDGET_BYTES);
        self.0.try_update(Ordering::Relaxed, Ordering::Relaxed, add).ok()?;
        Some(KeyBudgetPermit { budget: self.clone(), bytes })
    }
}

impl Drop for KeyBudgetPermit {
    fn drop(&mut self) {
        self.budget.0.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}
