//! The trade-off of a served cluster, by its batch wait and by its failover goal.

use laconic_advice::{Curve, Evaluator, Frontier, Measure};
use laconic_budget::{Chart, curve_chart};
use laconic_raft::Micros;
use serde::Serialize;

use super::choice::Choice;
use super::figures::Figures;
use super::replayer::{BATCH_WAIT, FAILOVER_GOAL, Idle, Replayer, Setup};

/// The failover goals that are tried, in milliseconds.
const FAILOVER_GOALS_MS: [u64; 6] = [500, 1_000, 2_000, 3_000, 6_000, 10_000];
const FIGURES: [Measure; 7] = [
    Measure::MessagesPerSecond,
    Measure::SyncsPerSecond,
    Measure::IdleMessagesPerSecond,
    Measure::AnswersPerSecond,
    Measure::P50LatencyUs,
    Measure::P99LatencyUs,
    Measure::SilentFailoverUs,
];

/// The replay with one batch wait.
#[derive(Clone, Debug, Serialize)]
pub struct BatchWaitPoint {
    /// That wait.
    pub batch_wait_us: Micros,
    /// What the cluster does with it.
    #[serde(flatten)]
    pub figures: Figures,
}

/// What each failover goal costs the cluster of `setup` while it is idle.
pub fn failover_curve(replayer: &Replayer, setup: Setup) -> Vec<Idle> {
    let mut goals = Vec::from(FAILOVER_GOALS_MS.map(Micros::from_millis));
    goals.extend(setup.goals.failover);
    goals.sort_unstable();
    goals.dedup();

    let idle = goals.into_iter().filter_map(|goal| replayer.idle(setup.with_failover_goal(goal)));
    idle.filter(|idle| idle.failover_us.is_some()).collect()
}

/// The curves through the advised settings, which have these failover `goals`. `minimum` is in
/// messages a second.
pub fn frontier(
    replayer: &Replayer,
    choice: &Choice,
    goals: &[Idle],
    minimum: f64,
) -> Result<Frontier, String> {
    let advised = choice.advised.setup;
    let goals = goals.iter().filter_map(|idle| idle.failover_goal_us);
    let timers = replayer.trials(goals.map(|goal| advised.with_failover_goal(goal)))?;
    let mut prices = vec![Measure::P50LatencyUs, Measure::P99LatencyUs];
    if !replayer.observed.replay.load.clients.is_empty() {
        prices.push(Measure::AnswersPerSecond);
    }
    let curves = [
        (BATCH_WAIT, "batch wait", prices, &choice.waits),
        (FAILOVER_GOAL, "failover goal", vec![Measure::SilentFailoverUs], &timers),
    ];
    let curves = curves.into_iter().filter(|(.., trials)| !trials.is_empty());
    let curves = curves.map(|(setting, title, prices, trials)| Curve {
        setting: setting.to_owned(),
        title: title.to_owned(),
        prices,
        points: trials.iter().map(|trial| replayer.point(&trial.setup, &FIGURES)).collect(),
    });

    Ok(Frontier {
        cost: Measure::MessagesPerSecond,
        prices: vec![Measure::P50LatencyUs, Measure::SilentFailoverUs],
        present: Some(replayer.point(&replayer.present.setup, &FIGURES)),
        recommended: (!choice.findings.is_empty()).then(|| replayer.point(&advised, &FIGURES)),
        is_searched: true,
        changes: choice.findings.iter().map(|finding| finding.change.clone()).collect(),
        minimum: (minimum > 0.0).then_some((minimum, "at today's latency and failover goal")),
        curves: curves.collect(),
    })
}

/// The chart `batch_wait` or `timers`, which shows one curve of `frontier`.
pub fn setting_chart(frontier: &Frontier, name: &str) -> Option<Chart> {
    let (name, setting, cost, title) = if name == "batch_wait" {
        let title = "A longer batch wait saves syncs, and delays writes";
        ("batch_wait", BATCH_WAIT, Measure::SyncsPerSecond, title)
    } else {
        let title = "A longer failover goal saves heartbeats, and delays a failover";
        ("timers", FAILOVER_GOAL, Measure::IdleMessagesPerSecond, title)
    };
    let curve = frontier.curves.iter().find(|curve| curve.setting == setting)?;
    let marks = [&frontier.present, &frontier.recommended];
    let [present, advised] = marks.map(|point| point.as_ref()?.settings.get(setting));
    Some(curve_chart(name, title, curve, cost, [present, advised.or(present)]))
}
