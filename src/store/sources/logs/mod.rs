//! Makes the members' histories from the lines of their logs.
//!
//! `entry` says what a line means, and `request` and `message` do that for slow requests and for
//! warnings. A `stream` has the lines of one origin, and keeps a `journal` for each member in it.
//! `naming` and `members` identify those members. `overview` looks at a whole log, and `plans`
//! finds the operator's planned steps. Then `replay` makes a member's slices, and tracks its
//! database (`store`) and its warnings (`remarks`). `past` lists the elections and the silences,
//! and `histories` puts it all into the evidence.
//!
//! etcd logs only what is slow or fails. So these slices have no ordinary requests and no ordinary
//! syncs.

mod entry;
mod histories;
mod journal;
mod members;
mod message;
mod naming;
mod overview;
mod past;
mod plans;
mod remarks;
mod replay;
mod request;
mod store;
mod stream;

pub use histories::add_histories;
pub use members::Members;
pub use naming::{Origin, names};
pub use stream::Stream;
