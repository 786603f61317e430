//! Which candidates the search gets, and in which order.

use laconic_advice::Search;
use laconic_budget::report::Finding;
use laconic_campaign::random_stream::RandomStream;
use laconic_raft::Tuning;

use super::candidates::{
    FASTER, Scope, after_each, changed, is_fragile, nudged, profiles_for, scale_timers,
};
use super::findings::settings_of;
use super::prune::{Reasons, prune};
use super::rules::{LARGE_GAIN, Rules, harm, improves};
use crate::judge::Judge;

/// Of two costly candidates, the cheaper one must save this share of the other's messages.
const CLEAR_GAIN: f64 = 0.08;
/// The search is repeated if its refused result would have saved this share more.
const MAX_LOST_GAIN: f64 = 0.15;
/// How often all settings are swept at most.
const MAX_PASSES: usize = 3;
/// How many random neighbours are run side by side.
const NEIGHBOURS: u64 = 16;

/// A search in progress, within one scope.
#[derive(Clone)]
pub struct Descent {
    rules: Rules,
    search: Search<Tuning>,
    /// The settings from which it has started. Changes before that are not pruned.
    origin: Tuning,
    /// The latest result of pruning, with the reasons for its changes.
    pruned: Option<(Tuning, Reasons)>,
}

impl Descent {
    /// A search among the timers and the batching, from the base of `judge` on.
    pub fn of_every_raft(judge: &Judge) -> Descent {
        let rules = Rules {
            judge: judge.with_exact_times(),
            reference: judge.base().clone(),
            scope: Scope::TimersAndBatching,
            costly: Vec::new(),
        };
        Descent::from(judge.base(), rules)
    }

    /// Goes on among all settings.
    pub fn widened(self, judge: &Judge) -> Descent {
        let rules = Rules { judge: judge.clone(), scope: Scope::All, ..self.rules };
        Descent::from(self.search.best(), rules)
    }

    fn from(origin: &Tuning, rules: Rules) -> Descent {
        Descent { rules, search: Search::new(origin.clone()), origin: origin.clone(), pruned: None }
    }

    /// The best settings so far.
    pub const fn best(&self) -> &Tuning {
        self.search.best()
    }

    /// Takes `tuning` whatever its price.
    pub fn accept(&mut self, tuning: Tuning) {
        let Rules { judge, reference, .. } = &mut self.rules;
        if judge.prices(reference, &tuning).next().is_some() || judge.repairs(&tuning) {
            *reference = tuning.clone();
        }
        self.search.take(tuning);
    }

    /// Tries what the findings suggest and the built-in profiles, and then sweeps each setting.
    pub fn descend(&mut self, found: &[Finding]) {
        let Rules { judge, scope, .. } = self.rules.clone();
        if judge.has_unsafe_lease(self.best()) {
            self.accept(judge.made_safe(self.best().clone()));
        }
        let start = self.best();

        let found = found.iter().filter(|finding| scope.covers(&finding.changes));
        let suggested = Vec::from_iter(found.filter_map(|it| settings_of(it, start)));
        let profiles = if scope == Scope::All { profiles_for(start) } else { Vec::new() };
        let longer = [2.0, 4.0, 8.0, 16.0].map(|by| changed(start, |it| scale_timers(it, by)));
        let longer = Vec::from_iter(longer.into_iter().flatten());

        self.repair(&[&suggested[..], &longer, &profiles].concat());
        self.draft_and_check([suggested, profiles].concat());
    }

    /// If the user's run fails, takes the first of `candidates` that fails least, at any price.
    fn repair(&mut self, candidates: &[Tuning]) {
        let judge = self.rules.judge.clone();
        if judge.screening().failures(self.best()) == 0 {
            return;
        }
        for tuning in candidates.iter().map(|it| judge.made_safe(it.clone())) {
            let failures = judge.failures(self.best());
            let is_better =
                failures > 0 && judge.repairs(&tuning) && judge.failures(&tuning) < failures;
            if is_better && judge.harm(judge.base(), &tuning).is_none() {
                self.accept(tuning);
            }
        }
    }

