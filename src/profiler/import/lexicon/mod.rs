//! A lexicon: how a program writes Raft's messages into its datagrams. A TOML file that a person
//! can read and correct (`docs/reference/imports.md`).
//!
//! - `forms`: the lexicon; `path`: locates and interprets values;
//! - [`suggest`]: infers a lexicon from a run; `groups`: groups datagrams by shape; `fields`: finds
//!   Raft's fields; `counting`: index conventions; `words`: hints in names;
//! - `unmatched`: paths in a person's lexicon that lead nowhere.

mod counting;
mod fields;
mod forms;
mod groups;
pub mod path;
mod suggest;
mod unmatched;
mod words;

pub use forms::{Condition, Form, Lexicon, Yes};
pub use suggest::{Suggestion, suggest};
