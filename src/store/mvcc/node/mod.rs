//! One member of the store, without I/O.
//!
//! The caller passes in everything that has arrived, calls [`Node::turn`], and performs the
//! returned actions. A write passes through these files:
//!
//! 1. `requests` keeps it until it is answered, and passes it to the leader.
//! 2. `leading` proposes it, and later notifies the followers of its commit.
//! 3. `syncing` writes the log, and holds back messages until that is safe. `stalls` acts if the
//!    disk takes too long.
//! 4. `applying` starts an [`ApplyJob`], and answers the client with its result. If that is
//!    slow, `previewing` lets reads pass it.
//!
//! `turn` connects them to the core. `tuning` runs the controller, and `measuring` keeps the costs.

mod applying;
mod leading;
mod measuring;
mod parts;
mod previewing;
mod requests;
mod settings;
mod stalls;
mod syncing;
mod timers;
mod tuning;
mod turn;

pub use crate::apply::{Applied, ApplyJob, Unreadable, replay};
pub use parts::{Action, Adjustment, Node, RequestId};
pub use settings::Settings;
