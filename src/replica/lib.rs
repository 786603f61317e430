//! The key-value replica around the Raft core.
//!
//! - [`Replica`] joins the core, the key-value table ([`kv`]) and the waiting clients.
//! - [`interface`] defines the course's requests and answers. [`wire`] encodes them as JSON.
//! - [`record`] defines the facts that a replica reports about itself.
//! - [`control`] adjusts the core's knobs while the replica runs.
//! - [`store`] keeps the log on disk, and [`clock`] reads the time. Only these two do I/O.

pub mod clock;
pub mod control;
pub mod interface;
pub mod kv;
mod observer;
pub mod record;
mod replica;
pub mod store;
#[cfg(test)]
mod test_profiles;
pub mod wire;

pub use observer::Observer;
pub use replica::*;
