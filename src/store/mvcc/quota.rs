//! Decides whether a write fits the quota (rules R76 and R83).

use crate::api::alarm;
use crate::state::State;

/// How recent a member's state is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Freshness {
    /// The state may lack commits that the client has seen at another member (rule R75).
    Unknown,
    /// A linearizable read has confirmed it since the write arrived, and its compaction has ended.
    Confirmed,
}

/// What a member does with a write that adds data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QuotaDecision {
    /// The member passes the write on.
    Accept,
    /// The member confirms its state, and asks again.
    CatchUp,
    /// The member refuses the write, because the alarm NOSPACE is active.
    Refuse,
    /// The member raises that alarm, and refuses the write.
    RaiseAlarm,
}

/// Judges a write of `bytes`. Only a confirmed state can refuse it.
pub fn check_quota(state: &State, freshness: Freshness, bytes: u64, quota: u64) -> QuotaDecision {
    // Only a later revision can free these deletions, so they must not prevent it.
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
