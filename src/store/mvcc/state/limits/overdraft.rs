//! The overdraft: the writes that a prefix at its quota still accepts, so that its clients can free
//! space or keep running (rule R86).
//!
//! Kubernetes updates an object a few times before it deletes the object. A lock, an election or
//! Patroni's failover creates a small key with a lease. A hot loop soon uses up both allowances.
//!
//! All members accept or refuse entries by these numbers, so other numbers need a new kind of
//! entry.

use prost::Message;

use super::puts::{cost_of, max_branch_sum};
use crate::api::{PutRequest, Request};
use crate::state::keys::{Keys, quota_bytes};
use crate::values::{Revision, Version};

/// How many times each key may be updated while its prefix is over its quota, until a compaction
/// drops those updates.
const MAX_UPDATES_PER_KEY: usize = 4;
/// An update beyond the quota may grow its key by a quarter, up to this many bytes, without using
/// the prefix's pool of extra bytes.
const FREE_GROWTH_BYTES: u64 = 256;
/// The pool of extra bytes that new keys and all further growth may use between two compactions,
/// and the most that one put may use.
const OVERDRAFT_POOL_BYTES: u64 = 16 << 10;
const MAX_OVERDRAFT_PER_PUT: u64 = 1 << 10;

/// The bytes of the overdraft's pool that a version of this many `bytes` uses, if it replaces
/// `old`.
pub fn overdraft_bytes(bytes: u64, old: Option<&Version>) -> u64 {
    let old_bytes = old.map_or(0, quota_bytes);
    bytes.saturating_sub(old_bytes + FREE_GROWTH_BYTES.min(old_bytes / 4))
}

/// How much of its overdraft (the extra bytes beyond its quota) one prefix has used. Snapshots
/// store this, so field numbers must never change.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct Overdraft {
    /// The revision before the first put beyond the limit; 0 if the latest put was within it.
    #[prost(int64, tag = "1")]
    since_revision: Revision,
    /// The bytes of the pool that were used since the revision `since_revision`, or since the last
    /// compaction.
    #[prost(uint64, tag = "2")]
    used_bytes: u64,
}

impl Overdraft {
    /// Whether the overdraft allows all puts that any branch of `request` makes under `prefix`.
    pub fn covers(self, keys: &Keys, prefix: &[u8], request: &Request) -> bool {
        let drawn_by = |put: &PutRequest| overdraft_bytes(cost_of(keys, put), keys.get(&put.key));
        let is_refused = |part: &Request| match part {
            Request::Put(put) if put.key.starts_with(prefix) => {
                drawn_by(put) > MAX_OVERDRAFT_PER_PUT || !self.allows_key(keys, put)
            }
            _ => false,
        };
        let pool_left = OVERDRAFT_POOL_BYTES.saturating_sub(self.used_bytes);
        !request.any(is_refused) && max_branch_sum(prefix, request, &drawn_by) <= pool_left
    }

    fn allows_key(self, keys: &Keys, put: &PutRequest) -> bool {
        match keys.get(&put.key) {
            Some(_) => {
                self.since_revision == 0
                    || !keys.was_replaced(&put.key, MAX_UPDATES_PER_KEY, self.since_revision)
            }
            None => put.lease != 0,
        }
    }

    /// Records that the puts of `revision` exceeded the limit, and used `drawn` bytes of the
    /// overdraft's pool.
    pub const fn on_used(&mut self, revision: Revision, drawn: u64) {
        if self.since_revision == 0 {
            self.since_revision = revision - 1;
        }
        self.used_bytes += drawn;
    }

    /// Deleting a key returns the bytes that its last update may have used, so that deleting
    /// objects never empties the pool. A key that was created during the overdraft returns nothing,
    /// or a loop of creating and deleting could go on for ever.
    pub fn on_deleted(&mut self, old: &Version) {
        if old.create_revision() <= self.since_revision {
            self.used_bytes =
                self.used_bytes.saturating_sub(quota_bytes(old).min(MAX_OVERDRAFT_PER_PUT));
        }
    }

    pub const fn on_compaction(&mut self) {
        self.used_bytes = 0;
    }
}
