//! The cost report of a cluster. As JSON it is the output of `laconic budget --format json`.

use std::collections::{BTreeMap, BTreeSet};

use laconic_advice::Frontier;
use laconic_budget::report::{LimitRow, SCHEMA};
use laconic_doctor::Diagnosis;
use laconic_history::counts::{
    ExplainedChange, NotableEvent, Observation, Sent, Storage, Tally, adjustment_words,
    leader_changes, part,
};
use laconic_history::{ErrorKind, Evidence, Period, Slice, TimerFlags};
use laconic_model::limits::{Spent, StatedBy};
use laconic_model::message_times::{MessageTime, TimeSamples};
use laconic_mvcc::control::Goals;
use laconic_mvcc::measure::Purpose;
use laconic_timers::TimerAdvice;
use laconic_util::words::{bytes, count};
use serde::Serialize;

use super::compliance::Compliance;
use super::etcd::EtcdCosts;
use super::findings::{Finding, findings};
use super::in_force::BudgetsInForce;
use super::minimum::{MESSAGE_CATEGORIES, MessageCategory, SURPLUSES, min_messages};
use super::price::{Latency, Settings};
use super::replays::{Baseline, ReplayOptions, Replays, timers_finding};
use super::shares::{HotKey, READ_PURPOSES, Share, WRITE_PURPOSES};
use super::totals::{Totals, leader_of};

/// How many of the latest slow requests and decisions are listed.
const MAX_LISTED_EVENTS: usize = 5;
/// The smallest share of all messages for which the report explains what they are good for.
const MIN_TRADE_OFF_SHARE: f64 = 0.05;

/// The cost report of a cluster: its messages, syncs and bytes, who causes them, and what to
/// change.
#[derive(Clone, Debug, Serialize)]
pub struct Report {
    /// Version of the schema.
    pub schema: u32,
    /// The names of the members that were observed.
    pub members: Vec<String>,
    /// For how long the members were observed.
    pub seconds: f64,
    /// The requests of clients.
    pub requests: u64,
    /// The committed writes.
    pub commits: u64,
    /// The linearizable reads for which the leader had to confirm its leadership.
    pub reads: u64,
    /// Messages, syncs and bytes, each beside its minimum.
    pub costs: Costs,
    /// How long the requests took.
    pub latency: Latency,
    /// The settings with which the requests were served.
    pub settings: Settings,
    /// The messages by purpose, each beside its minimum.
    pub purposes: Vec<Cost>,
    /// The benefits of the messages above those minimums.
    pub trade_offs: Vec<TradeOff>,
    /// The messages by type and cause.
    pub messages: Vec<Sent>,
    /// The CPU time of each type of message.
    pub message_times: Vec<MessageTime>,
    /// The costs by client.
    pub clients: Vec<Share>,
    /// The costs by key prefix.
    pub prefixes: Vec<Share>,
    /// The costs by operation.
    pub operations: Vec<Share>,
    /// The breakdown of the storage that counts toward the quota.
    pub storage: Option<Storage>,
    /// The costs by controller of Kubernetes. It is empty if no value names one.
    pub controllers: Vec<Share>,
    /// The busiest single keys.
    pub keys: Vec<HotKey>,
    /// The doctor's diagnosis: `verdict`, `troubles`, `symptoms`, `member_states` and `levels`.
    #[serde(flatten)]
    pub diagnosis: Diagnosis,
    /// The suggested changes.
    pub findings: Vec<Finding>,
    /// The results of replaying the workload in the simulator. Only [`Report::replay`] runs the
    /// replays.
    pub replays: Option<Replays>,
    /// The changes of leader.
    pub leader_changes: Vec<ExplainedChange>,
    /// The latest slow requests.
    pub slow_requests: Vec<String>,
    /// The latest decisions of the controller.
    pub decisions: Vec<String>,
    /// The limits in the members' profile and flags.
    pub limits: Vec<LimitRow>,
    /// The figures that limits are about, for the whole period.
    #[serde(skip)]
    pub spent: Spent,
    /// The share of the requests whose time has run out.
    #[serde(skip)]
    pub timeout_share: f64,
    /// How well the controller has kept to the limits.
    pub budget: Compliance,
    /// Why the report is incomplete.
    pub problems: Vec<String>,
    /// Set if the cluster is etcd. Only this field and the diagnosis are known then.
    #[serde(skip)]
    pub etcd: Option<EtcdCosts>,
}

