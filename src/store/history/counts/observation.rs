//! A snapshot of one member's statistics. Members send it as JSON, and directories store it, so a
//! field must keep its name and its meaning.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use laconic_model::limits::Limits;
use laconic_model::message_times::TimeSamples;
use laconic_mvcc::control::{Delays, Goals, LimitCompliance, TimerPlan};
use laconic_mvcc::measure::{LeaderChange, Purpose};
use laconic_mvcc::node::TuningChange;
use laconic_mvcc::state::Keys;
use laconic_raft::{Member, Micros};
use serde::{Deserialize, Serialize};

use super::exchange::Exchange;
use super::histogram::Histogram;
use super::prefix::prefixes;
use super::table::{self, Rows, Table};
use super::tally::{Spent, StageTimes, Tally};
use super::words::{member_name, shown};
use crate::figures::is_default;

/// The most request arrivals that an observation lists. With its [`Exchange`], each takes 32 bytes
/// of a member's memory.
pub const MAX_ARRIVALS: usize = 8_192;

/// One member's statistics for a period within one incarnation (one run of its process). Times are
/// on the member's own clock.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Observation {
    /// The cluster's ID, in hexadecimal digits.
    pub cluster: String,
    /// The member's rank: its small index in the cluster.
    pub rank: u8,
    /// The number of the member's start, which grows with each restart.
    pub incarnation: u32,
    /// The Unix time at which the member started, in microseconds.
    pub started_us: u64,
    /// The start of the period.
    pub from: Micros,
    /// The end of the period.
    pub until: Micros,
    /// The current members, by rank.
    pub members: BTreeMap<u8, Peer>,
    /// Whether the member leads.
    pub is_leader: bool,
    /// Whether the member knows no leader.
    pub is_leaderless: bool,
    /// The goals for which the member's controller tunes the timers.
    pub goals: Goals,
    /// The failover goal in the member's profile, which `--election-timeout` may override.
    #[serde(skip_serializing_if = "is_default")]
    pub profile_failover: Option<Micros>,
    /// Whether the member answers reads under a lease.
    #[serde(skip_serializing_if = "is_default")]
    pub has_lease_reads: bool,
    /// The member's election timeout.
    pub timeout: Micros,
    /// The member's heartbeat interval.
    pub heartbeat: Micros,
    /// The delays that a leader's controller has measured, and the timers that it aims at.
    pub plan: Option<(Delays, TimerPlan)>,
    /// The resource limits in the member's profile.
    pub limits: Limits,
    /// On a leader: whether the cluster keeps to each limit of its budget.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub balances: Vec<LimitCompliance>,
    /// The sampled times of the member's messages. A history has only those since the member's
    /// start.
    pub message_times: TimeSamples,
    /// The resources that the member has used, such as syncs and written bytes.
    pub spent: Spent,
    /// The messages that the member has sent.
    pub sent: Vec<Sent>,
    /// The counters for all requests of the member's clients.
    pub total: Tally,
    /// The requests of each client.
    pub clients: Rows,
    /// The requests under each key prefix. A key counts in all its prefixes.
    pub prefixes: Rows,
    /// The requests of each operation.
    pub operations: Rows,
    /// The latencies of the requests.
    pub latencies: Histogram,
    /// The time in each processing stage, by latency bucket. A bucket has the requests that took at
    /// least its key, and at most a quarter longer. Versions up to 0.5.0 lack this field and the
    /// next two.
    #[serde(skip_serializing_if = "is_default")]
    pub stage_times: BTreeMap<u64, StageTimes>,
    /// The durations of the member's log writes, each including its sync.
    #[serde(skip_serializing_if = "Histogram::is_empty")]
    pub sync_times: Histogram,
    /// The same by the size of the write, rounded up to a power of two. Versions up to 0.6.0 lack
    /// this field.
    #[serde(skip_serializing_if = "is_default")]
    pub sync_times_by_bytes: BTreeMap<u64, Histogram>,
    /// The round trips to each other member, by rank, without any sync. The member measures them
    /// only while it is profiled.
    #[serde(skip_serializing_if = "is_default")]
    pub round_trips: BTreeMap<u8, Histogram>,
    /// The latest notable events.
    #[serde(rename = "happenings")]
    pub events: Vec<(Micros, NotableEvent)>,
    /// The latest writes and linearizable reads: their arrival time, and the size of a write.
    pub arrivals: Vec<(Micros, Option<u32>)>,
    /// The sender and the duration of each of those. Versions up to 0.6.0 lack this field.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub exchanges: Vec<Exchange>,
    /// The latest sampled requests.
    pub spans: Vec<Span>,
    /// The breakdown of the storage that counts toward the quota.
    pub storage: Option<Storage>,
}

