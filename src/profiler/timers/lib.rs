//! Chooses the heartbeat interval and the election timeout of an unmodified etcd. The budget, the
//! doctor and the importer of captures all give this advice, each from its own measurements.
//!
//! `model` says what some [`Timers`] do in the measured [`Conditions`], and `forecast` tests them
//! on the elections that have happened. `advice` chooses the timers, `change` writes them as the
//! members' configuration has them, and `words` explains the choice.

mod advice;
mod change;
mod forecast;
mod model;
#[cfg(test)]
mod tests;
mod words;

pub use advice::{TimerAdvice, Verdict};
pub use forecast::Prediction;
pub use model::{Conditions, Election, Origin, Outcome, Stalls, Timers};
pub use words::shown;
