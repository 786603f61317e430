//! Gets etcd's lines out of a text.
//!
//! `split` cuts the text into lines, `folding` joins the broken ones, and `wrapping` takes off the
//! quotes that other programs have put around each. `decode` then makes a `line` of JSON, of the
//! console format, or of the `text` of etcd 3.4. What stands before it is its `prefix`. They all
//! read `fields` and `times`.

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
