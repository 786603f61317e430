//! One run of a variant, and what the judge keeps of it.

use std::sync::Arc;

use laconic_budget::answers_per_second;
use laconic_budget::report::{LimitRow, spent};
use laconic_model::limits::{Limits, StatedBy};
use laconic_raft::{Cause, Micros, Tuning};
use laconic_sim::directory::client_requests;
use laconic_sim::history::ClientOperation;
use laconic_sim::virtual_time::Keep;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::tally::Tally;
use super::variants::{Variant, election_times, shortening};
use crate::experiment::{Experiment, Rerun, failed_checks, figures};
use crate::objective::RunFigures;

/// A figure above this share of its limit is close to that limit.
const CLOSE: f64 = 0.95;
/// The name of the limit on the 99th percentile.
pub const P99_LIMIT: &str = "p99_latency_us";

/// What one run has shown.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Sample {
    /// Its messages. Those of a shortened run are scaled up to the whole scenario.
    pub messages: f64,
    /// Its messages by cause, without that scaling.
    pub by_cause: [u64; Cause::ALL.len()],
    /// The share of its messages that is the proven minimum. Only an analysed run has it.
    pub minimum_share: Option<f64>,
    /// The answers a second, if its clients wait for their answers.
    pub throughput: Option<f64>,
    /// The messages a second during the scenario's lifetime; `None` if the variant needs a leader
    /// and never had one.
    pub rate: Option<f64>,
    /// How long clients waited for each `ok`, including redirects. The shortest wait is first.
    #[serde(serialize_with = "write_steps", deserialize_with = "read_steps")]
    pub waits: Vec<Micros>,
    /// What an objective weighs. Only a run of the user's scenario has it.
    pub figures: Option<RunFigures>,
    /// The median time to a request's first answer, as reports have it.
    pub median_latency: Micros,
    /// The failover; `None` unless a leader has failed in a variant for that, and was replaced.
    pub failover: Option<Micros>,
    /// The faults that aimed at the leader while there was none.
    pub lost_faults: u64,
    /// The elections that replaced a healthy leader.
    pub needless_elections: u64,
    /// The time from the first leader's election to the end.
    pub led_seconds: Option<f64>,
    /// The checks that it failed.
    pub failed: Vec<String>,
    /// The stated limits that it exceeded.
    pub exceeded: Vec<String>,
    /// The stated limits that it exceeded or came close to. A stall adds the p99's limit once more.
    pub strained: Vec<String>,
    /// The share of its requests that came close to a stated limit on the 99th percentile.
    pub slow_share: f64,
}

/// The steps between sorted waits have fewer digits than the waits.
fn write_steps<S: Serializer>(waits: &[Micros], serializer: S) -> Result<S::Ok, S::Error> {
    let previous = [Micros(0)].into_iter().chain(waits.iter().copied());
    serializer
        .collect_seq(waits.iter().zip(previous).map(|(wait, previous)| wait.since(previous).0))
}

