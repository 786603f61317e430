//! The evaluator of simulated runs, for `budget`, `tune` and `compare`.
//!
//! It `runs` settings on the user's scenarios and on `variants` of them. A `tally` follows each
//! run, which leaves a `sample` among the `reruns`. `figures`, `latency` and `elections` pool the
//! samples, and `spread` says what other seeds could give. `prices`, `harm` and `lease` compare two
//! settings. A run is done only when a figure needs it, so settings that fail early cost little.

mod elections;
mod figures;
mod harm;
mod latency;
mod lease;
mod prices;
mod reruns;
mod runs;
mod sample;
mod spread;
mod tally;
#[cfg(test)]
mod tests;
mod variants;

pub use harm::Harm;
pub(crate) use lease::warnings;
pub use reruns::Reruns;
pub use runs::{Judge, thorough_seeds};
pub(crate) use sample::Sample;
