//! Estimates the messages between etcd's members, and says who has caused them.
//!
//! etcd counts bytes, entries and calls, but no messages. Its leader sends each follower an entry
//! at once, and then the news of its commit, and the follower answers both. A linearizable read
//! takes a heartbeat to each follower, and its answer. A busy leader lets some of these share a
//! message, so the estimate is too high under a heavy load.

use std::collections::BTreeMap;

use laconic_history::counts::{Sent, Spent, Tally};
use laconic_history::{Operation, UsageRow, WatchedWrites};
use laconic_model::limits;
use laconic_model::observation::{Observation, Source};
use laconic_mvcc::measure::Purpose;
use laconic_raft::Cause;
use laconic_timers::{Origin, TimerAdvice, Timers};
use laconic_util::blocks::{Block, heading, table};
use laconic_util::words::{count, number, size};
use serde::Serialize;
use serde_json::json;

use super::usage::Usage;
use crate::shares::{Share, share_table};
use crate::totals::Totals;

const ESTIMATED: &str = "etcd does not count its messages, so these are estimated from its \
                         entries, reads and timers. Under a heavy load, or if reads are \
                         serializable, there are fewer. `laconic watch etcd` counts them in a \
                         packet capture.";
const UNWATCHED: &str = "With --watch-writes, the budget of a running etcd says which controllers \
                         and resources cause the writes.";
const READS_LABEL: &str = "(all reads)";
const UNNAMED_LABEL: &str = "(no controller named)";
/// About the size of a message without entries.
const BARE_MESSAGE_BYTES: u64 = 30;

/// The estimated messages between the members.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct Messages {
    /// Those that forward, replicate and commit entries.
    pub writes: u64,
    /// Those that confirm the leader for reads.
    pub reads: u64,
    /// The heartbeats and their answers.
    pub heartbeats: u64,
}

impl Messages {
    pub(super) const fn sum(self) -> u64 {
        self.writes + self.reads + self.heartbeats
    }
}

/// The traffic of the whole cluster.
#[derive(Clone, Debug, Serialize)]
pub struct Traffic {
    /// The members that get the entries.
    pub members: usize,
    /// For how long they were measured.
    pub seconds: f64,
    /// The entries that they have committed.
    pub entries: u64,
    /// The messages between them.
    pub estimated_messages: Messages,
    /// The costs by controller; empty unless the writes were watched.
    pub controllers: Vec<Share>,
    /// The same costs by resource.
    pub resources: Vec<Share>,
    /// The bytes of keys and values that a member has sent for that watch.
    pub watched_bytes: Option<u64>,
}

impl Usage {
    /// The sums that the rows of a table of shares add up to.
    fn totals(&self, traffic: &Traffic, tally: Tally) -> Totals {
        let Messages { writes, reads, heartbeats } = traffic.estimated_messages;
        let mut left = self.sum_of_members(|it| it.peer_bytes);
        let mut sent = |purpose, messages: u64, most: u64| {
            let bytes = most.min(left);
            left -= bytes;
            Sent { purpose, kind: String::new(), cause: String::new(), messages, bytes }
        };
        let sent = vec![
            sent(Purpose::Heartbeat, heartbeats, heartbeats * BARE_MESSAGE_BYTES),
            sent(Purpose::Confirm, reads, reads * BARE_MESSAGE_BYTES),
            sent(Purpose::Write, writes, u64::MAX),
        ];

        let syncs = self.sum_of_members(|it| it.log_syncs);
        let spent = Spent {
            commits: traffic.entries,
            log_syncs: syncs,
            syncs,
            bytes_written: self.sum_of_members(|it| it.log_bytes),
            ..Spent::default()
        };
        Totals { sent, spent, tally, ..Totals::of(&[]) }
    }

    /// The costs by the `name` of each of the `watched` writes.
    fn shares(
        &self,
        traffic: &Traffic,
        watched: &WatchedWrites,
        name: fn(&UsageRow) -> &str,
    ) -> Vec<Share> {
        let requests = self.reads();
        let mut all = Tally { requests, confirmation_parts: requests, ..Tally::default() };
        let mut rows = BTreeMap::from_iter((requests > 0).then(|| (READS_LABEL.to_owned(), all)));

        for row in &watched.rows {
            let tally = Tally { batch_parts: row.tally.commits, ..row.tally };
            all.add(&tally);
            // The smallest rows were folded into one without a resource. It joins the remainder.
            if !row.what.is_empty() {
                let name = Some(name(row)).filter(|it| !it.is_empty()).unwrap_or(UNNAMED_LABEL);
                rows.entry(name.to_owned()).or_default().add(&tally);
            }
        }
        self.totals(traffic, all).shares(rows)
    }