fn read_steps<'a, D: Deserializer<'a>>(deserializer: D) -> Result<Vec<Micros>, D::Error> {
    let add = |sum: &mut u64, step: u64| {
        *sum = sum.saturating_add(step);
        Some(Micros(*sum))
    };
    Ok(Vec::deserialize(deserializer)?.into_iter().scan(0, add).collect())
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
        let is_shortened = variant.is_checked() && variant != Variant::Whole;
        let factor = if is_shortened { shortening(&whole.scenario) } else { 1.0 };

        // The full analysis takes longer than the run.
        let has_limits = !limits.is_empty() || !whole.scenario.budget.is_empty();
        let is_analysed = variant == Variant::Analysed || (has_limits && variant.is_checked());
        let keep = if is_analysed { Keep::Memory } else { Keep::Nothing };

        // A variant that needs a leader is repeated until its first election has had enough time.
        let counted = election_times(whole, tuning).find_map(|election| {
            let experiment = variant.of(whole, tuning, seed, election);
            let mut tally = Tally::new(&experiment.scenario, variant, factor);
            let options = experiment.options(tuning, seed, keep.clone());
            let run = experiment.simulate(&options, None, &mut tally);
            tally.counts(&run.applied_faults).then_some((experiment, tally, run))
        });
        let Some((experiment, tally, run)) = counted else { return Sample::default() };

        let scenario = &experiment.scenario;
        let ended_at = run.conclusion.ended_at;
        let (_, leaderless) = tally.phases.finish(ended_at);
        let mut by_cause = [0; Cause::ALL.len()];
        for (_, why, count) in run.fold.table.rows() {
            by_cause[why.cause() as usize] += count;
        }
        let mut waits =
            if variant.needs_leader() { Vec::new() } else { run.conclusion.waits.clone() };
        waits.sort_unstable();
        let requests = scenario.clients.map(|_| client_requests(&run.conclusion.history));
        let omitted = tally.messages as f64 * (factor - 1.0);
        // Slow settings must not save messages by leaving closed-loop clients less time to ask.
        let sent = run.conclusion.counts.gets + run.conclusion.counts.puts;
        let is_paced_by_answers = scenario.clients.is_some() && !waits.is_empty();
        let work = if is_paced_by_answers { scenario.requests as f64 / sent as f64 } else { 1.0 };
        let sample = Sample {
            messages: (run.fold.table.total() as f64 + omitted) * work,
            by_cause,
            throughput: requests.map(|it| answers_per_second(&it).unwrap_or(0.0)),
            rate: Some(tally.messages as f64 / scenario.lifetime.as_seconds()),
            waits,
            median_latency: run.conclusion.median_latency.unwrap_or_default(),
            failover: tally.failover,
            lost_faults: tally.missed_leaders,
            needless_elections: tally.needless_elections,
            led_seconds: tally.first_led_at.map(|at| ended_at.since(at).as_seconds()),
            ..Sample::default()
        };

        if !variant.is_checked() {
            return sample;
        }
        let (sample, outcome) = if is_analysed {
            let examined = experiment.analyse(tuning, run).expect("the scenario is valid");
            (sample.with_analysis(limits, scenario.lifetime, &examined), examined.outcome)
        } else {
            (sample, experiment.judge(run).0)
        };
        let failed = failed_checks(&outcome).into_iter().map(str::to_owned).collect();
        Sample { failed, figures: Some(figures(&outcome, leaderless)), ..sample }
    }

    /// Adds what the run has spent of its scenario's limits, and of the profile's `limits`.
    fn with_analysis(self, limits: &Limits, lifetime: Micros, examined: &Rerun) -> Sample {
        let report = &examined.report;
        let spent = spent(&report.figures, &report.latency, report.run.leaderless_us);
        let rows = [limits.rows(StatedBy::Profile, &spent), report.limits.clone()].concat();
        let messages = report.run.messages.max(1) as f64;
        let p99_limits = rows.iter().filter(|row| row.name == P99_LIMIT).map(|row| row.allowed);
        let p99_limit_us = p99_limits.fold(f64::INFINITY, f64::min);
        let slow_share = slow_share(p99_limit_us, &examined.outcome.conclusion.history);

        // If the limit is 1 % of the lifetime, a stall twice that long puts 1 % of the requests
        // above the limit. So a single slow request, which shows a stall half as long, counts.
        let has_stalled = slow_share > 0.0 && p99_limit_us >= 0.01 * lifetime.0 as f64;
        let mut strained = above(&rows, CLOSE);
        strained.extend(has_stalled.then(|| P99_LIMIT.to_owned()));
        Sample {
            minimum_share: report.minimum().map(|minimum| minimum / messages),
            exceeded: above(&rows, 1.0),
            strained,
            slow_share,
            ..self
        }
    }
}

/// The names of the limits of which more than `share` was spent.
fn above(rows: &[LimitRow], share: f64) -> Vec<String> {
    let rows = rows.iter().filter(|row| row.spent > Some(row.allowed * share));
    rows.map(|row| row.name.to_owned()).collect()
}

fn slow_share(limit_us: f64, history: &[ClientOperation]) -> f64 {
    let latencies = history.iter().filter_map(|it| Some(it.answered?.0.since(it.invoked_at)));
    let slow = latencies.filter(|latency| latency.0 as f64 > limit_us * CLOSE).count();
    slow as f64 / history.len().max(1) as f64
}

/// The mean `value` of `runs`.
pub fn mean(runs: &[Arc<Sample>], value: fn(&Sample) -> f64) -> f64 {
    runs.iter().map(|run| value(run)).sum::<f64>() / runs.len() as f64
}

/// The mean `value` of `runs`; `None` unless each run has measured it.
pub fn mean_of_all(runs: &[Arc<Sample>], value: fn(&Sample) -> Option<f64>) -> Option<f64> {
    let sum: Option<f64> = runs.iter().map(|run| value(run)).sum();
    Some(sum? / runs.len() as f64)
}
