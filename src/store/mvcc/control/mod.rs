//! The server's controller. The operator states [`Goals`], and it sets the timers and the batching
//! from what the member measures. The core chooses the followers by their round trips (rule R26).
//!
//! `budget_controller` decides when batches leave. It measures the `spending`, asks `sharing` about
//! the writers, makes a `forecast` for each limit of the [`Budget`], and sets the `pacing`.
//!
//! `spares` decides how many followers a leader asks, and `placement` which member should lead.

mod budget;
mod budget_controller;
mod forecast;
mod goals;
mod pacing;
mod pauses;
mod placement;
mod sharing;
mod spares;
mod spending;
mod timers;

pub use budget::{
    Balance, Budget, BudgetDecision, BudgetEvent, Choice, Obstacle, Resource, Shortfall,
};
pub(crate) use budget_controller::Bounds;
pub use budget_controller::BudgetController;
pub use goals::Goals;
pub(crate) use pacing::Pace;
pub use placement::RequestKind;
pub(crate) use placement::{
    MAX_PADDING, Placement, Protocol, Search, Shares, Step, Survey, Verdict, commit_time,
    is_worth_announcing,
};
pub(crate) use spares::Spares;
pub use timers::{Delays, Plan, Timers};
