//! The advice of a report as a profile, for `laconic budget --save-profile`.

use laconic_budget::report::{BudgetReport, Finding};
use laconic_budget::tuning_file::{self, EMBEDDED};
use laconic_budget::{RunInfo, apply, measured_effect};
use laconic_raft::Tuning;
use laconic_records::{KnobChange, changed_knobs};
use serde_json::json;

use super::profile_lines::{comments, toml_value, with_reasons, wrap};
use super::verify::changes_of;

/// The settings of the run that `info` describes, with the changes that its `report` advises. The
/// profile has a built-in base, so it needs no other file.
///
/// # Errors
/// If the changes break the rule of a setting; the error is that rule.
pub fn advised_profile(info: &RunInfo, report: &BudgetReport) -> Result<String, String> {
    let names = advised_findings(info, report);
    let tuning = apply(&info.tuning, &changes_of(report, &names))?;
    let (base, base_tuning) = nearest_base(&info.tuning);
    let mut lines = vec![(format!("base = \"{base}\""), "for all other settings".to_owned())];
    for KnobChange { name, after, .. } in changed_knobs(&base_tuning, &tuning) {
        let line = format!("{name} = {}", toml_value(&after));
        lines.push((line, reason(report, &names, &name)));
    }
    let mut text = comments(&wrap(&origin(report, &names))) + &with_reasons(&lines);
    let limits = info.profile_limits();
    if !limits.is_empty() {
        text += "\n[budget]\n";
        for (name, value) in json!(limits).as_object().into_iter().flatten() {
            text += &format!("{name} = {value}\n");
        }
    }
    Ok(text)
}

/// The names of the findings whose changes go into the profile.
fn advised_findings(info: &RunInfo, report: &BudgetReport) -> Vec<&'static str> {
    match &report.verification {
        Some(verification) => {
            verification.recommended.iter().flat_map(|best| best.findings.clone()).collect()
        }
        None => unverified_findings(info, report),
    }
}

/// The findings that fit together, for a run that cannot be repeated. The largest saving is taken
/// first.
fn unverified_findings(info: &RunInfo, report: &BudgetReport) -> Vec<&'static str> {
    let all = report.run.messages as f64;
    let mut names = Vec::new();
    let mut remaining = all;
    for finding in report.findings.iter().filter(|finding| !finding.changes.is_empty()) {
        let more = [&*names, &[finding.name]].concat();
        // Savings overlap, so each is taken as a share of what the others have left.
        let then = remaining * (1.0 - finding.expected_saving / all);
        let is_too_quiet = then < info.simulator_floor();
        if !is_too_quiet && apply(&info.tuning, &changes_of(report, &more)).is_ok() {
            names = more;
            remaining = then;
        }
    }
    names
}

/// The built-in profile from which `tuning` differs least.
fn nearest_base(tuning: &Tuning) -> (&'static str, Tuning) {
    let built_in = EMBEDDED.iter();
    let bases =
        built_in.filter_map(|(name, _)| Some((*name, tuning_file::load(name).ok()?.tuning)));
    let nearest = bases.min_by_key(|(_, base)| changed_knobs(base, tuning).len());
    nearest.unwrap_or_else(|| (EMBEDDED[0].0, Tuning::default()))
}

/// Why the profile sets `knob`.
fn reason(report: &BudgetReport, names: &[&str], knob: &str) -> String {
    let of_finding = |finding: &Finding| {
        let change = finding.changes.iter().find(|change| change.knob == knob)?;
        Some(format!("was {}. {}", toml_value(&change.from), finding.title))
    };
    let mut advised = report.findings.iter().filter(|finding| names.contains(&finding.name));
    advised.find_map(of_finding).unwrap_or_else(|| "as in the run".to_owned())
}

/// Where the profile comes from, and what is known of its effect.
fn origin(report: &BudgetReport, names: &[&str]) -> String {
    let settings = format!("The settings of a run of {}", report.run.scenario);
    if names.is_empty() {
        return format!("{settings}. `laconic budget` has advised no change.");
    }
    let measured = report.verification.as_ref().and_then(|verification| {
        Some(measured_effect(verification, &verification.recommended.as_ref()?.row))
    });
    let effect = measured.unwrap_or_else(|| "No rerun has measured their effect.".to_owned());
    format!("{settings}, with the changes that `laconic budget` has advised. {effect}")
}
