//! Runs all replays of one report.

use laconic_advice::Frontier;
use laconic_history::counts::Observation;
use laconic_raft::Micros;
use serde::Serialize;

use super::choice::{Chooser, ReportBaseline};
use super::curves::{BatchWaitPoint, FailoverPoint, failover_curve, frontier};
use super::figures::Figures;
use super::measure::{Accuracy, Calibration};
use super::observed::ObservedCluster;
use super::replayer::{Replayer, Trial};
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
    pub failover_curve: Vec<FailoverPoint>,
    /// Both curves under the observed load. The JSON has this at the report's top level.
    #[serde(skip)]
    pub frontier: Frontier,
    /// The answer to [`ReplayOptions::changes`].
    pub what_if: Option<WhatIf>,
}

/// Why a report has no replays.
#[derive(Clone, Debug)]
pub enum ReplayError {
    /// The changes do not fit the cluster.
    BadChange(String),
    /// The simulator cannot run the cluster.
    Failed(String),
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
        basis: &ReportBaseline,
        question: &ReplayOptions,
    ) -> Result<(Replays, Vec<Finding>), ReplayError> {
        let Some(observed) = ObservedCluster::of(all, basis.settings.latency_goal) else {
            return Err(ReplayError::Failed("no member knows the cluster's voters".to_owned()));
        };
        let changed = what_if::with_changes(&observed.replay, &question.changes);
        let changed = changed.map_err(ReplayError::BadChange)?;

        let replayed = observed.replay.run().map_err(ReplayError::Failed)?;
        let (measure, accuracy) = Calibration::compare(&observed, &replayed);
        let what_if = (!question.changes.is_empty())
            .then(|| WhatIf::of(&changed, &question.changes, &observed, measure))
            .transpose()
            .map_err(ReplayError::Failed)?;

        let replayer = &Replayer::new(observed.replay.clone(), replayed, measure);
        let may_relax_goals = question.may_relax_goals;
        let chooser = Chooser { observed: &observed, basis, may_relax_goals, replayer };
        let choice = chooser.choose().map_err(ReplayError::Failed)?;

        let of_wait = |trial: &Trial| BatchWaitPoint {
            batch_wait_us: trial.setup.goals.batch_wait,
            figures: replayer.figures(trial),
        };
        let failover_curve = failover_curve(replayer, choice.advised.setup);
        let minimum = basis.min_messages as f64 / basis.seconds;
        let frontier = frontier(replayer, &choice, &failover_curve, minimum);
        let replays = Replays {
            observed: observed.figures,
            unchanged: replayer.figures(&replayer.present),
            accuracy,
            advised: (!choice.findings.is_empty()).then(|| replayer.figures(&choice.advised)),
            latency_goal: choice.latency_goal,
            batch_wait_curve: choice.waits.iter().map(|trial| of_wait(trial)).collect(),
            failover_curve,
            frontier: frontier.map_err(ReplayError::Failed)?,
            what_if,
        };
        Ok((replays, choice.findings))
    }
}

/// The finding about the timers of the members in `all`. It needs only two replays.
pub(crate) fn timers_finding(all: &[Observation], basis: &ReportBaseline) -> Option<Finding> {
    let observed = ObservedCluster::of(all, basis.settings.latency_goal)?;
    let replayed = observed.replay.run().ok()?;
    let (measure, _) = Calibration::compare(&observed, &replayed);

    let replayer = &Replayer::new(observed.replay.clone(), replayed, measure);
    let chooser = Chooser { observed: &observed, basis, may_relax_goals: false, replayer };
    chooser.timers(&replayer.present).ok()?.map(|(finding, _)| finding)
}
