//! What a frame can carry beside its message. The protocol depends on none of it, and a member that
//! does not know these fields skips them.

use laconic_raft::Index;
use prost::Message;

/// What a member has spent on its disk since its start.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct DiskMeter {
    /// All its syncs.
    #[prost(uint64, tag = "1")]
    pub syncs: u64,
    /// The bytes that it has written for its log.
    #[prost(uint64, tag = "2")]
    pub log_bytes: u64,
    /// Those for snapshots and all else.
    #[prost(uint64, tag = "3")]
    pub other_bytes: u64,
}

/// Names a write in a frame whose trace the receiver should continue.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct TracedWrite {
    /// The request's number in records.
    #[prost(fixed64, tag = "1")]
    pub request: u64,
    /// Its entry; 0 on its way to the leader.
    #[prost(uint64, tag = "2")]
    pub index: Index,
    /// The sender's span as a `traceparent` of the W3C; empty if the trace is not exported.
    #[prost(string, tag = "3")]
    pub parent: String,
    /// Whether it is committed, and so waits for no more syncs.
    #[prost(bool, tag = "4")]
    pub is_committed: bool,
}

/// The extra fields of a frame. Their numbers are those of the whole frame, so an encoded annex can
/// be appended to an encoded frame.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Annex {
    /// A follower's figures for its leader's budget.
    #[prost(message, optional, tag = "43")]
    pub meter: Option<DiskMeter>,
    /// The writes in the frame that are traced.
    #[prost(message, repeated, tag = "44")]
    pub traced: Vec<TracedWrite>,
    /// A leader's gap between its batches, for its successor.
    #[prost(uint64, tag = "45")]
    pub gap_us: u64,
}
