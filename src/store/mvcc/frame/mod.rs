//! The messages between members: their types in `body`, `repair`, `survey` and `extension`, and
//! their encoding in `encoding`.

mod body;
mod encoding;
mod extension;
mod repair;
mod survey;

pub use body::{Body, Frame, Query, ReadIndexRequest, ReadIndexResponse, ReadResult};
pub use extension::{DiskCounters, FrameExtension, LatencyGain, TracedWrite, TransferReason};
pub use repair::{DamagedVersion, FetchRequest, FetchResponse, ValueCopy};
pub use survey::{SurveyReport, SurveyStep};

/// The version of the peer protocol. A member refuses the members of an earlier one.
pub const VERSION: u32 = 5;
