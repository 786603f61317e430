//! What evidence about etcd has besides its slices. etcd keeps no history, so the slices are made
//! from its metrics, a snapshot or its logs. A figure that a source lacks stays 0 in the slices,
//! and this part says which sources there were.

use laconic_raft::Micros;
use serde::{Deserialize, Serialize};

use crate::period::Period;

/// The sources of evidence about etcd, and what they show beyond the slices.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Etcd {
    /// When the running members were sampled.
    pub sampled: Option<Period>,
    /// The ranks of the members whose metrics were read.
    pub measured: Vec<u8>,
    /// The ranks of the members whose logs were read.
    pub logged: Vec<u8>,
    /// What a snapshot holds.
    pub contents: Option<Contents>,
    /// When a member last compacted the history, if one has done so since its start.
    pub last_compaction: Option<Micros>,
    /// Whether the history is known to have had no compaction at all.
    pub was_never_compacted: bool,
    /// How many changes of leader a member has seen since its start, and for how long it has run.
    pub earlier_elections: Option<(u64, Micros)>,
    /// The members whose data differ from another's.
    pub diverged: Vec<Divergence>,
}

impl Etcd {
    /// The rank under which the writes in a snapshot are kept. No member has it.
    pub const SNAPSHOT_RANK: u8 = u8::MAX;
}

/// A member that has applied at least the entries of another, and still has a lower revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Divergence {
    /// That member's rank.
    pub rank: u8,
    /// The other member's rank.
    pub other: u8,
    /// The revisions of the two, in the last sample.
    pub revisions: (i64, i64),
    /// How many samples show it.
    pub samples: u64,
}

/// What is stored under one name. Its bytes are those of the keys and the values.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Stored {
    /// The prefix or the key; empty for all.
    pub what: String,
    /// The controller of Kubernetes. For a key, it is the last one that has written it.
    pub who: String,
    /// The current keys.
    pub keys: u64,
    /// The bytes of their current versions.
    pub live_bytes: u64,
    /// The bytes of old versions and deletions, which a compaction would free.
    pub old_bytes: u64,
    /// The writes since the last compaction.
    pub writes: u64,
    /// Their bytes.
    pub written_bytes: u64,
}

impl Stored {
    /// The bytes of all versions.
    pub const fn bytes(&self) -> u64 {
        self.live_bytes.saturating_add(self.old_bytes)
    }
}

/// What a snapshot of etcd holds. Each list has its largest rows, the largest first.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Contents {
    /// Its last revision.
    pub revision: i64,
    /// The revision of its last compaction, if there was one.
    pub compacted: Option<i64>,
    /// The size of the database, which is what counts for the quota.
    pub file_bytes: u64,
    /// The pages that a defragmentation would give back; unknown in a damaged file.
    pub free_bytes: Option<u64>,
    /// Its leases.
    pub leases: u64,
    /// Whether its values show when they were written, as those of Kubernetes do.
    pub has_times: bool,
    /// All versions.
    pub total: Stored,
    /// The prefixes. A row leaves out the longer prefixes that have rows of their own.
    pub prefixes: Vec<Stored>,
    /// Single keys. Among very many keys, their figures are lower bounds.
    pub keys: Vec<Stored>,
    /// The controllers of Kubernetes.
    pub controllers: Vec<Stored>,
}
