//! The parts of a member. Each owns one piece of its state, and keeps the rules about that piece.
//! None of them sends a message, changes the core or starts a job: the node does that.

mod applier;
mod confirmations;
mod disk_lag;
mod early_commits;
mod leadership;
mod lease_timers;
mod liveness;
mod log_repair;
mod log_writer;
mod notices;
mod outbox;
mod proposals;
mod repairs;
mod requests;
mod scrub;
mod snapshotter;
mod stats;
mod subscription;
#[cfg(test)]
mod tests;
mod transfers;

pub use applier::Applier;
pub use confirmations::{ConfirmedWork, LeaderWork, PendingReadIndex};
pub use disk_lag::{DiskFault, DiskLag, LogIndexes};
pub use early_commits::EarlyCommitPermission;
pub use leadership::{Handover, Leadership};
pub use lease_timers::LeaseTimer;
pub use liveness::Liveness;
pub use log_repair::LogRepair;
pub use log_writer::{HeldMessage, LogWriter, SlowWriteReaction};
pub use notices::LONGEST_NOTICE_DELAY;
pub use outbox::Outbox;
pub use proposals::Proposal;
pub use repairs::{FetchRound, Repairs};
pub use requests::{ClientRequest, DispatchContext, Requests};
pub use scrub::Scrub;
pub use snapshotter::Snapshotter;
pub use stats::{FinishedRequest, NodeStats};
pub use subscription::Subscription;
pub use transfers::{SnapshotTransfers, Transfer};
