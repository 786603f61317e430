//! What a full prefix still accepts, so that its clients can make room or keep running (rule R86).
//!
//! Kubernetes updates an object a few times before it deletes the object. A lock, an election or
//! Patroni's failover creates a small key with a lease. A hot loop soon uses up both allowances.
//!
//! Members judge entries by these numbers, so other numbers need a new kind of entry.

use prost::Message;

use super::{cost_of, most_of};
use crate::api::{PutRequest, Request};
use crate::state::keys::{Keys, quota_bytes};
use crate::values::Revision;

/// How often each key may be updated, until a compaction hides those updates.
const UPDATES: usize = 4;
/// By how much one put may add to the current data.
const GROWTH_BYTES: u64 = 1 << 10;
/// How much new keys may take between two compactions.
const NEW_KEY_BYTES: u64 = 16 << 10;

/// What one prefix has used of its grace. Snapshots store this, so field numbers must never change.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct Grace {
    /// The revision before the first put beyond the limit; 0 if the latest put was within it.
    #[prost(int64, tag = "1")]
    since: Revision,
    #[prost(uint64, tag = "2")]
    new_key_bytes: u64,
}

impl Grace {
    /// Whether this covers all that any branch of `request` puts under `prefix`.
    pub fn covers(self, keys: &Keys, prefix: &[u8], request: &Request) -> bool {
        let is_refused = |part: &Request| match part {
            Request::Put(put) => put.key.starts_with(prefix) && !self.allows(keys, put),
            _ => false,
        };
        let of_new_key =
            |put: &PutRequest| if keys.get(&put.key).is_none() { cost_of(keys, put) } else { 0 };
        let new_key_bytes = self.new_key_bytes + most_of(prefix, request, &of_new_key);
        !request.any(is_refused) && new_key_bytes <= NEW_KEY_BYTES
    }

    fn allows(self, keys: &Keys, put: &PutRequest) -> bool {
        let current = keys.get(&put.key);
        let is_small = cost_of(keys, put) <= current.map_or(0, quota_bytes) + GROWTH_BYTES;
        match current {
            Some(_) => {
                is_small && (self.since == 0 || !keys.was_replaced(&put.key, UPDATES, self.since))
            }
            None => is_small && put.lease != 0,
        }
    }

    /// The puts of `revision` have exceeded the limit. Their new keys have this many bytes.
    pub const fn on_used(&mut self, revision: Revision, new_key_bytes: u64) {
        if self.since == 0 {
            self.since = revision - 1;
        }
        self.new_key_bytes += new_key_bytes;
    }

    pub const fn on_compaction(&mut self) {
        self.new_key_bytes = 0;
    }
}
