//! Keeps this member's history of statistics.
//!
//! The `sampler` has a thread of its own. It detects pauses of the process, and each second
//! collects the member's sensors into a *slice*. The `writer` writes the file on another thread, so
//! that a stalled disk is recorded too.

mod past;
mod sampler;
mod writer;

pub use past::LoadedHistory;
pub use sampler::{Sources, start};
