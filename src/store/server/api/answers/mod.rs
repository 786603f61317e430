//! One account of the answers that clients have not read yet (rule R87).
//!
//! A call computes its answer's size from the index, and makes a `reservation` before it loads any
//! value. That gives the answer a `room` in one of the member's shares. The encoded answer then
//! waits in the call's `outlet`, from which the HTTP `body` takes it in pieces. Each piece gives
//! its part of the room back when its memory is freed.
//!
//! The `reader` of a connection knows whether the client still makes progress. While answers wait
//! for room, the member's `ledger` resets the streams that have stalled.

mod body;
mod ledger;
mod outlet;
mod reader;
mod reservation;
mod room;
mod roster;
#[cfg(test)]
mod tests;

pub use body::{Answer, AnswerBody, Ending, Outflow};
pub use ledger::Answers;
pub use outlet::{CallKind, Outlet, Parcel};
pub use reader::Transport;
pub use reservation::{Backlog, Encoding, Reservation};
pub use room::SMALL_BYTES;
