//! Root cause analysis: turns the suspects (possible causes that the detectors have found) into
//! troubles (the reported causes) and a verdict.
//!
//! 1. `effects` merges the suspects that follow from others into their causes.
//! 2. `blame` follows each symptom along the request's path, to a suspect that was there at the
//!    time and is large enough. What is left is unexplained.
//! 3. `groups` puts the suspects of one cause together, and `own_settings` takes the blame off a
//!    client if a setting explains them. `gates` names the gate at which requests have waited.
//! 4. Each group becomes a `trouble`, and `triggers` adds the administrative action that has set it
//!    off.
//! 5. The worst trouble decides the `verdict`.

pub(crate) mod blame;
pub(crate) mod effects;
mod gates;
pub(crate) mod groups;
pub(crate) mod own_settings;
pub(crate) mod triggers;
pub(crate) mod trouble;
pub(crate) mod verdict;
