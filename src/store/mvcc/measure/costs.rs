//! Counts a member's messages and fsyncs, and computes their theoretical lower bound for the
//! requests that really arrived.

use std::collections::BTreeMap;

use laconic_raft::{Cause, Entry, Index, Kind, Micros, Why};
use serde::{Deserialize, Serialize};

use crate::frame::Body;

/// Why a leader asks more followers than a quorum needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExtraFollowerReason {
    /// Some replies have been late, so spare followers are asked to cut the tail latency
    /// (rule R90).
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
    /// A round with a quorum that confirms leadership for a read.
    Confirm,
    /// Writes that a follower forwards to the leader.
    Forward,
    /// A ReadIndex request or lease renewal that is sent to the leader, or the leader's response.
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

/// The number and the total size of some messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    /// The number of messages.
    pub messages: u64,
    /// The total size of the messages.
    pub bytes: u64,
}

/// A member's counts of messages, fsyncs, written bytes and related events since its start.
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
    /// The expired leases that this leader had renewed at least once.
    pub expired_renewed_leases: u64,
    /// The expired leases that had been renewed, and that had no key.
    pub expired_renewed_without_keys: u64,
    /// This member's part of the cluster's theoretical lower bound.
    pub lower_bound: CostLowerBound,
}

/// A lower bound on the messages, fsyncs and bytes of any protocol in which a leader commits, that
/// tolerates f failed members, that gives each message one of these purposes, and that serves each
/// request and watcher as soon as this cluster did. The cluster's bound is the sum over its
/// members. Only requests that do not overlap each other are counted: see [`DisjointRequests`] for
/// the proof.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CostLowerBound {
    /// The messages to reach a quorum: f + 1 for each non-overlapping request at the leader,
    /// because f members must learn of the request, and the leader must hear back.
    pub quorum_messages: u64,
    /// The messages between a follower and the leader: one for each non-overlapping request at a
    /// follower, and one back for each non-overlapping read.
    pub follower_messages: u64,
    /// The commit notices: one for each commit that a follower's watcher or writing client has
    /// waited for, unless another message has carried the commit index. The follower counts them.
    #[serde(default)]
    pub notice_messages: u64,
    /// The heartbeats: one to each live follower and f back, for each idle period as long as the
    /// failover goal. Every member must find out in that time if it has lost its leader or its
    /// quorum (rule R72).
    pub idle_messages: u64,
    /// The fsyncs: f + 1 for each write that overlaps no other counted write.
    pub syncs: u64,
    /// The bytes sent if each write is sent once to each member that gets it. The sender counts
    /// them.
    pub bytes_sent: u64,
    /// The bytes written if each member stores each write that it gets once. That member counts
    /// them.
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
/// sync can serve two such requests, because it must come after a request arrives and before it
/// ends.
#[derive(Clone, Copy, Debug, Default)]
pub struct DisjointRequests {
    ended_at: Micros,
}

impl DisjointRequests {
    /// A request that arrived at `since` ends now. Adds it if it overlaps no request in the set,
    /// and returns whether it did. Greedily taking the requests that end first gives the largest
    /// set.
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