/// A measured cost, and its theoretical minimum.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct Cost {
    /// The name of what is counted.
    pub name: &'static str,
    /// How much was spent.
    pub spent: u64,
    /// How much could not be avoided.
    pub minimum: u64,
}

impl Cost {
    /// How many times the minimum was spent; `None` if the minimum is 0.
    pub(crate) fn ratio(self) -> Option<f64> {
        (self.minimum > 0).then(|| part(self.spent, self.minimum))
    }

    /// A `value` in the unit of this cost.
    pub(crate) fn amount(self, value: u64) -> String {
        if self.name.starts_with("bytes") { bytes(value) } else { count(value) }
    }
}

/// Messages that a cluster sends above their minimum, to answer sooner.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct TradeOff {
    /// The name of the messages' row in [`Report::purposes`].
    pub purpose: &'static str,
    /// How many messages are above the minimum.
    pub messages: u64,
    /// A sentence on the benefit of these messages.
    pub buys: &'static str,
}

/// The total costs of a cluster. In JSON they are a list.
#[derive(Clone, Copy, Debug, Serialize)]
#[serde(into = "[Cost; 4]")]
pub struct Costs {
    /// The messages between members.
    pub messages: Cost,
    /// The syncs of the members' disks.
    pub syncs: Cost,
    /// The bytes of the messages.
    pub bytes_sent: Cost,
    /// The bytes written to the disks.
    pub bytes_written: Cost,
}

impl Costs {
    fn of(totals: &Totals, purposes: &[Cost]) -> Costs {
        let spent = &totals.spent;
        let cost = |name, spent, minimum| Cost { name, spent, minimum };
        let bytes_sent = totals.sent.iter().map(|row| row.bytes).sum();
        Costs {
            messages: cost(
                "messages",
                purposes.iter().map(|it| it.spent).sum(),
                min_messages(spent),
            ),
            syncs: cost("syncs", spent.syncs, spent.min_syncs),
            bytes_sent: cost("bytes sent", bytes_sent, spent.min_bytes_sent),
            bytes_written: cost("bytes written", spent.bytes_written, spent.min_bytes_written),
        }
    }
}

/// The costs in the order of the report's table.
impl From<Costs> for [Cost; 4] {
    fn from(costs: Costs) -> [Cost; 4] {
        [costs.messages, costs.syncs, costs.bytes_sent, costs.bytes_written]
    }
}

fn purposes(totals: &Totals) -> Vec<Cost> {
    let cost = |need: &MessageCategory| Cost {
        name: need.name,
        spent: totals.messages(need.purposes),
        minimum: (need.minimum)(&totals.spent),
    };
    let mut costs = Vec::from_iter(MESSAGE_CATEGORIES.iter().map(cost));

    // Cap each surplus at the messages above the minimum, because the leader also counts the
    // replies of followers that may be missing from the report.
    for surplus in &SURPLUSES {
        let quorum = &mut costs[0];
        let spent = (surplus.spent)(&totals.spent).min(quorum.spent.saturating_sub(quorum.minimum));
        if spent > 0 {
            quorum.spent -= spent;
            costs.push(Cost { name: surplus.name, spent, minimum: 0 });
        }
    }
    costs
}

/// The benefits that the cluster has got for the messages above their minimum, where that is worth
/// a sentence.
fn trade_offs(purposes: &[Cost]) -> Vec<TradeOff> {
    let all: u64 = purposes.iter().map(|cost| cost.spent).sum();
    let trade_off = |(purpose, buys)| {
        let cost = purposes.iter().find(|cost| cost.name == purpose)?;
        let messages = cost.spent.saturating_sub(cost.minimum);
        (part(messages, all) >= MIN_TRADE_OFF_SHARE).then_some(TradeOff { purpose, messages, buys })
    };
    let needs = MESSAGE_CATEGORIES.iter().filter_map(|need| Some((need.name, need.benefit?)));
    needs.chain(SURPLUSES.iter().map(|it| (it.name, it.benefit))).filter_map(trade_off).collect()
}

