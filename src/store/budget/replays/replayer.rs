//! The evaluator of a served cluster: it replays the observed requests with other settings.

use std::sync::{Arc, Mutex};

use laconic_advice::{Evaluator, Measure};
use laconic_history::counts::Observation;
use laconic_mvcc::control::Goals;
use laconic_raft::Micros;
use laconic_store_sim::{Load, Replay, ReplayResult};
use laconic_util::lock::locked;
use laconic_util::words::percent;
use serde::Serialize;
use serde_json::{Map, Value};

use super::figures::{FAILING_SHARE, Figures};
use super::fit::fit;
use super::measure::Accuracy;
use super::observed::{ObservedCluster, with_goals};

/// The names of the settings that have a curve.
pub const BATCH_WAIT: &str = "batch_wait_us";
pub const FAILOVER_GOAL: &str = "failover_goal_us";
pub const HEARTBEAT: &str = "heartbeat_interval_us";

/// What the advice may change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Setup {
    pub goals: Goals,
    /// The leader's place among the machines.
    pub leader: usize,
}

impl Setup {
    pub fn with_batch_wait(self, batch_wait: Micros) -> Setup {
        Setup { goals: Goals { batch_wait, ..self.goals }, ..self }
    }

    /// Lets the leader choose the timers for this goal.
    pub fn with_failover_goal(self, goal: Micros) -> Setup {
        Setup { goals: Goals { failover: Some(goal), heartbeat: None, ..self.goals }, ..self }
    }
}

/// A replay that has been run.
pub struct Trial {
    pub setup: Setup,
    pub result: ReplayResult,
    /// Its figures, without the failover.
    pub figures: Figures,
}

/// What the cluster does without requests.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct Idle {
    pub failover_goal_us: Option<Micros>,
    /// The heartbeat interval that the leader chooses.
    pub heartbeat_us: Micros,
    /// The heartbeats and their answers.
    pub idle_messages_per_second: f64,
    /// The longest time until a silent leader is replaced, if another one is elected.
    pub failover_us: Option<Micros>,
}

/// Runs each replay only once.
pub struct Replayer {
    pub observed: ObservedCluster,
    /// The replay of the unchanged cluster, and how far that is from the observation.
    pub present: Arc<Trial>,
    pub accuracy: Accuracy,
    trials: Mutex<Vec<Arc<Trial>>>,
    idle: Mutex<Vec<(Setup, Option<Idle>)>>,
}

impl Replayer {
    /// Replays the unchanged cluster of the members in `all`.
    pub fn of(all: &[Observation], latency_goal: Micros) -> Result<Replayer, String> {
        let observed = ObservedCluster::of(all, latency_goal);
        let mut observed = observed.ok_or("no member knows the cluster's voters")?;
        let result = fit(&mut observed)?;
        let accuracy = Accuracy::of(&observed, &result);

        let setup = Setup { goals: observed.replay.settings.goals, leader: observed.replay.leader };
        let figures = accuracy.predicted(&observed.replay, &result);
        let present = Arc::new(Trial { setup, result, figures });
        let trials = Mutex::new(vec![present.clone()]);
        Ok(Replayer { observed, present, accuracy, trials, idle: Mutex::default() })
    }

    fn replay(&self, Setup { goals, leader }: Setup) -> Replay {
        let observed = &self.observed.replay;
        let timeout = observed.settings.tuning.election_timeout_min();
        Replay { leader, ..with_goals(observed, goals, timeout) }
    }

    pub fn trial(&self, setup: Setup) -> Result<Arc<Trial>, String> {
        if let Some(known) = locked(&self.trials).iter().find(|trial| trial.setup == setup) {
            return Ok(known.clone());
        }
        let replay = self.replay(setup);
        let result = replay.run()?;
        let figures = self.accuracy.predicted(&replay, &result);
        let trial = Arc::new(Trial { setup, result, figures });
        locked(&self.trials).push(trial.clone());
        Ok(trial)
    }

    /// Runs `setups` side by side.
    pub fn trials(&self, setups: impl Iterator<Item = Setup>) -> Result<Vec<Arc<Trial>>, String> {
        std::thread::scope(|scope| {
            let threads = Vec::from_iter(setups.map(|it| scope.spawn(move || self.trial(it))));
            threads.into_iter().map(|it| it.join().expect("a replay catches its panics")).collect()
        })
    }

    /// The idle cluster with the timers of `setup`; `None` if its replay fails.
    pub fn idle(&self, setup: Setup) -> Option<Idle> {
        let setup = setup.with_batch_wait(Micros(0));
        if let Some((_, known)) = locked(&self.idle).iter().find(|(other, _)| *other == setup) {
            return *known;
        }

        let span = setup.goals.failover.unwrap_or(Goals::FAILOVER);
        let replay = Replay { load: Load::independent(Vec::new(), span), ..self.replay(setup) };
        let idle = replay.run().ok().map(|result| Idle {
            failover_goal_us: setup.goals.failover,
            heartbeat_us: result.heartbeat,
            idle_messages_per_second: result.messages as f64 / result.length.as_seconds(),
            failover_us: replay.failover(),
        });
        locked(&self.idle).push((setup, idle));
        idle
    }

    /// The figures of `trial`, with its failover.
    pub fn figures(&self, trial: &Trial) -> Figures {
        let failover_us = self.idle(trial.setup).and_then(|idle| idle.failover_us);
        Figures { failover_us, ..trial.figures.clone() }
    }
}

impl Evaluator for Replayer {
    type Settings = Setup;

    fn named(&self, setup: &Setup) -> Map<String, Value> {
        let named = [
            (BATCH_WAIT, Some(setup.goals.batch_wait)),
            (FAILOVER_GOAL, setup.goals.failover),
            (HEARTBEAT, self.idle(*setup).map(|idle| idle.heartbeat_us)),
        ];
        let known = |(name, time): (&str, Option<Micros>)| Some((name.into(), time?.0.into()));
        named.into_iter().filter_map(known).collect()
    }

    fn value(&self, setup: &Setup, figure: Measure) -> Option<f64> {
        if figure == Measure::IdleMessagesPerSecond {
            return Some(self.idle(*setup)?.idle_messages_per_second);
        }
        *self.figures(&*self.trial(*setup).ok()?).scorecard().get(&figure)?
    }

    fn failure(&self, setup: &Setup) -> Option<String> {
        let share = self.trial(*setup).ok()?.figures.failed_share;
        (share >= FAILING_SHARE).then(|| format!("{} of the requests fail", percent(share)))
    }
}
