//! Where the time of one request went.

use std::sync::Arc;

use laconic_raft::{Index, Member, Micros};

use crate::api::Bytes;
use crate::operation::Operation;

/// What a request waited for last, before the cluster had agreed on it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Bottleneck {
    /// The leader, to which it was forwarded.
    #[default]
    Leader,
    /// This member's disk.
    Disk,
    /// The answer of this follower.
    Follower(Member),
    /// Any quorum: it gave up waiting.
    Quorum,
}

/// How a commit, or the confirmation of some reads, came about.
#[derive(Clone, Copy, Debug)]
pub struct Agreement {
    /// When this member learned of it.
    pub at: Micros,
    /// What had been missing.
    pub bottleneck: Bottleneck,
    /// How many requests shared it.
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
    pub confirmation: Option<Agreement>,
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
    /// The member at which its client waits.
    pub origin: Member,
    /// When the write arrived at the leader.
    pub arrived_at: Micros,
}

/// A write that took much work to apply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExpensiveWrite {
    /// The write's entry.
    pub index: Index,
    /// The member that it was sent to.
    pub origin: Member,
    /// The write's operation.
    pub operation: Operation,
    /// The write's first key, if it has one.
    pub key: Bytes,
    /// The keys that it changed.
    pub changed_keys: u64,
    /// The size of the write.
    pub bytes: u64,
}

/// Where the time of one request went.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RequestTimeline {
    /// Until it was proposed, or passed to the leader.
    pub queue_time: Micros,
    /// From leaving the queue until the cluster had agreed.
    pub consensus_time: Micros,
    /// What the agreement waited for.
    pub bottleneck: Bottleneck,
    /// From the agreement until the state was recent enough to answer.
    pub apply_time: Micros,
    /// Whether the cluster has agreed. Otherwise the request has failed.
    pub is_agreed: bool,
    /// How many requests shared its messages and syncs; 0 if it needed none.
    pub shared_by: u32,
    /// Whether there was no leader at some time.
    pub saw_election: bool,
    /// Another write that was applied meanwhile, and took much work.
    pub delayed_by: Option<Arc<ExpensiveWrite>>,
}
