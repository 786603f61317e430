//! What a full prefix still accepts, so that its clients can make room or keep running (rule R86).
//!
//! Kubernetes updates an object a few times before it deletes the object. A lock, an election or
//! Patroni's failover creates a small key with a lease. A hot loop soon uses up both allowances.
//!
//! Members judge entries by these numbers, so other numbers need a new kind of entry.

use prost::Message;

use super::puts::{cost_of, max_branch_sum};
use crate::api::{PutRequest, Request};
use crate::state::keys::{Keys, quota_bytes};
use crate::values::{Revision, Version};

/// How often each key may be updated, until a compaction hides those updates.
const MAX_UPDATES_PER_KEY: usize = 4;
/// An update may add a quarter to its key, up to this much, without drawing on the pool.
const FREE_GROWTH_BYTES: u64 = 256;
/// What new keys and all further growth may take between two compactions, and in one put.
const OVERDRAFT_POOL_BYTES: u64 = 16 << 10;
const MAX_OVERDRAFT_PER_PUT: u64 = 1 << 10;

/// What a version of this many `bytes` draws on the pool, if it replaces `old`.
pub fn overdraft_bytes(bytes: u64, old: Option<&Version>) -> u64 {
    let old_bytes = old.map_or(0, quota_bytes);
    bytes.saturating_sub(old_bytes + FREE_GROWTH_BYTES.min(old_bytes / 4))
}

/// What one prefix has used of its overdraft. Snapshots store this, so field numbers must never
/// change.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct Overdraft {
    /// The revision before the first put beyond the limit; 0 if the latest put was within it.
    #[prost(int64, tag = "1")]
    since_revision: Revision,
    /// What was drawn on the pool since then, or since the last compaction.
    #[prost(uint64, tag = "2")]
    used_bytes: u64,
}

impl Overdraft {
    /// Whether this covers all that any branch of `request` puts under `prefix`.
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

    /// The puts of `revision` have exceeded the limit, and have `drawn` that much on the pool.
    pub const fn on_used(&mut self, revision: Revision, drawn: u64) {
        if self.since_revision == 0 {
            self.since_revision = revision - 1;
        }
        self.used_bytes += drawn;
    }

    /// Deleting a key gives back what its last update may have drawn, so that a clean-up never
    /// empties the pool. A key from the time of the overdraft gives nothing, or a loop could go on.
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
