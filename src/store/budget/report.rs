//! The budget of a cluster. As JSON it is the output of `laconic budget --format json`.

use std::collections::{BTreeMap, BTreeSet};

use laconic_budget::report::LimitRow;
use laconic_budget::{StatedBy, limits};
use laconic_mvcc::measure::Purpose;
use serde::Serialize;

use super::changes::{Change, leader_changes};
use super::findings::{Finding, findings};
use super::observation::{Happening, Observation, Sent, Storage, adjustment_words};
use super::shares::{FOR_READS, FOR_WRITES, Share, part};
use super::tally::Tally;
use super::totals::{Totals, leader_of};
use super::trouble::{Trouble, outages, troubles};

/// How many of the latest slow requests and decisions are listed.
const LATEST: usize = 5;

/// The budget of a cluster.
#[derive(Clone, Debug, Serialize)]
pub struct Report {
    /// The names of the members that were observed.
    pub members: Vec<String>,
    /// For how long.
    pub seconds: f64,
    /// The requests of clients.
    pub requests: u64,
    /// The committed writes.
    pub commits: u64,
    /// The reads that the leader had to confirm.
    pub reads: u64,
    /// Messages, syncs and bytes, each beside its minimum.
    pub costs: Vec<Cost>,
    /// The messages by purpose, each beside its minimum.
    pub purposes: Vec<Cost>,
    /// The messages by type and cause.
    pub messages: Vec<Sent>,
    /// The costs by client.
    pub clients: Vec<Share>,
    /// The costs by key prefix.
    pub prefixes: Vec<Share>,
    /// The costs by operation.
    pub operations: Vec<Share>,
    /// What fills the quota.
    pub storage: Option<Storage>,
    /// What is wrong.
    pub troubles: Vec<Trouble>,
    /// What to change.
    pub findings: Vec<Finding>,
    /// The changes of leader.
    pub leader_changes: Vec<Change>,
    /// The latest slow requests.
    pub slow_requests: Vec<String>,
    /// The latest decisions of the controller.
    pub decisions: Vec<String>,
    /// The limits in the members' profile.
    pub limits: Vec<LimitRow>,
    /// Why the report is incomplete.
    pub problems: Vec<String>,
}

/// A cost, and its minimum.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct Cost {
    /// What is counted.
    pub name: &'static str,
    /// How much was spent.
    pub spent: u64,
    /// How much could not be avoided.
    pub minimum: u64,
}

fn purposes(totals: &Totals) -> Vec<Cost> {
    let (spent, cost) = (&totals.spent, |name, purposes: &[Purpose], minimum| Cost {
        name,
        spent: totals.messages(purposes),
        minimum,
    });
    vec![
        cost("reaching a quorum", &[Purpose::Write, Purpose::Confirm], spent.min_quorum_messages),
        cost(
            "requests at followers",
            &[Purpose::Forward, Purpose::Ask],
            spent.min_follower_messages,
        ),
        cost("commit notices", &[Purpose::Notice], 0),
        cost("heartbeats", &[Purpose::Heartbeat], spent.min_idle_messages),
        cost("catching up", &[Purpose::CatchUp], 0),
        cost("elections and probes", &[Purpose::Election], 0),
    ]
}

/// The time within which `share` of the requests were answered.
fn quantile(all: &[Observation], share: f64) -> Option<f64> {
    let mut counts = BTreeMap::<u64, u64>::new();
    for (limit, count) in all.iter().flat_map(|one| &one.latencies) {
        *counts.entry(*limit).or_default() += count;
    }
    let (wanted, mut seen) = ((counts.values().sum::<u64>() as f64 * share).max(1.0), 0);
    let reached = counts.into_iter().find(|(_, count)| {
        seen += count;
        seen as f64 >= wanted
    });
    reached.map(|(limit, _)| limit as f64)
}

