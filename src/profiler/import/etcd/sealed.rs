//! Classifies TLS traffic without its keys, from each record's length, sender and time. This works
//! for most messages, because etcd sends each one at once and most types have a distinct length.
//!
//! - An append is a chunk of HTTP with type, number of entries, entries and commit index: 23 bytes
//!   without entries, and more with them.
//! - All other messages of a member have the same fields, so the shortest is a heartbeat or an
//!   answer. Those for reads are ten bytes longer.
//! - Answers come in the order of what they answer, heartbeats first: they wait for no disk.
//!
//! - `records`: TLS records in a byte stream; `survey`: the first pass, which finds the streams;
//!   `pieces`: joins the records of a large message; `messages`: classifies records; `lengths`:
//!   what a length means.

mod lengths;
mod messages;
mod pieces;
mod records;
mod survey;

pub use messages::Unsealer;
pub use records::{Records, is_record};
pub use survey::SealedSurvey;
