//! The one judge of settings, for `budget`, `tune` and `compare`.
//!
//! It runs settings on the user's scenario and on three `variants` of it. Each run leaves a
//! `sample`, and `scorecard` has the figures and the rules. A run is done only when a figure needs
//! it, and only once, so settings that fail the first question cost little. With many seeds, it
//! also judges the `spread` of each figure.

mod sample;
mod scorecard;
mod spread;
mod variants;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use laconic_basis::limits::Limits;
use laconic_raft::Tuning;
use laconic_sim::scenario::Scenario;
use rayon::prelude::*;
use rustc_hash::FxHashMap;

use super::experiment::Experiment;
use super::search::fingerprint;
use sample::P99_LIMIT;
use scorecard::Seeds;
use spread::Spread;
use variants::{Variant, shortening};

pub(super) use sample::Sample;
pub use scorecard::{Harm, Measure, Price, Scorecard, scorecard_table, warnings};

/// The number of seeds of a usual judgement. Advice must hold on any other group of this size.
pub const USUAL_SEEDS: usize = 10;
/// A thorough judgement has this many requests, so that 200 of them lie above the 99th percentile.
const THOROUGH_REQUESTS: u64 = 20_000;
/// Heartbeats take work too, so its runs together have a lifetime of at most this many seconds.
const MAX_THOROUGH_SECONDS: f64 = 2_000.0;
const MAX_THOROUGH_SEEDS: u64 = 100;
/// One failover says little, so each judgement has at least this many crashes.
const CRASHES: usize = 20;
/// A quick judgement takes as many seeds as give this many requests, up to [`MAX_QUICK_SEEDS`].
const QUICK_REQUESTS: u64 = 1_500;
const MAX_QUICK_SEEDS: u64 = 3;
/// Settings must answer this share of the requests that were answered before. Otherwise they could
/// save messages by doing less work.
const MIN_ANSWERED_SHARE: f64 = 0.95;
/// A few slow requests decide a run's 99th percentile. So a limit on it holds on other seeds only
/// if far fewer than 1 % of the requests reach it.
const MAX_SLOW_SHARE: f64 = 0.001;
/// In a run with fewer answers than this, two or three slow ones decide. That share then shrinks.
const AMPLE_ANSWERS: f64 = 500.0;
/// Advice stays above the course's minimum by this share, in addition to what chance needs.
const MINIMUM_MARGIN: f64 = 0.04;

/// The runs that are done, by the fingerprint of their settings, their variant and their seed.
type Samples = FxHashMap<(u64, Variant, u64), Arc<Sample>>;

/// The spreads that are known, by the fingerprint of their settings, their figure and their seeds.
type Spreads = BTreeMap<(u64, Measure, usize), Arc<Spread>>;

/// The number of seeds that show the rare slow requests of `scenario`.
pub fn thorough_seeds(scenario: &Scenario) -> u64 {
    let by_requests = THOROUGH_REQUESTS.checked_div(scenario.requests).unwrap_or(0);
    let by_time = (MAX_THOROUGH_SECONDS / scenario.lifetime.as_seconds()) as u64;
    by_requests.min(by_time).clamp(USUAL_SEEDS as u64, MAX_THOROUGH_SEEDS)
}

/// Judges settings on one scenario. Its clones share their runs.
#[derive(Clone)]
pub struct Judge {
    experiment: Arc<Experiment>,
    limits: Limits,
    seeds: usize,
    samples: Arc<Mutex<Samples>>,
    spreads: Arc<Mutex<Spreads>>,
    on_run: Arc<dyn Fn() + Send + Sync>,
}

impl Judge {
    /// A judge for `experiment`, whose seeds must follow each other. `limits` are those that the
    /// user's profile states.
    pub fn new(experiment: Experiment, limits: Limits) -> Judge {
        Judge {
            seeds: experiment.seeds.len().max(1),
            experiment: Arc::new(experiment),
            limits,
            samples: Arc::default(),
            spreads: Arc::default(),
            on_run: Arc::new(|| ()),
        }
    }

    /// Calls `on_run` after each run.
    pub fn reporting(self, on_run: impl Fn() + Send + Sync + 'static) -> Judge {
        Judge { on_run: Arc::new(on_run), ..self }
    }