fn controllers(totals: &Totals, recent: &Slice) -> Vec<Share> {
    let mut sums = BTreeMap::<String, Tally>::new();
    for source in recent.sources.iter().filter(|source| source.is_controller) {
        sums.entry(source.who.clone()).or_default().add(&source.tally);
    }
    if sums.is_empty() { Vec::new() } else { totals.shares(sums) }
}

fn message_times(all: &[Observation], totals: &Totals) -> Vec<MessageTime> {
    let mut samples = TimeSamples::default();
    all.iter().for_each(|one| samples.merge(&one.message_times));
    samples.beside(&Vec::from_iter(totals.sent.iter().map(|row| (&*row.kind, row.messages))))
}

fn spent(all: &[Observation], totals: &Totals, evidence: &Evidence) -> Spent {
    let latency = Latency::of(totals);
    let changes = leader_changes(all, |rank| evidence.name_of(rank));

    let per =
        |purposes: &[Purpose], count| (count > 0).then(|| part(totals.messages(purposes), count));
    Spent {
        messages_per_commit: per(&WRITE_PURPOSES, totals.spent.commits),
        messages_per_read: per(&READ_PURPOSES, totals.tally.reads),
        idle_messages_per_second: Some(
            totals.messages(&[Purpose::Heartbeat]) as f64 / totals.seconds,
        ),
        p50_latency_us: latency.p50_us,
        p99_latency_us: latency.p99_us,
        leaderless_us: Some(changes.iter().map(|change| change.leaderless_us).sum::<u64>() as f64),
    }
}

/// The limits that are only reported, each beside the figures of the time in which it was stated.
fn reported_limits(
    all: &[Observation],
    evidence: &Evidence,
    in_force: &BudgetsInForce,
) -> Vec<LimitRow> {
    let mut rows = Vec::new();
    for (limits, periods) in in_force.periods_by_limit(|budget| [budget.reported]) {
        let then = in_force.observations(all, evidence, &periods);
        rows.extend(limits.rows(StatedBy::Profile, &spent(&then, &Totals::of(&then), evidence)));
    }
    rows
}

/// Describes the latest events for which `words` returns a text, each with its member.
fn describe_latest_events(
    all: &[Observation],
    words: fn(&Observation, &NotableEvent) -> Option<String>,
) -> Vec<String> {
    let mut lines = Vec::new();
    for one in all {
        lines.extend(one.events.iter().filter_map(|(at, event)| {
            Some((one.started_us + at.0, format!("{}: {}", one.name(), words(one, event)?)))
        }));
    }
    lines.sort();
    let older = lines.len().saturating_sub(MAX_LISTED_EVENTS);
    lines.into_iter().skip(older).map(|(_, line)| line).collect()
}

impl Report {
    /// Replays the requests in `all`, of which this report was made, and adds the findings about
    /// settings.
    ///
    /// # Errors
    /// If a change does not fit the cluster, or a replay fails.
    pub fn replay(&mut self, all: &[Observation], question: &ReplayOptions) -> Result<(), String> {
        let (replays, findings) = Replays::of(all, self.baseline(), question)?;
        self.findings.splice(..0, findings);
        self.replays = Some(replays);
        Ok(())
    }

    /// The finding `pinned_timers` for a report without [`Report::replay`], which takes several
    /// times as long. Returns `None` too if a replay fails.
    pub fn pinned_timers(&self, evidence: &Evidence) -> Option<Finding> {
        if evidence.etcd.is_some() || !self.settings.goals.has_pinned_timers() {
            return None;
        }
        timers_finding(&evidence.observations(self.diagnosis.verdict.period), self.baseline())
    }

