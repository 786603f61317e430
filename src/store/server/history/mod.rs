//! Keeps this member's history.
//!
//! The `sampler` has a thread of its own. It notices when the process does not run, and makes a
//! slice each second from the member's sensors. The `writer` writes the file on another thread, so
//! that a stalled disk is recorded too.

mod past;
mod sampler;
mod writer;

pub use past::LoadedHistory;
pub use sampler::{Sources, start};
