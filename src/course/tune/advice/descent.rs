//! The search behind the advice. It takes a cheaper candidate whenever the judge accepts one, and
//! at the end drops each change that does not help.

use laconic_budget::report::Change;
use laconic_budget::turn;
use laconic_raft::Tuning;
use laconic_util::words::percent;

use super::candidates::{Scope, Step, changed, changes, is_fragile};
use crate::judge::{Harm, Judge, Measure, Price};

/// A step must save this share of the messages. A smaller saving may be chance.
const MIN_GAIN: f64 = 0.02;
/// Only a saving of this share is worth a second choice, or a search for a remedy of its price.
const LARGE_GAIN: f64 = 0.05;
/// Of two costly candidates, the cheaper one must save this share of the other's messages.
const CLEAR_GAIN: f64 = 0.08;
/// The search is repeated if its refused result would have saved this share more.
const MAX_LOST_GAIN: f64 = 0.15;
/// How often all settings are swept at most.
const MAX_PASSES: usize = 3;
/// How many remedies are added to one candidate at most.
const MAX_REMEDIES: usize = 3;

/// Why the judge refuses a candidate.
enum Objection {
    Harm(Harm),
    Price(Price),
}

/// Changes, each with the reason why it is needed.
type Reasons = Vec<(Change, String)>;

/// A search in progress.
#[derive(Clone)]
pub struct Descent<'a> {
    judge: &'a Judge,
    /// Prices are relative to these settings: the base, unless a higher price was accepted.
    reference: Tuning,
    scope: Scope,
    /// The settings from which the search in this scope has started.
    origin: Tuning,
    best: Tuning,
    /// The candidates that have been the best.
    taken: Vec<Tuning>,
    /// The candidates that only their price has ruled out.
    costly: Vec<Tuning>,
    /// The latest result of pruning in this scope, with the reasons for its changes.
    pruned: Option<(Tuning, Reasons)>,
    /// Whether a candidate may be taken at all. The first argument is the base.
    is_allowed: fn(&Tuning, &Tuning) -> bool,
}

impl<'a> Descent<'a> {
    /// A search that begins at the base of `judge`.
    pub fn new(judge: &'a Judge) -> Descent<'a> {
        Descent {
            judge,
            reference: judge.base().clone(),
            scope: Scope::All,
            origin: judge.base().clone(),
            best: judge.base().clone(),
            taken: Vec::new(),
            costly: Vec::new(),
            pruned: None,
            is_allowed: |_, _| true,
        }
    }

    /// Leaves the settings on which safety depends as the base has them.
    pub fn keeping_safety(self) -> Descent<'a> {
        let is_allowed = |base: &Tuning, other: &Tuning| {
            let safety = |it: &Tuning| (it.reads, it.lease_margin_us, it.pre_vote, it.check_quorum);
            safety(base) == safety(other)
        };
        Descent { is_allowed, ..self }
    }

    /// Goes on from the best settings in another `scope`. The changes so far are no longer pruned.
    pub fn enter(&mut self, scope: Scope) {
        self.scope = scope;
        self.origin = self.best.clone();
        self.taken.clear();
        self.pruned = None;
    }

    /// The best settings so far.
    pub fn best(&self) -> &Tuning {
        &self.best
    }

    /// Takes `tuning` whatever its price.
    pub fn accept(&mut self, tuning: Tuning) {
        if self.judge.prices(&self.reference, &tuning).next().is_some()
            || self.judge.repairs(&tuning)
        {
            self.reference = tuning.clone();
        }
        self.best = tuning;
    }

    /// If the user's run fails, takes the first of `candidates` that fails least, at any price.
    pub fn repair(&mut self, candidates: &[Tuning]) {
        let judge = self.judge;
        if judge.screening().failures(&self.best) == 0 {
            return;
        }
        for tuning in &Vec::from_iter(candidates.iter().map(|it| judge.made_safe(it.clone()))) {
            let failures = judge.failures(&self.best);
            let is_better =
                failures > 0 && judge.repairs(tuning) && judge.failures(tuning) < failures;
            if is_better && judge.harm(judge.base(), tuning).is_none() {
                self.accept(tuning.clone());
            }
        }
    }

    /// Takes the cheapest of `candidates` that the judge accepts.
    fn choose(&mut self, candidates: Vec<Tuning>) {
        self.choose_with_remedies(candidates, 0);
    }

    /// Like [`Descent::choose`], but also tries to bring a high price down. Then it sweeps each
    /// setting until nothing improves.
    pub fn search(&mut self, candidates: Vec<Tuning>) {
        let usual = self.judge.usual();
        if usual.seeds() == self.judge.seeds() {
            return self.sweep(candidates);
        }

        // All seeds would be too much work for each step, so they judge only the pruned result. If
        // they refuse that result, the earlier steps get their turn.
        let mut draft = Descent { judge: &usual, ..self.clone() };
        draft.sweep(candidates.clone());
        draft.prune();
        self.costly = draft.costly;
        self.pruned = draft.pruned;
        self.choose_with_remedies(vec![draft.best.clone()], MAX_REMEDIES);
        self.choose(draft.taken);

        // Few seeds can mislead the very first step. Then all seeds must judge each step after all.
        if self.improves(&usual, &draft.best, MAX_LOST_GAIN) {
            self.sweep(candidates);
        }
    }

