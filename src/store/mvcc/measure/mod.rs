//! What a member measures in order to explain itself: its [`Costs`] beside their [`Minimum`], the
//! [`Timeline`] of each request, and the evidence about each [`LeaderChange`].

mod changes;
mod costs;
mod timeline;

pub use changes::{LeaderChange, StepDownCause};
pub(crate) use changes::{LeaderEvidence, Resignation};
pub(crate) use costs::UniqueEntryBytes;
pub use costs::{Costs, DisjointRequests, ExtraFollowerReason, Minimum, Purpose, Traffic};
pub(crate) use timeline::{Agreement, LeaderWrite, RequestProgress};
pub use timeline::{Bottleneck, ExpensiveWrite, Timeline};
