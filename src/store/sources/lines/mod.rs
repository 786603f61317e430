//! Extracts etcd's log lines from a text.
//!
//! `split` cuts the text into lines, `folding` joins the wrapped ones, and `wrapping` strips the
//! quotes that other programs have put around each. `decode` then makes a `line` from JSON, from
//! the console format, or from the `text` format of etcd 3.4. The text before a line is its
//! `prefix`. All of these modules use `fields` and `times`.

mod decode;
mod fields;
mod folding;
mod line;
mod prefix;
mod split;
mod text;
mod times;
mod wrapping;

pub use decode::{DecodedLine, decode};
pub use line::Line;
pub use prefix::Prefix;
pub use split::each_line;
pub use times::parse_duration;
pub use wrapping::unwrap;