    /// The same judge with only its first seed.
    pub(super) fn screening(&self) -> Judge {
        Judge { seeds: 1, ..self.clone() }
    }

    /// The same judge with few seeds.
    pub fn quick(&self) -> Judge {
        let seeds = QUICK_REQUESTS.div_ceil(self.experiment.scenario.requests.max(1));
        Judge { seeds: self.seeds.min(seeds.min(MAX_QUICK_SEEDS) as usize), ..self.clone() }
    }

    /// The same judge with at most [`USUAL_SEEDS`].
    pub(super) fn usual(&self) -> Judge {
        Judge { seeds: self.seeds.min(USUAL_SEEDS), ..self.clone() }
    }

    /// The same judge with ever more seeds. Most settings fail early, and then need few runs.
    pub(super) fn stages(&self) -> [Judge; 3] {
        [self.quick(), self.usual(), self.clone()]
    }

    /// The user's present settings.
    pub fn base(&self) -> &Tuning {
        &self.experiment.tuning
    }

    /// The seeds on which the scenario is run.
    pub fn seeds(&self) -> Vec<u64> {
        self.first_seeds(self.seeds)
    }

    /// Whether the scenario is so long that a shorter form of it is run.
    pub fn is_shortened(&self) -> bool {
        shortening(&self.experiment.scenario) > 1.0
    }

    fn first_seeds(&self, count: usize) -> Vec<u64> {
        let first = self.experiment.seeds.first().copied().unwrap_or_default();
        (0..count as u64).map(|place| first.wrapping_add(place)).collect()
    }

    fn samples(&self, tuning: &Tuning, variant: Variant) -> Vec<Arc<Sample>> {
        let count = match variant {
            Variant::Own | Variant::Loss => self.seeds,
            Variant::Crash => self.seeds.max(CRASHES),
            Variant::Idle | Variant::Whole => 1,
        };
        let settings = fingerprint(tuning);
        let done = || self.samples.lock().unwrap_or_else(PoisonError::into_inner);

        let sample = |seed: &u64| {
            let key = (settings, variant, *seed);
            if let Some(sample) = done().get(&key) {
                return sample.clone();
            }
            let sample = Sample::of(&self.experiment, &self.limits, variant, tuning, *seed);
            (self.on_run)();
            done().entry(key).or_insert(Arc::new(sample)).clone()
        };
        self.first_seeds(count).par_iter().map(sample).collect()
    }

    /// The runs of the user's scenario, one for each seed.
    pub(super) fn runs(&self, tuning: &Tuning) -> Vec<Arc<Sample>> {
        self.samples(tuning, Variant::Own)
    }

    /// Runs all `candidates` on the user's scenario in parallel, for the questions that follow.
    pub(super) fn prepare(&self, candidates: &[Tuning]) {
        candidates.par_iter().for_each(|tuning| drop(self.runs(tuning)));
    }

    /// The mean number of messages in the user's scenario.
    pub fn messages(&self, tuning: &Tuning) -> f64 {
        mean(&self.runs(tuning), |run| run.messages)
    }

    /// The share of the base's messages that `tuning` saves. It is negative if there are more.
    pub fn saving(&self, tuning: &Tuning) -> f64 {
        let before = self.messages(self.base());
        (before - self.messages(tuning)) / before.max(1.0)
    }

    /// How many runs fail a check.
    pub fn failures(&self, tuning: &Tuning) -> usize {
        self.runs(tuning).iter().filter(|run| !run.failed.is_empty()).count()
    }

    /// Whether `tuning` makes the user's run pass, which fails with the base.
    pub(super) fn repairs(&self, tuning: &Tuning) -> bool {
        let is_better = |judge: &Judge| judge.failures(tuning) < judge.failures(self.base());
        is_better(&self.screening()) && is_better(self)
    }

