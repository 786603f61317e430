//! The quotas and rate limits by key prefix, and each prefix's usage (rule R86).
//!
//! The usage depends only on the applied entries, and not on how far a member has freed compacted
//! versions. So all members refuse the same writes. `sums` counts the usage, and `overdraft` says
//! which writes a prefix at its quota still accepts.

mod overdraft;
mod puts;
mod sums;

use prost::Message;

use super::keys::{Change, Keys, quota_bytes};
use crate::api::{Bytes, Limit, LimitUse, Request};
use crate::error::Error;
use overdraft::{Overdraft, overdraft_bytes};
use puts::{cost_of, max_branch_sum};
use sums::PrefixSums;

/// The most limits. The number is small because each put is compared with all limits.
const MAX_LIMITS: usize = 64;
const MAX_PREFIX_BYTES: usize = 1_024;

/// The limits in a snapshot. Field numbers must never change.
#[derive(Clone, PartialEq, Message)]
pub struct StoredLimits {
    #[prost(message, repeated, tag = "1")]
    all: Vec<LimitUse>,
    #[prost(bool, tag = "2")]
    is_used: bool,
    #[prost(bool, tag = "3")]
    has_overdraft: bool,
    /// The overdraft of each limit, in the order of `all`. Empty without `has_overdraft`.
    #[prost(message, repeated, tag = "4")]
    overdrafts: Vec<Overdraft>,
}

/// The limits by prefix.
#[derive(Clone, Debug, Default)]
pub struct Limits {
    /// The limits with their usage, sorted by prefix.
    all: Vec<LimitUse>,
    /// For each limit in `all`, the internal accounting that clients do not see.
    accounts: Vec<(PrefixSums, Overdraft)>,
    is_used: bool,
    has_overdraft: bool,
}

/// The quota bytes that the new version of `change` adds. A deletion adds nothing.
fn added_by(change: &&Change) -> u64 {
    if change.new.metadata().is_deletion() { 0 } else { quota_bytes(&change.new) }
}

impl Limits {
    /// The limits of a snapshot that has these `keys`.
    pub(crate) fn from_stored(stored: StoredLimits, keys: &Keys) -> Limits {
        let StoredLimits { all, is_used, has_overdraft, overdrafts } = stored;
        let sums = all.iter().map(|used| PrefixSums::of(keys, &used.limit.prefix));
        let overdrafts = overdrafts.into_iter().chain(std::iter::repeat(Overdraft::default()));
        Limits { accounts: sums.zip(overdrafts).collect(), all, is_used, has_overdraft }
    }

    /// The limits in the form that a snapshot stores.
    pub(crate) fn stored(&self) -> StoredLimits {
        let Limits { is_used, has_overdraft, .. } = *self;
        let overdrafts =
            self.accounts.iter().filter(|_| has_overdraft).map(|(_, overdraft)| *overdraft);
        let all = self.all.clone();
        StoredLimits { all, is_used, has_overdraft, overdrafts: overdrafts.collect() }
    }

