//! A member's messages and syncs, and the minimum for the requests that really arrived.

use std::collections::BTreeMap;

use laconic_raft::{Cause, Entry, Index, Kind, Micros, Why};
use serde::{Deserialize, Serialize};

use crate::frame::Body;

/// Why a leader asks more followers than a quorum needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExtraFollowerReason {
    /// Some answers have been late (rule R90).
    Spares,
    /// A follower may serve the entries before the leader has committed them (rule R93).
    ThirdCopy,
}

/// What a message is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Purpose {
    /// New entries for a quorum, or their acknowledgement.
    Write,
    /// The confirmation of the leader for a read.
    Confirm,
    /// Writes on their way to the leader.
    Forward,
    /// A read or a renewal on its way to the leader, or the leader's answer.
    Ask,
    /// A notice that tells a follower what is committed, or tells the leader which commits a
    /// follower waits for.
    Notice,
    /// A sign that a member is alive.
    Heartbeat,
    /// Data that brings a follower up to date.
    CatchUp,
    /// An election, the search for a better leader, or a check on a silent member.
    Election,
}

impl Purpose {
    /// The purpose of a message.
    pub fn of(body: &Body) -> Purpose {
        match body {
            Body::Forward(_) => Purpose::Forward,
            Body::ReadIndexRequest(_) | Body::ReadIndexResponse(_) => Purpose::Ask,
            Body::Snapshot | Body::StateResponse => Purpose::CatchUp,
            Body::FetchRequest(_) | Body::FetchResponse(_) | Body::StateRequest(_) => {
                Purpose::CatchUp
            }
            Body::Alive | Body::Paused(_) => Purpose::Heartbeat,
            Body::Survey(..) => Purpose::Election,
            Body::WatchedTopics(_) => Purpose::Notice,
            Body::Raft(message) => match message.why().cause() {
                Cause::Replicate => Purpose::Write,
                Cause::Confirm => Purpose::Confirm,
                Cause::Commit => Purpose::Notice,
                Cause::Heartbeat => Purpose::Heartbeat,
                Cause::CatchUp | Cause::Resend => Purpose::CatchUp,
                Cause::Probe | Cause::Campaign | Cause::Retry | Cause::Inquiry => Purpose::Election,
            },
        }
    }
}

/// Some messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    /// The number of messages.
    pub messages: u64,
    /// The total size of the messages.
    pub bytes: u64,
}

/// What a member has spent since its start.
#[derive(Clone, Debug, Default)]
pub struct CostCounters {
    /// The messages that the member has sent.
    pub sent_messages: BTreeMap<(Purpose, Kind, Why), Traffic>,
    /// The messages for writes and confirmations that the member has caused as the leader, by
    /// asking more followers than a quorum needs (rule R90). They include those followers' answers.
    pub spare_messages: u64,
    /// The extra messages from sending each batch to both followers on long links (rule R93).
    pub third_copy_messages: u64,
    /// The syncs of the log.
    pub syncs: u64,
    /// The total time of the log's syncs.
    pub sync_time: Micros,
    /// The bytes that were written to the log.
    pub log_bytes_written: u64,
    /// The writes that the member has committed as the leader.
    pub commits: u64,
    /// The writes that reached the member as the leader while another was not committed yet.
    pub overlapping_writes: u64,
    /// The leases that the member has let expire as the leader.
    pub expired_leases: u64,
    /// The expired leases that the member had renewed before.
    pub expired_renewed_leases: u64,
    /// The lapsed leases that had no key.
    pub expired_renewed_without_keys: u64,
    /// The member's part of the cluster's minimum.
    pub lower_bound: CostLowerBound,
}

/// What no protocol could avoid if its leader commits, and it tolerates f failed members, gives
/// each message one of these purposes, and serves each request and watcher as soon as this cluster
/// did. The cluster's minimum is the sum over its members. [`DisjointRequests`] has the proof.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CostLowerBound {
    /// f + 1 for each round at the leader: f members must hear of it, and the leader of them.
    pub quorum_messages: u64,
    /// One to the leader for each round at a follower, and one back for each round of reads.
    pub follower_messages: u64,
    /// One for each commit that a follower's watcher or writing client has waited for, unless a
    /// message with another purpose has brought it. That follower counts it.
    #[serde(default)]
    pub notice_messages: u64,
    /// For each failover goal without a round, one to each live follower and f back. Every member
    /// must find out in that time if it has lost its leader or its quorum (rule R72).
    pub idle_messages: u64,
    /// f + 1 for each round of writes.
    pub syncs: u64,
    /// Each write is sent once to each member that gets it. The sender counts that.
    pub bytes_sent: u64,
    /// Each write is stored once by each member that gets it. That member counts it.
    pub bytes_written: u64,
}

impl CostLowerBound {
    /// The messages in each part, under its label in the metrics.
    pub const fn parts(&self) -> [(&'static str, u64); 4] {
        [
            ("quorum", self.quorum_messages),
            ("follower", self.follower_messages),
            ("notice", self.notice_messages),
            ("idle", self.idle_messages),
        ]
    }

    /// All messages.
    pub fn messages(&self) -> u64 {
        self.parts().into_iter().map(|(_, messages)| messages).sum()
    }
}

/// Finds the largest set of requests of which no two were waiting at the same time. No message or
/// sync can serve two of them, because it must come after a request arrives and before it ends.
#[derive(Clone, Copy, Debug, Default)]
pub struct DisjointRequests {
    ended_at: Micros,
}

impl DisjointRequests {
    /// A request that arrived at `since` ends now. Adds it if it overlaps no request in the set,
    /// and returns whether it did. Taking those that end first is optimal.
    pub fn add(&mut self, since: Micros, now: Micros) -> bool {
        let is_new = since > self.ended_at;
        if is_new {
            self.ended_at = now;
        }
        is_new
    }
}

/// Counts the bytes of each entry once, however often it is sent or written.
#[derive(Clone, Copy, Debug, Default)]
pub struct UniqueEntryBytes {
    counted_through: Index,
}

impl UniqueEntryBytes {
    /// The size of the commands in `entries` that were not counted before. They follow `after`.
    pub fn add(&mut self, after: Index, entries: &[Entry]) -> u64 {
        let known = self.counted_through.saturating_sub(after) as usize;
        self.counted_through = self.counted_through.max(after + entries.len() as Index);
        entries.iter().skip(known).map(|entry| entry.command.len() as u64).sum()
    }
}
