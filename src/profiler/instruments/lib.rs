//! Ways to observe a cluster: black boxes, traces, metrics and the terminal view. All of them are
//! computed from the records of its replicas.

pub mod metrics;
pub mod recorder;
pub mod scrape;
#[cfg(feature = "top")]
pub mod top;
pub mod trace;
