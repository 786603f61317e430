//! What happened to a member at one moment.

use laconic_mvcc::control::BudgetEvent;
use laconic_mvcc::measure::LeaderChange;
use serde::{Deserialize, Serialize};

/// How a member's process has ended, as the next one knows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Ending {
    /// There was none: the member is new.
    Never,
    /// It was asked to stop.
    Stop,
    /// It has stopped with this failure.
    Failure(String),
    /// Its history just ends.
    Crash,
    /// It has left no history.
    Unknown,
}

impl Ending {
    /// The ending of a process that has stopped with this `failure`, which can be empty.
    pub fn of_stop(failure: &str) -> Ending {
        if failure.is_empty() { Ending::Stop } else { Ending::Failure(failure.to_owned()) }
    }
}

/// The processes that the kernel has killed for a lack of memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemoryKills {
    /// How many.
    pub count: u64,
    /// The member's limit in bytes.
    pub limit: u64,
    /// Whether they were anywhere on its machine, and not known to be in its cgroup.
    #[serde(default)]
    pub is_of_machine: bool,
}

/// How many processes the kernel has killed for a lack of memory since it booted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MachineKills {
    /// The kernel's ID for that boot.
    pub boot: String,
    /// How many.
    pub count: u64,
}

/// A rare request that changes what other clients can do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Act {
    /// It has compacted the history.
    Compaction,
    /// It has begun a backup.
    Backup,
    /// It has defragmented a member of etcd.
    Defragmentation,
    /// It has moved the leadership.
    LeaderMove,
    /// It has added, removed, promoted or updated a member.
    MemberChange,
    /// It has changed a password, or deleted a user.
    UserChange,
    /// It has taken a role or a permission away.
    Revocation,
    /// It has turned authentication on.
    Lockdown,
    /// One that only a later version knows.
    #[serde(other)]
    Unknown,
}

/// Something that happened to a member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Event {
    /// Its process has started.
    Started {
        /// How the one before it had ended.
        after: Ending,
        /// The number of this start.
        number: u32,
        /// Set if the one before has ended abruptly, and memory has run out.
        memory_kills: Option<MemoryKills>,
    },
    /// It has caught up, and serves clients.
    Ready,
    /// Its process ends in an orderly way.
    Stopped {
        /// The failure that ends it; empty if it was asked to stop.
        failure: String,
    },
    /// Its process has ended before it could join the others. Only they remember that.
    FailedToStart {
        /// Why.
        failure: String,
    },
    /// Another member has told it of its own start or stop.
    Heard {
        /// That member's rank.
        from: u8,
        /// Its event.
        event: Box<Event>,
    },
    /// It has found a new leader.
    LeaderChanged {
        /// What it saw.
        change: LeaderChange,
    },
    /// It has found or repaired damage to its files.
    Damage {
        /// What it has logged.
        words: String,
    },
    /// It has sent a snapshot, or has tried to.
    SnapshotSent {
        /// The receiver's rank.
        to: u8,
        /// Why that failed; empty if it did not.
        failure: String,
    },
    /// It has served a read that returned very much.
    HugeRead {
        /// That request in words.
        words: String,
    },
    /// It has served a very large write or deletion.
    HugeWrite {
        /// That request in words.
        words: String,
    },
    /// It has served a rare request.
    Acted {
        /// The client.
        who: String,
        /// What that has done.
        act: Act,
    },
    /// It has served a deletion of many keys.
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
    /// It has applied the removal of a member, which may be itself.
    Removed {
        /// That member's rank.
        rank: u8,
        /// Its name.
        name: String,
    },
    /// The other end has closed a silent connection, although streams were open on it.
    StreamsCut {
        /// The client's address.
        who: String,
        /// How long it had been silent.
        silent_us: u64,
    },
    /// It has found that the clock of another member differs from its own.
    ClockDrift {
        /// That member's rank.
        other: u8,
        /// By how much.
        drift_us: u64,
    },
    /// A request was slow.
    Slow {
        /// That request and its longest stage, in words.
        words: String,
    },
    /// As the leader, it has something to say about the budget.
    Budget {
        /// What that is.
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
    pub(super) const fn kept(&self) -> usize {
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