/// A member as another member sees it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Peer {
    /// The member's ID in etcd's API.
    pub id: u64,
    /// Whether the member has no vote.
    pub is_learner: bool,
    /// The member's name.
    pub name: String,
    /// Where the member serves clients.
    pub client_urls: Vec<String>,
    /// The round trip to this member, if the observer is the leader.
    pub round_trip: Option<Micros>,
}

/// The number and the size of the sent messages of one type and cause.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sent {
    /// What the messages are for.
    pub purpose: Purpose,
    /// The messages' type.
    pub kind: String,
    /// The messages' cause.
    pub cause: String,
    /// The number of messages.
    pub messages: u64,
    /// The total size of the messages.
    pub bytes: u64,
}

impl Sent {
    /// Adds these messages to the row with their type and cause, or to a new row.
    pub fn add_to(self, rows: &mut Vec<Sent>) {
        match rows.iter_mut().find(|row| row.is_like(&self)) {
            Some(row) => {
                row.messages += self.messages;
                row.bytes += self.bytes;
            }
            None => rows.push(self),
        }
    }

    fn is_like(&self, other: &Sent) -> bool {
        self.purpose == other.purpose && self.kind == other.kind && self.cause == other.cause
    }
}

/// A notable event in a member.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NotableEvent {
    /// The member's process did not run for this long.
    Paused(Micros),
    /// The member's controller has changed a timer or another setting.
    Adjusted(TuningChange),
    /// The member has found a new leader.
    LeaderChanged(LeaderChange),
    /// A request was slow, for this reason.
    Slow(String),
    /// A read returned very much data. The text describes the read.
    HugeRead(String),
    /// A write was very large, or deleted very many keys. The text describes the write.
    HugeWrite(String),
}

/// A sampled request.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Span {
    /// The request in words.
    pub name: String,
    /// When the request arrived.
    pub began: Micros,
    /// How long the request took.
    pub took: Micros,
    /// The request's stages, with their times.
    pub stages: Vec<(String, Micros)>,
    /// When a thread entered and left the request's `tracing` span.
    #[serde(default)]
    pub runs: Vec<(Micros, Micros)>,
}

/// The breakdown of the storage that counts toward the quota.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Storage {
    /// The quota.
    pub quota: u64,
    /// The bytes of the current versions, as the quota counts them.
    pub live: u64,
    /// The bytes of the old versions, which a compaction would free.
    pub old: u64,
    /// Whether the history was ever compacted.
    pub was_compacted: bool,
    /// Whether the member compacts the history automatically.
    #[serde(default)]
    pub compacts_itself: bool,
    /// The prefixes with at least 1 % of all bytes, largest first: name, live bytes and old bytes.
    pub prefixes: Vec<(String, u64, u64)>,
}

impl Storage {
    /// Measures the storage of `keys`. This visits every version, so it can take long.
    pub fn of(keys: &Keys, quota: u64) -> Storage {
        // A table stores tallies, so two of their counters are reused for the live and the old
        // bytes.
        let mut rows = Table::default();
        let mut total = Tally::default();
        for (version, size, is_live) in keys.stored_versions() {
            let tally = if is_live {
                Tally { bytes_written: size, ..Tally::default() }
            } else {
                Tally { bytes_returned: size, ..Tally::default() }
            };
            total.add(&tally);
            for prefix in prefixes(version.key()) {
                rows.add(prefix, &tally);
            }
        }
        let size = |tally: &Tally| tally.bytes_written + tally.bytes_returned;
        let rows = rows.rows().into_iter().map(|(name, row)| (name, row.tally)).collect();
        let mut found = table::longest(rows, |tally| size(tally) > size(&total) / 100);
        found.sort_by_key(|(_, tally)| Reverse(size(tally)));
        let row = |(name, tally): (_, Tally)| (name, tally.bytes_written, tally.bytes_returned);
        Storage {
            quota,
            live: total.bytes_written,
            old: total.bytes_returned,
            was_compacted: keys.compacted() > 0,
            compacts_itself: false,
            prefixes: found.into_iter().map(row).collect(),
        }
    }
}

