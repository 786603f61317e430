//! The one judge of settings, for `budget`, `tune` and `compare`.
//!
//! It runs settings on the user's scenario and on `variants` of it. A `tally` follows each run,
//! which leaves a `sample`. `latency` pools the samples' waits. `scorecard` has the figures and
//! their prices, and `harm` and `lease` have what rules settings out. A run is done only when a
//! figure needs it, and only once, so settings that fail the first question cost little. With many
//! seeds, the judge also knows the `spread` of each figure.

mod harm;
mod latency;
mod lease;
mod sample;
mod scorecard;
mod spread;
mod tally;
#[cfg(test)]
mod tests;
mod variants;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use laconic_model::limits::Limits;
use laconic_raft::Tuning;
use laconic_sim::scenario::Scenario;
use rayon::prelude::*;
use rustc_hash::FxHashMap;

use super::experiment::Experiment;
use harm::{harm, loses_failover};
use latency::{is_steady, latency};
use lease::ClockError;
use sample::{mean, mean_of_all};
use scorecard::Seeds;
use spread::Spread;
use variants::{Variant, shortening};

pub use harm::Harm;
pub(super) use sample::Sample;
pub use scorecard::{Measure, Price, Scorecard, scorecard_table, short_time, warnings};

/// The number of seeds of a usual judgement. Advice must hold on any other group of this size.
pub const USUAL_SEEDS: usize = 10;
/// A thorough judgement has this many requests, so that 200 of them lie above the 99th percentile.
const THOROUGH_REQUESTS: u64 = 20_000;
/// Heartbeats take work too, so its runs together have a lifetime of at most this many seconds.
const MAX_THOROUGH_SECONDS: f64 = 2_000.0;
const MAX_THOROUGH_SEEDS: u64 = 100;
/// One failover says little, so each judgement has at least this many of each kind.
const FAILOVERS: usize = 20;
/// A quick judgement takes as many seeds as give this many requests, up to [`MAX_QUICK_SEEDS`].
const QUICK_REQUESTS: u64 = 1_500;
const MAX_QUICK_SEEDS: u64 = 3;
/// Advice stays above the course's minimum by this share, in addition to what chance needs.
const MINIMUM_MARGIN: f64 = 0.04;

/// Stands for settings in the keys of the [`Memory`].
type SettingsId = usize;

/// What the judge has found out so far.
#[derive(Default)]
struct Memory {
    /// All settings that were asked about. Their places are their IDs.
    settings: Vec<Tuning>,
    /// The runs, by their settings, their variant and their seed.
    samples: FxHashMap<(SettingsId, Variant, u64), Arc<Sample>>,
    /// The spreads, by their settings, their figure and their number of seeds.
    spreads: BTreeMap<(SettingsId, Measure, usize), Arc<Spread>>,
}

impl Memory {
    fn id(&mut self, tuning: &Tuning) -> SettingsId {
        self.settings.iter().rposition(|known| known == tuning).unwrap_or_else(|| {
            self.settings.push(tuning.clone());
            self.settings.len() - 1
        })
    }
}

/// The number of seeds that show the rare slow requests of `scenario`.
pub fn thorough_seeds(scenario: &Scenario) -> u64 {
    let by_requests = THOROUGH_REQUESTS.checked_div(scenario.requests).unwrap_or(0);
    let by_time = (MAX_THOROUGH_SECONDS / scenario.lifetime.as_seconds()) as u64;
    by_requests.min(by_time).clamp(USUAL_SEEDS as u64, MAX_THOROUGH_SEEDS)
}

/// Judges settings on one scenario. Its clones share their runs.
#[derive(Clone)]
pub struct Judge {
    subject: Arc<Experiment>,
    limits: Limits,
    seeds: usize,
    memory: Arc<Mutex<Memory>>,
    on_run: Arc<dyn Fn() + Send + Sync>,
}

impl Judge {
    /// A judge for `subject`, whose seeds must follow each other. `limits` are those that the
    /// user's profile states.
    pub fn new(subject: Experiment, limits: Limits) -> Judge {
        Judge {
            seeds: subject.seeds.len().max(1),
            subject: Arc::new(subject),
            limits,
            memory: Arc::default(),
            on_run: Arc::new(|| ()),
        }
    }

    fn scenario(&self) -> &Scenario {
        &self.subject.scenario
    }

    fn clock_error(&self) -> ClockError {
        ClockError::of(self.scenario())
    }

