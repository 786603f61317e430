#![doc = include_str!("README.md")]

mod configuration;
mod core;
mod coverage;
mod disk_check;
mod election;
mod estimate;
mod event;
mod fingerprint;
mod follower;
pub mod grounds;
mod incarnation;
mod inquiry;
pub mod invariants;
mod joining;
mod leader;
mod lease;
mod limits;
mod lingering;
pub mod log;
mod loss;
mod managed;
mod mark;
mod membership;
pub mod message;
mod plausible;
mod policy;
mod progress;
mod question;
mod random;
mod recovery;
mod restore;
mod role;
mod roll_call;
mod route;
mod status;
mod step;
mod storing;
mod stream;
pub mod tuning;
mod types;

pub use configuration::Configuration;
pub use event::{Deposed, Disposition, Event, Handled, Input, Output, Ticket, To};
pub use incarnation::Incarnation;
pub use limits::{choices_of, limits_of};
pub use lingering::{LingerRule, Lingering};
#[doc(hidden)]
pub use loss::{Fragment, Loss};
pub use mark::{Mark, Marks};
pub use message::{Cause, Form, Kind, Message, Why};
pub use status::{FollowerStatus, RoleName, Status};
pub use step::Raft;
pub use storing::{Stored, Unstored};
#[doc(hidden)]
pub use stream::Successor;
pub use tuning::Tuning;
pub use types::{Entry, Index, MAX_RANKS, Member, MemberSet, Micros, Round, Term};
