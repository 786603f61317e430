//! The course's key-value replica around the Raft core. It does no I/O.
//!
//! - [`Replica`] joins the core, the key-value table ([`kv`]) and the waiting clients.
//! - [`interface`] defines the course's requests and answers. [`wire`] encodes them as JSON.
//! - [`control`] adapts the core's settings while the replica runs.

pub mod control;
pub mod interface;
pub mod kv;
mod node;
pub mod wire;

pub use node::{Arrival, MAX_RECALLED, Named, Replica, named_by};
