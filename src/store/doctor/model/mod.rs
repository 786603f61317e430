//! What every part of a diagnosis works with.
//!
//! A detector reads the evidence through a `context`. It compares figures with the `thresholds`,
//! with their `baseline` and with their `trend`. It yields a `suspect` of some `kind`, with its
//! `advice`. The `symptoms` are what clients have suffered.

pub(crate) mod advice;
pub(crate) mod baseline;
pub(crate) mod context;
pub(crate) mod expected;
pub(crate) mod kind;
pub(crate) mod phrases;
pub(crate) mod suspect;
pub(crate) mod symptoms;
pub(crate) mod thresholds;
pub(crate) mod trend;
