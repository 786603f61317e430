//! The advice for a simulated run. The findings explain, and experiments decide.
//!
//! - `findings`: measures each finding of a report alone;
//! - `candidates`: the settings that are worth a try; `descent`: the order in which they are tried;
//!   `rules`: which are better; `prune`: drops needless changes;
//! - `choice`: the result; `words`: the result as text; `saved`: the result as a profile;
//! - `levers`: the result in a few named steps; `waterfall`: what each of those steps saves;
//!   `first_screen`: the top of the page;
//! - `curves`: the frontier, and what each setting does alone;
//! - `rebuilt`: a scenario for a run that has none.

mod candidates;
mod choice;
mod curves;
mod descent;
mod findings;
mod first_screen;
mod levers;
mod prune;
mod rebuilt;
mod rules;
mod saved;
mod waterfall;
mod words;

use laconic_budget::report::Finding;
use laconic_raft::Tuning;
use laconic_util::words::{failed_check, limit};

use super::judge::{Judge, Sample};
use descent::Descent;
use prune::Reasons;

pub use choice::{Advice, Choice};
pub use curves::{frontier, setting_charts, shown_figures};
pub use findings::{measure_findings, propose_findings, verification};
pub use first_screen::first_screen;
pub use rebuilt::rebuilt_scenario;
pub use saved::{advised_profile, budget_table, profile_text};
pub use words::Detail;

/// Which price the user accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AcceptedPrice {
    /// No latency and no failover gets more than a quarter worse.
    Low,
    /// Any price, as long as checks pass and stated limits are kept.
    Any,
}

/// Searches for better settings. The `findings` must not be measured yet, so that the answer does
/// not depend on how thoroughly they are measured.
pub fn advise(findings: &[Finding], judge: &Judge, accepted: AcceptedPrice) -> Advice {
    Searched::new(findings, judge, accepted).advice()
}

/// The search of `budget`, which `tune` goes on with.
#[derive(Clone)]
pub(crate) struct Searched {
    judge: Judge,
    /// The best timers and batching, with the reasons for their changes.
    common: (Tuning, Reasons),
    /// The search among all settings, from those on.
    pub descent: Descent,
    second_choice: Option<Tuning>,
}

impl Searched {
    pub fn new(findings: &[Finding], judge: &Judge, accepted: AcceptedPrice) -> Searched {
        let base = judge.base();
        let mut descent = Descent::of_every_raft(judge);
        descent.descend(findings);
        let reasons = descent.prune();
        let common = (descent.best().clone(), reasons);

        let mut descent = descent.widened(judge);
        descent.descend(findings);

        // A price that few seeds have shown can vanish on all seeds.
        let mut second_choice = descent.second_choice();
        let is_accepted = |tuning: &mut Tuning| {
            accepted == AcceptedPrice::Any || judge.prices(base, tuning).next().is_none()
        };
        if let Some(tuning) = second_choice.take_if(is_accepted) {
            descent.accept(tuning);
        }
        descent.prune();
        if descent.best() == base && !judge.has_objective() {
            descent.hasten();
        }
        Searched { judge: judge.clone(), common, descent, second_choice }
    }

    pub fn advice(mut self) -> Advice {
        let (judge, base) = (&self.judge, self.judge.base());
        let reasons = [self.common.1, self.descent.prune()].concat();
        let best = self.descent.best();

        let mut advice = Advice::without_search(judge);
        advice.searched = true;
        let second_choice = self.second_choice.filter(|it| judge.saves(best, it, 0.0));
        advice.second_choice = second_choice.map(|tuning| Choice::of(judge, &tuning));
        if let Some(harm) = judge.harm_at_full_length(best) {
            advice.notes.push(format!("With the best settings at full length, {harm}."));
        } else if best != base {
            // A wider lease margin belongs to the second part, because not every Raft has leases.
            let is_only_safer = self.common.0 == judge.made_safe(base.clone());
            let common = if is_only_safer { base } else { &self.common.0 };
            let reasons = reasons.into_iter().map(|(change, why)| (change.setting, why)).collect();
            advice.recommended = Some(Choice { reasons, ..Choice::in_parts(judge, common, best) });
        }

        if judge.screening().runs(base).iter().any(|run| miss(run).is_some()) {
            advice.unsolved = unsolved(judge, advice.settings().unwrap_or(base));
        }
        advice
    }
}

/// The first check or limit that `run` misses, as the end of a sentence.
fn miss(run: &Sample) -> Option<String> {
    match run.failed.first() {
        Some(check) => Some(format!("still fails: {}", failed_check(check))),
        None => Some(format!("still exceeds the limit on {}", limit(run.exceeded.first()?))),
    }
}

/// What the user's own seed still misses with the `advised` settings.
fn unsolved(judge: &Judge, advised: &Tuning) -> Option<String> {
    if let Some(miss) = judge.screening().runs(advised).iter().find_map(|run| miss(run)) {
        return Some(format!("With this advice, the run {miss}."));
    }
    let miss = judge.exact_runs(advised).iter().find_map(|run| miss(run))?;
    Some(format!("With this advice and exact times (`--precise`), the run {miss}."))
}
