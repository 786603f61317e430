//! What a member measures in order to explain itself: its [`Costs`] beside their [`Minimum`], the
//! [`Timeline`] of each request, and the evidence about each [`LeaderChange`].

mod changes;
mod costs;
mod timeline;

pub use changes::{LeaderChange, OwnCause};
pub(crate) use changes::{LeaderEvidence, Resignation};
pub(crate) use costs::FirstCopies;
pub use costs::{Costs, Minimum, Purpose, Rounds, Surplus, Traffic};
pub(crate) use timeline::{Agreement, LeaderWrite, Progress};
pub use timeline::{Awaited, Heavy, Timeline};
