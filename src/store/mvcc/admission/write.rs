//! What a window learns of each write.

use laconic_raft::Micros;

/// A write that has succeeded.
#[derive(Clone, Copy, Debug)]
pub struct CompletedWrite {
    /// The cost of the write.
    pub cost: u64,
    /// The cost of all writes that were in progress together with this one, including its own.
    pub concurrent_cost: u64,
    /// The write's time since its admission.
    pub latency: Micros,
    /// What the node knows of the write's path.
    pub path: WritePath,
}

/// The path that a member's writes now take.
#[derive(Clone, Copy, Debug)]
pub struct WritePath {
    /// How long a batch can wait for more writes, plus the usual time of its sync.
    pub batch_time: Micros,
    /// How many links a write crosses in turn: one from the leader, and two from a follower.
    pub links: u64,
}
