//! Tunes a cluster by replaying its observed requests in the store's simulator.
//!
//! `observed` turns the observations into a replay, with the `clients` of their sample. `fit`
//! adjusts that replay to them, and `measure` compares its `figures` with them.
//! The `replayer` tries other settings, `choice` picks among them, and `curves` draws them.
//! `what_if` tries another cluster, and names the `blind_spots` of that replay. `answer` runs all
//! of those, and `document` shows the results.

mod answer;
mod blind_spots;
mod choice;
mod clients;
mod curves;
mod document;
mod figures;
mod fit;
mod measure;
mod observed;
mod replayer;
#[cfg(test)]
mod tests;
mod what_if;

pub(crate) use answer::timers_finding;
pub use answer::{ReplayOptions, Replays};
pub(crate) use choice::Baseline;
pub use curves::setting_chart;
pub use document::{links, price};