    /// All seeds would be too much work for each step. So fewer seeds make a draft, and all judge
    /// only its pruned result. If they refuse that, the draft's earlier steps get their turn.
    fn draft_and_check(&mut self, candidates: Vec<Tuning>) {
        let Some(fewer) = self.rules.judge.stages().into_iter().nth_back(1) else {
            return self.sweep(candidates);
        };

        let mut draft = self.clone();
        draft.rules.judge = fewer.clone();
        draft.draft_and_check(candidates.clone());
        draft.prune();
        self.rules.costly = draft.rules.costly;
        self.pruned = draft.pruned;
        self.offer(vec![draft.search.best().clone()]);
        if self.best() != draft.search.best() {
            self.offer(draft.search.earlier().to_vec());
        }

        // Few seeds can mislead the very first step. Then all seeds must judge each step after all.
        let (best, drafted) = (self.best(), draft.search.best());
        if best != drafted && improves(&fewer, best, drafted, MAX_LOST_GAIN) {
            self.sweep(candidates);
        }
    }

    fn sweep(&mut self, candidates: Vec<Tuning>) {
        self.offer(candidates);
        for _ in 0..MAX_PASSES {
            let before = self.best().clone();
            for sweep in self.rules.scope.sweeps() {
                self.offer(after_each(self.best(), sweep));
            }
            if *self.best() == before {
                break;
            }
        }
    }

    /// Offers `candidates` to the search, the cheapest first.
    pub fn offer(&mut self, candidates: Vec<Tuning>) {
        let screening = self.rules.judge.screening();
        let mut candidates =
            Vec::from_iter(candidates.into_iter().map(|it| screening.made_safe(it)));
        candidates.retain(|tuning| self.rules.allows(tuning));
        screening.prepare(&candidates);
        candidates.sort_by_cached_key(|tuning| (screening.cost(tuning) * 1e6) as u64);
        self.search.offer(candidates, &mut self.rules);
    }

    /// Spends about that many `runs` on random neighbours of the best settings.
    pub fn explore(&mut self, random: &mut RandomStream, runs: u64) {
        let judge = self.rules.judge.clone();
        let mut spent = 0;
        while spent < runs {
            let before = judge.reruns.count();
            let mut neighbours =
                Vec::from_iter((0..NEIGHBOURS).filter_map(|_| nudged(self.best(), random)));
            neighbours.retain(|tuning| !is_fragile(judge.base(), tuning));
            self.offer(neighbours);
            // Neighbours that are known need no run, but must not keep the search going.
            spent += (judge.reruns.count() - before).max(NEIGHBOURS);
        }
    }

    /// Takes settings that are clearly faster, or recover sooner, for the same messages.
    pub fn hasten(&mut self) {
        let rules = &self.rules;
        for (step, figures) in FASTER {
            let candidates = after_each(self.best(), &[step]);
            let safe = candidates.into_iter().map(|it| rules.judge.made_safe(it));
            let mut is_faster = |best: &Tuning, it: &Tuning| rules.is_faster(best, it, figures);
            self.search.offer(safe, &mut is_faster);
        }
    }

    /// A candidate that only its price has ruled out, if one saves clearly more. A candidate that
    /// saves hardly more than another one is passed over, because its price is usually higher.
    pub fn second_choice(&self) -> Option<Tuning> {
        let (best, screening) = (self.best(), self.rules.judge.screening());
        let mut costly = Vec::from_iter(&self.rules.costly);
        costly.sort_by_cached_key(|tuning| std::cmp::Reverse(screening.messages(tuning) as u64));

        let stages = self.rules.judge.stages();
        let is_good = |tuning: &Tuning| {
            let holds = |judge: &Judge| {
                improves(judge, best, tuning, LARGE_GAIN) && harm(judge, best, tuning).is_none()
            };
            stages.iter().all(holds)
        };
        loop {
            let mut messages = screening.messages(best);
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
        let known = self.pruned.take().filter(|(tuning, _)| tuning == self.best());
        let (tuning, reasons) =
            known.unwrap_or_else(|| prune(&self.rules, &self.origin, self.best()));
        self.search.take(tuning.clone());
        self.pruned = Some((tuning, reasons.clone()));
        reasons
    }
}
