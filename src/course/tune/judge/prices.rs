//! What a change of settings costs, and what rules it out.

use std::sync::Arc;

use laconic_advice::{Evaluator, Measure, Price, Seeds};
use laconic_raft::Tuning;
use laconic_sim::scenario::Scenario;
use laconic_util::lock::locked;

use super::figures::{PRICES, source};
use super::harm::{Harm, harm, loses_failover};
use super::runs::{Judge, USUAL_SEEDS, mean_failover};
use super::sample::mean;
use super::spread::Spread;
use super::variants::Variant;

/// Advice stays above the course's minimum by this share, in addition to what chance needs.
const MINIMUM_MARGIN: f64 = 0.04;
/// A failover that chance could explain is measured again in this many times as many runs.
const RECOUNT_FACTOR: usize = 16;

impl Judge {
    /// The figures that are noticeably worse `after` a change. Each is measured on demand.
    pub fn prices(&self, before: &Tuning, after: &Tuning) -> impl Iterator<Item = Price> {
        PRICES.into_iter().filter_map(move |figure| self.price(before, after, figure))
    }

    /// Those of these `figures` that are clearly better `after` a change.
    pub(crate) fn gains(&self, before: &Tuning, after: &Tuning, figures: &[Measure]) -> Vec<Price> {
        let gain = |&figure: &Measure| {
            let (before, after) = (self.value(before, figure)?, self.value(after, figure)?);
            let undone = Price::of(figure, after, before).filter(Price::exceeds_tolerance)?;
            Some(Price { before, after, ..undone })
        };
        figures.iter().filter_map(gain).collect()
    }

    fn price(&self, before: &Tuning, after: &Tuning, figure: Measure) -> Option<Price> {
        let on_all = Price::of(figure, self.value(before, figure)?, self.value(after, figure)?);
        // Few failovers can show a price by chance, but hardly a doubling.
        if on_all.is_some_and(|it| figure.is_failover() && it.after < 2.0 * it.before) {
            if let Some(surer) = self.surer() {
                return surer.price(before, after, figure);
            }
            if self.is_equal_in_more_runs([before, after], figure) == Some(true) {
                return None;
            }
        }

        let on_unlucky = || {
            let [before, after] = [before, after].map(|tuning| self.unlucky_value(tuning, figure));
            Some(Price { seeds: Seeds::Unlucky, ..Price::of(figure, before?, after?)? })
        };
        let on_the_same = || {
            let (before, after) = (self.groups(before, figure)?, self.groups(after, figure)?);
            before.frequent_price(&after, figure, self.is_noisy(figure))
        };
        on_all.or_else(on_unlucky).or_else(on_the_same)
    }

    /// Whether a difference in a failover is within chance, and vanishes in many more runs. If one
    /// failover in a hundred takes a long timeout, a few of those can make up the whole difference.
    fn is_equal_in_more_runs(&self, tunings: [&Tuning; 2], figure: Measure) -> Option<bool> {
        let (variant, mean) = source(figure)?;
        let [before, after] = tunings.map(|it| mean_failover(&self.samples(it, variant)));
        let ((before, error_before), (after, error_after)) = (before?, after?);
        if after - before > 3.0 * error_before.hypot(error_after) {
            return Some(false);
        }

        let count = RECOUNT_FACTOR * self.failovers(tunings[1], variant);
        let [before, after] = tunings.map(|it| mean(&self.first_samples(it, variant, count)));
        Some(after? - before? < figure.tolerance(before?)? / 2.0)
    }

    /// Whether a few resends decide `figure`, as they do a p99 under loss or faults.
    fn is_noisy(&self, figure: Measure) -> bool {
        let has_faults = |it: &Scenario| !it.events.is_empty() || !it.network.faults.is_empty();
        let has_trouble = |it: &Scenario| it.drops > 0.0 || has_faults(it);
        let is_own_p99 = matches!(figure, Measure::P99LatencyUs | Measure::ExactP99LatencyUs);
        figure == Measure::LossP99LatencyUs || (is_own_p99 && self.scenarios().any(has_trouble))
    }

