//! What a frame can carry beside its message. A member that does not know these fields skips them,
//! so the protocol must be safe without each of them.

use laconic_raft::Index;
use prost::Message;

/// What a member has spent on its disk since its start.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct DiskCounters {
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
    /// The write's entry; 0 on its way to the leader.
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
    /// The gain that the leader expects; `None` if an operator has named the successor.
    #[prost(message, optional, tag = "2")]
    pub gain: Option<LatencyGain>,
    /// For how long no member may move leadership for another gain.
    #[prost(uint64, tag = "3")]
    pub cooldown_us: u64,
}

/// The mean time of the clients' requests under two leaders, as a survey estimates it.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct LatencyGain {
    /// The time under the former leader.
    #[prost(uint64, tag = "1")]
    pub before_us: u64,
    /// The time under its successor.
    #[prost(uint64, tag = "2")]
    pub predicted_us: u64,
}

/// A frame's optional fields. Their numbers are those of the whole frame, so an encoded extension
/// can be appended to an encoded frame.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct FrameExtension {
    /// A follower's figures for its leader's budget.
    #[prost(message, optional, tag = "43")]
    pub disk_counters: Option<DiskCounters>,
    /// The writes in the frame that are traced.
    #[prost(message, repeated, tag = "44")]
    pub traced_writes: Vec<TracedWrite>,
    /// A leader's gap between its batches, for its successor.
    #[prost(uint64, tag = "45")]
    pub batch_gap_us: u64,
    /// On an append: no read lease relies on its promise (rule R91).
    #[prost(bool, tag = "46")]
    pub has_no_lease: bool,
    /// On an append of a leader that announces its syncs: the last index that it has announced to
    /// the receiver (rule R93).
    #[prost(uint64, optional, tag = "47")]
    pub early_commit_index: Option<Index>,
    /// On an acknowledgement: the usual time of the sender's syncs. Only a healthy voter adds it,
    /// and so shows that it can take part in surveys and announcements.
    #[prost(uint64, optional, tag = "48")]
    pub sync_us: Option<u64>,
    /// On a leader's last append.
    #[prost(message, optional, tag = "49")]
    pub transfer_reason: Option<TransferReason>,
    /// On a leader's last append: it steps down because no majority answers.
    #[prost(bool, tag = "50")]
    pub has_lost_majority: bool,
}
