//! One run of a variant, and what the judge keeps of it.

use std::ops::Range;

use laconic_basis::limits::{Limits, StatedBy};
use laconic_budget::BudgetReport;
use laconic_budget::report::{LimitRow, spent};
use laconic_raft::{Event, Member, Micros, Tuning};
use laconic_records::{AnswerKind, Fact, Record, Sink};
use laconic_replica::Replica;
use laconic_sim::history::ClientOperation;
use laconic_sim::outcome::RunMeasurements;
use laconic_sim::scenario::{Fault, FaultKind, Scenario};
use laconic_sim::virtual_time::{Keep, Observer, run_observed};

use super::variants::{OBSERVED, Variant, shortening};
use crate::experiment::{Experiment, failed_checks};

/// A figure above this share of its limit is close to that limit.
const CLOSE: f64 = 0.95;
/// The name of the limit on the 99th percentile.
pub const P99_LIMIT: &str = "p99_latency_us";

/// What one run has shown.
#[derive(Debug, Default)]
pub struct Sample {
    /// Its messages. Those of a shortened run are scaled up to the whole scenario.
    pub messages: f64,
    /// The messages a second during the scenario's lifetime.
    pub rate: f64,
    /// How long clients waited for each `ok`, including redirects.
    pub waits: Vec<Micros>,
    /// The median time to a request's first answer, as reports have it.
    pub median_latency: Micros,
    /// The time from the leader's crash to the next `ok`. Only the crash variant measures it.
    pub failover: Micros,
    /// The elections that replaced a leader that was alive and not cut off.
    pub needless_elections: u64,
    /// The checks that it failed.
    pub failed: Vec<&'static str>,
    /// The stated limits that it exceeded.
    pub exceeded: Vec<&'static str>,
    /// The stated limits that it exceeded or came close to.
    pub strained: Vec<&'static str>,
    /// The share of its requests that came close to a stated limit on the 99th percentile.
    pub slow_share: f64,
}

impl Sample {
    /// Runs `variant` of the scenario of `whole`. `limits` are those of the user's profile.
    pub fn of(
        whole: &Experiment,
        limits: &Limits,
        variant: Variant,
        tuning: &Tuning,
        seed: u64,
    ) -> Sample {
        let scenario = variant.of(&whole.scenario, tuning, seed);
        let experiment = Experiment { scenario, ..whole.clone() };
        let scenario = &experiment.scenario;

        // Only limits need the full analysis, which takes longer than the run.
        let has_limits = !limits.is_empty() || !scenario.budget.is_empty();
        let is_analysed = has_limits && matches!(variant, Variant::Own | Variant::Whole);
        let keep = if is_analysed { Keep::Memory } else { Keep::Nothing };

        let mut tally = Tally::new(scenario, variant);
        let run = run_observed(scenario, &experiment.options(tuning, seed, keep), &mut tally);
        let run = run.expect("only a run that writes files can fail");
        let (outcome, rows) = if is_analysed {
            let examined = experiment.examine(tuning, run).expect("the scenario is valid");
            (examined.outcome, limit_rows(&examined.rerun.report, limits))
        } else {
            (experiment.judge(RunMeasurements::of_virtual(run).0), Vec::new())
        };

        let factor = if variant == Variant::Own { shortening(&whole.scenario) } else { 1.0 };
        let omitted = tally.messages as f64 * (factor - 1.0);
        Sample {
            messages: outcome.messages.total as f64 + omitted,
            rate: tally.messages as f64 / scenario.lifetime.as_seconds(),
            failover: tally.failover.unwrap_or(OBSERVED),
            needless_elections: tally.needless_elections,
            failed: failed_checks(&outcome),
            exceeded: above(&rows, 1.0),
            strained: above(&rows, CLOSE),
            slow_share: slow_share(&rows, &outcome.conclusion.history),
            median_latency: outcome.conclusion.median_latency.unwrap_or_default(),
            waits: outcome.conclusion.waits,
        }
    }
}

