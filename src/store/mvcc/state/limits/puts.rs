//! Computes the quota bytes that the puts of a request would add to a prefix.

use crate::api::{PutRequest, Request, RequestOp};
use crate::state::keys::{Keys, QUOTA_OVERHEAD_BYTES, quota_bytes};

/// The bytes of the quota that `put` takes.
pub fn cost_of(keys: &Keys, put: &PutRequest) -> u64 {
    if put.ignore_value {
        return keys.get(&put.key).map_or(0, quota_bytes);
    }
    (put.key.len() + put.value.len()) as u64 + QUOTA_OVERHEAD_BYTES
}

/// The highest sum of `bytes` over the puts that one branch of `request` makes under `prefix`.
pub fn max_branch_sum(prefix: &[u8], request: &Request, bytes: &dyn Fn(&PutRequest) -> u64) -> u64 {
    match request {
        Request::Put(put) if put.key.starts_with(prefix) => bytes(put),
        Request::Txn(txn) => {
            let of_branch = |branch: &[RequestOp]| -> u64 {
                let requests = branch.iter().flat_map(|op| &op.request);
                requests.map(|inner| max_branch_sum(prefix, inner, bytes)).sum()
            };
            of_branch(&txn.success).max(of_branch(&txn.failure))
        }
        Request::Put(_) | Request::Range(_) | Request::DeleteRange(_) => 0,
    }
}
