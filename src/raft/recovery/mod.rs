//! Crash recovery, also from a disk that is outdated or damaged.
//!
//! - `restart`: persists a member's state, and restores the member from it;
//! - `disk_check`: a starting member asks its peers whether its disk is outdated;
//! - `vote_restriction`: limits that member's votes until it has caught up;
//! - `lost_entries`: a member recovers the entries that its disk has lost.

pub(crate) mod disk_check;
pub(crate) mod lost_entries;
mod restart;
pub(crate) mod vote_restriction;
