//! The statistics that a member has collected since its start.
//!
//! The member returns them as an [`Observation`]. That has a [`table`] of `tally` rows for the
//! clients, and another for the key prefixes that `prefix` finds. [`controller`] finds the
//! Kubernetes controller that caused a write. `changes` explains each change of leader, and `words`
//! formats times and members. A [`Histogram`] has the durations of syncs or of round trips. An
//! [`Exchange`] says who sent a sampled request.

mod changes;
pub mod controller;
mod exchange;
mod histogram;
mod observation;
mod prefix;
pub mod table;
mod tally;
mod words;

pub use changes::{ChangeCause, ExplainedChange, explain, leader_changes};
pub use exchange::Exchange;
pub use histogram::Histogram;
pub use observation::{
    MAX_ARRIVALS, NotableEvent, Observation, Peer, Sent, Span, Storage, adjustment_words, mean_sync,
};
pub(crate) use prefix::{MAX_NAME_BYTES, common_prefix};
pub use prefix::{bytes_of, contains, longest_prefix, prefixes, printable, printable_in_full};
pub use tally::{Spent, StageTimes, Tally, part};
pub(crate) use words::shown;
pub use words::{member_name, with_names};