impl Observation {
    /// The name of the member with this rank.
    pub fn name_of(&self, rank: u8) -> String {
        let known = self.members.get(&rank).map(|peer| member_name(&peer.name, peer.id));
        known.unwrap_or_else(|| Member(rank).to_string())
    }

    /// This member's name.
    pub fn name(&self) -> String {
        self.name_of(self.rank)
    }

    /// The length of the period.
    pub const fn length(&self) -> Micros {
        self.until.since(self.from)
    }

    /// A copy with only the member's identity, role and settings, and without the statistics.
    #[must_use]
    pub fn without_counts(&self) -> Observation {
        Observation {
            cluster: self.cluster.clone(),
            rank: self.rank,
            incarnation: self.incarnation,
            members: self.members.clone(),
            is_leader: self.is_leader,
            is_leaderless: self.is_leaderless,
            goals: self.goals,
            profile_failover: self.profile_failover,
            has_lease_reads: self.has_lease_reads,
            timeout: self.timeout,
            heartbeat: self.heartbeat,
            plan: self.plan,
            limits: self.limits,
            balances: self.balances.clone(),
            message_times: self.message_times.clone(),
            storage: self.storage.clone(),
            ..Observation::default()
        }
    }

    /// The statistics since `before`, which is an earlier observation of the same incarnation.
    pub fn since(mut self, before: &Observation) -> Observation {
        self.from = before.until;
        self.spent = self.spent.without(&before.spent);
        self.total = self.total.without(&before.total);
        for sent in &mut self.sent {
            if let Some(old) = before.sent.iter().find(|old| old.is_like(sent)) {
                sent.messages = sent.messages.saturating_sub(old.messages);
                sent.bytes = sent.bytes.saturating_sub(old.bytes);
            }
        }
        self.sent.retain(|sent| sent.messages > 0);
        self.message_times.subtract(&before.message_times);
        table::since(&mut self.clients, &before.clients);
        table::since(&mut self.prefixes, &before.prefixes);
        table::since(&mut self.operations, &before.operations);
        self.latencies.subtract(&before.latencies);
        for (limit, times) in &mut self.stage_times {
            *times = times.without(&before.stage_times.get(limit).copied().unwrap_or_default());
        }
        self.sync_times.subtract(&before.sync_times);
        for (bytes, times) in &mut self.sync_times_by_bytes {
            times.subtract(before.sync_times_by_bytes.get(bytes).unwrap_or(&Histogram::default()));
        }
        for (rank, times) in &mut self.round_trips {
            times.subtract(before.round_trips.get(rank).unwrap_or(&Histogram::default()));
        }
        self.events.retain(|(at, _)| *at > before.until);
        let mut are_new = self.arrivals.iter().map(|(at, _)| *at > before.until);
        self.exchanges.retain(|_| are_new.next() == Some(true));
        self.arrivals.retain(|(at, _)| *at > before.until);
        self
    }
}

/// The mean time of a sync of these members' logs.
pub fn mean_sync<'a>(members: impl IntoIterator<Item = &'a Observation>) -> Option<Micros> {
    let mut spent = Spent::default();
    for one in members {
        spent.add(&one.spent);
    }
    spent.log_sync_us.checked_div(spent.log_syncs).map(Micros)
}

/// A decision of the controller, with its reason.
pub fn adjustment_words(adjustment: &TuningChange, goals: &Goals) -> String {
    match *adjustment {
        TuningChange::BatchWait(Micros(0)) => "writes no longer wait: they come alone".into(),
        TuningChange::BatchWait(wait) => {
            format!("writes wait up to {} for others: several clients write", shown(wait))
        }
        TuningChange::Timers(Delays { round_trip, sync, pause, .. }, plan) => {
            let failover = shown(plan.failover);
            let mut words = format!(
                "the election timeout is {} and the heartbeat interval {}: a round trip takes {}, \
                 a sync {}",
                shown(plan.timeout),
                shown(plan.heartbeat),
                shown(round_trip),
                shown(sync),
            );
            if pause > Micros(0) {
                words += &format!(", and a member has paused for {}", shown(pause));
            }
            match goals.failover.filter(|goal| *goal < plan.failover).map(shown) {
                Some(goal) => format!(
                    "{words}; a failover needs {failover}, so the goal of {goal} cannot be met"
                ),
                None => words,
            }
        }
    }
}
