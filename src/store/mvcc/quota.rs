//! Decides whether a write fits the storage quota (rules R76 and R83).

use crate::api::alarm;
use crate::state::State;

/// How recent a member's state is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Freshness {
    /// The state may lack commits that the client has seen at another member (rule R75).
    Unknown,
    /// A linearizable read has confirmed the state since the write arrived, and no compaction is
    /// still freeing space.
    Confirmed,
}

/// The decision about a write that adds data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QuotaDecision {
    /// The member passes the write on.
    Accept,
    /// The member first catches up with a linearizable read, and then checks the quota again.
    CatchUp,
    /// The member refuses the write, because the alarm NOSPACE is active.
    Refuse,
    /// The member raises the NOSPACE alarm, and refuses the write.
    RaiseAlarm,
}

/// Decides whether a write of `bytes` fits the quota. Only a state that is known to be up to date
/// can refuse the write.
pub fn check_quota(state: &State, freshness: Freshness, bytes: u64, quota: u64) -> QuotaDecision {
    // Only a later revision can free the compacted deletions, so they must not block the write that
    // creates that revision.
    let size = state.size() - state.keys.compacted_deletion_bytes();
    let has_alarm = state.has_alarm(alarm::NO_SPACE);
    if !has_alarm && size + bytes <= quota {
        QuotaDecision::Accept
    } else if freshness == Freshness::Unknown {
        QuotaDecision::CatchUp
    } else if has_alarm {
        QuotaDecision::Refuse
    } else {
        QuotaDecision::RaiseAlarm
    }
}
