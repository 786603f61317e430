//! The findings in words: what to change, what that saves, and what it costs.

use laconic_util::blocks::{Block, heading, or_dash, table};
use laconic_util::words::{counted, failed_check, number, percent, time};

use super::findings::price;
use super::foreign;
use super::report::{
    BudgetReport, Change, Finding, FindingVerdict, Spread, Verification, VerifiedRow,
};

/// Headings for the findings without a saving.
pub(super) const WITHOUT_SAVING: [(FindingVerdict, &str); 2] = [
    (FindingVerdict::Nothing, "Checked, but without findings"),
    (FindingVerdict::TooLittle, "Too little data to say"),
];

/// The findings with this verdict.
pub(super) fn findings_with(
    report: &BudgetReport,
    verdict: FindingVerdict,
) -> impl Iterator<Item = &Finding> {
    report.findings.iter().filter(move |finding| finding.verdict == verdict)
}

/// A warning if several changes are suggested, and no rerun has measured them together.
pub(super) fn overlap(report: &BudgetReport) -> Option<Block> {
    let words = "These savings overlap, so together they save less than their sum.";
    let estimates =
        report.findings.iter().filter(|it| !it.changes.is_empty() && it.measured.is_none());
    (estimates.count() > 1 && report.verification.is_none()).then(|| Block::Paragraph(words.into()))
}

/// A finding with its title, as an item of a list.
pub(super) fn told(report: &BudgetReport, finding: &Finding) -> String {
    format!("{}. {}", finding.title, sentences(report, finding).join(" "))
}

/// What a finding has seen, and what to do about it.
pub(super) fn sentences(report: &BudgetReport, finding: &Finding) -> Vec<String> {
    if report.program.is_some() {
        return foreign::sentences(report, finding);
    }
    let remedy = match &finding.advice {
        Some(advice) => advice.clone(),
        None if finding.changes.is_empty() => "No setting saves messages here.".to_owned(),
        None => expected_effect(report, finding),
    };
    vec![finding.summary.clone(), remedy]
}

/// A finding's change, its expected saving, and its price.
pub(super) fn expected_effect(report: &BudgetReport, finding: &Finding) -> String {
    let changes = Change::list(&finding.changes);
    let saving = number(finding.expected_saving, 0);
    let share = percent(finding.expected_saving / report.run.messages.max(1) as f64);

    let Some(measured) = &finding.measured else {
        let price = price(finding);
        return format!(
            "Change {changes} to save an estimated {saving} messages ({share}). {price}"
        );
    };

    let mut price = String::new();
    if !measured.prices.is_empty() {
        price += &format!(" Price: {}.", measured.prices.join(", "));
    }
    if finding.changes.iter().any(|change| change.to == "lease") {
        price += " Reads then rely on bounded clock drift.";
    }
    if measured.repairs {
        return format!("On its own, {changes} makes the run pass.{price}");
    }
    format!("On its own, {changes} saves a measured {saving} messages ({share}).{price}")
}

/// The part of the report with all findings.
pub(super) fn findings(report: &BudgetReport) -> Vec<Block> {
    let found = findings_with(report, FindingVerdict::Found).map(|it| told(report, it)).collect();
    let mut blocks = vec![heading("Findings"), Block::List(found)];
    blocks.extend(overlap(report));
    for (verdict, words) in WITHOUT_SAVING {
        let subjects = findings_with(report, verdict).map(|finding| finding.title);
        let subjects = Vec::from_iter(subjects);
        if !subjects.is_empty() {
            blocks.push(Block::Paragraph(format!("{words}: {}.", subjects.join("; "))));
        }
    }
    blocks
}

/// The part of the report with the results of the reruns.
pub(super) fn verification(report: &BudgetReport) -> Vec<Block> {
    let Some(verification) = &report.verification else {
        return Vec::new();
    };
    let Verification { seeds, messages, p50_latency_us, passed, rows, .. } = verification;
    let first = seeds.first().copied().unwrap_or_default();
    let mut blocks = vec![
        heading("Verified by rerun"),
        Block::Paragraph(format!(
            "{} runs in virtual time, starting at seed {first}. Unchanged: {} messages, median \
             latency {}, {passed} passed. Messages saved per run, by each finding alone or by the \
             advised changes together:",
            seeds.len(),
            spread(messages, |messages| number(messages, 0)),
            spread(p50_latency_us, time)
        )),
    ];
    let cells = rows.iter().map(|row| {
        vec![
            row.name.to_owned(),
            format!("{:.0}", row.expected.mean),
            format!("{:.0}", row.seen.mean),
            format!("{:.0}..{:.0}", row.seen.least, row.seen.most),
            or_dash(row.seen_of_expected),
            format!("{:.0}", row.p50_latency_us.mean),
            row.passed.to_string(),
        ]
    });
    let head = ["finding", "expected", "seen", "min..max", "ratio", "p50, µs", "passed"];
    blocks.push(table(&head, 1, cells.collect()));
    let failing = rows.iter().filter(|row| !row.failed_checks.is_empty());
    let fails = |row: &VerifiedRow| format!("{} fails: {}.", row.name, failures(row));
    blocks.extend(failing.map(fails).map(Block::Paragraph));
    blocks
}

/// The checks that the reruns with a change have failed.
fn failures(row: &VerifiedRow) -> String {
    let checks = row.failed_checks.iter().map(|check| {
        format!("{} in {}", failed_check(&check.name), counted(check.runs, "run", "runs"))
    });
    Vec::from_iter(checks).join(", ")
}

fn spread(spread: &Spread, told: fn(f64) -> String) -> String {
    format!("{} ({} to {})", told(spread.mean), told(spread.least), told(spread.most))
}

/// A finding in a few lines.
pub fn item(report: &BudgetReport, finding: &Finding) -> String {
    if finding.changes.is_empty() {
        return told(report, finding);
    }
    format!("{}. {}", finding.title, expected_effect(report, finding))
}
