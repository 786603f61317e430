//! Reports how well a cluster has kept to its resource budget: the usage, the limits and the
//! controller's decisions over time.

use laconic_budget::report::LimitRow;
use laconic_history::budget_words::{amount, compliance_words, event_words};
use laconic_history::counts::Observation;
use laconic_history::{Event, Evidence, MemberHistory, Period, Slice, time_of_day};
use laconic_mvcc::control::{
    Budget, BudgetDecision, BudgetEvent, LimitCompliance, Obstacle, Resource, Shortfall,
};
use laconic_raft::Micros;
use laconic_util::blocks::{Block, heading, table};
use laconic_util::words::{capital, percent, time};
use serde::Serialize;

use super::findings::Finding;
use super::in_force::BudgetsInForce;
use super::price::Settings;
use super::shares::Share;
use super::totals::{Totals, leader_of};

/// The controller aims at the limit itself, so usage up to this multiple of the limit counts as
/// compliant.
const TOLERATED_OVERSPEND: f64 = 1.1;
/// The table over time has at most this many rows, of at least this length.
const MAX_STEPS: u64 = 12;
const SHORTEST_STEP: Micros = Micros::from_seconds(5);
/// How many of the latest decisions are described in the report.
const SHOWN_DECISIONS: usize = 8;

/// A resource, and how much of it a budget allows.
type Limit = (Resource, f64);

const fn limit_of(balance: &LimitCompliance) -> Limit {
    (balance.resource, balance.allowed)
}

/// Advice that names the setting which caps the batch wait of writes at `wait`.
fn remedy_for_wait(wait: Micros, settings: &Settings) -> &'static str {
    // Find the limit that caps the wait. A write may wait for half of the latency goal, and for
    // about a quarter of the election timeout.
    let suits_latency = 2 * wait.0 < settings.latency_goal.0;
    let is_near_timeout = 5 * wait.0 >= settings.election_timeout.0;

    if wait >= Budget::MAX_WAIT {
        "Raise the budget, because no setting lets writes wait longer."
    } else if wait == settings.goals.batch_wait && wait > Micros(0) {
        "Raise the budget, or let writes wait longer by removing `--batch-wait`."
    } else if !suits_latency || !is_near_timeout {
        "Raise the budget, or let writes wait longer with `--latency-goal`."
    } else if settings.goals.failover.is_some() {
        "Raise the budget, or let writes wait longer with `--failover-goal`."
    } else {
        "Raise the budget, or let writes wait longer with `--election-timeout`."
    }
}

/// What the operator can do about `obstacle`.
fn remedy(obstacle: Obstacle, resource: Resource, settings: &Settings) -> &'static str {
    match (obstacle, resource) {
        (Obstacle::LongestWait(wait), _) => remedy_for_wait(wait, settings),
        (Obstacle::SerialWrites, _) => {
            "Let that client write less often, or put several writes into one transaction."
        }
        (Obstacle::Forwarding, _) => "Send the writes to the leader, or raise the budget.",
        (Obstacle::Reads, _) => {
            "Use serializable reads, renew leases less often, or raise the budget."
        }
        (Obstacle::Heartbeats, _) => "Raise `--failover-goal`, or raise the budget.",
        (Obstacle::FixedCosts, Resource::Messages) => {
            "Run `laconic doctor` to see whether a member is catching up or missing."
        }
        (Obstacle::FixedCosts, _) => "Write less, or raise the budget.",
    }
}

/// How much of `resource` one member has spent in `slice`.
fn count_in(slice: &Slice, resource: Resource) -> u64 {
    match resource {
        Resource::Messages => {
            slice.sent.iter().map(|row| row.messages).fold(0, u64::saturating_add)
        }
        Resource::Syncs => slice.spent.syncs,
        Resource::Bytes => slice.spent.bytes_written,
    }
}

/// The rate at which `member` has spent `resource` in `period`; `None` if it has no slice there.
fn rate_of(member: &MemberHistory, period: Period, resource: Resource) -> Option<f64> {
    let slices = member.during(period);
    let seconds: f64 = slices.iter().map(|slice| slice.period.seconds()).sum();
    let count: f64 = slices.iter().map(|slice| count_in(slice, resource) as f64).sum();
    (seconds > 0.0).then(|| count / seconds * resource.seconds())
}

