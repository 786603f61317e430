//! The breakdown of one request's latency.

use std::sync::Arc;

use laconic_raft::{Index, Member, Micros};

use crate::api::Bytes;
use crate::operation::Operation;

/// The last thing that a request waited for before it was committed or confirmed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Bottleneck {
    /// The leader, to which the request was forwarded.
    #[default]
    Leader,
    /// This member's disk.
    Disk,
    /// The answer of this follower.
    Follower(Member),
    /// A quorum that did not answer before the request failed.
    Quorum,
}

/// When and how a write was committed, or leadership was confirmed for some reads.
#[derive(Clone, Copy, Debug)]
pub struct QuorumConfirmation {
    /// When this member learned of the commit or confirmation.
    pub at: Micros,
    /// The last thing that the commit or confirmation waited for.
    pub bottleneck: Bottleneck,
    /// How many requests shared the commit or confirmation.
    pub requests: u32,
}

/// How far a waiting request has come.
#[derive(Clone, Copy, Debug)]
pub struct RequestProgress {
    /// When the request arrived.
    pub arrived_at: Micros,
    /// When the request was last proposed, or passed to the leader.
    pub dispatched_at: Option<Micros>,
    /// Set when the leader has answered this read.
    pub confirmation: Option<QuorumConfirmation>,
}

impl RequestProgress {
    /// A request that arrives now.
    pub const fn new(now: Micros) -> RequestProgress {
        RequestProgress { arrived_at: now, dispatched_at: None, confirmation: None }
    }
}

/// A write as its leader sees it.
#[derive(Clone, Copy, Debug)]
pub struct LeaderWrite {
    /// Whether the write changes nothing but keys.
    pub changes_only_keys: bool,
    /// The member at which the write's client waits.
    pub origin: Member,
    /// When the write arrived at the leader.
    pub arrived_at: Micros,
}

/// A write that took much work to apply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExpensiveWrite {
    /// The write's entry.
    pub index: Index,
    /// The member to which the client sent the write.
    pub origin: Member,
    /// The write's operation.
    pub operation: Operation,
    /// The write's first key, if it has one.
    pub key: Bytes,
    /// The number of keys that the write changed.
    pub changed_keys: u64,
    /// The size of the write.
    pub bytes: u64,
}

/// The breakdown of one request's latency.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RequestTimeline {
    /// The time until the request was proposed, or forwarded to the leader.
    pub queue_time: Micros,
    /// The time from leaving the queue until the request was committed, or confirmed if it is a
    /// read.
    pub consensus_time: Micros,
    /// The last thing that the commit or confirmation waited for.
    pub bottleneck: Bottleneck,
    /// The time from the commit or confirmation until enough entries were applied to answer.
    pub apply_time: Micros,
    /// Whether the request was committed or confirmed. Otherwise it has failed.
    pub has_reached_quorum: bool,
    /// How many requests shared this request's messages and fsyncs. 0 if it needed none.
    pub batch_size: u32,
    /// Whether there was no leader at some time.
    pub saw_election: bool,
    /// Another write that was applied meanwhile, and took much work.
    pub delayed_by: Option<Arc<ExpensiveWrite>>,
}
