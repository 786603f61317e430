//! Users or roles by name. A clone takes constant time, and a change copies only its own item.

use std::sync::Arc;

use crate::api::{Role, User};
use crate::list::{List, Summarised};

/// An item of a [`Table`].
pub trait Named: Clone {
    /// The item's name, which never changes.
    fn name(&self) -> &str;
}

impl Named for User {
    fn name(&self) -> &str {
        &self.name
    }
}

impl Named for Role {
    fn name(&self) -> &str {
        &self.name
    }
}

#[derive(Clone, Debug)]
struct Item<T>(Arc<T>);

impl<T: Named> Summarised for Item<T> {
    type Summary = ();

    fn summary(&self) {}
}

/// Items with different names.
#[derive(Clone, Debug)]
pub struct Table<T: Named>(List<Item<T>>);

impl<T: Named> Default for Table<T> {
    fn default() -> Table<T> {
        Table(List::default())
    }
}

impl<T: Named + PartialEq> PartialEq for Table<T> {
    fn eq(&self, other: &Table<T>) -> bool {
        self.len() == other.len() && self.values().eq(other.values())
    }
}

impl<T: Named> Table<T> {
    /// The number of items.
    pub const fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether there are no items.
    pub const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Where the item with this name is or would be, and that item.
    fn find(&self, name: &str) -> (usize, Option<&T>) {
        let (position, next) = self.0.search(|item| item.0.name() < name);
        (position, next.map(|item| &*item.0).filter(|item| item.name() == name))
    }

    /// The item with this name.
    pub fn get(&self, name: &str) -> Option<&T> {
        let (_, item) = self.find(name);
        item
    }

    /// All items, by name.
    pub fn values(&self) -> impl Iterator<Item = &T> {
        self.0.iter().map(|item| &*item.0)
    }

    /// Adds an item, or replaces the one with its name.
    pub(crate) fn insert(&mut self, item: T) {
        let (position, old) = self.find(item.name());
        if old.is_some() {
            self.0.replace(position, Item(Arc::new(item)));
        } else {
            self.0.insert(position, Item(Arc::new(item)));
        }
    }

    /// Removes the item with this name. Returns whether there was one.
    pub(super) fn remove(&mut self, name: &str) -> bool {
        let (position, old) = self.find(name);
        let exists = old.is_some();
        if exists {
            self.0.remove(position);
        }
        exists
    }
}