/// The rate at which the cluster has used `resource` in `period`, or `None` if no member has a
/// history for that time.
pub fn spending(evidence: &Evidence, period: Period, resource: Resource) -> Option<f64> {
    let rates = evidence.members.iter().filter_map(|member| rate_of(member, period, resource));
    match resource {
        // The limit on bytes holds for each disk, so the busiest disk counts.
        Resource::Bytes => rates.reduce(f64::max),
        Resource::Messages | Resource::Syncs => rates.reduce(|sum, rate| sum + rate),
    }
}

/// The longest time for which a leader let writes wait in `period`.
pub fn batch_wait_us(evidence: &Evidence, period: Period) -> u64 {
    let slices = evidence.members.iter().flat_map(|member| member.during(period));
    slices.map(|slice| slice.standing.batch_wait_us).max().unwrap_or(0)
}

/// A decision or a forecast about the budget that a leader has recorded.
#[derive(Clone, Debug, Serialize)]
pub struct BudgetEventRow {
    /// The time of the event, in Unix microseconds.
    pub at_us: u64,
    /// The leader's name.
    pub member: String,
    /// A `decision` or an `outlook`.
    #[serde(flatten)]
    pub news: BudgetEvent,
}

/// The leaders' budget events in `period`, oldest first. Each decision appears once, with its
/// measured saving.
pub fn budget_events(evidence: &Evidence, period: Period) -> Vec<BudgetEventRow> {
    let mut rows = Vec::<BudgetEventRow>::new();
    for member in &evidence.members {
        for (at, event) in member.during(period).iter().flat_map(|slice| &slice.events) {
            let Event::Budget { news } = *event else { continue };
            match news {
                BudgetEvent::Decision(it) if it.measured_saving.is_some() => {
                    // This event repeats an earlier decision with its measured saving, so it
                    // replaces that decision's row.
                    let writes_per_second = (it.writes_per_second.0, None);
                    let made = BudgetDecision { measured_saving: None, writes_per_second, ..it };
                    let made = BudgetEvent::Decision(made);
                    if let Some(row) = rows.iter_mut().rfind(|row| row.news == made) {
                        row.news = news;
                    }
                }
                _ => rows.push(BudgetEventRow { at_us: at.0, member: member.state.name(), news }),
            }
        }
    }

    rows.sort_by_key(|row| row.at_us);
    rows
}

/// A part of the report's period.
#[derive(Clone, Debug, Serialize)]
pub struct Step {
    /// The time that the step covers.
    pub period: Period,
    /// The usage of each resource, in the order of [`Compliance::limits`], or `None` for a limit
    /// that was not in force.
    pub spent: Vec<Option<f64>>,
    /// The longest time for which writes were held.
    pub batch_wait_us: u64,
}

/// How well a cluster has kept to its budget in a period. All lists are empty without a budget.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Compliance {
    /// Each limit, oldest first, with the spending of the time in which it was in force.
    pub limits: Vec<LimitCompliance>,
    /// The times at which the budget changed.
    #[serde(rename = "changed_at_us", skip_serializing_if = "Vec::is_empty")]
    pub changed_at: Vec<Micros>,
    /// The spending over time.
    pub steps: Vec<Step>,
    /// The budget events that the leaders have recorded.
    pub news: Vec<BudgetEventRow>,
    /// The limits that the leader cannot meet at present.
    #[serde(skip)]
    unmet_now: Vec<Limit>,
    /// Whether the spending of a voter is missing.
    #[serde(skip)]
    lacks_voter: bool,
}

impl BudgetEventRow {
    fn line(&self) -> String {
        format!("{} {}: {}.", short_time(Micros(self.at_us)), self.member, event_words(&self.news))
    }
}

/// The figures of the table "Costs", in the unit of a limit.
fn total(all: &[Observation], resource: Resource) -> f64 {
    let totals = Totals::of(all);
    let written_by = |one: &Observation| {
        all.iter().filter(|it| it.rank == one.rank).map(|it| it.spent.bytes_written).sum::<u64>()
    };

    let count = match resource {
        Resource::Messages => totals.sent.iter().map(|row| row.messages).sum(),
        Resource::Syncs => totals.spent.syncs,
        Resource::Bytes => all.iter().map(written_by).max().unwrap_or(0),
    };
    count as f64 / totals.seconds * resource.seconds()
}

