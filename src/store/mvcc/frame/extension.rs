//! The optional fields that a frame can carry beside its message. An older member skips fields that
//! it does not know, so the protocol must be safe without each of them.

use laconic_raft::Index;
use prost::Message;

/// A member's counts of fsyncs and written bytes since its start.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct DiskCounters {
    /// The number of the member's fsyncs.
    #[prost(uint64, tag = "1")]
    pub syncs: u64,
    /// The bytes that the member has written for its log.
    #[prost(uint64, tag = "2")]
    pub log_bytes: u64,
    /// The bytes that the member has written for snapshots and all other files.
    #[prost(uint64, tag = "3")]
    pub other_bytes: u64,
}

/// Names a write in a frame whose trace the receiver should continue.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct TracedWrite {
    /// The request's number in records.
    #[prost(fixed64, tag = "1")]
    pub request: u64,
    /// The log index of the write, or 0 while the write is being forwarded to the leader.
    #[prost(uint64, tag = "2")]
    pub index: Index,
    /// The sender's span as a `traceparent` of the W3C; empty if the trace is not exported.
    #[prost(string, tag = "3")]
    pub parent: String,
    /// Whether the write is committed, and so waits for no more syncs.
    #[prost(bool, tag = "4")]
    pub is_committed: bool,
}

/// Why a leader has chosen its successor (rule R92).
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct TransferReason {
    /// The successor's rank.
    #[prost(uint32, tag = "1")]
    pub to: u32,
    /// The latency gain that the leader expects. `None` if an operator has named the successor.
    #[prost(message, optional, tag = "2")]
    pub gain: Option<LatencyGain>,
    /// The cooldown during which no member may transfer leadership again to lower the latency.
    #[prost(uint64, tag = "3")]
    pub cooldown_us: u64,
}

/// The estimated mean latency of the clients' requests before and after a leadership transfer.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct LatencyGain {
    /// The mean latency under the former leader.
    #[prost(uint64, tag = "1")]
    pub before_us: u64,
    /// The predicted mean latency under the successor.
    #[prost(uint64, tag = "2")]
    pub predicted_us: u64,
}

/// A frame's optional fields. Their numbers are those of the whole frame, so an encoded extension
/// can be appended to an encoded frame.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct FrameExtension {
    /// A follower's disk counters, which its leader needs to keep the cluster's budget.
    #[prost(message, optional, tag = "43")]
    pub disk_counters: Option<DiskCounters>,
    /// The writes in the frame that are traced.
    #[prost(message, repeated, tag = "44")]
    pub traced_writes: Vec<TracedWrite>,
    /// The leader's current gap between batches, so that a successor can start with the same
    /// pacing.
    #[prost(uint64, tag = "45")]
    pub batch_gap_us: u64,
    /// Set on an append if the leader uses no read lease, so that the follower need not keep its
    /// promise not to vote after the leader's crash (rule R91).
    #[prost(bool, tag = "46")]
    pub has_no_lease: bool,
    /// Set on an append if the leader allows early commits: the receiver may commit up to this
    /// index once it has synced that far (rule R93).
    #[prost(uint64, optional, tag = "47")]
    pub early_commit_index: Option<Index>,
    /// Set on an acknowledgement: the sender's usual fsync time. Only a healthy voter adds it,
    /// which shows that the voter can take part in latency surveys and early commits.
    #[prost(uint64, optional, tag = "48")]
    pub sync_us: Option<u64>,
    /// The reason for a leadership transfer. Set on the append that announces the transfer.
    #[prost(message, optional, tag = "49")]
    pub transfer_reason: Option<TransferReason>,
    /// Set on a leader's last append if the leader steps down because no majority answers.
    #[prost(bool, tag = "50")]
    pub has_lost_majority: bool,
}
