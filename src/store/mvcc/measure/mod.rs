//! What a member measures in order to explain itself: its [`Costs`] beside their [`Minimum`], the
//! [`Timeline`] of each request, and the evidence about each [`LeaderChange`].

mod changes;
mod costs;
mod timeline;

pub use changes::{LeaderChange, OwnCause, Witness};
pub use costs::{Costs, Minimum, Purpose, Rounds, Traffic};
pub use timeline::{Agreement, Awaited, Heavy, Timeline};