/// Why `limit` could not be met in `period`, if a leader has recorded that. `present` is what the
/// leader reports now.
fn shortfall(
    evidence: &Evidence,
    period: Period,
    present: &[LimitCompliance],
    limit: Limit,
) -> Option<Shortfall> {
    let earlier = budget_events(evidence, Period::new(Micros(0), period.until));
    let said = earlier.iter().rev().filter_map(|row| match row.news {
        BudgetEvent::Compliance(balance) if limit_of(&balance) == limit => {
            Some((row.at_us, balance))
        }
        _ => None,
    });

    // Consider the period's events and the last one before it, because a shortfall may have begun
    // before the period, or have ended within it.
    let relevant = said.clone().filter(|(at, _)| *at >= period.from.0).count() + 1;
    let present = present.iter().copied().filter(|it| limit_of(it) == limit);
    present.chain(said.take(relevant).map(|(_, it)| it)).find_map(|it| it.shortfall)
}

/// The spending in the longest part of `step` that lies in one of these `periods`.
fn spending_within(
    evidence: &Evidence,
    step: Period,
    periods: &[Period],
    resource: Resource,
) -> Option<f64> {
    let overlapping = periods.iter().filter(|period| period.overlaps(step));
    let parts = overlapping.map(|it| Period::new(it.from.max(step.from), it.until.min(step.until)));
    spending(evidence, parts.max_by_key(|part| part.length())?, resource)
}

fn steps(evidence: &Evidence, period: Period, limits: &[(Limit, Vec<Period>)]) -> Vec<Step> {
    let slices = evidence.members.iter().flat_map(|member| member.during(period));
    let Some(known) = slices.map(|slice| slice.period).reduce(Period::joined) else {
        return Vec::new();
    };

    let count = (known.length().0 / SHORTEST_STEP.0).clamp(1, MAX_STEPS);
    let length = known.length().0.div_ceil(count);

    let mut steps = Vec::new();
    for place in 0..count {
        let from = known.from + Micros(length.saturating_mul(place));
        let until = known.from + Micros(length.saturating_mul(place + 1));
        let period = Period::new(from, until);

        let within = |(limit, periods): &(Limit, Vec<_>)| {
            spending_within(evidence, period, periods, limit.0)
        };
        let spent = limits.iter().map(within).collect();
        steps.push(Step { period, spent, batch_wait_us: batch_wait_us(evidence, period) });
    }
    steps
}

/// The month, the day and the time, without the year and the zone.
fn short_time(at: Micros) -> String {
    time_of_day(at).trim_end_matches(" UTC").chars().skip("2026-".len()).collect()
}

/// The row of `rows` that uses the most of `resource`, and its share as text.
fn largest_consumer(rows: &[Share], resource: Resource) -> Option<(&Share, String)> {
    let spent = |row: &Share| match resource {
        Resource::Messages => row.messages,
        Resource::Syncs => row.syncs,
        Resource::Bytes => row.bytes_written,
    };

    let top = rows.iter().max_by(|one, other| spent(one).total_cmp(&spent(other)))?;
    let total: f64 = rows.iter().map(spent).sum();
    (spent(top) > 0.0).then(|| (top, percent(spent(top) / total)))
}

impl Compliance {
    pub(super) fn of(
        all: &[Observation],
        totals: &Totals,
        evidence: &Evidence,
        period: Period,
        in_force: &BudgetsInForce,
    ) -> Compliance {
        let stated = in_force.periods_by_limit(|budget| budget.kept.limits());
        let changed_at = in_force.changes();
        if stated.is_empty() {
            return Compliance { changed_at, ..Compliance::default() };
        }

        let present = leader_of(all).map_or(&[][..], |leader| &leader.balances);
        let mut limits = Vec::new();
        for &(limit, ref periods) in &stated {
            let (resource, allowed) = limit;
            let spent = total(&in_force.observations(all, evidence, periods), resource);
            let shortfall = shortfall(evidence, period, present, limit).filter(|_| spent > allowed);
            limits.push(LimitCompliance { resource, allowed, spent, shortfall });
        }

        let unmet = present.iter().filter(|it| it.shortfall.is_some());
        Compliance {
            steps: steps(evidence, period, &stated),
            limits,
            changed_at,
            news: budget_events(evidence, period),
            unmet_now: unmet.map(limit_of).collect(),
            lacks_voter: totals.lacks_voter,
        }
    }

