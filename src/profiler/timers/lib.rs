//! Chooses `--heartbeat-interval` and `--election-timeout` for an unmodified etcd. The budget, the
//! doctor and the importer of captures all give this advice, each from its own measurements.
//!
//! `model` predicts the needless elections and the failover of some [`Timers`] in the measured
//! [`Conditions`]. `advice` chooses the timers, and `words` explains that choice.

mod advice;
mod model;
#[cfg(test)]
mod tests;
mod words;

pub use advice::{TimerAdvice, Verdict};
pub use model::{Conditions, Origin, Prediction, Stalls, Timers};
