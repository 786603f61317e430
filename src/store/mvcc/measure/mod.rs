//! The measurements with which a member explains its behaviour: its [`CostCounters`] beside their
//! lower bound ([`CostLowerBound`]), the [`RequestTimeline`] of each request, and the evidence
//! about each [`LeaderChange`].

mod changes;
mod costs;
mod timeline;

pub use changes::{LeaderChange, StepDownCause};
pub(crate) use changes::{LeaderEvidence, Resignation};
pub(crate) use costs::UniqueEntryBytes;
pub use costs::{
    CostCounters, CostLowerBound, DisjointRequests, ExtraFollowerReason, Purpose, Traffic,
};
pub use timeline::{Bottleneck, ExpensiveWrite, RequestTimeline};
pub(crate) use timeline::{LeaderWrite, QuorumConfirmation, RequestProgress};