    fn sweep(&mut self, candidates: Vec<Tuning>) {
        self.choose_with_remedies(candidates, MAX_REMEDIES);
        for _ in 0..MAX_PASSES {
            let before = self.best.clone();
            for sweep in self.scope.sweeps() {
                self.choose_with_remedies(after_each(&self.best, sweep), MAX_REMEDIES);
            }
            if self.best == before {
                break;
            }
        }
    }

    fn choose_with_remedies(&mut self, candidates: Vec<Tuning>, max_remedies: usize) {
        let screening = self.judge.screening();
        let mut candidates =
            Vec::from_iter(candidates.into_iter().map(|it| screening.made_safe(it)));
        candidates.retain(|tuning| (self.is_allowed)(self.judge.base(), tuning));
        screening.prepare(&candidates);
        candidates.sort_by_cached_key(|tuning| screening.messages(tuning) as u64);

        for tuning in candidates {
            let mut next = Some(tuning);
            for left in (0..=max_remedies).rev() {
                let Some(tuning) = next else { break };
                let price = self.offer(&tuning).filter(|_| left > 0);
                next = price.and_then(|(figure, judge)| self.remedy(&judge, &tuning, figure));
            }
        }
    }

    /// Takes `tuning` if it is better and the judge accepts it. If a figure that is too high
    /// prevents that, returns the figure and the stage of the judge that has seen it.
    fn offer(&mut self, tuning: &Tuning) -> Option<(Measure, Judge)> {
        if !self.improves(&self.judge.screening(), tuning, MIN_GAIN) {
            return None;
        }
        for judge in &self.judge.stages() {
            if !self.improves(judge, tuning, MIN_GAIN) {
                return None;
            }
            match self.objection(judge, tuning) {
                Some(Objection::Price(price)) => {
                    self.costly.push(tuning.clone());
                    return Some((price.figure, judge.clone()));
                }
                Some(Objection::Harm(Harm::Limit(name) | Harm::NearLimit(name))) => {
                    return Some((limited_figure(name)?, judge.clone()));
                }
                Some(Objection::Harm(_)) => return None,
                None => {}
            }
        }
        self.best = tuning.clone();
        self.taken.push(tuning.clone());
        None
    }