    /// The value of one figure; `None` if it needs answers, and there were none.
    pub fn value(&self, tuning: &Tuning, figure: Measure) -> Option<f64> {
        let runs = |variant| self.samples(tuning, variant);
        match figure {
            Measure::Messages => Some(self.messages(tuning)),
            Measure::IdleMessagesPerSecond => Some(mean(&runs(Variant::Idle), |run| run.rate)),
            Measure::P50LatencyUs => latency(&runs(Variant::Own), 50),
            Measure::P99LatencyUs => latency(&runs(Variant::Own), 99),
            Measure::LossP50LatencyUs => latency(&runs(Variant::Loss), 50),
            Measure::LossP99LatencyUs => latency(&runs(Variant::Loss), 99),
            Measure::FailoverUs => {
                let is_idle = self.experiment.scenario.requests == 0;
                let serves = is_idle || runs(Variant::Own).iter().any(|run| !run.waits.is_empty());
                serves.then(|| failover(&runs(Variant::Crash)))
            }
            Measure::NeedlessElections => {
                let needless = |variant| mean(&runs(variant), |run| run.needless_elections as f64);
                Some(needless(Variant::Own) + needless(Variant::Loss) + needless(Variant::Idle))
            }
        }
    }

    /// All figures of `tuning`.
    pub fn scorecard(&self, tuning: &Tuning) -> Scorecard {
        Measure::ALL.iter().map(|figure| (*figure, self.value(tuning, *figure))).collect()
    }

    /// The figures that are noticeably worse `after` a change. Each is measured on demand.
    pub fn prices(&self, before: &Tuning, after: &Tuning) -> impl Iterator<Item = Price> {
        let figures = Measure::ALL.iter().filter(|figure| figure.tolerance(0.0).is_some());
        figures.filter_map(move |figure| self.price(before, after, *figure))
    }

    fn price(&self, before: &Tuning, after: &Tuning, figure: Measure) -> Option<Price> {
        let on_all = Price::of(figure, self.value(before, figure)?, self.value(after, figure)?);
        on_all.or_else(|| {
            let [before, after] = [before, after].map(|tuning| self.unlucky_value(tuning, figure));
            Some(Price { seeds: Seeds::Unlucky, ..Price::of(figure, before?, after?)? })
        })
    }

    /// The figures that are no price, but vary so much that some seeds make them look like one.
    pub(super) fn risks(&self, before: &Tuning, after: &Tuning) -> Vec<Price> {
        let risk = |figure: Measure| {
            self.spread(before, figure)?.highest_price(&*self.spread(after, figure)?, figure)
        };
        let is_free = |figure: &Measure| self.price(before, after, *figure).is_none();
        Measure::ALL.iter().copied().filter(is_free).filter_map(risk).collect()
    }

    /// The value of `figure` on unlucky seeds. With too few seeds to tell, it is the value on all.
    pub(super) fn unlucky_value(&self, tuning: &Tuning, figure: Measure) -> Option<f64> {
        match self.spread(tuning, figure) {
            Some(spread) => spread.unlucky(),
            None => self.value(tuning, figure),
        }
    }

    /// The spread of a latency or of the failover, if there are more seeds than one group has.
    fn spread(&self, tuning: &Tuning, figure: Measure) -> Option<Arc<Spread>> {
        if self.seeds <= USUAL_SEEDS {
            return None;
        }
        let key = (fingerprint(tuning), figure, self.seeds);
        let known = || self.spreads.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(spread) = known().get(&key) {
            return Some(spread.clone());
        }

        // A figure that has no value has no spread either.
        self.value(tuning, figure)?;
        let runs = |variant| self.samples(tuning, variant);
        let of_latency = |variant, percent| {
            Spread::of(&runs(variant), USUAL_SEEDS, |group| latency(group, percent))
        };
        let spread = match figure {
            Measure::P50LatencyUs => of_latency(Variant::Own, 50),
            Measure::P99LatencyUs => of_latency(Variant::Own, 99),
            Measure::LossP50LatencyUs => of_latency(Variant::Loss, 50),
            Measure::LossP99LatencyUs => of_latency(Variant::Loss, 99),
            Measure::FailoverUs => {
                Spread::of(&runs(Variant::Crash), CRASHES, |group| Some(failover(group)))
            }
            _ => return None,
        };
        Some(known().entry(key).or_insert(Arc::new(spread)).clone())
    }

