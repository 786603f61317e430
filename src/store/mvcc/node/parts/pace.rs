//! Decides whether the other members have left this one behind because of its disk (rule R72).
//!
//! A follower applies entries before it has synced them. So it serves its clients for a while after
//! its disk has stalled, until the leader stops sending entries (rule R52). Some clients have no
//! other endpoint, so the follower keeps its clients for as long as it can serve them.

use laconic_raft::{Index, Micros};

/// A disk is frozen once a write has taken this many stall times, which add up to the failover
/// goal.
const FROZEN_STALL_TIMES: u64 = 3;

const fn is_frozen(write_time: Micros, stall_time: Micros) -> bool {
    write_time.0 >= FROZEN_STALL_TIMES * stall_time.0
}

/// What keeps a member from storing entries.
#[derive(Clone, Copy, Debug)]
pub enum DiskFault {
    /// The write of the entries `after` this index has stalled.
    Stalled {
        after: Index,
        began_at: Micros,
    },
    FilesGone,
}

/// How far a member and its cluster are.
#[derive(Clone, Copy, Debug)]
pub struct Indexes {
    /// The last entry that this member has applied.
    pub applied: Index,
    /// The last committed entry that it has received.
    pub received: Index,
    /// The highest commit index that it has heard of.
    pub committed: Index,
}

/// Whether a member keeps pace with the others.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Pace {
    /// Its disk holds up no client. It may still lag for other reasons.
    #[default]
    Unhindered,
    /// Its disk has stalled, and it has waited `since` then for the committed entry after
    /// `applied`.
    Waiting { since: Micros, applied: Index },
    /// Its directory was lost, but the entries up to `excused` may have been committed before that.
    WithoutFiles { since: Micros, excused: Index },
    /// It cannot serve until it has applied the entry `needed`.
    LeftBehind { needed: Index },
}

impl Pace {
    /// The pace of a member whose disk works, and that has `applied` the entries up to this index.
    pub const fn with_working_disk(self, applied: Index) -> Pace {
        match self {
            Pace::LeftBehind { needed } if applied < needed => self,
            _ => Pace::Unhindered,
        }
    }

    /// The pace of a member whose disk has this `fault`.
    pub fn with_fault(
        self,
        now: Micros,
        fault: DiskFault,
        at: Indexes,
        stall_time: Micros,
    ) -> Pace {
        let DiskFault::Stalled { after, began_at } = fault else {
            return self.without_directory(now, at, stall_time);
        };
        let lacks_commits = at.committed > at.applied;
        let do_others_commit = at.committed > after;
        if !lacks_commits || !do_others_commit {
            return self.with_working_disk(at.applied);
        }

        let left_behind = Pace::LeftBehind { needed: at.committed };
        match self {
            Pace::LeftBehind { .. } => left_behind,
            Pace::Waiting { since, applied } if applied == at.applied => {
                let is_frozen = is_frozen(now.since(began_at), stall_time);
                let has_waited = now >= since + stall_time;
                if is_frozen && has_waited { left_behind } else { self }
            }
            _ => Pace::Waiting { since: now, applied: at.applied },
        }
    }

    /// The pace of a member that has needed `write_time` so far to store a part of a snapshot.
    pub fn with_stalled_snapshot(
        self,
        write_time: Micros,
        at: Indexes,
        stall_time: Micros,
    ) -> Pace {
        // A member that has received all commits can serve without this snapshot.
        if is_frozen(write_time, stall_time) && at.committed > at.received {
            Pace::LeftBehind { needed: at.committed }
        } else {
            self
        }
    }

    /// A member without its directory refuses all writes (rule R89). So its clients are better off
    /// elsewhere as soon as the others commit, even while this member still applies the entries.
    fn without_directory(self, now: Micros, at: Indexes, stall_time: Micros) -> Pace {
        let committed = at.committed;
        match self {
            Pace::Unhindered | Pace::Waiting { .. } => {
                Pace::WithoutFiles { since: now, excused: at.received }
            }
            // The news of a commit from before the loss may still be on its way.
            Pace::WithoutFiles { since, .. } if now < since + stall_time => {
                Pace::WithoutFiles { since, excused: at.received }
            }
            Pace::WithoutFiles { excused, .. } if committed <= excused => self,
            Pace::WithoutFiles { .. } | Pace::LeftBehind { .. } => {
                Pace::LeftBehind { needed: committed }
            }
        }
    }
}