/// What a run has spent of its scenario's limits, and of those `of_profile`.
fn limit_rows(report: &BudgetReport, of_profile: &Limits) -> Vec<LimitRow> {
    let spent = spent(&report.figures, &report.latency, report.run.leaderless_us);
    [of_profile.rows(StatedBy::Profile, &spent), report.limits.clone()].concat()
}

/// The names of the limits of which more than `share` was spent.
fn above(rows: &[LimitRow], share: f64) -> Vec<&'static str> {
    rows.iter().filter(|row| row.spent > Some(row.allowed * share)).map(|row| row.name).collect()
}

fn slow_share(rows: &[LimitRow], history: &[ClientOperation]) -> f64 {
    let limits = rows.iter().filter(|row| row.name == P99_LIMIT).map(|row| row.allowed);
    let Some(limit_us) = limits.reduce(f64::min) else { return 0.0 };

    let latencies = history.iter().filter_map(|it| Some(it.answered?.0.since(it.invoked_at)));
    let slow = latencies.filter(|latency| latency.0 as f64 > limit_us * CLOSE).count();
    slow as f64 / history.len().max(1) as f64
}

/// Counts during a run, and ends the crash variant as soon as the service is back.
struct Tally {
    replicas: usize,
    /// The periods in which a fault of the network cuts links.
    cuts: Vec<Range<Micros>>,
    lifetime: Range<Micros>,
    /// The messages within the lifetime.
    messages: u64,
    /// The latest leader, unless a fault has given the others a reason to replace it.
    healthy_leader: Option<Member>,
    needless_elections: u64,
    /// When the leader crashes, in the crash variant.
    crash_at: Option<Micros>,
    failover: Option<Micros>,
}

impl Tally {
    fn new(scenario: &Scenario, variant: Variant) -> Tally {
        // The simulator kills the leader up to 100 ms late, and the record of the kill corrects
        // this time. The time stays if there is no leader to kill.
        let latest = scenario.start_wait + Micros::from_millis(200);
        let crash = scenario.events.first().filter(|_| variant == Variant::Crash);

        let cuts = scenario.network.faults.iter().filter(|fault| cuts_links(fault)).map(|fault| {
            let from = scenario.start_wait + fault.at;
            from..from + fault.lasts
        });
        Tally {
            replicas: scenario.replicas,
            cuts: cuts.collect(),
            lifetime: scenario.start_wait..scenario.start_wait + scenario.lifetime,
            messages: 0,
            healthy_leader: None,
            needless_elections: 0,
            crash_at: crash.map(|event| latest + event.at),
            failover: None,
        }
    }
}

fn cuts_links(fault: &Fault) -> bool {
    use FaultKind::{Cut, Deaf, Mute, Split};
    matches!(fault.kind, Cut { .. } | Split { .. } | Mute { .. } | Deaf { .. })
}

impl Sink for Tally {
    fn record(&mut self, record: &Record) {
        match record.fact {
            Fact::Sent { to, .. } if self.lifetime.contains(&record.at) => {
                self.messages += to.receivers(record.source, self.replicas).len() as u64;
            }
            Fact::Partitioned { majority } if !majority.is_empty() => {
                self.healthy_leader.take_if(|leader| !majority.contains(*leader));
            }
            Fact::Killed { member, .. } => {
                self.healthy_leader.take_if(|leader| *leader == member);
                self.crash_at = self.crash_at.and(Some(record.at));
            }
            Fact::State(Event::BecameLeader { .. }) => {
                let is_cut = self.cuts.iter().any(|cut| cut.contains(&record.at));
                self.needless_elections += u64::from(self.healthy_leader.is_some() && !is_cut);
                self.healthy_leader = Some(record.source);
            }
            Fact::Answered { outcome: AnswerKind::Ok, .. } if self.failover.is_none() => {
                let crashed_at = self.crash_at.filter(|at| *at < record.at);
                self.failover = crashed_at.map(|at| record.at.since(at));
            }
            _ => {}
        }
    }
}

impl Observer for Tally {
    fn join(&mut self, _: &Replica) {}
    fn sample(&mut self, _: Micros, _: Micros, _: &Replica) {}

    fn goes_on(&self) -> bool {
        self.failover.is_none()
    }
}
