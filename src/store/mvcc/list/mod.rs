//! A list whose clones share their nodes. `tree` stores it, and `by_key` searches it by key.

mod by_key;
mod tree;

pub use by_key::{Keyed, Wanted};
pub use tree::{List, Marked};
