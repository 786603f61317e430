//! Ways to observe a cluster: black boxes, traces, metrics and the terminal view. All of them are
//! computed from the records of its members. [`Sinks`] feeds them in both front ends.

mod cost;
pub mod metrics;
pub mod recorder;
pub mod scrape;
mod sinks;
#[cfg(feature = "top")]
pub mod top;
pub mod trace;

pub use cost::RecordingCost;
pub use sinks::{Output, Sinks};
