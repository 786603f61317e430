//! The messages between members: their types in `body`, `repair`, `survey` and `extension`, and
//! their encoding in `encoding`. [`version_1`] is the encoding of members that are not upgraded
//! yet.

mod body;
mod encoding;
mod extension;
mod repair;
mod survey;
pub mod version_1;

pub use body::{Body, Frame, Query, ReadIndexRequest, ReadIndexResponse, ReadResult};
pub use encoding::needs_repairs;
pub use extension::{DiskCounters, FrameExtension, LatencyGain, TracedWrite, TransferReason};
pub use repair::{DamagedVersion, FetchRequest, FetchResponse, ValueCopy};
pub use survey::{SurveyReport, SurveyStep};

/// The version of the peer protocol. Two members use the lower of their versions.
pub const VERSION: u32 = 5;
/// The first version that has users and roles.
pub const USERS_SINCE: u32 = 2;
/// The first version that has limits by prefix.
pub const LIMITS_SINCE: u32 = 4;
/// The first version in which a prefix at its quota may take some extra bytes (its overdraft).
pub const OVERDRAFT_SINCE: u32 = 5;
/// The first version in which members repair each other.
pub const REPAIRS_SINCE: u32 = 3;
