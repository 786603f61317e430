//! Verification by rerun (design §6): repeats the scenario in virtual time with several seeds,
//! unchanged and with each finding's change, one by one and all together.

use laconic_budget::apply;
use laconic_budget::report::{
    BudgetReport, Change, FailedCheck, Recommendation, Spread, Verification, VerifiedRow,
};

use super::experiment::{Experiment, ExperimentError, Rerun};

/// The name of the row that has the changes of several findings.
pub(super) const TOGETHER: &str = "together";

impl Rerun {
    fn messages(&self) -> f64 {
        self.report.run.messages as f64
    }

    fn p50_latency_us(&self) -> f64 {
        self.report.latency.first().map_or(0.0, |row| row.total.p50_us as f64)
    }

    /// What the finding `name` expects `changes` to save in this run; `None` if it would change
    /// something else here.
    fn expected(&self, name: &str, changes: &[Change]) -> Option<f64> {
        let finding = self.report.findings.iter().find(|finding| finding.name == name)?;
        if finding.changes.is_empty() {
            Some(0.0)
        } else {
            (finding.changes == changes).then_some(finding.expected_saving)
        }
    }
}

/// Runs `experiment` unchanged, and with the change of each finding of `report` that has one.
///
/// # Errors
/// If a run cannot be done.
pub fn verify(
    experiment: &Experiment,
    report: &BudgetReport,
) -> Result<Verification, ExperimentError> {
    let before = experiment.run_all(&experiment.tuning)?;
    let trial = Trial { experiment, before: &before, report };
    let findings = report.findings.iter().filter(|finding| !finding.changes.is_empty());
    let mut rows = Vec::new();
    let mut together = Vec::new();
    for finding in findings {
        rows.push(trial.of(&[finding.name])?);
        // The limits of knobs may allow each of two changes and not both.
        let more = [&*together, &[finding.name]].concat();
        if trial.is_allowed(&more) {
            together = more;
        }
    }
    if together.len() > 1 {
        rows.push(trial.of(&together)?);
    }
    let recommended = trial.recommend(&rows, &together)?;
    Ok(Verification {
        seeds: experiment.seeds.clone(),
        messages: over(&before, Rerun::messages),
        p50_latency_us: over(&before, Rerun::p50_latency_us),
        passed: passed(&before),
        rows,
        recommended,
    })
}

/// The changes of the findings `names`. If two turn the same knob, the first one counts.
fn changes_of(report: &BudgetReport, names: &[&'static str]) -> Vec<Change> {
    let mut changes: Vec<Change> = Vec::new();
    for finding in report.findings.iter().filter(|finding| names.contains(&finding.name)) {
        for change in &finding.changes {
            if changes.iter().all(|other| other.knob != change.knob) {
                changes.push(change.clone());
            }
        }
    }
    changes
}

/// Compares changes of a report's findings with the unchanged runs.
struct Trial<'a> {
    experiment: &'a Experiment,
    before: &'a [Rerun],
    report: &'a BudgetReport,
}

impl Trial<'_> {
    /// Whether the knobs' limits allow the changes of the findings `names` together.
    fn is_allowed(&self, names: &[&'static str]) -> bool {
        apply(&self.experiment.tuning, &changes_of(self.report, names)).is_ok()
    }

    /// The result of the changes of the findings `names` together.
    fn of(&self, names: &[&'static str]) -> Result<VerifiedRow, ExperimentError> {
        let changes = changes_of(self.report, names);
        if let [name] = names {
            let expected = |rerun: &Rerun| rerun.expected(name, &changes);
            return row(self.experiment, self.before, name, &changes, expected);
        }
        let all = |rerun: &Rerun| {
            let findings = rerun.report.findings.iter();
            let expected = findings.filter(|finding| names.contains(&finding.name));
            Some(expected.map(|finding| finding.expected_saving).sum())
        };
        row(self.experiment, self.before, TOGETHER, &changes, all)
    }

    /// The best combination of changes with which the runs pass. It starts from the row that saves
    /// most, then adds each other finding, in order of savings, if the runs still pass and save
    /// more.
    fn recommend(
        &self,
        rows: &[VerifiedRow],
        together: &[&'static str],
    ) -> Result<Option<Recommendation>, ExperimentError> {
        let wanted = passed(self.before);
        let is_good = |row: &VerifiedRow| row.passed >= wanted && row.seen.mean > 0.0;
        let mut good: Vec<&VerifiedRow> = rows.iter().filter(|row| is_good(row)).collect();
        good.sort_by(|one, other| other.seen.mean.total_cmp(&one.seen.mean));
        let Some(best) = good.first() else {
            return Ok(None);
        };
        let single = |row: &&&VerifiedRow| row.name != TOGETHER;
        let findings = if single(&best) { vec![best.name] } else { together.to_vec() };
        let mut best = Recommendation { findings, row: (*best).clone() };
        for other in good.iter().filter(single) {
            if best.findings.contains(&other.name) {
                continue;
            }
            let findings = [&*best.findings, &[other.name]].concat();
            if !self.is_allowed(&findings) {
                continue;
            }
            let row = self.of(&findings)?;
            if is_good(&row) && row.seen.mean > best.row.seen.mean {
                best = Recommendation { findings, row };
            }
        }
        Ok(Some(best))
    }
}

fn passed(reruns: &[Rerun]) -> u64 {
    reruns.iter().filter(|rerun| rerun.passed()).count() as u64
}

/// How often each check is among the failed `names`, in the order of their first failure.
pub(super) fn count_failures<'a>(
    names: impl Iterator<Item = &'a &'static str>,
) -> Vec<FailedCheck> {
    let mut failed: Vec<FailedCheck> = Vec::new();
    for name in names {
        match failed.iter_mut().find(|check| check.name == *name) {
            Some(check) => check.runs += 1,
            None => failed.push(FailedCheck { name, runs: 1 }),
        }
    }
    failed
}

fn over(reruns: &[Rerun], value: impl Fn(&Rerun) -> f64) -> Spread {
    Spread::of(&reruns.iter().map(value).collect::<Vec<f64>>())
}

/// The result of one change over all seeds.
fn row(
    experiment: &Experiment,
    before: &[Rerun],
    name: &'static str,
    changes: &[Change],
    expected: impl Fn(&Rerun) -> Option<f64>,
) -> Result<VerifiedRow, ExperimentError> {
    let refused = |rule| ExperimentError::Facts(format!("{name}: {rule}"));
    let tuning = apply(&experiment.tuning, changes).map_err(refused)?;
    let after = experiment.run_all(&tuning)?;
    let pairs = before.iter().zip(&after);
    let compared = pairs.filter_map(|(before, after)| {
        Some((expected(before)?, before.messages() - after.messages()))
    });
    let (expected, seen): (Vec<f64>, Vec<f64>) = compared.unzip();
    let (expected, seen) = (Spread::of(&expected), Spread::of(&seen));
    Ok(VerifiedRow {
        name,
        changes: changes.to_vec(),
        expected,
        seen,
        seen_of_expected: (expected.mean > 0.0).then(|| seen.mean / expected.mean),
        p50_latency_us: over(&after, Rerun::p50_latency_us),
        passed: passed(&after),
        failed_checks: count_failures(after.iter().flat_map(|rerun| &rerun.failed)),
    })
}
