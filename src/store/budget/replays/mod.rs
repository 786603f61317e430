//! Tunes a cluster by replaying its observed requests in the store's simulator.
//!
//! `observed` turns the observations into a replay, and `measure` compares its `figures` with them.
//! `choice` tries other settings, and `what_if` another cluster. `answer` runs all of those, and
//! `document` and `charts` show the results.

mod answer;
mod charts;
mod choice;
mod document;
mod figures;
mod measure;
mod observed;
#[cfg(test)]
mod tests;
mod what_if;

pub(crate) use answer::timers_finding;
pub use answer::{ReplayError, ReplayOptions, Replays};
pub use charts::{batch_wait_chart, failover_chart};
pub use choice::{BatchWaitPoint, FailoverPoint, ReportBaseline};
pub use document::{curves, links, price};
pub use figures::{Figures, LinkBytes};
pub use measure::Accuracy;
pub use what_if::{Change, WhatIf};
