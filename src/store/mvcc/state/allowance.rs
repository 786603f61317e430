//! Limits what one request may read. A short transaction can name the whole store thousands of
//! times, and every member evaluates its comparisons (rule R56).

use super::keys::{Keys, OVERHEAD_BYTES};
use crate::api::Request;
use crate::error::Error;

/// A request may always read each version once. Beyond that, it may return this much...
const SPARE_BYTES: u64 = 64 << 20;
/// ...and look at this many keys.
const SPARE_VISITS: u64 = 4_000_000;
/// The memory of a version in a response, besides its key and value.
const RETURNED_BYTES: u64 = 128;

/// What a request may still read.
#[derive(Clone, Copy)]
pub(super) struct Allowance {
    bytes: u64,
    visits: u64,
}

impl Allowance {
    pub fn of(keys: &Keys) -> Allowance {
        let (bytes, visits) = (keys.bytes(), keys.bytes() / OVERHEAD_BYTES);
        Allowance { bytes: bytes + SPARE_BYTES, visits: visits + SPARE_VISITS }
    }

    /// Counts looks at `count` keys.
    pub fn visit(&mut self, count: u64) -> Result<(), Error> {
        self.visits = self.visits.checked_sub(count).ok_or(Error::ReadsTooMuch)?;
        Ok(())
    }

    /// Counts a version in the response, whose key and value have `bytes`.
    pub fn spend(&mut self, bytes: u64) -> Result<(), Error> {
        let bytes = bytes + RETURNED_BYTES;
        self.bytes = self.bytes.checked_sub(bytes).ok_or(Error::ReadsTooMuch)?;
        Ok(())
    }

    /// Counts the comparisons of `request`, and calls `read` for each other operation. Either
    /// branch of a transaction may run, so the costlier one counts.
    pub fn estimate(
        &mut self,
        keys: &Keys,
        request: &Request,
        read: &impl Fn(&Request, &mut Allowance) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let Request::Txn(txn) = request else { return read(request, self) };
        for compare in txn.compare.iter().filter(|compare| !compare.range_end.is_empty()) {
            let (count, _) = keys.count_range(&compare.key, &compare.range_end, keys.revision());
            self.visit(count as u64)?;
        }
        let before = *self;
        for branch in [&txn.success, &txn.failure] {
            let mut left = before;
            let mut requests = branch.iter().flat_map(|op| &op.request);
            requests.try_for_each(|request| left.estimate(keys, request, read))?;
            (self.bytes, self.visits) = (self.bytes.min(left.bytes), self.visits.min(left.visits));
        }
        Ok(())
    }
}
