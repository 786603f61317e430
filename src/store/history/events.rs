//! The events in a member's history, each of which happened at one moment.

use laconic_mvcc::control::BudgetEvent;
use laconic_mvcc::measure::LeaderChange;
use serde::{Deserialize, Serialize};

/// How a member's previous process has ended, as far as the next process can tell.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ExitKind {
    /// There was no previous process: the member is new.
    Never,
    /// The process was asked to stop.
    Stop,
    /// The process has stopped with this failure.
    Failure(String),
    /// The process's history ends without a record of a stop.
    Crash,
    /// The process has left no history.
    Unknown,
}

impl ExitKind {
    /// The kind of exit of a process that has stopped with this `failure`, which can be empty.
    pub fn of_stop(failure: &str) -> ExitKind {
        if failure.is_empty() { ExitKind::Stop } else { ExitKind::Failure(failure.to_owned()) }
    }
}

/// The processes that the kernel has killed for a lack of memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemoryKills {
    /// The number of kills.
    pub count: u64,
    /// The member's memory limit in bytes.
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

/// A rare administrative request that changes what other clients can do.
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
    /// An action that only a later version knows.
    #[serde(other)]
    Unknown,
}

/// An event in a member's history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Event {
    /// The member's process has started.
    Started {
        /// How the previous process had ended.
        after: ExitKind,
        /// The number of this start.
        number: u32,
        /// Set if the previous process has ended abruptly, and the kernel has killed processes for
        /// a lack of memory.
        memory_kills: Option<MemoryKills>,
    },
    /// The member has caught up, and serves clients.
    Ready,
    /// The member's process ends in an orderly way.
    Stopped {
        /// The failure that ends the process, or empty if it was asked to stop.
        failure: String,
    },
    /// The member's process has ended before it could join the cluster. Only the other members
    /// record this event.
    FailedToStart {
        /// Why the start failed.
        failure: String,
    },
    /// Another member has reported its own start or stop.
    Heard {
        /// The rank of the member that reported.
        from: u8,
        /// The other member's event.
        event: Box<Event>,
    },
    /// The member has found a new leader.
    LeaderChanged {
        /// The member's record of the change.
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
        /// Why the transfer failed, or empty if it succeeded.
        failure: String,
    },
    /// The member has served a read that returned very much data.
    HugeRead {
        /// A description of the read.
        words: String,
    },
    /// The member has served a very large write or deletion.
    HugeWrite {
        /// A description of the write.
        words: String,
    },
    /// The member has served a rare administrative request.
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
        /// The prefix of the first deleted key.
        what: String,
        /// The number of deleted keys.
        keys: u64,
        /// The number of keys that remained in the store.
        left: u64,
        /// The revision of the deletion.
        revision: i64,
    },
    /// The member has applied the removal of a member, which may be itself.
    Removed {
        /// The removed member's rank.
        rank: u8,
        /// The removed member's name.
        name: String,
    },
    /// The client's end has closed an idle connection, although streams were open on it.
    StreamsCut {
        /// The client's address.
        who: String,
        /// How long the connection had been silent.
        silent_us: u64,
    },
    /// The member has found that the clock of another member differs from its own.
    ClockDrift {
        /// The other member's rank.
        other: u8,
        /// The difference between the clocks.
        drift_us: u64,
    },
    /// A request was slow.
    Slow {
        /// A description of the request and of its longest stage.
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
    /// Whether the event also occurs in a healthy cluster, so that it need not be saved at once.
    pub(super) const fn is_routine(&self) -> bool {
        use Event::{Acted, Budget, Deleted, StreamsCut};
        matches!(self, Acted { .. } | Deleted { .. } | StreamsCut { .. } | Budget { .. })
    }

    /// How many events of this kind a time slice keeps. The latest ones are kept.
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
