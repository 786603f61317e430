//! Checks and coverage marks for the simulators and the model checker. Nothing here affects a
//! decision.
//!
//! - `invariants`: the safety properties of the Raft paper;
//! - `safety_checks`: each vote, commit and lease is justified by what the other members did;
//! - `coverage`: which rare branches a run has reached.

pub(crate) mod coverage;
pub mod invariants;
pub mod safety_checks;
