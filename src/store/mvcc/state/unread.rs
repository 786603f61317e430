//! A response whose values are still on disk. The thread that applies entries serves everyone, so
//! it leaves the reading to the thread of the client that wants them (rule R64).

use super::keys::Keys;
use super::read_limit::ReadLimit;
use crate::api::{KeyValue, Response};
use crate::error::Error;
use crate::values::{Storage, Version};

/// The versions whose values are missing, each with its position among those of the response.
type Missing = Vec<(usize, Version)>;

/// Puts versions into one response, within its limit.
pub(super) struct Loader {
    pub limit: ReadLimit,
    /// How many versions the response has so far.
    count: usize,
    /// `None` if values are read at once.
    missing: Option<Missing>,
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

    /// Joins the `response` that was built from `keys` with what it lacks.
    pub fn finish(self, keys: &Keys, response: Response) -> Draft {
        let unread = self.missing.filter(|missing| !missing.is_empty()).map(|missing| {
            let storage = keys.values().storage().expect("a value is in memory or in a file");
            Box::new(Unread { missing, storage: storage.clone() })
        });
        Draft { response, unread }
    }
}

#[derive(Clone, Debug)]
struct Unread {
    missing: Missing,
    /// It keeps the files of those values.
    storage: Storage,
}

/// A response that may still lack values.
#[derive(Clone, Debug)]
pub struct Draft {
    response: Response,
    unread: Option<Box<Unread>>,
}

/// The versions in `response`, in the order in which they were loaded.
fn collect<'a>(response: &'a mut Response, found: &mut Vec<&'a mut KeyValue>) {
    match response {
        Response::Range(range) => found.extend(&mut range.kvs),
        Response::Put(put) => found.extend(&mut put.prev_kv),
        Response::DeleteRange(deletion) => found.extend(&mut deletion.prev_kvs),
        Response::Txn(txn) => {
            for inner in txn.responses.iter_mut().flat_map(|op| &mut op.response) {
                collect(inner, found);
            }
        }
    }
}

impl Draft {
    /// Whether it has all its values.
    pub const fn is_complete(&self) -> bool {
        self.unread.is_none()
    }

    /// Takes a single missing value from the operating system's cache. This never waits.
    pub fn read_cached(&mut self) {
        let Some(Unread { missing, storage }) = self.unread.as_deref() else { return };
        let [(position, version)] = &missing[..] else { return };
        let Some(value) = storage.read_cached(version) else { return };
        let mut all = Vec::new();
        collect(&mut self.response, &mut all);
        all[*position].value = value;
        self.unread = None;
    }

    /// Reads the missing values, which may wait for the disk.
    ///
    /// # Errors
    /// If one is damaged. After [`Error::Repairing`], another call goes on from there.
    pub fn read(&mut self) -> Result<(), Error> {
        let Some(Unread { missing, storage }) = self.unread.as_deref_mut() else { return Ok(()) };
        let mut all = Vec::new();
        collect(&mut self.response, &mut all);
        for (done, (position, version)) in missing.iter().enumerate() {
            assert!(all[*position].key == version.key(), "a value goes to another key");
            match storage.read(version) {
                Ok(value) => all[*position].value = value,
                Err(unavailable) => {
                    missing.drain(..done);
                    return Err(unavailable.into());
                }
            }
        }
        self.unread = None;
        Ok(())
    }

    /// The response. It must be complete.
    pub fn into_response(self) -> Response {
        assert!(self.is_complete(), "a response lacks values");
        self.response
    }
}

impl From<Response> for Draft {
    fn from(response: Response) -> Draft {
        Draft { response, unread: None }
    }
}

/// Only complete drafts are equal.
impl PartialEq for Draft {
    fn eq(&self, other: &Draft) -> bool {
        self.is_complete() && other.is_complete() && self.response == other.response
    }
}
