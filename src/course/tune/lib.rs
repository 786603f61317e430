//! The evaluator of simulated runs, and the advice that it gives.
//!
//! # How to read it
//!
//! - `experiment`: reruns a scenario; `objective`: the figures of a run that a user can weigh;
//! - `judge`: measures settings and their price, for every command that advises or compares;
//! - `advice`: the search of a report, and its frontier; `long_search`: the same with more runs;
//!   `shards`: that search in parts;
//! - `compare`: profiles side by side;
//! - `fork`: a kept run once more, with other settings from a moment on;
//! - `model`: an imported run on replicas that imitate etcd.

mod advice;
mod compare;
mod experiment;
mod fork;
mod judge;
mod long_search;
mod model;
mod objective;
mod shards;

pub use advice::{
    AcceptedPrice, Advice, Choice, Detail, advise, advised_profile, budget_table, first_screen,
    frontier, measure_findings, propose_findings, rebuilt_scenario, setting_charts, shown_figures,
    verification,
};
pub use compare::{ComparedProfile, ComparedRow, Comparison, side_by_side};
pub use experiment::{Experiment, Rerun, failed_checks};
pub use fork::{ForkError, fork};
pub use judge::{Harm, Judge, Reruns, thorough_seeds};
pub use long_search::{Found, LongSearch};
pub use model::model;
pub use objective::{Objective, RunFigures, Weights};
pub use shards::{FINALISTS, MergeError, finalists_text, gather, is_finished};
