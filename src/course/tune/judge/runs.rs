//! The judge: its scenarios and seeds, the runs that it does, and what they cost.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, Mutex};

use laconic_advice::{Evaluator, Measure};
use laconic_model::limits::Limits;
use laconic_raft::Tuning;
use laconic_sim::scenario::Scenario;
use laconic_util::lock::locked;
use serde_json::json;
use xxhash_rust::xxh3::xxh3_64;

use super::lease::ClockError;
use super::reruns::{Key, Reruns};
use super::sample::{Sample, mean, mean_of_all};
use super::spread::Spread;
use super::variants::{Variant, shortening, size};
use crate::experiment::Experiment;
use crate::objective::Weights;

/// The number of seeds of a usual judgement. Advice must hold on any other group of this size.
pub(super) const USUAL_SEEDS: usize = 10;
/// A thorough judgement has this many requests, so that 200 of them lie above the 99th percentile.
const THOROUGH_REQUESTS: u64 = 20_000;
/// Heartbeats take work too, so its runs together have a lifetime of at most this many seconds.
const MAX_THOROUGH_SECONDS: f64 = 2_000.0;
const MAX_THOROUGH_SEEDS: u64 = 100;
/// One failover says little, so each judgement has at least this many of each kind. With more
/// followers it varies less, so a larger cluster gets fewer.
const FAILOVERS: usize = 20;
/// Loss makes failovers vary so much that they need up to this many times as many runs.
const MAX_FAILOVER_FACTOR: usize = 16;
/// They are enough when their mean's standard error is this share of what a change may add to it.
const FAILOVER_ERROR: f64 = 1.0 / 6.0;
/// A quick judgement takes as many seeds as give this many requests, up to [`MAX_QUICK_SEEDS`].
const QUICK_REQUESTS: u64 = 1_500;
const MAX_QUICK_SEEDS: u64 = 3;

/// The number of seeds that show the rare slow requests of `scenario`.
pub fn thorough_seeds(scenario: &Scenario) -> u64 {
    let by_requests = THOROUGH_REQUESTS.checked_div(scenario.requests).unwrap_or(0);
    let by_time = (MAX_THOROUGH_SECONDS / scenario.lifetime.as_seconds()) as u64;
    (by_requests.min(by_time) / size(scenario).pow(2)).clamp(USUAL_SEEDS as u64, MAX_THOROUGH_SEEDS)
}

/// The mean failover of `runs` and its standard error, if each of them has a failover.
pub(super) fn mean_failover(runs: &[Arc<Sample>]) -> Option<(f64, f64)> {
    let mean = mean_of_all(runs, |run| Some(run.failover?.0 as f64))?;
    let square = mean_of_all(runs, |run| Some((run.failover?.0 as f64).powi(2)))?;
    Some((mean, ((square - mean * mean) / runs.len() as f64).sqrt()))
}

/// Whether chance could hide a price in the mean failover of `runs`, if they have one.
fn is_vague(runs: &[Arc<Sample>]) -> Option<bool> {
    let (mean, error) = mean_failover(runs)?;
    Some(error > Measure::FailoverUs.tolerance(mean)? * FAILOVER_ERROR)
}

/// The fingerprint of some settings, a figure, and seeds.
type GroupsKey = (u64, Measure, Vec<u64>);

/// Judges settings on some scenarios. A figure covers the runs of all of them. The clones of a
/// judge share its runs.
#[derive(Clone)]
pub struct Judge {
    /// They differ only in their scenarios.
    pub(crate) subjects: Arc<[Experiment]>,
    limits: Limits,
    /// The runs so far.
    pub reruns: Arc<Reruns>,
    /// Comparing settings is much quicker than hashing them.
    fingerprints: Arc<Mutex<Vec<(Tuning, u64)>>>,
    /// The figures in random groups of runs that are known.
    pub(super) groups: Arc<Mutex<BTreeMap<GroupsKey, Arc<Spread>>>>,
    pub(super) seeds: Vec<u64>,
    /// What to minimise in place of the messages.
    objective: Option<Weights>,
    /// Whether settings must also hold with exact times.
    pub(super) checks_exact_times: bool,
    /// Up to how many times [`FAILOVERS`] it runs.
    failover_factor: usize,
}

