//! A list whose clones share their nodes. `tree` stores it. If it is sorted by key, `separators`
//! speed up a search. If it is not, `by_key` searches it by key.

mod by_key;
mod separators;
#[cfg(test)]
mod tests;
mod tree;

pub use by_key::{KeyFilter, Keyed};
pub use tree::{List, Summarised};
