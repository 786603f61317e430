//! The fill levels of all resources that can pile up or run out in a member.

use laconic_mvcc::api::LimitUse;
use serde::{Deserialize, Serialize};

use crate::counts::printable_in_full;
use crate::figures::is_default;

/// A resource that can pile up or run out.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ResourceKind {
    /// The bytes that count for the quota.
    Quota,
    /// The used bytes of the file system.
    Disk,
    /// The process's own memory, in bytes.
    Memory,
    /// The revisions since the last compaction.
    History,
    /// The current keys.
    Keys,
    /// The watchers.
    Watchers,
    /// The revisions by which the slowest watch stream is behind.
    UnsentEvents,
    /// The leases.
    Leases,
    /// The clients that wait for a lock or an election.
    Waiters,
    /// The connections of clients.
    Connections,
    /// The open streams on the connection that has the most.
    Streams,
    /// The seconds that have passed of the validity period of the certificate that expires first.
    Certificate,
    /// The values of which no good copy is left.
    LostValues,
    /// The bytes of etcd's database that are free, and still count for the quota.
    FreePages,
    /// The entries by which a member of etcd is behind the others.
    Backlog,
    /// A resource that only a later version knows.
    #[serde(other)]
    Unknown,
}

/// One of the clients that hold the most of a [`ResourceKind`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Holder {
    /// The client, if it is known.
    #[serde(skip_serializing_if = "is_default")]
    pub who: String,
    /// The prefix or the file, if there is one.
    #[serde(skip_serializing_if = "is_default")]
    pub what: String,
    /// How much the client holds.
    pub amount: u64,
}

/// The fill level of a [`ResourceKind`] during a time slice.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Level {
    /// The amount at the end of the slice.
    pub value: u64,
    /// The largest amount within the slice.
    pub peak: u64,
    /// The limit of the resource, or 0 if there is none.
    #[serde(skip_serializing_if = "is_default")]
    pub limit: u64,
    /// The largest holders at the peak, the largest first.
    #[serde(skip_serializing_if = "is_default")]
    pub holders: Vec<Holder>,
}

impl Level {
    /// A level without known holders.
    pub const fn new(value: u64, limit: u64) -> Level {
        Level { value, peak: value, limit, holders: Vec::new() }
    }

    /// Adds the level of a `later` time.
    pub fn merge(&mut self, later: &Level) {
        self.value = later.value;
        self.limit = later.limit;
        if later.peak >= self.peak {
            self.peak = later.peak;
            self.holders.clone_from(&later.holders);
        }
    }
}

/// The limits of a key prefix, and their use. A limit of 0 means no limit.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PrefixLimit {
    /// The prefix.
    pub prefix: String,
    /// The bytes that the prefix holds, including old versions.
    pub bytes: u64,
    /// The most bytes that the prefix may hold.
    pub max_bytes: u64,
    /// The prefix's writes since the limit was set.
    pub writes: u64,
    /// The most writes that the prefix may have in a second.
    pub max_writes_per_second: u64,
}

impl From<&LimitUse> for PrefixLimit {
    fn from(LimitUse { limit, bytes, writes }: &LimitUse) -> PrefixLimit {
        PrefixLimit {
            prefix: printable_in_full(&limit.prefix),
            bytes: *bytes,
            max_bytes: limit.max_bytes,
            writes: *writes,
            max_writes_per_second: limit.writes_per_second,
        }
    }
}

/// The watch streams of one client whose events are late.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LateStream {
    /// The client.
    pub who: String,
    /// The prefix that most of the client's watchers have.
    pub what: String,
    /// How many watchers are late.
    pub watchers: u64,
    /// By how many revisions the watchers are behind.
    pub revisions: u64,
    /// For how long the watchers have not been up to date.
    pub late_us: u64,
    /// Whether the member has mostly waited for the client to read.
    pub is_blocked: bool,
    /// Whether the stream is not behind, but waits for a future revision. `revisions` then says how
    /// far ahead that is.
    #[serde(skip_serializing_if = "is_default")]
    pub is_ahead: bool,
}

impl LateStream {
    const MAX_ROWS: usize = 4;

    /// Adds this stream to `rows`, which keep the worst delay for each client and prefix.
    pub fn add_to(self, rows: &mut Vec<LateStream>) {
        match rows.iter_mut().find(|row| (&row.who, &row.what) == (&self.who, &self.what)) {
            Some(row) if row.late_us <= self.late_us => *row = self,
            Some(_) => {}
            None => rows.push(self),
        }
        rows.sort_by_key(|row| std::cmp::Reverse(row.late_us));
        rows.truncate(LateStream::MAX_ROWS);
    }
}

/// A lock that clients wait for, and whose holder has not changed meanwhile.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct HeldLock {
    /// The client that holds the lock, or empty if it asked for the lock before this member
    /// started.
    pub who: String,
    /// The lock's name, with a slash.
    pub what: String,
    /// The holder's lease.
    pub lease: i64,
    /// The holder's key if no client of the lock has put it, and otherwise empty.
    #[serde(skip_serializing_if = "is_default")]
    pub stray_key: String,
    /// How many clients wait.
    pub waiters: u64,
    /// For how long clients have waited for this holder.
    pub waited_us: u64,
}

impl HeldLock {
    const MAX_ROWS: usize = 4;

    /// Adds this lock to `rows`, which keep the longest wait for each lock.
    pub fn add_to(self, rows: &mut Vec<HeldLock>) {
        match rows.iter_mut().find(|row| row.what == self.what) {
            Some(row) if row.waited_us <= self.waited_us => *row = self,
            Some(_) => {}
            None => rows.push(self),
        }
        rows.sort_by_key(|row| std::cmp::Reverse((row.waiters, row.waited_us)));
        rows.truncate(HeldLock::MAX_ROWS);
    }
}
