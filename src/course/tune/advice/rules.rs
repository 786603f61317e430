//! The policy of a search among the settings of a simulated run.

use laconic_advice::{Evaluator, Measure, Policy, Price, Ruling};
use laconic_raft::Tuning;
use laconic_util::words::percent;

use super::candidates::{Scope, after_each, is_hasty};
use crate::judge::{Harm, Judge};

/// A step must save this share of the messages. A smaller saving may be chance.
pub const MIN_GAIN: f64 = 0.02;
/// Only a saving of this share is worth a second choice, or a search for a remedy of its price.
pub const LARGE_GAIN: f64 = 0.05;
/// Settings that are only faster may have this share more messages while the cluster is idle.
const IDLE_EXCESS: f64 = 0.25;

/// Why the judge refuses a candidate.
enum Objection {
    Harm(Harm),
    Price(Price),
}

/// Prefers settings that save messages, do no harm, and have no price.
#[derive(Clone)]
pub struct Rules {
    pub judge: Judge,
    /// Prices are relative to these settings: the base, unless a higher price was accepted.
    pub reference: Tuning,
    pub scope: Scope,
    /// The candidates that only their price has ruled out.
    pub costly: Vec<Tuning>,
}

impl Policy<Tuning> for Rules {
    fn rule(&mut self, best: &Tuning, candidate: &Tuning) -> Ruling<Tuning> {
        if !self.allows(candidate) || !improves(&self.judge.screening(), best, candidate, MIN_GAIN)
        {
            return Ruling::Refused;
        }
        for judge in &self.judge.stages() {
            if !improves(judge, best, candidate, MIN_GAIN) {
                return Ruling::Refused;
            }
            let too_high = match self.objection(judge, best, candidate) {
                None => continue,
                Some(Objection::Price(price)) => {
                    self.costly.push(candidate.clone());
                    Some(price.figure)
                }
                Some(Objection::Harm(Harm::Limit(name) | Harm::NearLimit(name))) => limited(&name),
                Some(Objection::Harm(_)) => None,
            };
            let remedy = too_high.and_then(|figure| self.remedy(judge, best, candidate, figure));
            return remedy.map_or(Ruling::Refused, Ruling::Remedied);
        }
        Ruling::Better
    }
}

/// Whether `tuning` saves the share `gain`, or keeps a check or limit that the `best` one misses.
pub fn improves(judge: &Judge, best: &Tuning, tuning: &Tuning, gain: f64) -> bool {
    let misses = judge.misses(best);
    judge.saves(best, tuning, gain) || (misses > 0 && judge.misses(tuning) < misses)
}

/// A candidate must keep what the base has kept, and what the search has repaired since.
pub fn harm(judge: &Judge, best: &Tuning, tuning: &Tuning) -> Option<Harm> {
    judge.harm(judge.base(), tuning).or_else(|| judge.harm(best, tuning))
}

impl Rules {
    /// Whether `tuning` may be advised at all. Only an objective can ask for hasty timers.
    pub fn allows(&self, tuning: &Tuning) -> bool {
        self.scope.allows(self.judge.base(), tuning)
            && (self.judge.has_objective() || !is_hasty(&self.reference, tuning))
    }

    /// Whether `tuning` is clearly better than `best` in one of `figures`, for the same messages.
    pub fn is_faster(&self, best: &Tuning, tuning: &Tuning, figures: &[Measure]) -> bool {
        let gains = |judge: &Judge| {
            judge.saves(judge.base(), tuning, -MIN_GAIN)
                && !judge.gains(best, tuning, figures).is_empty()
        };
        let idle = |tuning| self.judge.value(tuning, Measure::IdleMessagesPerSecond);
        let holds = |judge: &Judge| {
            gains(judge)
                && self.objection(judge, best, tuning).is_none()
                && judge.prices(best, tuning).next().is_none()
        };
        gains(&self.judge.screening())
            && self.judge.stages().iter().all(holds)
            && idle(tuning) <= idle(self.judge.base()).map(|rate| rate * (1.0 + IDLE_EXCESS))
    }

    /// The neighbour of `tuning` that lowers `figure` and still saves much, if there is one.
    fn remedy(
        &self,
        judge: &Judge,
        best: &Tuning,
        tuning: &Tuning,
        figure: Measure,
    ) -> Option<Tuning> {
        let is_worth_it = |it: &Tuning| improves(&judge.screening(), best, it, LARGE_GAIN);
        if !is_worth_it(tuning) {
            return None;
        }

        let value = judge.unlucky_value(tuning, figure)?;
        let helps = |other: &Tuning| {
            let new = judge.unlucky_value(other, figure);
            new.is_some_and(|new| figure.worsening(new, value) > value * LARGE_GAIN)
        };
        let neighbours = after_each(tuning, self.scope.remedies(figure));
        neighbours.into_iter().map(|it| judge.made_safe(it)).filter(is_worth_it).find(helps)
    }

    fn objection(&self, judge: &Judge, best: &Tuning, tuning: &Tuning) -> Option<Objection> {
        // The failovers take many runs, so they come last.
        let in_scenario = |before| judge.harm_in_scenario(before, tuning);
        if let Some(harm) = in_scenario(judge.base()).or_else(|| in_scenario(best)) {
            return Some(Objection::Harm(harm));
        }
        // An objective has weighed the prices already.
        if !judge.has_objective()
            && let Some(price) = judge.prices(&self.reference, tuning).next()
        {
            return Some(Objection::Price(price));
        }
        harm(judge, best, tuning).map(Objection::Harm)
    }

    /// What is worse with the `simpler` settings than with the `best` ones, as part of a sentence.
    pub fn need(&self, judge: &Judge, best: &Tuning, simpler: &Tuning) -> Option<String> {
        // One seed is enough to see a large difference.
        for (judge, least) in [(&judge.screening(), 2.0 * LARGE_GAIN), (judge, MIN_GAIN)] {
            let more = judge.cost(simpler) / judge.cost(best).max(f64::MIN_POSITIVE) - 1.0;
            if more > least {
                let what =
                    if judge.has_objective() { "worse by the objective" } else { "more messages" };
                return Some(format!("{} {what}", percent(more.min(1e4))));
            }
        }
        match self.objection(judge, best, simpler) {
            Some(Objection::Harm(harm)) => Some(harm.to_string()),
            Some(Objection::Price(price)) => Some(price.to_string()),
            // A change also helps if it makes a figure much better than the base has it. A failover
            // counts only if no timeout is shorter for it, because that would cost elections on a
            // busy machine, which no rerun shows.
            None => {
                let is_hastier = best.election_timeout_min_us < simpler.election_timeout_min_us;
                let mut gains = judge.prices(best, simpler);
                gains.find(|it| !(it.figure.is_failover() && is_hastier)).map(|it| it.to_string())
            }
        }
    }
}

/// The figure whose remedies also help to keep the stated limit `name`.
fn limited(name: &str) -> Option<Measure> {
    match name {
        "p50_latency_us" => Some(Measure::P50LatencyUs),
        "p99_latency_us" => Some(Measure::P99LatencyUs),
        "leaderless_us" => Some(Measure::FailoverUs),
        _ => None,
    }
}
