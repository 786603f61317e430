//! The advice of `laconic budget`. The findings explain, and experiments decide.
//!
//! - `findings`: measures each finding of a report alone;
//! - `candidates`: the settings that are worth a try; `descent`: the search among them;
//! - `choice`: the result, and its words; `saved`: the result as a profile;
//! - `curves`: what each setting does alone; `plot`: their charts;
//! - `rebuilt`: a scenario for a run that has none.

mod candidates;
mod choice;
mod curves;
mod descent;
mod findings;
mod plot;
mod rebuilt;
mod saved;

use laconic_budget::report::Finding;
use laconic_budget::{BudgetReport, apply, measured};
use laconic_raft::Tuning;
use laconic_util::words::{failed_check, limit};

use super::judge::Judge;
use candidates::{changed, profiles_for, scale_timers};

pub use choice::{Advice, Choice, Detail};
pub use curves::{Curve, curves};
pub(super) use descent::Descent;
pub use rebuilt::rebuilt_scenario;
pub use saved::advised_profile;

/// How much work the advice may take.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effort {
    /// The findings are measured on few seeds.
    Report,
    /// The findings are measured on all seeds.
    Verify,
    /// All settings are searched.
    Search,
}

/// Which price the user accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AcceptedPrice {
    /// No latency and no failover gets more than a quarter worse.
    Low,
    /// Any price, as long as checks pass and stated limits are kept.
    Any,
}

/// Measures the findings of `report`, and looks for better settings. Returns `None` if a plain
/// report has nothing to try.
pub fn advise(
    report: &mut BudgetReport,
    judge: &Judge,
    effort: Effort,
    accepted: AcceptedPrice,
) -> Option<Advice> {
    let quick = judge.quick();
    let judge = if effort == Effort::Report { &quick } else { judge };

    findings::propose(report, judge.base());
    let has_failed = report.run.verdict.as_ref().is_some_and(|verdict| !verdict.passed);
    let has_changes = report.findings.iter().any(|finding| !finding.changes.is_empty());
    if effort == Effort::Report && !has_changes && !has_failed {
        return None;
    }

    let estimates = report.findings.clone();
    findings::measure(report, if effort == Effort::Verify { judge } else { &quick });

    let mut advice = conclude(descend(&report.findings, judge, effort), judge, effort, accepted);
    let advised = advice.recommended.as_ref().map(|choice| &choice.tuning);
    if has_failed || report.limits.iter().any(|row| row.exceeded) {
        advice.unsolved = unsolved(judge, advised.unwrap_or(judge.base()));
    }
    if effort != Effort::Report {
        let judge = if effort == Effort::Verify { judge } else { &judge.usual() };
        report.verification = Some(findings::verification(&estimates, advised, judge));
    }
    Some(advice)
}

/// The first check or limit that the user's own seed still misses with the `advised` settings.
fn unsolved(judge: &Judge, advised: &Tuning) -> Option<String> {
    let run = &judge.screening().runs(advised)[0];
    if let Some(check) = run.failed.first() {
        return Some(format!("With this advice, the run still fails: {}.", failed_check(check)));
    }
    let limit = limit(run.exceeded.first()?);
    Some(format!("With this advice, the run still exceeds the limit on {limit}."))
}

fn descend<'a>(found: &[Finding], judge: &'a Judge, effort: Effort) -> Descent<'a> {
    let base = judge.base();
    let mut candidates =
        Vec::from_iter(found.iter().filter_map(|it| findings::settings_of(it, base)));
    candidates.push(together(base, found.iter().filter(|it| !measured::has_price(it))));
    candidates.push(together(base, found.iter()));
    let profiles = profiles_for(base);

    let longer = [2.0, 4.0, 8.0, 16.0].map(|factor| changed(base, |it| scale_timers(it, factor)));
    let longer = Vec::from_iter(longer.into_iter().flatten());
    let mut descent = Descent::new(judge);
    descent.repair(&[&candidates[..], &longer, &profiles].concat());

    if effort == Effort::Search {
        descent.search([candidates, profiles].concat());
    } else {
        descent.choose(candidates);
    }
    descent
}

/// `base` with the changes of all findings that fit together.
fn together<'a>(base: &Tuning, found: impl Iterator<Item = &'a Finding>) -> Tuning {
    found.fold(base.clone(), |tuning, finding| apply(&tuning, &finding.changes).unwrap_or(tuning))
}

fn conclude<'a>(
    mut descent: Descent<'a>,
    judge: &'a Judge,
    effort: Effort,
    accepted: AcceptedPrice,
) -> Advice {
    let mut second_choice = descent.second_choice().map(|tuning| Choice::of(judge, &tuning));
    // A price that few seeds have shown can vanish on all seeds.
    let is_accepted = |it: &mut Choice| accepted == AcceptedPrice::Any || it.prices.is_empty();
    if let Some(choice) = second_choice.take_if(is_accepted) {
        descent.accept(choice.tuning);
    }

    let mut notes = Vec::new();
    if judge.is_shortened() {
        notes.push("The reruns are shortened, and their messages are scaled up.".to_owned());
    }

    let mut reasons = Vec::new();
    let mut harm = None;
    if effort == Effort::Search {
        reasons = descent.prune();
        harm = judge.harm_at_full_length(descent.best());
        notes.extend(harm.map(|harm| format!("With the best settings at full length, {harm}.")));
    }

    let is_advised = descent.best() != judge.base() && harm.is_none();
    let reasons = reasons.into_iter().map(|(change, reason)| (change.knob, reason)).collect();
    Advice {
        seeds: judge.seeds(),
        searched: effort == Effort::Search,
        notes,
        unsolved: None,
        before: judge.scorecard(judge.base()),
        recommended: is_advised.then(|| Choice { reasons, ..Choice::of(judge, descent.best()) }),
        second_choice,
    }
}