    const fn baseline(&self) -> Baseline {
        let Report { settings, seconds, timeout_share, .. } = *self;
        let Costs { messages, syncs, .. } = self.costs;
        let (messages, min_messages, syncs) = (messages.spent, messages.minimum, syncs.spent);
        Baseline { settings, seconds, messages, min_messages, syncs, timeout_share }
    }

    /// The trade-off, if replays or the model of etcd's timers have measured it.
    pub fn frontier(&self) -> Option<Frontier> {
        match &self.etcd {
            Some(costs) => costs.timers.as_ref().map(TimerAdvice::frontier),
            None => self.replays.as_ref().map(|replays| replays.frontier.clone()),
        }
    }

    /// The cluster's goals after all advised changes. Each finding includes those before it.
    pub fn advised_goals(&self) -> Goals {
        self.findings.iter().rev().find_map(|finding| finding.goals).unwrap_or(self.settings.goals)
    }

    /// The report and the diagnosis of `period`, from the members' histories.
    pub fn of_period(evidence: &Evidence, period: Period) -> Report {
        Report::new(&evidence.observations(period), evidence, period)
    }

    /// The report for the members in `all`, with the diagnosis of the `period` that they cover.
    pub fn new(all: &[Observation], evidence: &Evidence, period: Period) -> Report {
        let period = evidence.in_whole_slices(period);
        let slices = evidence.members.iter().flat_map(|member| member.during(period));
        let recent = Slice::sum(slices);
        let timeouts = recent.count_errors(|row| row.kind == ErrorKind::TimedOut);
        let totals = Totals::of(all);
        let purposes = purposes(&totals);
        let with_storage = all.iter().filter(|one| one.storage.is_some());
        let newest = with_storage.max_by_key(|one| one.started_us + one.until.0);
        let storage = newest.and_then(|one| one.storage.clone());
        let in_force = BudgetsInForce::of(evidence, period, leader_of(all));
        let budget = Compliance::of(all, &totals, evidence, period, &in_force);
        let clients = totals.shares(totals.clients.clone());
        let prefixes = totals.shares(totals.busy_prefixes());
        let settings = Settings::of(all, evidence);
        let mut found = budget.findings(&clients, &prefixes, &settings);
        found.extend(findings(all, &totals, storage.as_ref()));
        let etcd = EtcdCosts::of(evidence, period, TimerFlags::default());
        if etcd.is_some() {
            found.clear();
        }
        Report {
            schema: SCHEMA,
            members: Vec::from_iter(BTreeSet::from_iter(all.iter().map(Observation::name))),
            seconds: totals.seconds,
            requests: totals.tally.requests,
            // The leader counts the commits, but it may be missing from `all`.
            commits: totals.spent.commits.max(totals.tally.commits),
            reads: totals.tally.reads,
            costs: Costs::of(&totals, &purposes),
            // With a voter missing, the minimum is lowered. Some messages above it are then needed,
            // and are no trade-off.
            trade_offs: if totals.lacks_voter { Vec::new() } else { trade_offs(&purposes) },
            latency: Latency::of(&totals),
            settings,
            purposes,
            clients,
            prefixes,
            operations: totals.shares(totals.operations.clone()),
            controllers: controllers(&totals, &recent),
            keys: HotKey::busiest(recent.keys),
            diagnosis: Diagnosis::of(evidence, period),
            findings: found,
            replays: None,
            storage,
            slow_requests: describe_latest_events(all, |_, event| match event {
                NotableEvent::Slow(words) => Some(words.clone()),
                _ => None,
            }),
            decisions: describe_latest_events(all, |one, event| match event {
                NotableEvent::Adjusted(adjustment) => {
                    Some(adjustment_words(adjustment, &one.goals))
                }
                _ => None,
            }),
            limits: budget.limit_rows().chain(reported_limits(all, evidence, &in_force)).collect(),
            spent: spent(all, &totals, evidence),
            timeout_share: part(timeouts, totals.tally.requests),
            budget,
            message_times: message_times(all, &totals),
            leader_changes: leader_changes(all, |rank| evidence.name_of(rank)),
            messages: totals.sent,
            problems: evidence.problems.clone(),
            etcd,
        }
    }
}
