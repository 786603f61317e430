//! The part of the evidence about an etcd cluster that does not fit into time slices. etcd keeps no
//! history of its measurements, so the slices are made from its metrics, a snapshot or its logs. A
//! figure that a source lacks stays 0 in the slices, and this part says which sources there were.

use std::collections::BTreeMap;

use laconic_model::etcd::ElectionCause;
use laconic_raft::Micros;
use serde::{Deserialize, Serialize};

use crate::figures::Work;
use crate::period::Period;
use crate::remarks::{LoggedMessage, MemberSetup, StepTime, TimerFlags};
use crate::uses::UsageRow;

/// The sources of evidence about etcd, and what they show beyond the slices.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Etcd {
    /// When the running members were sampled.
    pub sampled: Option<Period>,
    /// The periods that the series of Prometheus cover, in order.
    pub scraped: Vec<Period>,
    /// The ranks of the members whose metrics were read.
    pub measured: Vec<u8>,
    /// The ranks of the members whose logs were read.
    pub logged: Vec<u8>,
    /// A rank in `logged` that belongs to no member. It collects the log lines whose writer is not
    /// known.
    pub unknown_writer: Option<u8>,
    /// Whether some log lacks the kind of line that would show the end of an outage.
    pub hides_recovery: bool,
    /// The contents of the snapshot, if one was read.
    pub contents: Option<SnapshotContents>,
    /// When a member last compacted the history, if one has done so since its start.
    pub last_compaction: Option<Micros>,
    /// Whether the history is known to have had no compaction at all.
    pub was_never_compacted: bool,
    /// How many changes of leader a member has seen since its start, and for how long it has run.
    pub earlier_elections: Option<(u64, Micros)>,
    /// The members whose data differ from another's.
    pub diverged: Vec<Divergence>,
    /// The rank of the member that the alarm CORRUPT names.
    pub corrupt_member: Option<u8>,
    /// The members that have answered, if they belong to different clusters (a split brain).
    pub sides: Vec<SplitSide>,
    /// The warnings and errors in the logs, except for the harmless ones.
    pub remarks: Vec<LoggedMessage>,
    /// The time that slow requests spent in each step.
    pub steps: Vec<StepTime>,
    /// Each member's configuration according to its log, by rank.
    pub setups: BTreeMap<u8, MemberSetup>,
    /// Each member's counters when its metrics were first read, by rank.
    pub totals: BTreeMap<u8, MetricTotals>,
    /// Whether the logs list all members.
    pub are_members_known: bool,
    /// The figures in each member's latest metrics that matter for its timers, by rank.
    pub lifetimes: BTreeMap<u8, LifetimeMetrics>,
    /// The elections in the logs and in the series of Prometheus, in order.
    pub elections: Vec<DatedElection>,
    /// The stalls and pauses in those sources.
    pub silences: Vec<Silence>,
    /// When a member last started with other timers than before, as far as the logs show.
    pub timers_changed_at: Option<Micros>,
    /// The heartbeat interval that the traffic of the idle cluster has shown.
    pub measured_heartbeat: Option<Micros>,
    /// The writes during the sample, if they were watched.
    pub writes: Option<WatchedWrites>,
    /// Whether the logs show that the cluster has only one member.
    pub is_single: bool,
    /// Whether the files show too little to call the cluster healthy.
    pub is_inconclusive: bool,
    /// Whether some log has unimportant lines, which shows that nobody has filtered it down to the
    /// warnings.
    pub has_plain_lines: bool,
    /// Whether some input lacks its time or its year, so that the current time or year is assumed.
    pub has_assumed_times: bool,
    /// Whether the database is in a data directory, whose WAL was not read.
    pub has_unread_wal: bool,
    /// Whether the timed reads were all made before the sample, so that its bytes lack them.
    pub has_only_early_reads: bool,
    /// The earlier elections in the series, if there were too many to keep each in `elections`.
    pub undated_elections: u64,
    /// The end of the period that Prometheus was asked for, if no member was scraped in it.
    pub unscraped: Option<Period>,
    /// Whether the running members were to be sampled beside Prometheus, but could not be.
    pub has_failed_sample: bool,
}

/// The counters in an etcd member's metrics, since the member's start.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct MetricTotals {
    /// When the metrics were read.
    pub at: Micros,
    /// The syncs of the member's WAL.
    pub syncs: Work,
    /// The syncs that took longer than [`MetricTotals::LONG_SYNC_US`]. Their time is a lower bound.
    pub long_syncs: Work,
    /// The commits of the member's backend database.
    pub commits: Work,
    /// The entries that were committed. On one page, those before the start count too.
    pub entries: u64,
    /// The bytes written to the WAL.
    pub log_bytes: u64,
    /// The bytes sent to the other members.
    pub peer_bytes: u64,
    /// The committed entries that the member has not applied yet.
    pub unapplied_entries: u64,
    /// The proposals and linearizable reads that have failed.
    pub failed_requests: u64,
    /// The requests that took over 100 ms to apply.
    pub slow_requests: u64,
    /// The IDs of the members to which this member has no connection.
    pub missing_peers: Vec<u64>,
    /// Further such IDs, which may be those of removed members.
    pub doubtful_peers: Vec<u64>,
}

impl MetricTotals {
    /// The first bucket bound of etcd's histogram that is above the threshold for a slow request.
    pub const LONG_SYNC_US: u64 = 128_000;
}

