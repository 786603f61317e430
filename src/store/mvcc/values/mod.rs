//! Where the values are. Each stays where the log wrote it, and memory has only its place.
//!
//! - [`Version`]: one version of a key, without its value.
//! - [`Vault`]: the files with values. It removes those that no state needs (rule R60).
//! - `Values`: what one state needs to read its values, including those that are not written yet.
//! - `Copier`: writes the values that are not in the log, or must leave a sparse file.

mod copier;
mod recent;
mod vault;
mod version;

pub(crate) use copier::Copier;
pub(crate) use recent::{Home, Positions, Source, Values};
pub use vault::Vault;
pub(crate) use vault::locked;
pub(crate) use version::{FileId, Numbers, Place};
pub use version::{Revision, Version};