    /// Applies these `limits` to `keys`, as after a restore.
    ///
    /// # Errors
    /// If a limit is invalid, or there are too many.
    pub fn applied_to(keys: &Keys, limits: Vec<Limit>) -> Result<Limits, Error> {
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

    /// Whether the cluster has ever had a limit.
    pub const fn is_used(&self) -> bool {
        self.is_used
    }

    /// Whether a prefix at its quota may still take some extra bytes (its overdraft). The log then
    /// has an entry that 0.3.0 cannot read.
    pub const fn has_overdraft(&self) -> bool {
        self.has_overdraft
    }

    pub(super) const fn begin_overdraft(&mut self) {
        self.is_used = true;
        self.has_overdraft = true;
    }

    /// The limits under which any branch of `request` puts a key.
    pub fn limits_for<'a>(&'a self, request: &Request) -> impl Iterator<Item = &'a LimitUse> {
        self.all.iter().filter(|used| {
            let prefix = &used.limit.prefix;
            request.any(|it| matches!(it, Request::Put(put) if put.key.starts_with(prefix)))
        })
    }

    /// A limit whose bytes `request` could exceed, and whose overdraft does not cover that.
    pub fn exceeded_by(&self, keys: &Keys, request: &Request) -> Option<&LimitUse> {
        let exceeded = self.all.iter().zip(&self.accounts).find(|(used, (_, overdraft))| {
            let Limit { prefix, max_bytes, .. } = &used.limit;
            let added = max_branch_sum(prefix, request, &|put| cost_of(keys, put));
            let is_full = *max_bytes > 0 && added > 0 && used.bytes + added > *max_bytes;
            is_full && !(self.has_overdraft && overdraft.covers(keys, prefix, request))
        });
        exceeded.map(|(used, _)| used)
    }

    /// Adds, replaces or removes a limit.
    pub(super) fn set(&mut self, keys: &Keys, mut limit: Limit) -> Result<(), Error> {
        // Copy the prefix, because a slice would keep the whole log entry in memory.
        limit.prefix = Bytes::copy_from_slice(&limit.prefix);
        let place = self.all.binary_search_by(|used| used.limit.prefix.cmp(&limit.prefix));
        let is_removal = limit.max_bytes == 0 && limit.writes_per_second == 0;
        let is_valid = (1..=MAX_PREFIX_BYTES).contains(&limit.prefix.len());
        match place {
            Ok(place) if is_removal => {
                self.all.remove(place);
                self.accounts.remove(place);
            }
            Ok(place) => self.all[place].limit = limit,
            Err(_) if is_removal => {}
            Err(_) if !is_valid || self.all.len() >= MAX_LIMITS => return Err(Error::InvalidLimit),
            Err(place) => {
                let sums = PrefixSums::of(keys, &limit.prefix);
                self.all.insert(place, LimitUse { limit, bytes: sums.bytes(), writes: 0 });
                self.accounts.insert(place, (sums, Overdraft::default()));
                self.is_used = true;
            }
        }
        Ok(())
    }

    /// Whether the latest revision, which is still open, has changed a key under a limit.
    pub(super) fn is_any_touched(&self, keys: &Keys) -> bool {
        let is_limited = |key: &[u8]| self.all.iter().any(|it| key.starts_with(&it.limit.prefix));
        !self.all.is_empty()
            && keys.has_open_revision()
            && keys.history(keys.revision()).any(|change| is_limited(change.new.key()))
    }

    /// Counts the changes of the latest revision.
    pub(super) fn on_revision(&mut self, keys: &Keys) {
        let mut changes = Vec::from_iter(keys.history(keys.revision()));
        // The changes of one key stay in their order.
        changes.sort_by_key(|change| change.new.key());
        for (used, (sums, overdraft)) in self.all.iter_mut().zip(&mut self.accounts) {
            let prefix = &*used.limit.prefix;
            let from = &changes[changes.partition_point(|it| it.new.key() < prefix)..];
            let own = &from[..from.partition_point(|it| it.new.key().starts_with(prefix))];

            // A transaction can change a key twice, and then keeps only the last version.
            let by_key = || own.chunk_by(|one, other| one.new.key() == other.new.key());
            let kept = by_key().flat_map(<[_]>::last).map(added_by).sum();
            let old = by_key().flat_map(|changes| &changes[0].old);
            sums.on_revision(keys, kept, old.map(quota_bytes).sum());

            let deletions = own.iter().filter(|change| change.new.metadata().is_deletion());
            for old in deletions.flat_map(|change| &change.old) {
                overdraft.on_deleted(old);
            }

            let put_bytes: u64 = own.iter().map(added_by).sum();
            if put_bytes == 0 {
                continue;
            }
            used.bytes += put_bytes;
            used.writes += 1;
            if self.has_overdraft && (1..used.bytes).contains(&used.limit.max_bytes) {
                let drawn = own.iter().map(|it| overdraft_bytes(added_by(it), it.old.as_ref()));
                overdraft.on_used(keys.revision(), drawn.sum());
            } else {
                *overdraft = Overdraft::default();
            }
        }
    }

    /// Stops counting the versions that a compaction has hidden.
    pub(super) fn on_compaction(&mut self, keys: &Keys) {
        for (used, (sums, overdraft)) in self.all.iter_mut().zip(&mut self.accounts) {
            sums.on_compaction(keys.compacted());
            used.bytes = sums.bytes();
            overdraft.on_compaction();
        }
    }
}
