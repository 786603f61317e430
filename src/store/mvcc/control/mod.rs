//! The server's tuning controller. The operator states [`Goals`], and the controller sets the
//! timers and the batching from the member's measurements. The core chooses the followers by their
//! round trips (rule R26).
//!
//! `budget_controller` decides when batches are sent. It measures the resource usage (`spending`),
//! detects concurrent writers (`sharing`), makes a `forecast` for each limit of the [`Budget`], and
//! sets the batch rate (`pacing`).
//!
//! `spares` decides how many followers beyond a quorum a leader asks, and `placement` which member
//! should lead.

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
    Budget, BudgetDecision, BudgetEvent, BudgetSetting, LimitCompliance, Obstacle, Resource,
    Shortfall,
};
pub use budget_controller::BudgetController;
pub(crate) use budget_controller::GoalBounds;
pub use goals::Goals;
pub(crate) use pacing::BatchRate;
pub(crate) use placement::{
    LeaderPlacement, LeaderSearch, LoadShares, MAX_PADDING, PingSurvey, ProtocolOptions,
    SearchStep, TransferOutcome, commit_time,
};
pub use placement::{RequestKind, is_early_commit_worthwhile};
pub(crate) use spares::SpareFollowers;
pub use timers::{Delays, TimerController, TimerPlan};
