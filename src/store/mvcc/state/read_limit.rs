//! Limits what one request may read. A short transaction can name the whole store thousands of
//! times, and every member evaluates its comparisons (rule R56).

use super::keys::{Keys, OVERHEAD_BYTES};
use crate::api::Request;
use crate::error::Error;
use crate::values::Version;

/// How much a request may return beyond the size of the store.
const EXTRA_READ_BYTES: u64 = 64 << 20;
/// How many keys a request may look at beyond the number in the store.
const EXTRA_KEY_VISITS: u64 = 4_000_000;
/// The memory of a version in a response, besides its key and value.
pub(super) const RESPONSE_OVERHEAD_BYTES: u64 = 128;

/// The memory that `version` takes in a response. The index knows this without the value.
pub fn returned_bytes(version: &Version) -> u64 {
    version.key().len() as u64 + version.metadata().value_bytes + RESPONSE_OVERHEAD_BYTES
}

/// The remaining budget of bytes and visited keys that a request may read.
#[derive(Clone, Copy, Debug)]
pub(super) struct ReadLimit {
    bytes: u64,
    visits: u64,
}

impl ReadLimit {
    /// The limit of a new request. It may always read each stored version once.
    pub fn of(keys: &Keys) -> ReadLimit {
        let most_versions = keys.bytes() / OVERHEAD_BYTES;
        ReadLimit {
            bytes: keys.bytes() + EXTRA_READ_BYTES,
            visits: most_versions + EXTRA_KEY_VISITS,
        }
    }

    /// How many bytes the request may still return.
    pub const fn bytes(self) -> u64 {
        self.bytes
    }

    /// How many bytes the limit has counted since it was `earlier`.
    pub const fn bytes_since(self, earlier: ReadLimit) -> u64 {
        earlier.bytes - self.bytes
    }

    /// Charges the request for visiting `count` keys.
    pub fn charge_for_keys(&mut self, count: usize) -> Result<(), Error> {
        self.visits = self.visits.checked_sub(count as u64).ok_or(Error::ReadsTooMuch)?;
        Ok(())
    }

    /// Charges the request for one version, of which the response has this many `bytes`.
    pub fn charge_for_bytes(&mut self, bytes: u64) -> Result<(), Error> {
        self.bytes =
            self.bytes.checked_sub(bytes + RESPONSE_OVERHEAD_BYTES).ok_or(Error::ReadsTooMuch)?;
        Ok(())
    }

    /// Counts the comparisons of `request`, and calls `count_operation` for each other operation.
    /// Either branch of a transaction may run, so the costlier one counts.
    pub fn estimate(
        &mut self,
        keys: &Keys,
        request: &Request,
        count_operation: &impl Fn(&Request, &mut ReadLimit) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let Request::Txn(txn) = request else { return count_operation(request, self) };
        for compare in txn.compare.iter().filter(|compare| !compare.range_end.is_empty()) {
            let (count, _) = keys.count_range(&compare.key, &compare.range_end, keys.revision());
            self.charge_for_keys(count)?;
        }
        let before_branch = *self;
        for branch in [&txn.success, &txn.failure] {
            let mut left = before_branch;
            for request in branch.iter().flat_map(|op| &op.request) {
                left.estimate(keys, request, count_operation)?;
            }
            self.bytes = self.bytes.min(left.bytes);
            self.visits = self.visits.min(left.visits);
        }
        Ok(())
    }
}
