//! Ways to observe a cluster: black boxes, traces and metrics. All of them are computed from
//! the records of its members. [`Sinks`] feeds them in both front ends.

mod cost;
pub mod metrics;
pub mod recorder;
pub mod scrape;
mod sinks;
pub mod trace;

pub use cost::RecordingCost;
pub use sinks::{Output, Sinks};
