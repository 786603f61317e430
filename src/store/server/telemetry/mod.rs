//! What the other parts report to. Nothing here reaches the node.
//!
//! - Each call has an `account`, and some have `spans`. `kubernetes` finds who is behind a write.
//! - `metrics` has the series for Prometheus, and `sensors` has the figures for the doctor.
//! - `logging` formats the log, and `log_queue` writes it. `damage` has its lines about bad files.

pub mod account;
pub mod damage;
mod kubernetes;
mod log_queue;
pub mod logging;
pub mod metrics;
pub mod sensors;
pub mod spans;

use std::sync::Arc;
use std::sync::mpsc::Receiver;

use laconic_mvcc::node::Node;
use laconic_records::MonotonicClock;

use crate::flags::Flags;
use account::Profiler;
use sensors::meters::{HistoryRequest, Meters};

/// Where the parts of a member report what they do.
#[derive(Clone)]
pub struct Telemetry {
    pub profiler: Arc<Profiler>,
    pub meters: Arc<Meters>,
}

impl Telemetry {
    /// The telemetry of a member with this `node`, and the sampler's end of its requests.
    pub fn new(
        flags: &Flags,
        node: &Node,
        clock: MonotonicClock,
    ) -> (Telemetry, Receiver<HistoryRequest>) {
        let profiler = Arc::new(Profiler::new(flags, clock));
        profiler.update_members(&node.state().members);
        let (meters, requests) = Meters::new(node, clock.now());
        (Telemetry { profiler, meters: Arc::new(meters) }, requests)
    }
}
