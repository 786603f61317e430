//! A member's statistics, and its history of measurements and events.
//!
//! Each [`ServedRequest`] goes into the member's [`Usage`], which keeps its [`counts`]. A
//! [`directory`] stores them.
//!
//! The measurements of each second become a time [`Slice`]: the clients' requests, delays and
//! errors (`uses`, `errors`), the figures of each resource (`figures`), the fill levels (`levels`),
//! and the `events`. `meters` and `node` take the measurements. The [`History`] merges slices as
//! they age, and `file` stores them. The histories of all members are the [`Evidence`] for a
//! diagnosis. Evidence about [`Etcd`] has the same form.

pub mod budget_words;
pub mod counts;
pub mod directory;
mod error_causes;
mod errors;
mod etcd;
mod events;
mod evidence;
mod figures;
pub mod file;
mod hiding;
mod levels;
mod memory;
mod meters;
pub mod names;
mod node;
mod observations;
mod period;
mod quorum;
mod remarks;
mod saving;
mod served;
mod slice;
mod stalls;
#[cfg(test)]
mod tests;
mod usage;
mod uses;

pub use error_causes::ErrorCause;
pub use errors::{ErrorKind, Failures, RequestError, error_without_times, is_same_error};
pub use etcd::{
    DatedElection, Divergence, Etcd, LifetimeMetrics, MetricTotals, Silence, SilenceKind,
    SnapshotContents, SplitSide, StorageUsage, WatchedWrites,
};
pub use events::{AdminAction, Event, ExitKind, MachineKills, MemoryKills};
pub use evidence::{AbsentMember, Evidence, MemberHistory};
pub use figures::{ClusterStatus, Disk, Link, Processor, Work};
pub use hiding::Aliases;
pub use laconic_model::etcd::{ElectionCause, Place};
pub use laconic_mvcc::Operation;
pub use levels::{HeldLock, Holder, LateStream, Level, PrefixLimit, ResourceKind};
pub use memory::{CompressedSlice, History};
pub use meters::{ProbeMeter, WorkMeter};
pub use node::NodeReading;
pub use period::{Period, time_of_day, unix_now};
pub use quorum::Quorum;
pub use remarks::{LogLevel, LoggedMessage, MemberSetup, Step, StepTime, TimerFlags};
pub use saving::{Save, SaveSchedule};
pub use served::{ReadHashes, ServedRequest, Stage, Timing};
pub use slice::{Slice, SlowRequests, StatedBudget, Wait};
pub use usage::{StatsDetailLevel, Usage};
pub use uses::{Sender, UsageRow, UsageTable};