    fn memory(&self) -> MutexGuard<'_, Memory> {
        self.memory.lock().unwrap_or_else(PoisonError::into_inner)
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
        let seeds = QUICK_REQUESTS.div_ceil(self.scenario().requests.max(1));
        Judge { seeds: self.seeds.min(seeds.min(MAX_QUICK_SEEDS) as usize), ..self.clone() }
    }

    /// The same judge with at most [`USUAL_SEEDS`].
    pub fn usual(&self) -> Judge {
        Judge { seeds: self.seeds.min(USUAL_SEEDS), ..self.clone() }
    }

    /// The same judge with ever more seeds. Most settings fail early, and then need few runs.
    pub(super) fn stages(&self) -> [Judge; 3] {
        [self.quick(), self.usual(), self.clone()]
    }

    /// The user's present settings.
    pub fn base(&self) -> &Tuning {
        &self.subject.tuning
    }

    /// The seeds on which the scenario is run.
    pub fn seeds(&self) -> Vec<u64> {
        self.first_seeds(self.seeds)
    }

    /// Whether the scenario is so long that a shorter form of it is run.
    pub fn is_shortened(&self) -> bool {
        shortening(self.scenario()) > 1.0
    }

    fn first_seeds(&self, count: usize) -> Vec<u64> {
        let first = self.subject.seeds.first().copied().unwrap_or_default();
        (0..count as u64).map(|place| first.wrapping_add(place)).collect()
    }

    fn samples(&self, tuning: &Tuning, variant: Variant) -> Vec<Arc<Sample>> {
        let count = match variant {
            Variant::Loss if self.is_steady_with_loss(tuning) => USUAL_SEEDS,
            Variant::Own | Variant::Exact | Variant::Loss => self.seeds,
            Variant::Crash | Variant::Silence => self.seeds.max(FAILOVERS),
            Variant::Analysed | Variant::Idle | Variant::Whole => 1,
        };
        self.first_samples(tuning, variant, count)
    }

    /// Whether the usual seeds already tell what all seeds would. The lossy variant has no faults,
    /// so none of its seeds is unlike the others.
    fn is_steady_with_loss(&self, tuning: &Tuning) -> bool {
        self.seeds > USUAL_SEEDS && is_steady(&self.usual().samples(tuning, Variant::Loss))
    }

    fn first_samples(&self, tuning: &Tuning, variant: Variant, count: usize) -> Vec<Arc<Sample>> {
        let seeds = self.first_seeds(count);
        let id = self.memory().id(tuning);

        let mut missing = seeds.clone();
        missing.retain(|seed| !self.memory().samples.contains_key(&(id, variant, *seed)));
        missing.par_iter().for_each(|seed| {
            let sample = Sample::of(&self.subject, &self.limits, variant, tuning, *seed);
            self.memory().samples.insert((id, variant, *seed), Arc::new(sample));
            (self.on_run)();
        });

        let memory = self.memory();
        seeds.iter().map(|seed| memory.samples[&(id, variant, *seed)].clone()).collect()
    }

    /// Whether the first run of any variant differs between two settings. Many settings only matter
    /// to a mechanism that is off, and these few runs are enough to see that.
    pub(super) fn tells_apart(&self, one: &Tuning, other: &Tuning) -> bool {
        let differs = |variant: &Variant| {
            self.first_samples(one, *variant, 1) != self.first_samples(other, *variant, 1)
        };
        let variants = [Variant::Own, Variant::Crash, Variant::Loss, Variant::Silence];
        variants.par_iter().any(differs)
    }

    /// Whether settings must also hold with exact times. Only the course sends its requests in
    /// clumps, so advice for any other scenario must not rely on them.
    fn checks_exact_times(&self) -> bool {
        let scenario = self.scenario();
        !self.subject.precise && !scenario.has_tests() && scenario.requests > 0
    }

    /// The user's scenario with each timing that is checked.
    fn timings(&self) -> impl Iterator<Item = Variant> {
        std::iter::once(Variant::Own).chain(self.checks_exact_times().then_some(Variant::Exact))
    }

    /// Whether the scenario has this figure.
    pub(super) fn has(&self, figure: Measure) -> bool {
        match figure {
            Measure::AnswersPerSecond => self.scenario().clients.is_some(),
            _ => source(figure).0 != Variant::Exact || self.checks_exact_times(),
        }
    }

    /// The share of the messages of `tuning` that is their proven minimum, on the first seed.
    pub(super) fn minimum_share(&self, tuning: &Tuning) -> Option<f64> {
        self.samples(tuning, Variant::Analysed)[0].minimum_share
    }

    /// Whether `tuning` can give stale reads with the scenario's clocks.
    pub(super) fn has_unsafe_lease(&self, tuning: &Tuning) -> bool {
        self.clock_error().breaks(tuning)
    }

    /// `tuning`, changed if its read lease is unsafe with the scenario's clocks.
    pub(super) fn made_safe(&self, tuning: Tuning) -> Tuning {
        self.clock_error().made_safe(tuning)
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

    /// The share that `tuning` saves with exact times, if the judge checks those.
    pub fn exact_saving(&self, tuning: &Tuning) -> Option<f64> {
        let before = self.value(self.base(), Measure::ExactMessages)?;
        Some((before - self.value(tuning, Measure::ExactMessages)?) / before.max(1.0))
    }

    /// Whether a change saves the share `gain` of the messages, with each timing that is checked.
    /// Otherwise the change may only suit the course's clumps.
    pub(super) fn gains(&self, before: &Tuning, after: &Tuning, gain: f64) -> bool {
        let messages = |tuning, timing| mean(&self.samples(tuning, timing), |run| run.messages);
        self.timings()
            .all(|timing| messages(after, timing) < messages(before, timing) * (1.0 - gain))
    }

    /// The checks and limits that the runs miss, with the timing that misses more.
    pub(super) fn misses(&self, tuning: &Tuning) -> usize {
        let of_run = |run: &Arc<Sample>| run.failed.len() + run.exceeded.len();
        let with = |timing| self.samples(tuning, timing).iter().map(of_run).sum();
        self.timings().map(with).max().unwrap_or(0)
    }

    /// The run of the first seed with exact times, if the judge checks those.
    pub(super) fn exact_run(&self, tuning: &Tuning) -> Option<Arc<Sample>> {
        let first = || self.screening().samples(tuning, Variant::Exact)[0].clone();
        self.checks_exact_times().then(first)
    }

    /// The value of one figure; `None` if the scenario lacks it, or if a run did not measure it.
    pub fn value(&self, tuning: &Tuning, figure: Measure) -> Option<f64> {
        if !self.has(figure) {
            return None;
        }
        let (variant, statistic) = source(figure);
        let of = |variant| statistic(&self.samples(tuning, variant));

        if figure == Measure::NeedlessElections {
            return [Variant::Own, Variant::Loss, Variant::Idle].into_iter().map(of).sum();
        }
        if figure.is_failover() && !self.serves(tuning) {
            return None;
        }
        of(variant)
    }

    /// Whether the cluster answers at all, if it is asked.
    fn serves(&self, tuning: &Tuning) -> bool {
        self.scenario().requests == 0 || self.runs(tuning).iter().any(|run| !run.waits.is_empty())
    }

    /// What the reruns of `tuning` could not measure, one sentence each.
    pub fn gaps(&self, tuning: &Tuning) -> Vec<String> {
        let gap = |variant, is_gap: fn(&Sample) -> bool, what: &str| {
            let runs = self.samples(tuning, variant);
            let count = runs.iter().filter(|run| is_gap(run)).count();
            (count > 0).then(|| format!("In {count} of {} reruns, {what}.", runs.len()))
        };
        let gaps = [
            gap(Variant::Own, |run| run.lost_faults > 0, "a fault of the scenario found no leader"),
            gap(Variant::Crash, |run| run.failover.is_none(), "no leader followed a crashed one"),
            gap(Variant::Silence, |run| run.failover.is_none(), "no leader followed a silent one"),
        ];
        gaps.into_iter().flatten().collect()
    }

    /// All figures of `tuning`.
    pub fn scorecard(&self, tuning: &Tuning) -> Scorecard {
        let figures = Measure::ALL.iter().copied().filter(|figure| self.has(*figure));
        figures.map(|figure| (figure, self.value(tuning, figure))).collect()
    }

    /// The figures that are noticeably worse `after` a change. Each is measured on demand.
    pub fn prices(&self, before: &Tuning, after: &Tuning) -> impl Iterator<Item = Price> {
        Measure::PRICES.into_iter().filter_map(move |figure| self.price(before, after, figure))
    }

    fn price(&self, before: &Tuning, after: &Tuning, figure: Measure) -> Option<Price> {
        let on_all = Price::of(figure, self.value(before, figure)?, self.value(after, figure)?);
        let on_unlucky = || {
            let [before, after] = [before, after].map(|tuning| self.unlucky_value(tuning, figure));
            Some(Price { seeds: Seeds::Unlucky, ..Price::of(figure, before?, after?)? })
        };
        let on_the_same =
            || self.spread(before, figure)?.frequent_price(&*self.spread(after, figure)?, figure);
        on_all.or_else(on_unlucky).or_else(on_the_same)
    }

    /// The figures that are no price, but vary so much that some seeds make them look like one.
    pub(super) fn risks(&self, before: &Tuning, after: &Tuning) -> Vec<Price> {
        let risk = |figure: Measure| {
            self.spread(before, figure)?.highest_price(&*self.spread(after, figure)?, figure)
        };
        let is_free = |figure: &Measure| self.price(before, after, *figure).is_none();
        Measure::PRICES.into_iter().filter(is_free).filter_map(risk).collect()
    }

    /// The value of `figure` on unlucky seeds. With too few seeds to tell, it is the value on all.
    pub(super) fn unlucky_value(&self, tuning: &Tuning, figure: Measure) -> Option<f64> {
        match self.spread(tuning, figure) {
            Some(spread) => spread.unlucky(figure),
            None => self.value(tuning, figure),
        }
    }

    /// The spread of a figure, if there are more seeds than one group has.
    fn spread(&self, tuning: &Tuning, figure: Measure) -> Option<Arc<Spread>> {
        if self.seeds <= USUAL_SEEDS || figure == Measure::NeedlessElections {
            return None;
        }
        let key = (self.memory().id(tuning), figure, self.seeds);
        if let Some(spread) = self.memory().spreads.get(&key) {
            return Some(spread.clone());
        }

        // A figure that has no value has no spread either.
        self.value(tuning, figure)?;
        let (variant, statistic) = source(figure);
        let group = if figure.is_failover() { FAILOVERS } else { USUAL_SEEDS };
        let spread = Arc::new(Spread::of(&self.samples(tuning, variant), group, statistic));
        self.memory().spreads.insert(key, spread.clone());
        Some(spread)
    }

    /// What rules out a change from the settings `before` to those `after`, if anything does.
    pub fn harm(&self, before: &Tuning, after: &Tuning) -> Option<Harm> {
        let is_lost = |figure: Measure| {
            let [before, after] = [before, after].map(|it| self.samples(it, source(figure).0));
            loses_failover(figure, &before, &after)
        };
        let in_failovers =
            || Measure::FAILOVERS.into_iter().any(is_lost).then_some(Harm::NoFailover);
        self.harm_in_scenario(before, after).or_else(in_failovers)
    }

    /// The part of [`Judge::harm`] that needs only the runs of the user's scenario.
    pub(super) fn harm_in_scenario(&self, before: &Tuning, after: &Tuning) -> Option<Harm> {
        if self.has_unsafe_lease(after) {
            return Some(Harm::UnsafeLease);
        }

        let in_runs = |variant| harm(&self.samples(before, variant), &self.samples(after, variant));
        let is_too_quiet = self.messages(after) < self.safe_minimum().min(self.messages(before));
        match in_runs(Variant::Own) {
            None | Some(Harm::Check(_)) if is_too_quiet => Some(Harm::TooQuiet),
            None if self.checks_exact_times() => in_runs(Variant::Exact),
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
        let scenario = self.scenario();
        let puts = scenario.requests as f64 * (1.0 - scenario.mix);
        let deviation = (scenario.mix / puts.max(1.0)).sqrt();
        scenario.traffic_floor() * (1.0 + MINIMUM_MARGIN + 3.0 * deviation)
    }
}

/// Computes a figure from runs.
type Statistic = fn(&[Arc<Sample>]) -> Option<f64>;

/// The variant whose runs give `figure`, and how they give it.
fn source(figure: Measure) -> (Variant, Statistic) {
    let messages: Statistic = |runs| Some(mean(runs, |run| run.messages));
    let median: Statistic = |runs| latency(runs, 500);
    let p99: Statistic = |runs| latency(runs, 990);
    let failover: Statistic = |runs| mean_of_all(runs, |run| Some(run.failover?.0 as f64));

    match figure {
        Measure::Messages => (Variant::Own, messages),
        Measure::IdleMessagesPerSecond => (Variant::Idle, |runs| mean_of_all(runs, |run| run.rate)),
        Measure::AnswersPerSecond => {
            (Variant::Own, |runs| Some(mean(runs, |run| run.throughput.unwrap_or(0.0))))
        }
        Measure::P50LatencyUs => (Variant::Own, median),
        Measure::P99LatencyUs => (Variant::Own, p99),
        Measure::ExactMessages => (Variant::Exact, messages),
        Measure::ExactP50LatencyUs => (Variant::Exact, median),
        Measure::ExactP99LatencyUs => (Variant::Exact, p99),
        Measure::LossP50LatencyUs => (Variant::Loss, median),
        Measure::LossP99LatencyUs => (Variant::Loss, p99),
        Measure::FailoverUs => (Variant::Crash, failover),
        Measure::SilentFailoverUs => (Variant::Silence, failover),
        Measure::NeedlessElections => {
            (Variant::Own, |runs| Some(mean(runs, |run| run.needless_elections as f64)))
        }
    }
}
