//! The model checker treats two states as equal if their hashes are equal. The hash covers
//! everything that affects a member's next actions. Other fields are wrapped in [`Unhashed`].

use std::hash::{Hash, Hasher};
use std::ops::{Deref, DerefMut};

/// A value that is left out of the hash.
#[derive(Clone, Copy, Debug, Default)]
pub struct Unhashed<T> {
    pub value: T,
}

impl<T> Hash for Unhashed<T> {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}

impl<T> Deref for Unhashed<T> {
    type Target = T;
    fn deref(&self) -> &T {
        &self.value
    }
}

impl<T> DerefMut for Unhashed<T> {
    fn deref_mut(&mut self) -> &mut T {
        &mut self.value
    }
}