fn limit_rows(all: &[Observation], totals: &Totals, changes: &[Change]) -> Vec<LimitRow> {
    let per =
        |purposes: &[Purpose], count| (count > 0).then(|| part(totals.messages(purposes), count));
    let spent = limits::Spent {
        messages_per_commit: per(&FOR_WRITES, totals.spent.commits),
        messages_per_read: per(&FOR_READS, totals.tally.reads),
        idle_messages_per_second: Some(
            totals.messages(&[Purpose::Heartbeat]) as f64 / totals.seconds,
        ),
        p50_latency_us: quantile(all, 0.5),
        p99_latency_us: quantile(all, 0.99),
        leaderless_us: Some(changes.iter().map(|change| change.leaderless_us).sum::<u64>() as f64),
    };
    leader_of(all).map_or(Vec::new(), |one| one.limits.rows(StatedBy::Profile, &spent))
}

/// The words for the latest happenings that have any, each with its member.
fn latest(
    all: &[Observation],
    words: fn(&Observation, &Happening) -> Option<String>,
) -> Vec<String> {
    let mut lines = Vec::new();
    for one in all {
        lines.extend(one.happenings.iter().filter_map(|(at, happening)| {
            Some((one.started_us + at.0, format!("{}: {}", one.name(), words(one, happening)?)))
        }));
    }
    lines.sort();
    lines.split_off(lines.len().saturating_sub(LATEST)).into_iter().map(|(_, line)| line).collect()
}

impl Report {
    /// The `count` busiest clients of one member, and as many prefixes. A prefix includes the
    /// longer ones in it.
    pub fn busiest_rows(
        one: &Observation,
        count: usize,
    ) -> [(&'static str, Vec<(&str, Tally)>); 2] {
        [("client", &one.clients), ("prefix", &one.prefixes)].map(|(label, rows)| {
            let mut rows = Vec::from_iter(rows.iter().map(|(name, row)| (&**name, row.tally)));
            rows.sort_by_key(|(_, tally)| !(tally.requests + tally.events));
            rows.truncate(count);
            (label, rows)
        })
    }

    /// Adds the troubles that show in the last `answers` of a running cluster.
    #[must_use]
    pub fn with_outages(mut self, answers: &[Observation]) -> Report {
        self.troubles.splice(..0, outages(answers));
        self
    }

    /// The budget of the members in `all`.
    pub fn of(all: &[Observation], problems: Vec<String>) -> Report {
        let (totals, changes) = (Totals::of(all), leader_changes(all));
        let (spent, purposes) = (totals.spent, purposes(&totals));
        let newest = all.iter().filter(|one| one.storage.is_some());
        let storage = newest
            .max_by_key(|one| one.started_us + one.until.0)
            .and_then(|one| one.storage.clone());
        let cost = |name, spent, minimum| Cost { name, spent, minimum };
        let sum = |of: fn(&Cost) -> u64| purposes.iter().map(of).sum();
        Report {
            members: Vec::from_iter(BTreeSet::from_iter(all.iter().map(Observation::name))),
            seconds: totals.seconds,
            requests: totals.tally.requests,
            commits: spent.commits.max(totals.tally.commits),
            reads: totals.tally.reads,
            costs: vec![
                cost("messages", sum(|row| row.spent), sum(|row| row.minimum)),
                cost("syncs", spent.syncs, spent.min_syncs),
                cost(
                    "bytes sent",
                    totals.sent.iter().map(|row| row.bytes).sum(),
                    spent.min_bytes_sent,
                ),
                cost("bytes written", spent.bytes_written, spent.min_bytes_written),
            ],
            purposes,
            clients: totals.shares(totals.clients.clone()),
            prefixes: totals.shares(totals.busy_prefixes()),
            operations: totals.shares(totals.operations.clone()),
            troubles: troubles(all, &totals, &changes),
            findings: findings(all, &totals, storage.as_ref()),
            storage,
            slow_requests: latest(all, |_, happening| match happening {
                Happening::Slow(words) => Some(words.clone()),
                _ => None,
            }),
            decisions: latest(all, |one, happening| match happening {
                Happening::Adjusted(adjustment) => Some(adjustment_words(adjustment, &one.goals)),
                _ => None,
            }),
            limits: limit_rows(all, &totals, &changes),
            leader_changes: changes,
            messages: totals.sent,
            problems,
        }
    }
}
