//! Puts versions into a response, with their values or for now without them.

use super::keys::Keys;
use super::read_limit::ReadLimit;
use crate::api::KeyValue;
use crate::error::Error;
use crate::values::Version;

/// The versions whose values are missing, each with its position among those of the response.
pub(super) type Missing = Vec<(usize, Version)>;

/// Puts versions into one response, within its limit.
pub(super) struct Loader {
    pub limit: ReadLimit,
    /// How many versions the response has so far.
    count: usize,
    /// `None` if values are read at once.
    pub missing: Option<Missing>,
}

impl Loader {
    /// A loader that reads from the disk.
    pub const fn eager(limit: ReadLimit) -> Loader {
        Loader { limit, count: 0, missing: None }
    }

    /// A loader that takes only the values that are in memory.
    pub const fn lazy(limit: ReadLimit) -> Loader {
        Loader { limit, count: 0, missing: Some(Vec::new()) }
    }

    /// The next version of the response.
    pub fn load(&mut self, keys: &Keys, version: &Version) -> Result<KeyValue, Error> {
        self.limit.spend(version.key().len() as u64 + version.numbers().value_bytes)?;
        let position = self.count;
        self.count += 1;
        let Some(missing) = &mut self.missing else { return keys.load(version) };
        let value = keys.values().in_memory(version);
        if value.is_none() {
            missing.push((position, version.clone()));
        }
        Ok(version.with_value(value.unwrap_or_default()))
    }

    /// The next version of a response that leaves its value out.
    pub fn load_key(&mut self, version: &Version) -> Result<KeyValue, Error> {
        self.limit.spend(version.key().len() as u64)?;
        self.count += 1;
        Ok(version.with_value(Default::default()))
    }
}