    /// What rules out a change from the settings `before` to those `after`, if anything does.
    pub fn harm(&self, before: &Tuning, after: &Tuning) -> Option<Harm> {
        let is_too_quiet = self.messages(after) < self.safe_minimum().min(self.messages(before));
        match harm(&self.runs(before), &self.runs(after)) {
            None | Some(Harm::Check(_)) if is_too_quiet => Some(Harm::TooQuiet),
            harm => harm,
        }
    }

    /// What rules `tuning` out in one run at full length. A shortened scenario also has shorter
    /// faults, and so it can hide a harm.
    pub(super) fn harm_at_full_length(&self, tuning: &Tuning) -> Option<Harm> {
        if !self.is_shortened() {
            return None;
        }
        harm(&self.samples(self.base(), Variant::Whole), &self.samples(tuning, Variant::Whole))
    }

    /// The course's minimum of messages, with a margin. The minimum is fixed, but each run draws
    /// its number of puts, so the margin covers three standard deviations of that number.
    fn safe_minimum(&self) -> f64 {
        let scenario = &self.experiment.scenario;
        let puts = scenario.requests as f64 * (1.0 - scenario.mix);
        let deviation = (scenario.mix / puts.max(1.0)).sqrt();
        scenario.traffic_floor() * (1.0 + MINIMUM_MARGIN + 3.0 * deviation)
    }
}

fn harm(before: &[Arc<Sample>], after: &[Arc<Sample>]) -> Option<Harm> {
    let more_often = |names: fn(&Sample) -> &[&'static str]| {
        let all = |runs: &[Arc<Sample>]| -> Vec<&'static str> {
            runs.iter().flat_map(|run| names(run)).copied().collect()
        };
        let count = |runs, name| all(runs).into_iter().filter(|other| *other == name).count();
        all(after).into_iter().find(|name| count(after, *name) > count(before, *name))
    };
    if let Some(check) = more_often(|run| &run.failed) {
        return Some(Harm::Check(check));
    }
    if let Some(limit) = more_often(|run| &run.exceeded) {
        return Some(Harm::Limit(limit));
    }

    let answered = |runs| mean(runs, |run| run.waits.len() as f64);
    if answered(after) < answered(before) * MIN_ANSWERED_SHARE {
        return Some(Harm::FewerAnswers);
    }

    // If each of the two settings exceeds a limit on seeds of its own, chance decides the count.
    for (old, new) in before.iter().zip(after) {
        if let Some(limit) = new.exceeded.iter().find(|limit| !old.exceeded.contains(limit)) {
            return Some(Harm::NearLimit(limit));
        }
    }

    let slow = |runs| mean(runs, |run| run.slow_share);
    let allowed_share = MAX_SLOW_SHARE * (answered(after) / AMPLE_ANSWERS).min(1.0);
    if slow(after) > slow(before).max(allowed_share) {
        return Some(Harm::NearLimit(P99_LIMIT));
    }
    more_often(|run| &run.strained).map(Harm::NearLimit)
}

fn mean(runs: &[Arc<Sample>], value: fn(&Sample) -> f64) -> f64 {
    runs.iter().map(|run| value(run)).sum::<f64>() / runs.len() as f64
}

/// The mean failover of `runs`, in microseconds.
fn failover(runs: &[Arc<Sample>]) -> f64 {
    mean(runs, |run| run.failover.0 as f64)
}

/// A percentile of the waits of all `runs` together, in microseconds.
fn latency(runs: &[Arc<Sample>], percent: usize) -> Option<f64> {
    let mut waits = Vec::from_iter(runs.iter().map(|run| run.waits.as_slice())).concat();
    if waits.is_empty() {
        return None;
    }
    let place = waits.len() * percent / 100;
    let (_, wait, _) = waits.select_nth_unstable(place);
    Some(wait.0 as f64)
}

#[test]
fn a_short_run_needs_a_wider_margin_below_a_limit_on_its_p99() {
    let run = |answers, slow_share| {
        [Arc::new(Sample {
            waits: vec![Default::default(); answers],
            slow_share,
            ..Sample::default()
        })]
    };
    assert_eq!(harm(&run(500, 0.0), &run(500, 0.000_8)), None);
    assert_eq!(harm(&run(140, 0.0), &run(140, 0.000_8)), Some(Harm::NearLimit(P99_LIMIT)));
}
