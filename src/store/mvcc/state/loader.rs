//! Loads key versions into a response, either with their values or with the values left for later.

use super::keys::Keys;
use super::read_limit::ReadLimit;
use crate::api::KeyValue;
use crate::error::Error;
use crate::values::Version;

/// The versions whose values are missing, each with its position among those of the response.
pub(super) type MissingValues = Vec<(usize, Version)>;

/// Puts versions into one response, within its limit.
pub(super) struct ValueLoader {
    pub limit: ReadLimit,
    /// How many versions the response has so far.
    count: usize,
    /// The versions whose values are left for later. `None` if values are read at once.
    pub deferred_values: Option<MissingValues>,
}

impl ValueLoader {
    /// A loader that reads from the disk.
    pub const fn eager(limit: ReadLimit) -> ValueLoader {
        ValueLoader { limit, count: 0, deferred_values: None }
    }

    /// A loader that takes only the values that are in memory.
    pub const fn lazy(limit: ReadLimit) -> ValueLoader {
        ValueLoader { limit, count: 0, deferred_values: Some(Vec::new()) }
    }

    /// Counts the next version of the response with its value, and returns its position.
    fn admit(&mut self, version: &Version) -> Result<usize, Error> {
        self.limit.charge_for_bytes(version.key().len() as u64 + version.metadata().value_bytes)?;
        self.count += 1;
        Ok(self.count - 1)
    }

    /// The next version of the response.
    pub fn load(&mut self, keys: &Keys, version: &Version) -> Result<KeyValue, Error> {
        let position = self.admit(version)?;
        let Some(missing) = &mut self.deferred_values else { return keys.load(version) };
        let value = keys.values().in_memory(version);
        if value.is_none() {
            missing.push((position, version.clone()));
        }
        Ok(version.with_value(value.unwrap_or_default()))
    }

    /// The next versions of the response. Values that follow each other on disk share a read.
    pub fn load_all(&mut self, keys: &Keys, versions: &[&Version]) -> Result<Vec<KeyValue>, Error> {
        let mut loaded = Vec::with_capacity(versions.len());
        while let rest @ [next, ..] = &versions[loaded.len()..] {
            let is_eager = self.deferred_values.is_none();
            let run = if is_eager { keys.values().read_run(rest) } else { Vec::new() };
            if run.is_empty() {
                loaded.push(self.load(keys, next)?);
            }
            for (version, value) in rest.iter().zip(run) {
                self.admit(version)?;
                loaded.push(version.with_value(value));
            }
        }
        Ok(loaded)
    }

    /// The next version of a response that leaves its value out.
    pub fn load_key(&mut self, version: &Version) -> Result<KeyValue, Error> {
        self.limit.charge_for_bytes(version.key().len() as u64)?;
        self.count += 1;
        Ok(version.with_value(Default::default()))
    }
}
