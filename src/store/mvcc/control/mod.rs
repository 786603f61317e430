//! The server's controller. The operator states [`Goals`], and it sets the timers and the batching
//! from what the member measures. The core chooses the followers by their round trips (rule R26).
//!
//! `steering` decides when batches leave. It measures the `spending`, asks `sharing` about the
//! writers, makes a `forecast` for each limit of the [`Budget`], and sets the `pacing`.
//!
//! `spares` decides how many followers a leader asks, and `placement` which member should lead.

mod budget;
mod forecast;
mod goals;
mod pacing;
mod pauses;
mod placement;
mod sharing;
mod spares;
mod spending;
mod steering;
mod timers;

pub use budget::{
    Balance, Budget, BudgetDecision, BudgetNews, Choice, Obstacle, Resource, Shortfall,
};
pub use goals::Goals;
pub(crate) use pacing::Pace;
pub use placement::RequestKind;
pub(crate) use placement::{
    MAX_PADDING, Placement, Protocol, Search, Shares, Step, Survey, Verdict, commit_time,
    is_worth_announcing,
};
pub(crate) use spares::Spares;
pub(crate) use steering::Bounds;
pub use steering::Steering;
pub use timers::{Delays, Plan, Timers};