impl Judge {
    /// A judge for `subject`, whose seeds must follow each other. `limits` are those that the
    /// user's profile states.
    pub fn new(subject: Experiment, limits: Limits) -> Judge {
        Judge::of_all(vec![subject], limits, Reruns::default())
    }

    /// A judge for one or more `subjects`, which differ only in their scenarios.
    pub fn of_all(subjects: Vec<Experiment>, limits: Limits, reruns: Reruns) -> Judge {
        let judge = Judge {
            seeds: subjects[0].seeds.clone(),
            subjects: subjects.into(),
            limits,
            reruns: Arc::new(reruns),
            fingerprints: Arc::default(),
            groups: Arc::default(),
            objective: None,
            checks_exact_times: false,
            failover_factor: 1,
        };
        let judge = judge.at_most(usize::MAX);
        // Only the course sends its requests in clumps, so other advice must not rely on them.
        if judge.scenarios().any(Scenario::has_tests) { judge } else { judge.with_exact_times() }
    }

    /// The same judge for settings that must not rely on the course's clumps.
    pub fn with_exact_times(&self) -> Judge {
        let has_clumps = |it: &Experiment| !it.precise && it.scenario.requests > 0;
        Judge { checks_exact_times: self.subjects.iter().any(has_clumps), ..self.clone() }
    }

    /// The same judge with the user's `objective`.
    pub(crate) fn minimising(self, objective: Option<Weights>) -> Judge {
        Judge { objective, ..self }
    }

    /// The same judge with `count` seeds from `first` on.
    pub fn on_seeds(&self, first: u64, count: usize) -> Judge {
        let seeds = (0..count as u64).map(|place| first.wrapping_add(place)).collect();
        let failover_factor = if count < USUAL_SEEDS { 1 } else { MAX_FAILOVER_FACTOR };
        Judge { seeds, failover_factor, ..self.clone() }
    }

    /// The same judge with at most `count` of its seeds.
    pub fn at_most(&self, count: usize) -> Judge {
        self.on_seeds(self.seeds[0], self.seeds.len().min(count))
    }

    /// The same judge with only its first seed.
    pub(crate) fn screening(&self) -> Judge {
        self.at_most(1)
    }

    /// The same judge with few seeds.
    pub fn quick(&self) -> Judge {
        let requests: u64 = self.scenarios().map(|it| it.requests * size(it)).sum();
        self.at_most(QUICK_REQUESTS.div_ceil(requests.max(1)).min(MAX_QUICK_SEEDS) as usize)
    }

    /// The same judge with ever more runs. Most settings fail early, and then need few.
    pub(crate) fn stages(&self) -> Vec<Judge> {
        let draft = Judge { failover_factor: 1, ..self.at_most(USUAL_SEEDS) };
        let mut stages = vec![self.quick(), draft, self.clone()];
        stages.dedup_by_key(|judge| (judge.seeds.len(), judge.is_final()));
        stages
    }

    /// Whether its figures must hold on other seeds.
    pub(super) const fn is_final(&self) -> bool {
        self.seeds.len() >= USUAL_SEEDS && self.failover_factor == MAX_FAILOVER_FACTOR
    }

    /// The same judge with more failovers where they vary much, unless it has the most.
    pub(super) fn surer(&self) -> Option<Judge> {
        let failover_factor = 4 * self.failover_factor;
        (failover_factor <= MAX_FAILOVER_FACTOR).then(|| Judge { failover_factor, ..self.clone() })
    }

    pub(super) fn scenarios(&self) -> impl ExactSizeIterator<Item = &Scenario> {
        self.subjects.iter().map(|subject| &subject.scenario)
    }

    /// The user's present settings.
    pub fn base(&self) -> &Tuning {
        &self.subjects[0].tuning
    }

    /// The seeds on which the scenarios are run.
    pub fn seeds(&self) -> Vec<u64> {
        self.seeds.clone()
    }

