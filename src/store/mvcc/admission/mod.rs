//! Admission control: decides which requests a member accepts, and when. Under overload, this
//! backpressure keeps up the throughput.
//!
//! An [`AdmissionGate`] admits requests up to its [`ConcurrencyLimit`]. The other requests wait in
//! a [`FairQueue`] (rule R87). [`RateLimiter`] refuses the puts beyond a prefix's limit (rule R86).
//! None of these types has a clock.

mod cost;
mod gate;
mod own_latency;
mod period;
mod queue;
mod rates;
mod window;
mod write;

pub use cost::{
    LARGE_VALUE_BYTES, cost_of, cost_to_apply, has_large_response, is_large_sort, memory_of,
};
pub use gate::{AdmissionGate, MAX_WAITING, MAX_WAITING_BYTES};
pub use queue::{FairQueue, Flow, QueuePosition};
pub use rates::RateLimiter;
pub use window::ConcurrencyLimit;
pub use write::{CompletedWrite, WritePath};
