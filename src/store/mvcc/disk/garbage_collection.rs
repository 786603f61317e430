//! Garbage collection: chooses the files whose live values a snapshot copies elsewhere, so that the
//! files can be deleted (rule R65).
//!
//! A file is *sparse* when less than half of it is in use. So each copied byte frees at least two,
//! and the bytes written do not depend on the size of the state. Defragmentation goes further.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use crate::values::{FileId, ValueFiles};

/// One snapshot copies at most as many bytes as this many minimal segments, or four times the state
/// file if that is more. The first file that it empties may exceed this limit.
const MAX_GC_COPY_SEGMENTS: u64 = 32;

/// Why a snapshot is saved, and so how hard it tries to free space.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SnapshotPurpose {
    /// The log has grown, and probably still does.
    ShortenLog,
    /// The directory is too large, or has damage.
    CollectGarbage,
    /// An operator has asked for defragmentation. A file is then collected if a tenth of it is
    /// garbage.
    Defragment,
}

/// A file that garbage collection may empty. The most urgent file sorts first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct GcCandidate {
    reason: CollectReason,
    /// The fraction of the file that is in use. The emptiest file frees the most space for the
    /// bytes copied.
    used_per_mille: u64,
    used_bytes: u64,
    file: FileId,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum CollectReason {
    Damaged,
    Sparse,
    /// The file is very small. Emptying it frees nothing, but such files would otherwise pile up.
    Tiny,
}

/// The files that garbage collection could empty during one snapshot.
#[derive(Debug)]
pub struct GcCandidates(Vec<GcCandidate>);

/// The files that garbage collection will empty during one snapshot.
#[derive(Debug, Default)]
pub struct CollectionPlan {
    pub files: BTreeSet<FileId>,
    /// The bytes of live values that must be copied out of these files.
    pub bytes: u64,
    /// Whether the plan leaves out a file that is bad or sparse.
    pub is_partial: bool,
}

impl GcCandidates {
    /// Finds the files worth collecting, given the bytes in use of each file (`usage`).
    pub fn find(
        files: &ValueFiles,
        usage: &BTreeMap<FileId, u64>,
        bad_files: &BTreeSet<FileId>,
        purpose: SnapshotPurpose,
    ) -> io::Result<GcCandidates> {
        // The unused, preallocated end of the log's last segment is not garbage. While the log
        // grows, the same holds for the last segment that this state uses.
        let segments = match purpose {
            SnapshotPurpose::ShortenLog => usage.keys().copied().collect(),
            SnapshotPurpose::CollectGarbage | SnapshotPurpose::Defragment => files.list()?,
        };
        let last_segment = segments.into_iter().rfind(|file| file.is_segment());
        let least_per_mille = if purpose == SnapshotPurpose::Defragment { 900 } else { 500 };
        let tiny_bytes = files.segment_bytes() as u64 / 8;

        let mut found = Vec::new();
        for (&file, &used_bytes) in usage {
            // A missing file has no garbage. A read of its values will report the damage.
            let size = files.volume().size(&file.name()).unwrap_or(0);
            let used_per_mille = (used_bytes * 1_000).checked_div(size).unwrap_or(u64::MAX);
            let reason = if bad_files.contains(&file) {
                CollectReason::Damaged
            } else if Some(file) == last_segment {
                continue;
            } else if used_per_mille < least_per_mille {
                CollectReason::Sparse
            } else if used_bytes <= size && size < tiny_bytes {
                CollectReason::Tiny
            } else {
                continue;
            };
            found.push(GcCandidate { reason, used_per_mille, used_bytes, file });
        }
        found.sort_unstable();
        Ok(GcCandidates(found))
    }

    /// The free disk space that is needed to collect even the first file.
    pub fn min_free_bytes(&self) -> u64 {
        self.0.first().map_or(0, |first| first.used_bytes)
    }

    /// Takes the first candidates that fit into `room`.
    pub fn plan(&self, room: u64, segment_bytes: u64, state_file_bytes: u64) -> CollectionPlan {
        // The limit keeps one save short. It grows with the state file, which each save writes
        // anew.
        let limit = (MAX_GC_COPY_SEGMENTS * segment_bytes).max(4 * state_file_bytes);
        // Clients keep writing, so leave them half of the free space, unless no file would fit
        // otherwise.
        let budget = limit.min(room / 2);
        let mut plan = CollectionPlan::default();
        for candidate in &self.0 {
            let allowed = if plan.files.is_empty() { room } else { budget };
            if plan.bytes + candidate.used_bytes <= allowed {
                plan.bytes += candidate.used_bytes;
                plan.files.insert(candidate.file);
            } else if candidate.reason == CollectReason::Tiny {
                break;
            } else {
                plan.is_partial = true;
            }
        }
        plan
    }

    /// Whether `file` was chosen for a better reason than being tiny.
    pub fn is_worthwhile(&self, file: FileId) -> bool {
        self.0
            .iter()
            .any(|candidate| candidate.file == file && candidate.reason != CollectReason::Tiny)
    }
}
