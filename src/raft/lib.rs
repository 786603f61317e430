#![doc = include_str!("README.md")]

mod checks;
mod election;
mod event;
mod follower;
pub mod log;
mod managed;
mod membership;
pub mod message;
mod node;
mod recovery;
mod replication;
mod state;
mod status;
mod step;
pub mod tuning;
mod types;

pub use checks::{invariants, safety_checks};
pub use event::{Deposed, Disposition, Event, Handled, Input, Output, Ticket, To};
pub use log::configuration::Configuration;
pub use message::incarnation::Incarnation;
pub use message::{Cause, Form, Kind, Message, Why};
pub use node::Raft;
#[doc(hidden)] // Only the store needs it; see `managed`.
pub use replication::flow_control::SuccessorReadiness;
pub use replication::linger::{LingerRule, Lingering};
#[doc(hidden)] // Only the store needs them; see `managed`.
pub use state::loss::{Fragment, Loss};
pub use state::mark::{Mark, Marks};
pub use state::storage::{Stored, Unstored};
pub use status::{FollowerStatus, RoleName, Status};
pub use tuning::Tuning;
pub use tuning::limits::{choices_of, limits_of};
pub use types::{Entry, Index, MAX_RANKS, Member, MemberSet, Micros, Round, Term};
