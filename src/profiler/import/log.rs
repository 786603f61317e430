//! The message log format: one JSON object per line (`docs/reference/imports.md`).
//!
//! A line is a message, a client's request, or something that happened to the cluster. What a line
//! does not say stays unknown.
//!
//! - `line`: what a line says; `keys`: as JSON; `words`: the words in it;
//! - `read`: reads a log; `write`: writes one.

mod keys;
mod line;
mod read;
mod words;
mod write;

pub use keys::{Header, VERSION};
pub(crate) use line::messages;
pub use line::{Entry, Line, Request};
pub use read::{LogError, LogReader};
pub use words::kind_called;
pub(crate) use words::parse_word;
pub use write::{header, line as json_line};