    pub(crate) const fn has_objective(&self) -> bool {
        self.objective.is_some()
    }

    /// Whether a scenario is so long that a shorter form of it is run.
    pub(crate) fn is_shortened(&self) -> bool {
        self.scenarios().any(|scenario| shortening(scenario) > 1.0)
    }

    /// A stable hash of all that decides a sample, apart from its scenario, variant and seed.
    pub(super) fn fingerprint(&self, tuning: &Tuning) -> u64 {
        let mut known = locked(&self.fingerprints);
        if let Some((_, hash)) = known.iter().rfind(|(other, _)| other == tuning) {
            return *hash;
        }
        let hash = xxh3_64(json!([tuning, self.limits]).to_string().as_bytes());
        known.push((tuning.clone(), hash));
        hash
    }

    /// Runs each of `tunings` in each of these `scenarios`, on `count` seeds.
    pub(super) fn run(
        &self,
        tunings: &[&Tuning],
        scenarios: Range<usize>,
        variant: Variant,
        count: usize,
    ) -> Vec<Arc<Sample>> {
        let tunings = Vec::from_iter(tunings.iter().map(|tuning| variant.what_matters_of(tuning)));
        let mut keys = Vec::new();
        for tuning in tunings.iter().map(|tuning| self.fingerprint(tuning)) {
            for scenario in scenarios.clone() {
                let seeds = (0..count as u64).map(|place| self.seeds[0].wrapping_add(place));
                keys.extend(seeds.map(|seed| Key { tuning, scenario, seed, variant }));
            }
        }

        self.reruns.get(&keys, |place| {
            let (Key { scenario, seed, .. }, each) = (keys[place], scenarios.len() * count);
            let tuning = &tunings[place / each];
            Sample::of(&self.subjects[scenario], &self.limits, variant, tuning, seed)
        })
    }

    pub(super) fn first_samples(
        &self,
        tuning: &Tuning,
        variant: Variant,
        count: usize,
    ) -> Vec<Arc<Sample>> {
        self.run(&[tuning], 0..self.subjects.len(), variant, count)
    }

    pub(super) fn samples(&self, tuning: &Tuning, variant: Variant) -> Vec<Arc<Sample>> {
        let seeds = self.seeds.len();
        let count = match variant {
            Variant::Own | Variant::Exact | Variant::Loss => seeds,
            Variant::Crash | Variant::Silence => seeds.max(self.failovers(tuning, variant)),
            Variant::Analysed | Variant::Idle | Variant::IdleLoss | Variant::Whole => 1,
        };
        self.first_samples(tuning, variant, count)
    }

    /// How many runs of a failover's `variant` its figure needs in each scenario.
    pub(super) fn failovers(&self, tuning: &Tuning, variant: Variant) -> usize {
        let least = FAILOVERS.div_ceil(self.scenarios().map(size).sum::<u64>() as usize);
        let is_vague = |count| is_vague(&self.first_samples(tuning, variant, count)) == Some(true);
        let mut count = least;
        while count < least * self.failover_factor && is_vague(count) {
            count *= 2;
        }
        count
    }

    /// Whether the first run of any variant differs between two settings. Many settings only matter
    /// to a mechanism that is off, and these few runs are enough to see that.
    pub(crate) fn tells_apart(&self, one: &Tuning, other: &Tuning) -> bool {
        let differs =
            |variant| self.first_samples(one, variant, 1) != self.first_samples(other, variant, 1);
        [Variant::Own, Variant::Crash, Variant::Silence, Variant::Loss].into_iter().any(differs)
    }

    /// The user's scenario with each timing that is checked.
    fn timings(&self) -> impl Iterator<Item = Variant> {
        std::iter::once(Variant::Own).chain(self.checks_exact_times.then_some(Variant::Exact))
    }

    /// The share of the messages of `tuning` that is their proven minimum, on the first seed.
    pub(crate) fn minimum_share(&self, tuning: &Tuning) -> Option<f64> {
        mean_of_all(&self.samples(tuning, Variant::Analysed), |run| run.minimum_share)
    }

