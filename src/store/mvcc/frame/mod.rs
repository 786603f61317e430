//! The messages between members: their types in `body`, `repair`, `survey` and `annex`, and their
//! encoding in `encoding`. [`version_1`] is the encoding of members that are not upgraded yet.

mod annex;
mod body;
mod encoding;
mod repair;
mod survey;
pub mod version_1;

pub use annex::{Annex, DiskMeter, Gain, Succession, TracedWrite};
pub use body::{Answer, Ask, Body, Frame, Query, ReadResult};
pub use encoding::needs_repairs;
pub use repair::{Copies, Copy, Fetch, Wanted};
pub use survey::{SurveyReport, SurveyStep};

/// The version of the peer protocol. Two members use the lower of their versions.
pub const VERSION: u32 = 5;
/// The first version that has users and roles.
pub const USERS_SINCE: u32 = 2;
/// The first version that has limits by prefix.
pub const LIMITS_SINCE: u32 = 4;
/// The first version in which a full prefix has a grace.
pub const GRACE_SINCE: u32 = 5;
/// The first version in which members repair each other.
pub const REPAIRS_SINCE: u32 = 3;
