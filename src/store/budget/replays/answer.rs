//! Runs all replays of one report.

use laconic_advice::Frontier;
use laconic_history::counts::Observation;
use laconic_raft::Micros;
use serde::Serialize;

use super::choice::{Baseline, Chooser};
use super::clients::{Sample, describe};
use super::curves::{BatchWaitPoint, failover_curve, frontier};
use super::figures::Figures;
use super::measure::Accuracy;
use super::observed::ObservedCluster;
use super::replayer::{Idle, Replayer};
use super::what_if::{self, Change, WhatIf};
use crate::findings::Finding;

/// What the user wants to know beyond the usual.
#[derive(Clone, Debug, Default)]
pub struct ReplayOptions {
    /// Whether the advice may double the goals for latency and failover.
    pub may_relax_goals: bool,
    /// How the cluster of a what-if differs from the observed one.
    pub changes: Vec<Change>,
}

/// What the replays have shown.
#[derive(Clone, Debug, Serialize)]
pub struct Replays {
    /// The load in one sentence.
    pub load: String,
    /// What the members have recorded about single requests.
    pub sample: Sample,
    /// How many clients wait for their answers.
    pub waiting_clients: usize,
    /// What the cluster has really done.
    pub observed: Figures,
    /// The replay of the unchanged cluster.
    pub unchanged: Figures,
    /// How far that replay is from the observation.
    pub accuracy: Accuracy,
    /// The replay with all advised changes; `None` if there are none.
    pub advised: Option<Figures>,
    /// The latency goal that the advised settings meet.
    #[serde(rename = "latency_goal_us")]
    pub latency_goal: Micros,
    /// The replays with each batch wait. It is empty if there were too few writes.
    pub batch_wait_curve: Vec<BatchWaitPoint>,
    /// The idle cluster with each failover goal. It is empty if the cluster survives no failure.
    pub failover_curve: Vec<Idle>,
    /// Both curves under the observed load. The JSON has this at the report's top level.
    #[serde(skip)]
    pub frontier: Frontier,
    /// The answer to [`ReplayOptions::changes`].
    pub what_if: Option<WhatIf>,
}

impl ReplayOptions {
    /// Checks the changes against the members in `all`.
    ///
    /// # Errors
    /// The change that does not fit, and why.
    pub fn check(&self, all: &[Observation]) -> Result<(), String> {
        let Some(observed) = ObservedCluster::of(all, Micros(0)) else { return Ok(()) };
        what_if::with_changes(&observed.replay, &self.changes).map(|_| ())
    }
}

impl Replays {
    /// Replays the requests in `all`. The findings are about the settings.
    ///
    /// # Errors
    /// If a change does not fit the cluster, or a replay fails.
    pub(crate) fn of(
        all: &[Observation],
        baseline: Baseline,
        question: &ReplayOptions,
    ) -> Result<(Replays, Vec<Finding>), String> {
        let ReplayOptions { may_relax_goals, ref changes } = *question;
        let replayer = &Replayer::of(all, baseline.settings.latency_goal)?;
        let choice = Chooser { baseline, replayer, may_relax_goals }.choose()?;

        let batch_wait_curve = choice.waits.iter().map(|trial| BatchWaitPoint {
            batch_wait_us: trial.setup.goals.batch_wait,
            figures: replayer.figures(trial),
        });
        let failover_curve = failover_curve(replayer, choice.advised.setup);
        let minimum = baseline.min_messages as f64 / baseline.seconds;
        let replays = Replays {
            load: describe(&replayer.observed.replay.load, replayer.observed.sample),
            sample: replayer.observed.sample,
            waiting_clients: replayer.observed.replay.load.clients.len(),
            observed: Figures::observed(&replayer.observed),
            unchanged: replayer.figures(&replayer.present),
            accuracy: replayer.accuracy,
            advised: (!choice.findings.is_empty()).then(|| replayer.figures(&choice.advised)),
            latency_goal: choice.latency_goal,
            batch_wait_curve: batch_wait_curve.collect(),
            frontier: frontier(replayer, &choice, &failover_curve, minimum)?,
            failover_curve,
            what_if: (!changes.is_empty()).then(|| WhatIf::of(changes, replayer)).transpose()?,
        };
        Ok((replays, choice.findings))
    }
}

/// The finding about the timers of the members in `all`. It needs only two replays.
pub(crate) fn timers_finding(all: &[Observation], baseline: Baseline) -> Option<Finding> {
    let replayer = &Replayer::of(all, baseline.settings.latency_goal).ok()?;
    let chooser = Chooser { baseline, replayer, may_relax_goals: false };
    chooser.timers(&replayer.present).ok()?.map(|(finding, _)| finding)
}
