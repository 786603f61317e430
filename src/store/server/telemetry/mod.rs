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
mod spans;
