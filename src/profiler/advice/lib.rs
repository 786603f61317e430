//! The middle of the profiler's pipeline: observation → evaluator → advice → report.
//!
//! An [`Evaluator`] says what some settings would do to the observed cluster, as the figures of a
//! [`Scorecard`]. A [`Search`] walks to better settings, and a [`Policy`] says which are better. A
//! [`Frontier`] has the trade-off around the result. This crate knows no simulator.

mod evaluator;
mod frontier;
mod scorecard;
mod search;

pub use evaluator::Evaluator;
pub use frontier::{Curve, Frontier, Point, Quantiles};
pub use scorecard::{Measure, Price, Scorecard, Seeds, scorecard_table};
pub use search::{Policy, Ruling, Search};

/// The version of the JSON of a search and of a comparison.
pub const SCHEMA: u32 = 1;
