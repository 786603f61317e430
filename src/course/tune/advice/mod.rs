//! The advice of `laconic budget`. The findings explain, and experiments decide.
//!
//! - `findings`: measures each finding of a report alone;
//! - `candidates`: the settings that are worth a try; `descent`: the search among them;
//! - `choice`: the result; `words`: the result as text; `saved`: the result as a profile;
//! - `levers`: the result in a few named steps; `waterfall`: what each of those steps saves;
//!   `first_screen`: the top of the page;
//! - `curves`: what each setting does alone; `plot`: their charts;
//! - `rebuilt`: a scenario for a run that has none.

mod candidates;
mod choice;
mod curves;
mod descent;
mod findings;
mod first_screen;
mod levers;
mod plot;
mod rebuilt;
mod saved;
mod waterfall;
mod words;

use laconic_budget::BudgetReport;
use laconic_budget::report::Finding;
use laconic_raft::Tuning;
use laconic_util::words::{failed_check, limit};

use super::judge::{Judge, Sample};
use candidates::{Scope, changed, changes, profiles_for, scale_timers};

pub use choice::{Advice, Choice};
pub use curves::{Curve, curves};
pub(super) use descent::Descent;
pub use findings::{measure_findings, propose_findings, verification};
pub use first_screen::first_screen;
pub use rebuilt::rebuilt_scenario;
pub use saved::advised_profile;
pub use words::Detail;

/// Which price the user accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AcceptedPrice {
    /// No latency and no failover gets more than a quarter worse.
    Low,
    /// Any price, as long as checks pass and stated limits are kept.
    Any,
}

/// Searches for better settings: first among timers and batching, and from there among all
/// settings. The findings of `report` must not be measured yet, so that the answer does not depend
/// on how thoroughly they are measured.
pub fn advise(report: &BudgetReport, judge: &Judge, accepted: AcceptedPrice) -> Advice {
    let base = judge.base();
    let mut descent = Descent::new(judge);

    descent.enter(Scope::TimersAndBatching);
    descend(&mut descent, &report.findings, judge, Scope::TimersAndBatching);
    let mut reasons = descent.prune();
    let common = descent.best().clone();

    descent.enter(Scope::All);
    descend(&mut descent, &report.findings, judge, Scope::All);

    // A price that few seeds have shown can vanish on all seeds.
    let mut second = descent.second_choice();
    let is_accepted = |tuning: &mut Tuning| {
        accepted == AcceptedPrice::Any || judge.prices(base, tuning).next().is_none()
    };
    if let Some(tuning) = second.take_if(is_accepted) {
        descent.accept(tuning);
    }
    reasons.extend(descent.prune());

    let mut advice = Advice::without_search(judge);
    advice.searched = true;
    advice.second_choice = second.map(|tuning| Choice::of(judge, &tuning));
    let best = descent.best();
    if let Some(harm) = judge.harm_at_full_length(best) {
        advice.notes.push(format!("With the best settings at full length, {harm}."));
    } else if best != base {
        let reasons = reasons.into_iter().map(|(change, reason)| (change.knob, reason)).collect();
        let choice = Choice::in_parts(judge, end_of_first_part(judge, &common, best), best);
        advice.recommended = Some(Choice { reasons, ..choice });
    }

    let has_failed = report.run.verdict.as_ref().is_some_and(|verdict| !verdict.passed);
    if has_failed || report.limits.iter().any(|row| row.exceeded) {
        advice.unsolved = unsolved(judge, advice.settings().unwrap_or(base));
    }
    advice
}

/// The first check or limit that the user's own seed still misses with the `advised` settings.
fn unsolved(judge: &Judge, advised: &Tuning) -> Option<String> {
    let miss = |run: &Sample| match run.failed.first() {
        Some(check) => Some(format!("still fails: {}", failed_check(check))),
        None => Some(format!("still exceeds the limit on {}", limit(run.exceeded.first()?))),
    };
    match miss(&judge.screening().runs(advised)[0]) {
        Some(miss) => Some(format!("With this advice, the run {miss}.")),
        None => {
            let miss = miss(&*judge.exact_run(advised)?)?;
            Some(format!("With this advice and exact times (`--precise`), the run {miss}."))
        }
    }
}

/// The settings between the two parts of the advice. `common` and `best` are the results of the two
/// searches.
fn end_of_first_part<'a>(judge: &'a Judge, common: &'a Tuning, best: &'a Tuning) -> &'a Tuning {
    let base = judge.base();
    // A wider lease margin belongs to the second part, because not every Raft has leases.
    let common = if *common == judge.made_safe(base.clone()) { base } else { common };
    if Scope::TimersAndBatching.covers(&changes(common, best)) { best } else { common }
}

/// Searches within `scope`, from the best settings of `descent` on.
fn descend(descent: &mut Descent, found: &[Finding], judge: &Judge, scope: Scope) {
    descent.accept(judge.made_safe(descent.best().clone()));
    let start = descent.best();

    let found = found.iter().filter(|finding| scope.covers(&finding.changes));
    let suggested = Vec::from_iter(found.filter_map(|it| findings::settings_of(it, start)));
    let profiles = if scope == Scope::All { profiles_for(start) } else { Vec::new() };
    let longer = [2.0, 4.0, 8.0, 16.0].map(|factor| changed(start, |it| scale_timers(it, factor)));
    let longer = Vec::from_iter(longer.into_iter().flatten());

    descent.repair(&[&suggested[..], &longer, &profiles].concat());
    descent.search([suggested, profiles].concat());
}