    /// Whether `tuning` can give stale reads with a scenario's clocks.
    pub(crate) fn has_unsafe_lease(&self, tuning: &Tuning) -> bool {
        self.scenarios().any(|scenario| ClockError::of(scenario).breaks(tuning))
    }

    /// `tuning`, changed if its read lease is unsafe with a scenario's clocks.
    pub(crate) fn made_safe(&self, tuning: Tuning) -> Tuning {
        self.scenarios().fold(tuning, |it, scenario| ClockError::of(scenario).made_safe(it))
    }

    /// The runs of the user's scenarios, one for each seed.
    pub(crate) fn runs(&self, tuning: &Tuning) -> Vec<Arc<Sample>> {
        self.samples(tuning, Variant::Own)
    }

    /// Runs all `candidates` on the user's scenarios in parallel, for the questions that follow.
    pub(crate) fn prepare(&self, candidates: &[Tuning]) {
        let candidates = Vec::from_iter(candidates);
        self.run(&candidates, 0..self.subjects.len(), Variant::Own, self.seeds.len());
    }

    /// The mean number of messages in a run of the user's scenarios.
    pub fn messages(&self, tuning: &Tuning) -> f64 {
        mean(&self.runs(tuning), |run| run.messages)
    }

    /// The share of the base's messages that `tuning` saves. It is negative if there are more.
    pub fn saving(&self, tuning: &Tuning) -> f64 {
        let before = self.messages(self.base());
        (before - self.messages(tuning)) / before.max(1.0)
    }

    /// The share that `tuning` saves with exact times, if the judge checks those.
    pub fn exact_saving(&self, tuning: &Tuning) -> Option<f64> {
        let before = self.value(self.base(), Measure::ExactMessages)?;
        Some((before - self.value(tuning, Measure::ExactMessages)?) / before.max(1.0))
    }

    /// What the search minimises: the messages, or else the user's objective.
    pub(crate) fn cost(&self, tuning: &Tuning) -> f64 {
        self.cost_with(tuning, Variant::Own)
    }

    fn cost_with(&self, tuning: &Tuning, timing: Variant) -> f64 {
        let by_scenario = |tuning| {
            let runs = self.samples(tuning, timing);
            let figures = |runs: &[Arc<Sample>]| runs.iter().filter_map(|it| it.figures).collect();
            Vec::from_iter(runs.chunks(self.seeds.len()).map(figures))
        };
        match self.objective {
            Some(weights) => weights.score(&by_scenario(tuning), &by_scenario(self.base())),
            None => mean(&self.samples(tuning, timing), |run| run.messages),
        }
    }

    /// Whether a change saves the share `gain` of the cost, with each timing that is checked.
    /// Otherwise the change may only suit the course's clumps.
    pub(crate) fn saves(&self, before: &Tuning, after: &Tuning, gain: f64) -> bool {
        self.timings()
            .all(|it| self.cost_with(after, it) < self.cost_with(before, it) * (1.0 - gain))
    }

    /// How many runs fail a check.
    pub fn failures(&self, tuning: &Tuning) -> usize {
        self.runs(tuning).iter().filter(|run| !run.failed.is_empty()).count()
    }

    /// Whether `tuning` makes the user's run pass, which fails with the base.
    pub(crate) fn repairs(&self, tuning: &Tuning) -> bool {
        let is_better = |judge: &Judge| judge.failures(tuning) < judge.failures(self.base());
        is_better(&self.screening()) && is_better(self)
    }

    /// The checks and limits that the runs miss, with the timing that misses more.
    pub(crate) fn misses(&self, tuning: &Tuning) -> usize {
        let of_run = |run: &Arc<Sample>| run.failed.len() + run.exceeded.len();
        let with = |timing| self.samples(tuning, timing).iter().map(of_run).sum();
        self.timings().map(with).max().unwrap_or(0)
    }

    /// The runs of the first seed with exact times, if the judge checks those.
    pub(crate) fn exact_runs(&self, tuning: &Tuning) -> Vec<Arc<Sample>> {
        self.first_samples(tuning, Variant::Exact, usize::from(self.checks_exact_times))
    }
}
