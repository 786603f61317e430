//! Properties of a key-value request that need no state: what the request may do, and whether it is
//! valid. Only a valid request becomes a log entry.

use std::collections::BTreeSet;

use crate::api::*;
use crate::error::Error;
use crate::operation::Operation;

impl From<Request> for RequestOp {
    fn from(request: Request) -> RequestOp {
        RequestOp { request: Some(request) }
    }
}

impl TxnRequest {
    /// The operations of both branches, without those of nested transactions.
    pub fn operations(&self) -> impl Iterator<Item = &Request> {
        self.success.iter().chain(&self.failure).flat_map(|op| &op.request)
    }
}

impl Compare {
    /// Whether the comparison needs the bytes of values. A digest can only tell whether two values
    /// are equal, not their order.
    pub const fn orders_values(&self) -> bool {
        let is_order = matches!(self.result, compare_result::GREATER | compare_result::LESS);
        self.target == compare_target::VALUE && is_order
    }
}

fn fail_if(is_wrong: bool, error: Error) -> Result<(), Error> {
    if is_wrong { Err(error) } else { Ok(()) }
}

impl Request {
    /// The operation under which this request is counted.
    pub const fn operation(&self) -> Operation {
        match self {
            Request::Range(_) => Operation::Range,
            Request::Put(_) => Operation::Put,
            Request::DeleteRange(_) => Operation::Delete,
            Request::Txn(_) => Operation::Txn,
        }
    }

    /// The first key of the request's operations, or else of its comparisons.
    pub fn first_key(&self) -> Option<&Bytes> {
        match self {
            Request::Range(RangeRequest { key, .. })
            | Request::Put(PutRequest { key, .. })
            | Request::DeleteRange(DeleteRangeRequest { key, .. }) => Some(key),
            Request::Txn(txn) => {
                let compared = txn.compare.first().map(|compare| &compare.key);
                txn.operations().find_map(Request::first_key).or(compared)
            }
        }
    }

    /// Whether a range, put or deletion anywhere in this request satisfies `test`.
    pub fn any(&self, test: impl Fn(&Request) -> bool + Copy) -> bool {
        match self {
            Request::Txn(txn) => txn.operations().any(|operation| operation.any(test)),
            operation => test(operation),
        }
    }

    /// Whether the request may look at many keys.
    pub fn has_wide_read(&self) -> bool {
        match self {
            Request::Range(range) => !range.range_end.is_empty(),
            Request::Txn(txn) => {
                txn.compare.iter().any(|compare| !compare.range_end.is_empty())
                    || txn.operations().any(Request::has_wide_read)
            }
            Request::Put(_) | Request::DeleteRange(_) => false,
        }
    }

    /// Whether applying the request may read values, which can mean waiting for the disk.
    pub fn needs_values(&self) -> bool {
        match self {
            Request::Range(range) => range.sort_target == sort_target::VALUE,
            Request::Put(put) => put.ignore_value,
            Request::DeleteRange(_) => false,
            Request::Txn(txn) => {
                txn.compare.iter().any(Compare::orders_values)
                    || txn.operations().any(Request::needs_values)
            }
        }
    }

    /// Whether the request may delete many keys.
    pub fn has_wide_delete(&self) -> bool {
        self.any(|operation| match operation {
            Request::DeleteRange(deletion) => !deletion.range_end.is_empty(),
            _ => false,
        })
    }

    /// Whether the request has a put or a deletion.
    pub fn has_write(&self) -> bool {
        self.any(|operation| !matches!(operation, Request::Range(_)))
    }

    /// Whether the request may add data.
    pub fn has_put(&self) -> bool {
        self.any(|operation| matches!(operation, Request::Put(_)))
    }

    /// Makes the checks that do not depend on the state.
    ///
    /// # Errors
    /// The first error, in etcd's order.
    pub fn check(&self, max_ops: usize) -> Result<(), Error> {
        self.check_fields(max_ops, MAX_TXN_DEPTH)?;
        self.write_set()?;
        Ok(())
    }

