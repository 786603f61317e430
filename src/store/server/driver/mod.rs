//! Runs the member's `Node`, on a thread that it shares only with the peers.
//!
//! The `event_loop` answers the clients that are `waiting`, and its `publisher` shows them each new
//! state. `workers` write to the disk and apply entries on their own threads. The `instruments` get
//! the node's records and the followers' `lag`. The `compactor` drops old versions. The `tracer`
//! opens the node's spans, and `budget` reports what the node decides about its budget.

mod budget;
pub mod compactor;
mod event_loop;
mod instruments;
mod lag;
mod placement;
mod publisher;
mod tracer;
pub mod waiting;
mod workers;

pub use event_loop::{Dependencies, Driver, Exit};
