//! A response whose values are still on disk, or whose ranges have not run yet. The thread that
//! applies entries serves everyone, so it leaves that work to the client's own thread (rule R64).

use super::keys::Keys;
use super::loader::{MissingValues, ValueLoader};
use super::range;
use super::read_limit::ReadLimit;
use crate::api::{Bytes, KeyValue, RangeRequest, RangeResponse, Response};
use crate::error::Error;
use crate::values::ValueStorage;

/// A range of a transaction that has not run yet.
#[derive(Clone, Debug)]
pub(super) struct DeferredRange {
    /// The range's position among the ranges of the response.
    pub position: usize,
    /// The keys as they were at the range's position in the transaction.
    pub keys: Keys,
    pub request: RangeRequest,
}

#[derive(Clone, Debug)]
struct UnloadedValues {
    missing: MissingValues,
    /// Keeps the files of the missing values from being deleted. `None` only if no value is
    /// missing.
    storage: Option<ValueStorage>,
    deferred_ranges: Vec<DeferredRange>,
    /// The remaining read limit for the deferred ranges.
    limit: ReadLimit,
}

/// A response that may still lack values and ranges.
#[derive(Clone, Debug)]
pub struct DraftResponse {
    response: Response,
    unloaded_values: Option<Box<UnloadedValues>>,
    pub(super) is_no_op: bool,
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

/// The responses of all ranges in `response`, in the order in which they come.
fn collect_ranges<'a>(response: &'a mut Response, found: &mut Vec<&'a mut RangeResponse>) {
    match response {
        Response::Range(range) => found.push(range),
        Response::Put(_) | Response::DeleteRange(_) => {}
        Response::Txn(txn) => {
            for inner in txn.responses.iter_mut().flat_map(|op| &mut op.response) {
                collect_ranges(inner, found);
            }
        }
    }
}

impl UnloadedValues {
    /// The position and the bytes of the missing value, if a single value is all that the response
    /// lacks, and the operating system has that in memory.
    fn only_value_if_cached(&self) -> Option<(usize, Bytes)> {
        let lacks_one_value = self.missing.len() == 1 && self.deferred_ranges.is_empty();
        if !lacks_one_value {
            return None;
        }
        let (position, version) = &self.missing[0];
        let value = self.storage.as_ref()?.read_cached(version)?;
        Some((*position, value))
    }

    fn read_values(&mut self, response: &mut Response) -> Result<(), Error> {
        let mut all = Vec::new();
        collect(response, &mut all);
        for (done, (position, version)) in self.missing.iter().enumerate() {
            assert!(all[*position].key == version.key(), "a value goes to another key");
            match self.storage.as_ref().expect("a missing value is in a file").read(version) {
                Ok(value) => all[*position].value = value,
                Err(unavailable) => {
                    self.missing.drain(..done);
                    return Err(unavailable.into());
                }
            }
        }
        self.missing.clear();
        Ok(())
    }

    /// Runs the deferred ranges. This adds versions to the response, so it must follow
    /// [`UnloadedValues::read_values`].
    fn run_ranges(&mut self, response: &mut Response) -> Result<(), Error> {
        let mut all = Vec::new();
        collect_ranges(response, &mut all);
        while let Some(DeferredRange { position, keys, request }) = self.deferred_ranges.last() {
            let mut loader = ValueLoader::eager(self.limit);
            *all[*position] = range::read(keys, request, &mut loader)?;
            self.limit = loader.limit;
            self.deferred_ranges.pop();
        }
        Ok(())
    }
}

impl DraftResponse {
    /// The `response` that `loader` has built from `keys`. It lacks the `deferred_ranges`.
    pub(super) fn new(
        response: Response,
        keys: &Keys,
        loader: ValueLoader,
        deferred_ranges: Vec<DeferredRange>,
    ) -> DraftResponse {
        let missing = loader.deferred_values.unwrap_or_default();
        if missing.is_empty() && deferred_ranges.is_empty() {
            return response.into();
        }
        let storage = keys.values().storage().cloned();
        let unread = UnloadedValues { missing, storage, deferred_ranges, limit: loader.limit };
        DraftResponse { response, unloaded_values: Some(Box::new(unread)), is_no_op: false }
    }

    /// Whether the request has only put the values and leases that its keys had already.
    pub const fn is_no_op(&self) -> bool {
        self.is_no_op
    }

    /// The size of the values in a range response, including the values that are not loaded yet.
    pub fn value_bytes(&self) -> u64 {
        let Response::Range(range) = &self.response else { return 0 };
        let loaded = range.kvs.iter().map(|version| version.value.len() as u64);
        let missing = self.unloaded_values.iter().flat_map(|unread| &unread.missing);
        loaded.chain(missing.map(|(_, version)| version.metadata().value_bytes)).sum()
    }

    /// Whether the response lacks nothing.
    pub const fn is_complete(&self) -> bool {
        self.unloaded_values.is_none()
    }

    /// Takes a single missing value from the operating system's cache. This never waits.
    pub fn read_cached(&mut self) {
        let Some(unread) = &self.unloaded_values else { return };
        let Some((position, value)) = unread.only_value_if_cached() else { return };
        let mut all = Vec::new();
        collect(&mut self.response, &mut all);
        all[position].value = value;
        self.unloaded_values = None;
    }

    /// Loads the missing values and runs the deferred ranges. That may take long, and may wait for
    /// the disk.
    ///
    /// # Errors
    /// If the request reads too much, or a value is damaged. After [`Error::Repairing`], another
    /// call continues where this one stopped.
    pub fn read(&mut self) -> Result<(), Error> {
        if let Some(unread) = &mut self.unloaded_values {
            unread.read_values(&mut self.response)?;
            unread.run_ranges(&mut self.response)?;
        }
        self.unloaded_values = None;
        Ok(())
    }

    /// The response. It must be complete.
    pub fn into_response(self) -> Response {
        assert!(self.is_complete(), "a response lacks values");
        self.response
    }
}

impl From<Response> for DraftResponse {
    fn from(response: Response) -> DraftResponse {
        DraftResponse { response, unloaded_values: None, is_no_op: false }
    }
}

/// Two drafts compare equal only if both are complete.
impl PartialEq for DraftResponse {
    fn eq(&self, other: &DraftResponse) -> bool {
        self.is_complete() && other.is_complete() && self.response == other.response
    }
}
