//! The parts of a member. Each owns one piece of its state, and keeps the rules about that piece.
//! None of them sends a message, changes the core or starts a job: the node does that.

mod applier;
mod confirmations;
mod early_commits;
mod leadership;
mod lease_timers;
mod liveness;
mod log_repair;
mod log_writer;
mod notices;
mod outbox;
mod pace;
mod proposals;
mod repairs;
mod requests;
mod scrub;
mod snapshotter;
mod stats;
mod subscription;
mod transfers;

pub use applier::Applier;
pub use confirmations::{Confirmed, LeaderWork, Question};
pub use early_commits::Announced;
pub use leadership::{Handover, Leadership};
pub use lease_timers::Timer;
pub use liveness::Liveness;
pub use log_repair::LogRepair;
pub use log_writer::{HeldMessage, LogWriter, SlowWriteReaction};
pub use notices::LONGEST_DELAY as LONGEST_NOTICE_DELAY;
pub use outbox::Outbox;
pub use pace::{DiskFault, Indexes, Pace};
pub use proposals::Proposal;
pub use repairs::{Repairs, Round};
pub use requests::{Dispatch, Requests, Work};
pub use scrub::Scrub;
pub use snapshotter::Snapshotter;
pub use stats::{Ended, NodeStats};
pub use subscription::Subscription;
pub use transfers::{SnapshotTransfers, Transfer};
