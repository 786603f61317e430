//! Root cause analysis: turns the suspects into troubles and a verdict.
//!
//! 1. `effects` folds the suspects that follow from others into those.
//! 2. `blame` follows each symptom along the request's path, to a suspect that was there at the
//!    time and is large enough. What is left is unexplained.
//! 3. `groups` puts the suspects of one cause together, and `own_settings` takes the blame off a
//!    client if a setting explains them.
//! 4. Each group becomes a `trouble`, and `triggers` adds who has set it off.
//! 5. The worst trouble decides the `verdict`.

pub(crate) mod blame;
pub(crate) mod effects;
pub(crate) mod groups;
pub(crate) mod own_settings;
pub(crate) mod triggers;
pub(crate) mod trouble;
pub(crate) mod verdict;
