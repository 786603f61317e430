//! Replaces the estimates of a report's findings with measurements. Also adds the findings for
//! which no formula exists.

use laconic_budget::report::{
    BudgetReport, Change, FailedCheck, Finding, FindingVerdict, Measured, Recommendation, Spread,
    Verification, VerifiedRow,
};
use laconic_budget::{apply, subject};
use laconic_raft::Tuning;
use laconic_util::words::{bytes, time};

use super::candidates::{changed, changes, scale_timers};
use crate::judge::{Harm, Judge, Sample};

/// A finding must save this share of the messages.
const MIN_SAVING: f64 = 0.01;
/// Beyond this share, an estimate is not just a little too high if reruns show no saving.
const LARGE_SAVING: f64 = 0.05;
/// An election timeout should last this many round trips.
const MIN_ROUND_TRIPS: u64 = 3;
/// These findings report what has happened, which stays true if no setting helps.
const ABOUT_FAULTS: [&str; 2] = ["dead_letters", "disrupted_leaders"];
/// The name of the row that has the changes of several findings.
const TOGETHER: &str = "together";

/// Adds changes that may help. [`measure_findings`] decides whether they do.
pub fn propose_findings(report: &mut BudgetReport, base: &Tuning) {
    let mut propose = |name, title, summary, tuning: Tuning| {
        let changes = changes(base, &tuning);
        report.findings.push(Finding { name, title, changes, ..Finding::noted(summary) });
    };

    let round_trip_us = 2 * report.trade_off.one_way_us;
    let factor = (MIN_ROUND_TRIPS * round_trip_us).div_ceil(base.election_timeout_min_us);
    if factor > 1
        && let Some(longer) = changed(base, |tuning| scale_timers(tuning, factor as f64))
    {
        let title = "The election timeout is too short for the round trip";
        let trip = time(round_trip_us as f64);
        let timeout = time(base.election_timeout_min_us as f64);
        let summary =
            format!("A round trip takes {trip}, and the election timeout can end after {timeout}.");
        propose("short_timeout", title, summary, longer);
    }

    let ample = Tuning::course().batch_most_bytes;
    if base.batch_most_bytes < ample {
        let larger = Tuning { batch_most_bytes: ample, ..base.clone() };
        let summary = format!("An append carries at most {}.", bytes(base.batch_most_bytes));
        propose("small_appends", "The limit on bytes splits batches", summary, larger);
    }
}

/// `base` with the changes of `finding`, if it has any.
pub(super) fn settings_of(finding: &Finding, base: &Tuning) -> Option<Tuning> {
    apply(base, &finding.changes).ok().filter(|tuning| tuning != base)
}

/// Measures each finding alone, and withdraws a change that harms or does not help.
pub fn measure_findings(report: &mut BudgetReport, judge: &Judge) {
    let base = judge.base();
    for finding in &mut report.findings {
        let Some(tuning) = settings_of(finding, base) else { continue };
        let saving = judge.saving(&tuning);
        let repairs = judge.repairs(&tuning);

        if let Some(harm) = judge.harm(base, &tuning) {
            withdraw(finding, &harm.to_string());
            finding.too_quiet = harm == Harm::TooQuiet;
        } else if saving < MIN_SAVING && !repairs {
            // A real machine has delays that reruns lack, and the waste that they caused was real.
            let is_large = finding.expected_saving > LARGE_SAVING * report.run.messages as f64;
            if is_large && report.run.engine != "virtual" {
                continue;
            }
            withdraw(finding, "less than 1 % of the messages are saved");
        } else {
            let messages = saving.max(0.0) * report.run.messages as f64;
            finding.expected_saving = messages.round();
            let prices = judge.prices(base, &tuning).map(|price| price.to_string()).collect();
            finding.measured = Some(Measured { repairs, prices });
            *finding = std::mem::take(finding).number("reruns", judge.seeds().len() as f64, "runs");
        }
    }

    // What makes the run work comes first, and then the largest saving.
    report.findings.sort_by_key(|finding| {
        let repairs = finding.measured.as_ref().is_some_and(|it| it.repairs);
        std::cmp::Reverse((repairs, finding.expected_saving as u64))
    });
}

/// Takes back the change of `finding`. `result` is what the reruns have shown, as a clause.
fn withdraw(finding: &mut Finding, result: &str) {
    let changes = Change::list(&finding.changes);
    finding.summary += &format!(" But in reruns with {changes}, {result}.");
    if !ABOUT_FAULTS.contains(&finding.name) {
        finding.title = subject(finding);
        finding.verdict = FindingVerdict::Nothing;
    }
    finding.changes.clear();
    finding.expected_saving = 0.0;
}

/// The estimate of each of `findings` beside its reruns, and the reruns of the `advised` settings.
pub fn verification(findings: &[Finding], advised: Option<&Tuning>, judge: &Judge) -> Verification {
    let base = judge.base();
    let alone =
        |it: &Finding| Some(row(judge, it.name, &settings_of(it, base)?, it.expected_saving));
    let recommend = |tuning: &Tuning| {
        let all = changes(base, tuning);
        let is_taken = |it: &&Finding| it.changes.first().is_some_and(|main| all.contains(main));
        let taken = || findings.iter().filter(is_taken);
        Recommendation {
            findings: taken().map(|finding| finding.name).collect(),
            row: row(judge, TOGETHER, tuning, taken().map(|it| it.expected_saving).sum()),
        }
    };

    let mut rows = Vec::from_iter(findings.iter().filter_map(alone));
    let recommended = advised.map(recommend);
    if let Some(Recommendation { row, .. }) = &recommended
        && rows.iter().all(|other| other.changes != row.changes)
    {
        rows.push(row.clone());
    }

    let unchanged = row(judge, TOGETHER, base, 0.0);
    Verification {
        seeds: judge.seeds(),
        messages: spread(judge, base, |run| run.messages),
        p50_latency_us: unchanged.p50_latency_us,
        passed: unchanged.passed,
        rows,
        recommended,
    }
}

fn row(judge: &Judge, name: &'static str, tuning: &Tuning, expected: f64) -> VerifiedRow {
    let runs = judge.runs(tuning);
    let pairs = judge.runs(judge.base()).into_iter().zip(&runs);
    let seen = Spread::of(&Vec::from_iter(pairs.map(|(old, new)| old.messages - new.messages)));

    let failed_checks = count_failures(runs.iter().flat_map(|run| &run.failed));
    VerifiedRow {
        name,
        changes: changes(judge.base(), tuning),
        expected: Spread::of(&[expected]),
        seen,
        seen_of_expected: (expected > 0.0).then(|| seen.mean / expected),
        p50_latency_us: spread(judge, tuning, |run| run.median_latency.0 as f64),
        passed: (runs.len() - judge.failures(tuning)) as u64,
        failed_checks,
    }
}

/// How often each check is among the failed `names`, in the order of their first failure.
fn count_failures<'a>(names: impl Iterator<Item = &'a String>) -> Vec<FailedCheck> {
    let mut failed: Vec<FailedCheck> = Vec::new();
    for name in names {
        match failed.iter_mut().find(|check| check.name == *name) {
            Some(check) => check.runs += 1,
            None => failed.push(FailedCheck { name: name.clone(), runs: 1 }),
        }
    }
    failed
}

fn spread(judge: &Judge, tuning: &Tuning, value: fn(&Sample) -> f64) -> Spread {
    Spread::of(&Vec::from_iter(judge.runs(tuning).iter().map(|run| value(run))))
}
