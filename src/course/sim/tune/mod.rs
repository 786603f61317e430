//! Tuning by experiment in virtual time: verify findings, compare profiles, and search for better
//! ones.
//!
//! # How to read it
//!
//! - `experiment`: reruns a scenario; `figures`: the objectives and their weights;
//! - `verify`: checks each finding's prediction with reruns (design §6); `advice`: the advice of a
//!   report as a profile;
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
mod knobs;
mod model;
mod profile;
mod profile_lines;
mod search;
mod select;
mod verify;

pub use advice::advised_profile;
pub use compare::{ComparedProfile, ComparedRow, Comparison, compare, side_by_side};
pub use error::TuneError;
pub use experiment::{Examined, Experiment, ExperimentError, Rerun};
pub use figures::{Figures, OBJECTIVES, Objective, Quantiles, RunFigures, Weights};
pub use files::{document, files_of_a_search, gather, leave_finalists, write_front};
pub use fork::{ForkError, Forked, fork};
pub use found::{Finalist, Floors, Found, FrontMember, Verdict, conclude, finalists};
#[doc(hidden)]
pub use journal::SearchJournal as Journal;
pub use journal::{JOURNAL, SearchJournal};
pub use knobs::knob;
pub use model::model;
pub use profile::profile_text;
pub use search::{Progress, Runner, SEEDS, Search, SearchObserver, Trial};
pub use verify::verify;
