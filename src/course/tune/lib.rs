//! Tuning by experiment in virtual time: measure findings, compare profiles, and search for better
//! ones.
//!
//! # How to read it
//!
//! - `experiment`: reruns a scenario; `figures`: the objectives and their weights;
//! - `judge`: measures settings and their price, for every command that advises or compares;
//! - `advice`: the advice and the curves of a report; `pick`: the judge's say on a search;
//! - `compare`: profiles side by side;
//! - `fork`: a kept run once more, with other knobs from a moment on;
//! - `knobs`: the search space; `design`: chooses points in it; `select`: ranks trials; `search`:
//!   the race; `journal`: saves its runs;
//! - `found`: the Pareto front and its validation; `files`: the result as files; `profile`: the
//!   picked trial as a profile; `profile_lines`: what both kinds of profile share.

mod advice;
mod compare;
mod design;
mod error;
mod experiment;
mod figures;
mod files;
mod fork;
mod found;
mod journal;
mod judge;
mod knobs;
mod model;
mod pick;
mod profile;
mod profile_lines;
mod search;
mod select;

pub use advice::{
    AcceptedPrice, Advice, Choice, Curve, Detail, advise, advised_profile, curves, first_screen,
    measure_findings, propose_findings, rebuilt_scenario, verification,
};
pub use compare::{ComparedProfile, ComparedRow, Comparison, compare, side_by_side};
pub use error::TuneError;
pub use experiment::{Examined, Experiment, ExperimentError, Rerun};
pub use figures::{Figures, OBJECTIVES, Objective, Quantiles, RunFigures, Weights};
pub use files::{document, files_of_a_search, gather, leave_finalists, write_front};
pub use fork::{ForkError, Forked, fork};
pub use found::{Finalist, Floors, Found, FrontMember, Verdict, conclude, finalists};
pub use journal::{JOURNAL, SearchJournal};
pub use judge::{
    Harm, Judge, Measure, Price, Scorecard, USUAL_SEEDS, scorecard_table, thorough_seeds,
};
pub use knobs::knob;
pub use model::model;
pub use pick::pick;
pub use profile::profile_text;
pub use profile_lines::budget_table;
pub use search::{Progress, Runner, SEEDS, Search, SearchObserver, Trial};
