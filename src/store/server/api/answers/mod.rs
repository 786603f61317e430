//! Backpressure for responses: limits the memory of the responses that clients have not read yet
//! (rule R87).
//!
//! A call computes its response's size from the key index, and makes a `reservation` before it
//! loads any value. That gives the response a `permit` in one of the member's memory pools. The
//! encoded response then waits in the call's `response_buffer`, from which the HTTP `body` takes it
//! in pieces. Each piece returns its part of the permit when its memory is freed.
//!
//! The `reader` of a connection knows whether the client still makes progress. While responses wait
//! for memory, the member's `ledger` resets the streams that have stalled.

mod body;
mod ledger;
mod permit;
mod reader;
mod registry;
mod reservation;
mod response_buffer;
#[cfg(test)]
mod tests;

pub use body::{HttpResponse, LastFrameFn, ResponseBody, ResponseReceiver};
pub use ledger::ResponseLedger;
pub use permit::{SMALL_RESPONSE_BYTES, UNCOUNTED_RESPONSE_BYTES};
pub use reader::Transport;
pub use reservation::{ConnectionBacklog, Encoding, Reservation};
pub use response_buffer::{CallKind, Payload, ResponseBuffer};