    /// The neighbour of `tuning` that lowers `figure` and still saves much, if there is one.
    fn remedy(&self, judge: &Judge, tuning: &Tuning, figure: Measure) -> Option<Tuning> {
        let is_worth_it = |tuning: &Tuning| {
            (self.is_allowed)(self.judge.base(), tuning)
                && self.improves(&self.judge.screening(), tuning, LARGE_GAIN)
        };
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

    /// Whether `tuning` saves the share `gain`, or keeps a check or limit that the best one misses.
    fn improves(&self, judge: &Judge, tuning: &Tuning, gain: f64) -> bool {
        let misses = judge.misses(&self.best);
        judge.gains(&self.best, tuning, gain) || (misses > 0 && judge.misses(tuning) < misses)
    }

    /// A candidate must keep what the base has kept, and what the search has repaired since.
    fn harm(&self, judge: &Judge, tuning: &Tuning) -> Option<Harm> {
        judge.harm(judge.base(), tuning).or_else(|| judge.harm(&self.best, tuning))
    }

    fn objection(&self, judge: &Judge, tuning: &Tuning) -> Option<Objection> {
        // The failovers take many runs, so they come last.
        let in_scenario = |before| judge.harm_in_scenario(before, tuning);
        if let Some(harm) = in_scenario(judge.base()).or_else(|| in_scenario(&self.best)) {
            return Some(Objection::Harm(harm));
        }
        if let Some(price) = judge.prices(&self.reference, tuning).next() {
            return Some(Objection::Price(price));
        }
        self.harm(judge, tuning).map(Objection::Harm)
    }

    /// A candidate that only its price has ruled out, if one saves clearly more. A candidate that
    /// saves hardly more than another one is passed over, because its price is usually higher.
    pub fn second_choice(&self) -> Option<Tuning> {
        let screening = self.judge.screening();
        let mut costly = Vec::from_iter(&self.costly);
        costly.sort_by_cached_key(|tuning| std::cmp::Reverse(screening.messages(tuning) as u64));

        let stages = self.judge.stages();
        let is_good = |tuning: &Tuning| {
            let holds = |judge: &Judge| {
                self.improves(judge, tuning, LARGE_GAIN) && self.harm(judge, tuning).is_none()
            };
            stages.iter().all(holds)
        };
        loop {
            let mut messages = screening.messages(&self.best);
            let mut chosen = None;
            for (place, tuning) in costly.iter().enumerate() {
                if screening.messages(tuning) <= messages * (1.0 - CLEAR_GAIN) {
                    messages = screening.messages(tuning);
                    chosen = Some(place);
                }
            }

            let tuning = costly.remove(chosen?);
            if is_good(tuning) {
                return Some(tuning.clone());
            }
        }
    }

    /// Drops each change that does not help. Returns the others, each with its reason.
    pub fn prune(&mut self) -> Reasons {
        let known = self.pruned.take().filter(|(tuning, _)| *tuning == self.best);
        let reasons = known.map_or_else(|| self.drop_needless_changes(), |(_, reasons)| reasons);
        self.pruned = Some((self.best.clone(), reasons.clone()));
        reasons
    }

    fn drop_needless_changes(&mut self) -> Reasons {
        let stages = self.judge.stages();
        let mut needed = Reasons::new();
        loop {
            // Few seeds are nearly always enough to see whether a change is needed.
            let (drops, reasons) = self.drops(&needed);
            let Some((_, simplest)) = drops.last() else { return reasons };
            let Some(judge) = stages.iter().find(|it| self.need(it, simplest).is_some()) else {
                self.best = simplest.clone();
                return reasons;
            };

            // More seeds miss one of the dropped changes, and a bisection finds which.
            let earlier = &drops[..drops.len() - 1];
            let harmless = earlier.partition_point(|(_, it)| self.need(judge, it).is_none());
            needed.extend(drops[harmless..].iter().find_map(|(change, simpler)| {
                Some((change.clone(), format!("Without it, {}", self.need(judge, simpler)?)))
            }));
        }
    }

    /// Drops one change after another, unless it is `needed` or few seeds miss it. Returns each
    /// dropped change with the settings that it leaves, and the reasons for the other changes.
    fn drops(&self, needed: &Reasons) -> (Vec<(Change, Tuning)>, Reasons) {
        let quick = self.judge.quick();
        let mut tuning = self.best.clone();
        let mut drops = Vec::new();
        let mut reasons = needed.clone();

        let mut open = changes(&self.origin, &tuning);
        open.retain(|change| needed.iter().all(|(other, _)| other != change));
        let without = |tuning: &Tuning, it: &Change| {
            let simpler = turn(tuning, [(it.knob, &it.from)]).ok()?;
            let becomes_fragile =
                is_fragile(quick.base(), &simpler) && !is_fragile(quick.base(), tuning);
            (!becomes_fragile).then_some(simpler)
        };

        // A change that another change needs can only go after that one has gone.
        while let Some((place, simpler)) =
            open.iter().enumerate().find_map(|(place, it)| Some((place, without(&tuning, it)?)))
        {
            let change = open.remove(place);
            if quick.tells_apart(&tuning, &simpler)
                && let Some(need) = self.need(&quick, &simpler)
            {
                reasons.push((change, format!("Without it, {need}")));
            } else {
                tuning = simpler.clone();
                drops.push((change, simpler));
            }
        }

        reasons.extend(open.into_iter().map(|change| (change, "Another change needs it".into())));
        reasons.sort_by_key(|(change, _)| change.knob);
        (drops, reasons)
    }

    /// What is worse with the `simpler` settings than with the best ones, as part of a sentence.
    fn need(&self, judge: &Judge, simpler: &Tuning) -> Option<String> {
        // One seed is enough to see a large difference.
        for (judge, least) in [(&judge.screening(), 2.0 * LARGE_GAIN), (judge, MIN_GAIN)] {
            let more = judge.messages(simpler) / judge.messages(&self.best).max(1.0) - 1.0;
            if more > least {
                return Some(format!("{} more messages", percent(more)));
            }
        }
        match self.objection(judge, simpler) {
            Some(Objection::Harm(harm)) => Some(harm.to_string()),
            Some(Objection::Price(price)) => Some(price.to_string()),
            // A change also helps if it makes a figure much better than the base has it. But not
            // the failover: shorter timers cost elections on a busy machine, which no rerun shows.
            None => {
                let mut gains = judge.prices(&self.best, simpler);
                gains.find(|gain| !gain.figure.is_failover()).map(|gain| gain.to_string())
            }
        }
    }
}

/// The other valid settings that each of `steps` makes of `tuning`.
fn after_each(tuning: &Tuning, steps: &[Step]) -> Vec<Tuning> {
    steps.iter().filter_map(|step| changed(tuning, step)).filter(|new| new != tuning).collect()
}

/// The figure whose remedies also help to keep the stated limit `name`.
fn limited_figure(name: &str) -> Option<Measure> {
    match name {
        "p50_latency_us" => Some(Measure::P50LatencyUs),
        "p99_latency_us" => Some(Measure::P99LatencyUs),
        "leaderless_us" => Some(Measure::FailoverUs),
        _ => None,
    }
}