    /// The traffic between this many `members`; `None` without metrics.
    pub(super) fn estimate(
        &self,
        members: usize,
        advice: Option<&TimerAdvice>,
        watched: Option<&WatchedWrites>,
    ) -> Option<Traffic> {
        let seconds = self.members.iter().map(|it| it.seconds).reduce(f64::max)?;
        let entries = self.members.iter().map(|it| it.entries).max()?;
        let followers = members.saturating_sub(1) as u64;

        let writing = [Operation::Put, Operation::Txn, Operation::Delete, Operation::LeaseGrant];
        let forwarded = self.sum_of_calls(&writing, |it| it.at_followers);
        let reads = self.reads();
        let asked = self.sum_of_calls(&[Operation::Range], |it| it.at_followers);
        let timers = advice.map_or(Timers::DEFAULT, |it| it.present.timers);
        let beats = (seconds / timers.heartbeat.as_seconds()) as u64;

        let mut traffic = Traffic {
            members,
            seconds,
            entries,
            estimated_messages: Messages {
                writes: 4 * followers * entries + forwarded.min(entries),
                reads: 2 * followers * reads + 2 * asked,
                heartbeats: 2 * followers * beats,
            },
            controllers: Vec::new(),
            resources: Vec::new(),
            watched_bytes: watched.map(|it| it.bytes),
        };
        if let Some(watched) = watched {
            traffic.controllers = self.shares(&traffic, watched, |row| &row.who);
            traffic.resources = self.shares(&traffic, watched, |row| &row.what);
        }
        Some(traffic)
    }

    /// What the cluster has in common with any other source.
    pub fn observation(&self, traffic: &Traffic, advice: Option<&TimerAdvice>) -> Observation {
        let Messages { writes, reads, heartbeats } = traffic.estimated_messages;
        let of_cause = |cause| match cause {
            Cause::Replicate => writes,
            Cause::Confirm => reads,
            Cause::Heartbeat => heartbeats,
            _ => 0,
        };
        let per_commit =
            |sum: u64| (traffic.entries > 0).then(|| sum as f64 / traffic.entries as f64);
        let rate = |sum: f64| sum / traffic.seconds;

        let syncs = self.sum_of_members(|it| it.log_syncs);
        let sums = [
            ("Commits per second", traffic.entries),
            ("Log syncs per second", syncs),
            ("Bytes sent per second", self.sum_of_members(|it| it.peer_bytes)),
            ("Bytes logged per second", self.sum_of_members(|it| it.log_bytes)),
        ];
        let tables = [("controller", &traffic.controllers), ("resource", &traffic.resources)];
        let tables = tables.into_iter().filter(|(_, rows)| !rows.is_empty());
        let rates =
            |rows: &[Share]| rows.iter().map(|it| (it.name.clone(), rate(it.messages))).collect();
        let known = advice.into_iter().filter(|it| it.measured.origin == Origin::Known);
        let settings = known.map(|it| it.present.timers).flat_map(|it| {
            [("heartbeat_interval_us", it.heartbeat), ("election_timeout_us", it.timeout)]
        });

        Observation {
            source: Source::Etcd,
            members: traffic.members,
            seconds: traffic.seconds,
            requests: Some(self.calls.iter().map(|it| it.count).sum()),
            commits: Some(traffic.entries),
            conditions: BTreeMap::new(),
            settings: settings.map(|(key, time)| (key.to_owned(), json!(time))).collect(),
            messages: traffic.estimated_messages.sum(),
            by_cause: Cause::ALL.map(|cause| (cause.name(), of_cause(cause) as f64)).into(),
            minimum: None,
            spent: limits::Spent {
                messages_per_commit: per_commit(traffic.estimated_messages.sum()),
                ..limits::Spent::default()
            },
            syncs_per_commit: per_commit(syncs),
            answers_per_second: None,
            other_figures: sums.map(|(title, sum)| (title.to_owned(), rate(sum as f64))).into(),
            rates: tables.map(|(heading, rows)| (heading, rates(rows))).collect(),
            failed_checks: None,
        }
    }
}

impl Traffic {
    pub(super) fn document(&self) -> Vec<Block> {
        let Messages { writes, reads, heartbeats } = self.estimated_messages;
        let rows = [("writes", writes), ("reads", reads), ("heartbeats", heartbeats)];
        let row = |(purpose, sum): (&str, u64)| {
            vec![purpose.to_owned(), count(sum), number(sum as f64 / self.seconds, 1)]
        };
        let mut blocks = vec![
            heading("Messages between the members"),
            table(&["for", "messages", "a second"], 1, rows.map(row).into()),
            Block::Paragraph(ESTIMATED.to_owned()),
        ];

        let Some(bytes) = self.watched_bytes else {
            blocks.push(Block::Paragraph(UNWATCHED.to_owned()));
            return blocks;
        };
        for (name, rows) in [("controller", &self.controllers), ("resource", &self.resources)] {
            blocks.extend([heading(&format!("By {name}")), share_table(name, rows)]);
        }
        blocks.push(Block::Paragraph(format!(
            "The cluster's own commits include leases, compactions and the writes that changed \
             nothing. For the watch, one member has sent {} of keys and values. No value was kept.",
            size(bytes)
        )));
        blocks
    }
}
