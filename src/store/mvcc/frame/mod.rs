//! The messages between members: their types in `body`, and their encoding in `encoding`.
//! [`version_1`] is the encoding of members that are not upgraded yet.

mod body;
mod encoding;
pub mod version_1;

pub use body::{Answer, Ask, Body, Frame, Query, ReadResult};

/// The version of the peer protocol. Two members use the lower of their versions.
pub const VERSION: u32 = 2;
