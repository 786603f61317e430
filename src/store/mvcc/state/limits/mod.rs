//! The limits by prefix, and what each prefix uses (rule R86).
//!
//! The use depends only on the applied entries, and not on how far a member has freed compacted
//! versions. So all members refuse the same writes.

use prost::Message;

use super::keys::{Keys, QUOTA_OVERHEAD_BYTES, quota_bytes};
use crate::api::{Bytes, Limit, LimitUse, Request, RequestOp};
use crate::error::Error;

/// Each put is compared with all of them.
const MAX_LIMITS: usize = 64;
const MAX_PREFIX_BYTES: usize = 1_024;

/// The limits by prefix. Snapshots store this, so field numbers must never change.
#[derive(Clone, PartialEq, Message)]
pub struct Limits {
    /// By prefix.
    #[prost(message, repeated, tag = "1")]
    all: Vec<LimitUse>,
    #[prost(bool, tag = "2")]
    is_used: bool,
}

/// The most that any branch of `request` adds under `prefix`.
fn most_bytes(keys: &Keys, prefix: &[u8], request: &Request) -> u64 {
    match request {
        Request::Put(put) if !put.key.starts_with(prefix) => 0,
        Request::Put(put) if put.ignore_value => keys.get(&put.key).map_or(0, quota_bytes),
        Request::Put(put) => (put.key.len() + put.value.len()) as u64 + QUOTA_OVERHEAD_BYTES,
        Request::Txn(txn) => {
            let of_branch = |branch: &[RequestOp]| -> u64 {
                let requests = branch.iter().flat_map(|op| &op.request);
                requests.map(|inner| most_bytes(keys, prefix, inner)).sum()
            };
            of_branch(&txn.success).max(of_branch(&txn.failure))
        }
        Request::Range(_) | Request::DeleteRange(_) => 0,
    }
}

impl Limits {
    /// These `limits` on `keys`, as after a restore.
    ///
    /// # Errors
    /// If one is invalid, or they are too many.
    pub fn on(keys: &Keys, limits: Vec<Limit>) -> Result<Limits, Error> {
        let mut all = Limits::default();
        for limit in limits {
            all.set(keys, limit)?;
        }
        Ok(all)
    }

    /// Each limit with its use, by prefix.
    pub fn all(&self) -> &[LimitUse] {
        &self.all
    }

    /// Whether the cluster has ever had a limit. Its log then has entries that 0.2.0 cannot read.
    pub const fn is_used(&self) -> bool {
        self.is_used
    }

    /// The limits under which any branch of `request` puts a key.
    pub fn concerning<'a>(&'a self, request: &Request) -> impl Iterator<Item = &'a LimitUse> {
        self.all.iter().filter(|used| {
            request.any(
                |it| matches!(it, Request::Put(put) if put.key.starts_with(&used.limit.prefix)),
            )
        })
    }

    /// A limit whose bytes `request` could exceed.
    pub fn exceeded_by(&self, keys: &Keys, request: &Request) -> Option<&LimitUse> {
        self.all.iter().filter(|used| used.limit.max_bytes > 0).find(|used| {
            let added = most_bytes(keys, &used.limit.prefix, request);
            added > 0 && used.bytes + added > used.limit.max_bytes
        })
    }

    /// Adds, replaces or removes a limit.
    pub(super) fn set(&mut self, keys: &Keys, mut limit: Limit) -> Result<(), Error> {
        // A slice would keep the whole entry in memory.
        limit.prefix = Bytes::copy_from_slice(&limit.prefix);
        let place = self.all.binary_search_by(|used| used.limit.prefix.cmp(&limit.prefix));
        let is_removal = limit.max_bytes == 0 && limit.writes_per_second == 0;
        let is_valid = (1..=MAX_PREFIX_BYTES).contains(&limit.prefix.len());
        match place {
            Ok(place) if is_removal => drop(self.all.remove(place)),
            Ok(place) => self.all[place].limit = limit,
            Err(_) if is_removal => {}
            Err(_) if !is_valid || self.all.len() >= MAX_LIMITS => return Err(Error::InvalidLimit),
            Err(place) => {
                let bytes = keys.bytes_under(&limit.prefix);
                self.all.insert(place, LimitUse { limit, bytes, writes: 0 });
                self.is_used = true;
            }
        }
        Ok(())
    }

    /// Counts the puts of the latest revision.
    pub(super) fn on_revision(&mut self, keys: &Keys) {
        let changed = keys.history(keys.revision()).map(|change| &change.new);
        let puts = Vec::from_iter(changed.filter(|version| !version.numbers().is_deletion()));
        for used in &mut self.all {
            let own = puts.iter().filter(|version| version.key().starts_with(&used.limit.prefix));
            let bytes: u64 = own.map(|version| quota_bytes(version)).sum();
            used.bytes += bytes;
            used.writes += u64::from(bytes > 0);
        }
    }

    /// Counts again, because a compaction has hidden versions.
    pub(super) fn on_compaction(&mut self, keys: &Keys) {
        for used in &mut self.all {
            used.bytes = keys.bytes_under(&used.limit.prefix);
        }
    }
}