    /// The figures that are no price, but vary so much that some seeds make them look like one.
    pub(crate) fn risks(&self, before: &Tuning, after: &Tuning) -> Vec<Price> {
        let risk = |figure: Measure| {
            self.groups(before, figure)?.highest_price(&*self.groups(after, figure)?, figure)
        };
        let is_free = |figure: &Measure| self.price(before, after, *figure).is_none();
        // The runs may miss a noisy p99's worst seeds, so one group near the bound is a risk.
        let is_high = |risk: &Price| self.is_noisy(risk.figure) || risk.exceeds_tolerance();
        PRICES.into_iter().filter(is_free).filter_map(risk).filter(is_high).collect()
    }

    /// The value of `figure` on unlucky seeds. With too few seeds to tell, it is the value on all.
    pub(crate) fn unlucky_value(&self, tuning: &Tuning, figure: Measure) -> Option<f64> {
        match self.groups(tuning, figure) {
            Some(groups) => groups.unlucky(figure),
            None => self.value(tuning, figure),
        }
    }

    /// A figure in random groups of runs, if the runs are enough to tell.
    fn groups(&self, tuning: &Tuning, figure: Measure) -> Option<Arc<Spread>> {
        let has_enough =
            if figure.is_failover() { self.is_final() } else { self.seeds.len() > USUAL_SEEDS };
        let (variant, statistic) = source(figure).filter(|_| has_enough)?;
        let key = (self.fingerprint(tuning), figure, self.seeds.clone());
        if let Some(known) = locked(&self.groups).get(&key) {
            return Some(known.clone());
        }

        // A figure that has no value has no spread either.
        self.value(tuning, figure)?;
        let size = if figure.is_failover() { self.failovers(tuning, variant) } else { USUAL_SEEDS };
        let runs = self.samples(tuning, variant);
        let groups = Arc::new(Spread::of(&runs, size * self.scenarios().len(), statistic));
        locked(&self.groups).insert(key, groups.clone());
        Some(groups)
    }

    /// What rules out a change from the settings `before` to those `after`, if anything does.
    pub fn harm(&self, before: &Tuning, after: &Tuning) -> Option<Harm> {
        let is_lost = |(figure, variant)| {
            loses_failover(figure, &self.samples(before, variant), &self.samples(after, variant))
        };
        let failovers = Measure::FAILOVERS.into_iter().zip([Variant::Crash, Variant::Silence]);
        let in_failovers = || failovers.into_iter().any(is_lost).then_some(Harm::NoFailover);
        self.harm_in_scenario(before, after).or_else(in_failovers)
    }

    /// The part of [`Judge::harm`] that needs only the runs of the user's scenarios.
    pub(crate) fn harm_in_scenario(&self, before: &Tuning, after: &Tuning) -> Option<Harm> {
        if self.has_unsafe_lease(after) {
            return Some(Harm::UnsafeLease);
        }

        self.scenarios().enumerate().find_map(|(place, scenario)| {
            let runs = |it, variant| self.run(&[it], place..place + 1, variant, self.seeds.len());
            let in_runs = |variant| harm(&runs(before, variant), &runs(after, variant));
            let messages = |tuning| mean(&runs(tuning, Variant::Own), |run| run.messages);
            let is_too_quiet = messages(after) < safe_minimum(scenario).min(messages(before));
            match in_runs(Variant::Own) {
                None | Some(Harm::Check(_)) if is_too_quiet => Some(Harm::TooQuiet),
                None if self.checks_exact_times => in_runs(Variant::Exact),
                harm => harm,
            }
        })
    }

    /// What rules `tuning` out in one run at full length. A shortened scenario also has shorter
    /// faults, and so it can hide a harm.
    pub(crate) fn harm_at_full_length(&self, tuning: &Tuning) -> Option<Harm> {
        if !self.is_shortened() {
            return None;
        }
        harm(&self.samples(self.base(), Variant::Whole), &self.samples(tuning, Variant::Whole))
    }
}

/// The course's minimum of messages, with a margin. The minimum is fixed, but each run draws its
/// number of puts, so the margin covers three standard deviations of that number.
fn safe_minimum(scenario: &Scenario) -> f64 {
    let puts = scenario.requests as f64 * (1.0 - scenario.mix);
    let deviation = (scenario.mix / puts.max(1.0)).sqrt();
    scenario.traffic_floor() * (1.0 + MINIMUM_MARGIN + 3.0 * deviation)
}
