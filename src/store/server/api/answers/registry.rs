//! A shared list whose items remove themselves.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use crate::tasks::locked;

/// A shared list whose items remove themselves. Clones share the same list.
#[derive(Clone)]
pub struct ScopedRegistry<T>(Arc<Mutex<BTreeMap<u64, T>>>);

/// A guard that keeps an item in its list until the guard is dropped.
pub struct Registration<T> {
    registry: ScopedRegistry<T>,
    number: u64,
}

impl<T: Clone> ScopedRegistry<T> {
    pub fn new() -> ScopedRegistry<T> {
        ScopedRegistry(Arc::default())
    }

    pub fn add(&self, item: T) -> Registration<T> {
        let mut items = locked(&self.0);
        let number = items.last_key_value().map_or(0, |(last, _)| last + 1);
        items.insert(number, item);
        Registration { registry: self.clone(), number }
    }

    pub fn items(&self) -> Vec<T> {
        locked(&self.0).values().cloned().collect()
    }
}

impl<T> Drop for Registration<T> {
    fn drop(&mut self) {
        locked(&self.registry.0).remove(&self.number);
    }
}
