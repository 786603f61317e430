//! Log replication (§5.3), as the leader does it. `crate::follower` has the other side.
//!
//! - `leader`: the leader's state and its timer;
//! - `append`: turns proposals into batches, which may `linger`, and sends every append;
//! - `commit`: counts acknowledgements, commits entries and releases reads;
//! - `retries`: handles missing replies;
//! - `heartbeats` and `lease`: keep the leader in contact with a quorum;
//! - `progress`: the leader's view of each follower;
//! - `streaming` and `flow_control`: send each entry only once, if the connections are streams.

mod append;
mod commit;
pub(crate) mod flow_control;
mod heartbeats;
pub(crate) mod leader;
pub(crate) mod lease;
pub(crate) mod linger;
pub(crate) mod progress;
mod retries;
mod streaming;