    pub(super) fn limit_rows(&self) -> impl Iterator<Item = LimitRow> {
        self.limits.iter().map(|&LimitCompliance { resource, allowed, spent, .. }| LimitRow {
            name: resource.name(),
            stated_by: "profile",
            allowed,
            spent: Some(spent),
            exceeded: spent > TOLERATED_OVERSPEND * allowed,
        })
    }

    /// A finding for each limit that cannot be met, which names the client or the prefix that uses
    /// the resource.
    pub(super) fn findings(
        &self,
        clients: &[Share],
        prefixes: &[Share],
        settings: &Settings,
    ) -> Vec<Finding> {
        let mut findings = Vec::new();
        for balance in &self.limits {
            let Some(shortfall) = balance.shortfall else { continue };

            let outlook = compliance_words(balance);
            let mut words = if self.unmet_now.contains(&limit_of(balance)) {
                capital(&outlook) + "."
            } else {
                format!("This is over, but for a while the leader said: {outlook}.")
            };
            for (kind, rows) in [("client", clients), ("prefix", prefixes)] {
                if let Some((row, share)) = largest_consumer(rows, balance.resource)
                    && row.is_named()
                {
                    words += &format!(" The {kind} {} spends {share}.", row.name);
                }
            }
            words += &format!(" {}", remedy(shortfall.obstacle, balance.resource, settings));

            findings.push(Finding::new("budget_not_met", words));
        }
        findings
    }

    /// Explains why a limit does not cover the whole period, if the budget has changed.
    pub(super) fn change_words(&self) -> Option<String> {
        Some(format!(
            "The budget last changed at {}. Each limit is compared only with the time in which it \
             was in force, and the oldest comes first.",
            time_of_day(*self.changed_at.last()?)
        ))
    }

    /// The leader's latest budget event, as a sentence.
    pub(super) fn latest_decision(&self) -> Option<String> {
        self.news.last().map(BudgetEventRow::line)
    }

    /// The row of `step` in the table over time.
    fn cells(&self, step: &Step) -> Vec<String> {
        let mut cells = vec![short_time(step.period.from)];
        for (limit, spent) in self.limits.iter().zip(&step.spent) {
            let shown = |value| amount(limit.resource, value);
            cells.push(
                spent.map_or("-".into(), |it| format!("{} of {}", shown(it), shown(limit.allowed))),
            );
        }

        let wait = step.batch_wait_us;
        cells.push(if wait > 0 { time(wait as f64) } else { "-".into() });
        cells
    }

    /// The spending beside the limits and the decisions, step by step.
    pub(super) fn document(&self) -> Vec<Block> {
        if self.steps.is_empty() {
            return Vec::new();
        }

        let units = self.limits.iter().map(|it| match it.resource {
            Resource::Messages => "messages/s",
            Resource::Syncs => "syncs/s",
            Resource::Bytes => "busiest disk/day",
        });
        let head = Vec::from_iter(["from (UTC)"].into_iter().chain(units).chain(["max. wait"]));
        let rows = self.steps.iter().map(|step| self.cells(step)).collect();
        let mut blocks = vec![heading("The budget over time"), table(&head, 1, rows)];

        if self.lacks_voter {
            let caveat = "This report lacks a voter, so the cluster has spent more than it shows.";
            blocks.push(Block::Paragraph(caveat.to_owned()));
        }

        let latest = &self.news[self.news.len().saturating_sub(SHOWN_DECISIONS)..];
        if !latest.is_empty() {
            blocks.push(Block::List(latest.iter().map(BudgetEventRow::line).collect()));
        }
        blocks
    }
}

#[test]
fn the_remedy_names_the_setting_that_bounds_the_wait() {
    let ms = Micros::from_millis;
    for (wait, batch_wait, latency_goal, failover, expected) in [
        (50, 0, 100, Some(3_000), "`--latency-goal`"),
        (0, 0, 100, Some(3_000), "`--latency-goal`"),
        (5, 5, 1_000, Some(3_000), "`--batch-wait`"),
        (500, 0, 5_000, Some(3_000), "`--failover-goal`"),
        (500, 0, 5_000, None, "`--election-timeout`"),
        (1_000, 0, 5_000, None, "no setting"),
    ] {
        let mut settings = Settings::of(&[], &Evidence::default());
        settings.goals.batch_wait = ms(batch_wait);
        settings.goals.failover = failover.map(ms);
        settings.latency_goal = ms(latency_goal);
        settings.election_timeout = ms(2_000);
        assert!(remedy_for_wait(ms(wait), &settings).contains(expected), "{expected}");
    }
}
