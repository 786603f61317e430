//! What happened to a member at one moment.

use laconic_mvcc::control::BudgetEvent;
use laconic_mvcc::measure::LeaderChange;
use serde::{Deserialize, Serialize};

/// How a member's process has ended, as the next one knows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ExitKind {
    /// There was none: the member is new.
    Never,
    /// The process was asked to stop.
    Stop,
    /// The process has stopped with this failure.
    Failure(String),
    /// The process's history just ends.
    Crash,
    /// The process has left no history.
    Unknown,
}

impl ExitKind {
    /// The ending of a process that has stopped with this `failure`, which can be empty.
    pub fn of_stop(failure: &str) -> ExitKind {
        if failure.is_empty() { ExitKind::Stop } else { ExitKind::Failure(failure.to_owned()) }
    }
}

/// The processes that the kernel has killed for a lack of memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemoryKills {
    /// The number of kills.
    pub count: u64,
    /// The member's limit in bytes.
    pub limit: u64,
    /// Whether the kills were anywhere on its machine, and not known to be in its cgroup.
    #[serde(default)]
    pub is_of_machine: bool,
}

/// How many processes the kernel has killed for a lack of memory since it booted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MachineKills {
    /// The kernel's ID for that boot.
    pub boot: String,
    /// The number of kills.
    pub count: u64,
}

/// A rare request that changes what other clients can do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AdminAction {
    /// The request has compacted the history.
    Compaction,
    /// The request has begun a backup.
    Backup,
    /// The request has defragmented a member of etcd.
    Defragmentation,
    /// The request has moved the leadership.
    LeaderMove,
    /// The request has added, removed, promoted or updated a member.
    MemberChange,
    /// The request has changed a password, or deleted a user.
    UserChange,
    /// The request has taken a role or a permission away.
    Revocation,
    /// The request has turned authentication on.
    Lockdown,
    /// One that only a later version knows.
    #[serde(other)]
    Unknown,
}

/// Something that happened to a member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Event {
    /// The member's process has started.
    Started {
        /// How the one before it had ended.
        after: ExitKind,
        /// The number of this start.
        number: u32,
        /// Set if the one before has ended abruptly, and memory has run out.
        memory_kills: Option<MemoryKills>,
    },
    /// The member has caught up, and serves clients.
    Ready,
    /// The member's process ends in an orderly way.
    Stopped {
        /// The failure that ends it; empty if it was asked to stop.
        failure: String,
    },
    /// The member's process has ended before it could join the others. Only they remember that.
    FailedToStart {
        /// Why the start failed.
        failure: String,
    },
    /// Another member has reported its own start or stop.
    Heard {
        /// That member's rank.
        from: u8,
        /// The other member's event.
        event: Box<Event>,
    },
    /// The member has found a new leader.
    LeaderChanged {
        /// What the member saw.
        change: LeaderChange,
    },
    /// The member has found or repaired damage to its files.
    Damage {
        /// What the member has logged.
        words: String,
    },
    /// The member has sent a snapshot, or has tried to.
    SnapshotSent {
        /// The receiver's rank.
        to: u8,
        /// Why that failed; empty if it did not.
        failure: String,
    },
    /// The member has served a read that returned very much.
    HugeRead {
        /// That request in words.
        words: String,
    },
    /// The member has served a very large write or deletion.
    HugeWrite {
        /// That request in words.
        words: String,
    },
    /// The member has served a rare request.
    Acted {
        /// The client.
        who: String,
        /// What the request has done.
        act: AdminAction,
    },
    /// The member has served a deletion of many keys.
    Deleted {
        /// The client.
        who: String,
        /// The prefix of its first key.
        what: String,
        /// How many keys.
        keys: u64,
        /// How many the store had left.
        left: u64,
        /// The revision of the deletion.
        revision: i64,
    },
    /// The member has applied the removal of a member, which may be itself.
    Removed {
        /// That member's rank.
        rank: u8,
        /// The removed member's name.
        name: String,
    },
    /// The other end has closed a silent connection, although streams were open on it.
    StreamsCut {
        /// The client's address.
        who: String,
        /// How long the connection had been silent.
        silent_us: u64,
    },
    /// The member has found that the clock of another member differs from its own.
    ClockDrift {
        /// That member's rank.
        other: u8,
        /// The difference between the clocks.
        drift_us: u64,
    },
    /// A request was slow.
    Slow {
        /// That request and its longest stage, in words.
        words: String,
    },
    /// As the leader, the member has reported on the budget.
    Budget {
        /// The decision, or the change in compliance.
        news: BudgetEvent,
    },
    /// An event that only a later version knows.
    #[serde(other)]
    Unknown,
}

impl Event {
    /// Whether a healthy cluster has it too, so that it need not be saved at once.
    pub(super) const fn is_routine(&self) -> bool {
        matches!(
            self,
            Event::Acted { .. }
                | Event::Deleted { .. }
                | Event::StreamsCut { .. }
                | Event::Budget { .. }
        )
    }

    /// How many events of this kind a slice keeps. They are the latest.
    pub(super) const fn max_per_slice(&self) -> usize {
        match self {
            Event::Started { .. } | Event::Ready | Event::Stopped { .. } => 16,
            Event::FailedToStart { .. } | Event::Heard { .. } | Event::Budget { .. } => 16,
            Event::LeaderChanged { .. } | Event::SnapshotSent { .. } | Event::Acted { .. } => 8,
            Event::Deleted { .. } | Event::Removed { .. } | Event::StreamsCut { .. } => 4,
            Event::Damage { .. } | Event::HugeRead { .. } | Event::HugeWrite { .. } => 2,
            Event::ClockDrift { .. } => 4,
            Event::Slow { .. } | Event::Unknown => 1,
        }
    }
}