    fn check_fields(&self, max_ops: usize, max_depth: usize) -> Result<(), Error> {
        match self {
            Request::Range(range) => {
                fail_if(range.key.is_empty(), Error::EmptyKey)?;
                let has_known_order = (0..=sort_order::DESCEND).contains(&range.sort_order);
                let has_known_target = (0..=sort_target::VALUE).contains(&range.sort_target);
                fail_if(!has_known_order || !has_known_target, Error::InvalidSort)
            }
            Request::Put(put) => {
                fail_if(put.key.is_empty(), Error::EmptyKey)?;
                fail_if(put.ignore_value && !put.value.is_empty(), Error::ValueProvided)?;
                fail_if(put.ignore_lease && put.lease != 0, Error::LeaseProvided)
            }
            Request::DeleteRange(delete) => fail_if(delete.key.is_empty(), Error::EmptyKey),
            Request::Txn(txn) => {
                // As in etcd, the longest of the three lists counts, and a nested transaction gets
                // what its parents have left.
                let ops = txn.compare.len().max(txn.success.len()).max(txn.failure.len());
                let ops_left = max_ops.checked_sub(ops).ok_or(Error::TooManyOps)?;
                let depth_left = max_depth.checked_sub(1).ok_or(Error::TooManyOps)?;
                fail_if(txn.compare.iter().any(|compare| compare.key.is_empty()), Error::EmptyKey)?;
                for op in txn.success.iter().chain(&txn.failure) {
                    // This is etcd's error for an empty operation.
                    let operation = op.request.as_ref().ok_or(Error::KeyNotFound)?;
                    operation.check_fields(ops_left, depth_left)?;
                }
                Ok(())
            }
        }
    }

    /// The keys that the request may write. Fails if one branch could write a key twice.
    fn write_set(&self) -> Result<WriteSet<'_>, Error> {
        let mut set = WriteSet::default();
        match self {
            Request::Range(_) => {}
            Request::Put(put) => {
                set.puts.insert(&put.key);
            }
            Request::DeleteRange(delete) => set.deletes.push(delete),
            // Only one branch runs, so both may write the same key.
            Request::Txn(txn) => {
                set.extend(WriteSet::of_branch(&txn.success)?);
                set.extend(WriteSet::of_branch(&txn.failure)?);
            }
        }
        Ok(set)
    }
}

/// The keys that some operations may write.
#[derive(Default)]
struct WriteSet<'a> {
    puts: BTreeSet<&'a Bytes>,
    deletes: Vec<&'a DeleteRangeRequest>,
}

impl<'a> WriteSet<'a> {
    fn of_branch(branch: &'a [RequestOp]) -> Result<WriteSet<'a>, Error> {
        // etcd takes the operations in this order, and compares each put only with what came
        // before. So it accepts some conflicts between nested transactions, and we must too.
        let mut operations = Vec::from_iter(branch.iter().flat_map(|op| &op.request));
        operations.sort_by_key(|operation| match operation {
            Request::Range(_) | Request::DeleteRange(_) => 0,
            Request::Txn(_) => 1,
            Request::Put(_) => 2,
        });
        let mut set = WriteSet::default();
        for operation in operations {
            let next = operation.write_set()?;
            fail_if(next.puts.iter().any(|key| set.contains(key)), Error::DuplicateKey)?;
            set.extend(next);
        }
        Ok(set)
    }

    /// As in etcd, a deletion without an upper end conflicts with no put.
    fn contains(&self, key: &Bytes) -> bool {
        let covers = |delete: &&DeleteRangeRequest| {
            if delete.range_end.is_empty() {
                delete.key == key
            } else {
                (&delete.key..&delete.range_end).contains(&key)
            }
        };
        self.puts.contains(key) || self.deletes.iter().any(covers)
    }

    fn extend(&mut self, other: Self) {
        self.puts.extend(other.puts);
        self.deletes.extend(other.deletes);
    }
}
