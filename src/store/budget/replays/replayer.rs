//! The evaluator of a served cluster: it replays the observed requests with other settings.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use laconic_advice::{Evaluator, Measure};
use laconic_mvcc::control::Goals;
use laconic_raft::Micros;
use laconic_store_sim::{Replay, ReplayResult};
use laconic_util::words::percent;
use serde_json::{Map, Value};

use super::choice::FAILING_SHARE;
use super::figures::Figures;
use super::measure::Calibration;
use super::observed::with_goals;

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
    pub replay: Replay,
    pub result: ReplayResult,
}

/// What the cluster does without requests.
#[derive(Clone, Copy)]
pub struct Idle {
    pub heartbeat: Micros,
    pub messages_per_second: f64,
    /// The longest time until a silent leader is replaced, if another one is elected.
    pub failover: Option<Micros>,
}

/// Runs each replay only once.
pub struct Replayer {
    /// The replay of the unchanged cluster.
    pub present: Arc<Trial>,
    pub calibration: Calibration,
    trials: Mutex<Vec<Arc<Trial>>>,
    idle: Mutex<Vec<(Setup, Option<Idle>)>>,
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Replayer {
    /// `result` is that of the observed cluster's `replay`.
    pub fn new(replay: Replay, result: ReplayResult, calibration: Calibration) -> Replayer {
        let setup = Setup { goals: replay.settings.goals, leader: replay.leader };
        let present = Arc::new(Trial { setup, replay, result });
        let trials = Mutex::new(vec![present.clone()]);
        Replayer { present, calibration, trials, idle: Mutex::default() }
    }

    fn replay(&self, Setup { goals, leader }: Setup) -> Replay {
        let observed = &self.present.replay;
        let timeout = observed.settings.tuning.election_timeout_min();
        Replay { leader, ..with_goals(observed, goals, timeout) }
    }

    pub fn trial(&self, setup: Setup) -> Result<Arc<Trial>, String> {
        if let Some(known) = locked(&self.trials).iter().find(|trial| trial.setup == setup) {
            return Ok(known.clone());
        }
        let replay = self.replay(setup);
        let trial = Arc::new(Trial { setup, result: replay.run()?, replay });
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
        let replay = Replay { arrivals: Vec::new(), span, ..self.replay(setup) };
        let idle = replay.run().ok().map(|result| Idle {
            heartbeat: result.heartbeat,
            messages_per_second: result.messages as f64 / result.length.as_seconds(),
            failover: replay.failover(),
        });
        locked(&self.idle).push((setup, idle));
        idle
    }

    /// The figures of `trial`, with its failover.
    pub fn figures(&self, trial: &Trial) -> Figures {
        let failover_us = self.idle(trial.setup).and_then(|idle| idle.failover);
        Figures { failover_us, ..self.calibration.figures(&trial.replay, &trial.result) }
    }
}

impl Evaluator for Replayer {
    type Settings = Setup;

    fn named(&self, setup: &Setup) -> Map<String, Value> {
        let named = [
            (BATCH_WAIT, Some(setup.goals.batch_wait)),
            (FAILOVER_GOAL, setup.goals.failover),
            (HEARTBEAT, self.idle(*setup).map(|idle| idle.heartbeat)),
        ];
        let known = |(name, time): (&str, Option<Micros>)| Some((name.into(), time?.0.into()));
        named.into_iter().filter_map(known).collect()
    }

    fn value(&self, setup: &Setup, figure: Measure) -> Option<f64> {
        let figures = self.figures(&*self.trial(*setup).ok()?);
        let time = match figure {
            Measure::MessagesPerSecond => return Some(figures.messages_per_second),
            Measure::SyncsPerSecond => return Some(figures.syncs_per_second),
            Measure::IdleMessagesPerSecond => return Some(self.idle(*setup)?.messages_per_second),
            Measure::P50LatencyUs => figures.p50_us,
            Measure::P99LatencyUs => figures.p99_us,
            Measure::SilentFailoverUs => figures.failover_us,
            _ => None,
        };
        Some(time?.0 as f64)
    }

    fn failure(&self, setup: &Setup) -> Option<String> {
        let share = self.figures(&*self.trial(*setup).ok()?).failed_share;
        (share >= FAILING_SHARE).then(|| format!("{} of the requests fail", percent(share)))
    }
}
