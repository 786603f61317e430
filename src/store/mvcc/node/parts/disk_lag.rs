//! Decides whether the other members have left this one behind because of its disk (rule R72).
//!
//! A follower applies entries before it has synced them. So it serves its clients for a while after
//! its disk has stalled, until the leader stops sending entries (rule R52). Some clients have no
//! other endpoint, so the follower keeps its clients for as long as it can serve them.

use laconic_raft::{Index, Micros};

/// A disk counts as frozen once a write has taken this many times the stall threshold, which adds
/// up to the failover goal.
const FROZEN_STALL_TIMES: u64 = 3;

const fn is_frozen(write_time: Micros, stall_time: Micros) -> bool {
    write_time.0 >= FROZEN_STALL_TIMES * stall_time.0
}

/// The reason why a member cannot store entries.
#[derive(Clone, Copy, Debug)]
pub enum DiskFault {
    /// The write of the entries after `previous_index` has stalled.
    Stalled {
        previous_index: Index,
        began_at: Micros,
    },
    FilesLost,
}

/// The log indexes that show how far a member lags behind its cluster.
#[derive(Clone, Copy, Debug)]
pub struct LogIndexes {
    /// The last entry that this member has applied.
    pub applied: Index,
    /// The last committed entry that this member has received.
    pub received: Index,
    /// The highest commit index that this member has heard of.
    pub committed: Index,
}

/// Whether a member's disk makes it lag behind the others.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DiskLag {
    /// The member's disk holds up no client. It may still lag for other reasons.
    #[default]
    NotLagging,
    /// The member's disk has stalled, and it has waited `since` then for the committed entry after
    /// `applied`.
    Waiting { since: Micros, applied: Index },
    /// The member's data directory was lost. Commits up to `tolerated_index` may be from before the
    /// loss, so they do not show that the others are continuing without this member.
    WithoutFiles { since: Micros, tolerated_index: Index },
    /// The member cannot serve until it has applied the entry `required_index`.
    LeftBehind { required_index: Index },
}

impl DiskLag {
    /// The next state of a member whose disk works, and that has `applied` the entries up to this
    /// index.
    pub const fn with_working_disk(self, applied: Index) -> DiskLag {
        match self {
            DiskLag::LeftBehind { required_index } if applied < required_index => self,
            _ => DiskLag::NotLagging,
        }
    }

    /// The next state of a member whose disk has this `fault`.
    pub fn with_fault(
        self,
        now: Micros,
        fault: DiskFault,
        at: LogIndexes,
        stall_time: Micros,
    ) -> DiskLag {
        let DiskFault::Stalled { previous_index, began_at } = fault else {
            return self.without_directory(now, at, stall_time);
        };
        let lacks_commits = at.committed > at.applied;
        let do_others_commit = at.committed > previous_index;
        if !lacks_commits || !do_others_commit {
            return self.with_working_disk(at.applied);
        }

        let left_behind = DiskLag::LeftBehind { required_index: at.committed };
        match self {
            DiskLag::LeftBehind { .. } => left_behind,
            DiskLag::Waiting { since, applied } if applied == at.applied => {
                let is_frozen = is_frozen(now.since(began_at), stall_time);
                let has_waited = now >= since + stall_time;
                if is_frozen && has_waited { left_behind } else { self }
            }
            _ => DiskLag::Waiting { since: now, applied: at.applied },
        }
    }

    /// The next state of a member that has been writing one part of a snapshot for `write_time`.
    pub fn with_stalled_snapshot(
        self,
        write_time: Micros,
        at: LogIndexes,
        stall_time: Micros,
    ) -> DiskLag {
        // A member that has received all commits can serve without this snapshot.
        if is_frozen(write_time, stall_time) && at.committed > at.received {
            DiskLag::LeftBehind { required_index: at.committed }
        } else {
            self
        }
    }

    /// A member without its directory refuses all writes (rule R89). So its clients are better off
    /// elsewhere as soon as the others commit, even while this member still applies the entries.
    fn without_directory(self, now: Micros, at: LogIndexes, stall_time: Micros) -> DiskLag {
        let committed = at.committed;
        match self {
            DiskLag::NotLagging | DiskLag::Waiting { .. } => {
                DiskLag::WithoutFiles { since: now, tolerated_index: at.received }
            }
            // For a while, treat newly received commits as from before the loss, because their
            // notices may have been in flight.
            DiskLag::WithoutFiles { since, .. } if now < since + stall_time => {
                DiskLag::WithoutFiles { since, tolerated_index: at.received }
            }
            DiskLag::WithoutFiles { tolerated_index, .. } if committed <= tolerated_index => self,
            DiskLag::WithoutFiles { .. } | DiskLag::LeftBehind { .. } => {
                DiskLag::LeftBehind { required_index: committed }
            }
        }
    }
}
