//! The types that all parts of a diagnosis work with.
//!
//! A detector reads the evidence through a `context`. It compares figures with the `thresholds`,
//! with their `baseline` and with their `trend`. It yields a `suspect`, which is a possible cause
//! of some `kind`, with its `advice`. The `symptoms` are the clients' slow and failed requests.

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