/// The metrics of an etcd member since its start, as far as they decide which timers suit the
/// member.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct LifetimeMetrics {
    /// When the member started; 0 if that is not known.
    pub from: Micros,
    /// For how long the member has run.
    pub length: Micros,
    /// Whether the member is a learner now.
    pub is_learner: bool,
    /// The syncs of the member's WAL.
    pub syncs: Work,
    /// The histogram of those syncs: how many took longer than each bound in microseconds, and up
    /// to the next bound.
    pub syncs_above: BTreeMap<u64, u64>,
    /// The commits of the member's backend database.
    pub commits: Work,
    /// The histogram of those commits, in the same form as `syncs_above`.
    pub commits_above: BTreeMap<u64, u64>,
    /// The samples of the round trip to each other member, by that member's ID.
    pub round_trips: BTreeMap<u64, Work>,
    /// The time within which the fastest quarter of those samples lies, by the same IDs.
    pub fast_round_trips: BTreeMap<u64, Micros>,
    /// The heartbeats that the member sent more than one interval late, as the leader.
    pub late_heartbeats: u64,
    /// The changes of leader that the member has seen, not counting its first leader.
    pub leader_changes: u64,
    /// How often a client has made the member transfer its leadership.
    pub transfers: u64,
    /// Whether the member's version has pre-vote on by default. Only 3.4 has not.
    pub has_pre_vote_by_default: bool,
    /// The timer flags on the member's command line, or `None` if that was not read.
    pub flags: Option<TimerFlags>,
}

/// A change of leader whose time is known.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct DatedElection {
    /// The election was within this period.
    pub period: Period,
    /// The rank of the former leader.
    pub former: Option<u8>,
    /// The cause, as far as the source states it. The [`Silence`]s may explain an unknown one.
    pub cause: ElectionCause,
    /// How much later than the others the former leader learned of the election.
    pub former_delay: Option<Micros>,
}

/// What has measured a [`Silence`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SilenceKind {
    /// A sync of the WAL, during which a leader sends nothing.
    Sync,
    /// The gap between two heartbeats of a leader.
    LateHeartbeat,
    /// A commit of the database. It silences no leader, but shows that the disk has stalled.
    Commit,
}

/// Times in which a member has sent no heartbeat, or would have sent none as the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Silence {
    /// The member's rank.
    pub rank: u8,
    /// What has measured them.
    pub kind: SilenceKind,
    /// They were within this period.
    pub period: Period,
    /// How many there were.
    pub count: u64,
    /// Each took at least this long.
    pub above: Micros,
    /// The longest took about this long.
    pub up_to: Micros,
}

/// The writes that a watch on all keys has seen. No value is kept.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct WatchedWrites {
    /// The rank of the member that has served the watch.
    pub rank: u8,
    /// The bytes of the keys and values that this member has sent for the watch.
    pub bytes: u64,
    /// The writes by controller and resource.
    pub rows: Vec<UsageRow>,
    /// The Unix time and the size of the first writes.
    pub arrivals: Vec<(Micros, u32)>,
}

/// The cluster to which one member belongs, if the members are split into several clusters.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SplitSide {
    /// The ID of the member's cluster.
    pub cluster: u64,
    /// The member's name.
    pub name: String,
    /// The member's revision.
    pub revision: i64,
}

impl Etcd {
    /// The pseudo-rank under which the writes found in a snapshot are recorded. No member has it.
    pub const SNAPSHOT_RANK: u8 = u8::MAX;
    /// The name of the client under which the errors of the doctor's own reads are counted.
    pub const OWN_CLIENT: &str = "the doctor";

    /// Whether the input is a few hand-picked log lines, so that each may stand for many.
    pub const fn is_excerpt(&self) -> bool {
        self.is_inconclusive && !self.has_plain_lines && self.sampled.is_none()
    }
}

/// A member that has applied at least the entries of another, and still has a lower revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Divergence {
    /// The rank of the member with the lower revision.
    pub rank: u8,
    /// The other member's rank.
    pub other: u8,
    /// The revisions of the two members, in the last sample.
    pub revisions: (i64, i64),
    /// How many samples show the divergence.
    pub samples: u64,
}

/// The storage that a prefix, a key or a Kubernetes controller uses. The bytes are those of the
/// keys and the values.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct StorageUsage {
    /// The prefix or the key that was measured; empty for the whole store.
    pub what: String,
    /// The Kubernetes controller. For a key, this is the last controller that has written the key.
    pub who: String,
    /// The current keys.
    pub keys: u64,
    /// The bytes of the keys' current versions.
    pub live_bytes: u64,
    /// The bytes of old versions and deletions, which a compaction would free.
    pub old_bytes: u64,
    /// The writes since the last compaction.
    pub writes: u64,
    /// The bytes of the writes.
    pub written_bytes: u64,
}

impl StorageUsage {
    /// The bytes of all versions.
    pub const fn bytes(&self) -> u64 {
        self.live_bytes.saturating_add(self.old_bytes)
    }
}

/// The contents of an etcd snapshot. Each list has only its largest rows, the largest first.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct SnapshotContents {
    /// The snapshot's last revision.
    pub revision: i64,
    /// The revision of its last compaction, if there was one.
    pub compacted: Option<i64>,
    /// The size of the database, which is what counts for the quota.
    pub file_bytes: u64,
    /// The pages that a defragmentation would give back; unknown in a damaged file.
    pub free_bytes: Option<u64>,
    /// The snapshot's leases.
    pub leases: u64,
    /// Whether the snapshot's values show when they were written, as those of Kubernetes do.
    pub has_times: bool,
    /// The storage of all versions of all keys.
    pub total: StorageUsage,
    /// The prefixes. A row leaves out the longer prefixes that have rows of their own.
    pub prefixes: Vec<StorageUsage>,
    /// Single keys. Among very many keys, their figures are lower bounds.
    pub keys: Vec<StorageUsage>,
    /// The controllers of Kubernetes.
    pub controllers: Vec<StorageUsage>,
}
