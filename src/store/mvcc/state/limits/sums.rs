//! Running sums of the bytes under one prefix, so that a compaction need not count them again.

use std::collections::BTreeMap;

use crate::list::{List, Summarised};
use crate::state::keys::{Keys, quota_bytes};
use crate::values::Revision;

/// The bytes of all versions that were replaced at or before a revision.
#[derive(Clone, Copy, Debug)]
struct ReplacedBytes {
    through: Revision,
    bytes: u64,
}

impl Summarised for ReplacedBytes {
    type Summary = ();

    fn summary(&self) {}
}

/// The sums of one prefix. They follow from the keys, so no snapshot stores them.
#[derive(Clone, Debug, Default)]
pub struct PrefixSums {
    /// The bytes of all versions since these sums were begun, and the part that is compacted.
    added_bytes: u64,
    compacted_bytes: u64,
    /// The running totals of replaced bytes, in the order of the revisions. The first ones may be
    /// compacted already.
    replaced: List<ReplacedBytes>,
}

impl PrefixSums {
    /// Counts the versions under `prefix`.
    pub fn of(keys: &Keys, prefix: &[u8]) -> PrefixSums {
        let mut sums = PrefixSums::default();
        let mut by_revision = BTreeMap::<Revision, u64>::new();
        for (version, replaced_at) in keys.versions_under(prefix) {
            sums.added_bytes += quota_bytes(version);
            if let Some(revision) = replaced_at {
                *by_revision.entry(revision).or_default() += quota_bytes(version);
            }
        }
        for (revision, bytes) in by_revision {
            sums.add_replaced(revision, bytes);
        }
        sums
    }

    /// The bytes of the versions that are not compacted.
    pub const fn bytes(&self) -> u64 {
        self.added_bytes - self.compacted_bytes
    }

    /// Counts the latest revision of `keys`. It has `added` and `replaced` that many bytes.
    pub fn on_revision(&mut self, keys: &Keys, added: u64, replaced: u64) {
        self.added_bytes += added;
        if replaced == 0 {
            return;
        }
        self.add_replaced(keys.revision(), replaced);
        // Remove up to two old sums for each new one, so that the list shrinks after a compaction
        // without a long pause.
        for _ in 0..2 {
            if self.replaced.first().is_some_and(|sum| sum.through <= keys.compacted()) {
                self.replaced.remove(0);
            }
        }
    }

    fn add_replaced(&mut self, through: Revision, bytes: u64) {
        let before = self.replaced.last().map_or(self.compacted_bytes, |sum| sum.bytes);
        self.replaced.push(ReplacedBytes { through, bytes: before + bytes });
    }

    /// The versions that were replaced at or before `revision` no longer count.
    pub fn on_compaction(&mut self, revision: Revision) {
        let (count, _) = self.replaced.search(|sum| sum.through <= revision);
        if let Some(sum) = count.checked_sub(1).and_then(|last| self.replaced.get(last)) {
            self.compacted_bytes = sum.bytes;
        }
    }
}
