//! What reruns have shown of a finding. [`Finding`] is a released type, so the results are among
//! its numbers.

use laconic_util::words::{measured, value};

use super::findings::subject;
use super::report::{Change, Finding, FindingVerdict, Number};

/// The name of the number that counts the reruns behind a saving.
const RERUNS: &str = "reruns";
/// The name of the number that is present if the change makes the failed run pass.
const REPAIRED: &str = "repaired";
/// The unit of each number that is a price.
const PRICE: &str = "after the change";
/// These findings report what has happened, which stays true if no setting helps.
const ABOUT_FAULTS: [&str; 2] = ["dead_letters", "disrupted_leaders"];

/// Changes of knobs as text: `fan_out thrifty → chain`.
pub fn changes(changes: &[Change]) -> String {
    let one = |change: &Change| {
        format!("{} {} → {}", change.knob, value(&change.from), value(&change.to))
    };
    changes.iter().map(one).collect::<Vec<_>>().join(", ")
}

/// Notes that the change of `finding` has saved these `messages` in `reruns` runs, and whether it
/// `repairs` a run that has failed.
pub fn confirm(finding: &mut Finding, messages: f64, reruns: usize, repairs: bool) {
    let runs = |name, value| Number { name, value, unit: "runs", text: measured(value, "runs") };
    finding.expected_saving = messages;
    finding.numbers.push(runs(RERUNS, reruns as f64));
    if repairs {
        finding.numbers.push(runs(REPAIRED, 1.0));
    }
}

/// Notes that the change of `finding` raises the figure `name` to `value`. `text` says so.
pub fn add_price(finding: &mut Finding, name: &'static str, value: f64, text: String) {
    finding.numbers.push(Number { name, value, unit: PRICE, text });
}

/// Takes back the change of `finding`. `result` is what the reruns have shown, as a clause.
pub fn withdraw(finding: &mut Finding, result: &str) {
    finding.summary += &format!(" But in reruns with {}, {result}.", changes(&finding.changes));
    if !ABOUT_FAULTS.contains(&finding.name) {
        finding.title = subject(finding);
        finding.verdict = FindingVerdict::Nothing;
    }
    finding.changes.clear();
    finding.expected_saving = 0.0;
}

/// Whether reruns have measured the saving of `finding`.
pub fn is_measured(finding: &Finding) -> bool {
    finding.numbers.iter().any(|number| number.name == RERUNS)
}

/// Whether the change of `finding` makes the failed run pass.
pub fn repairs(finding: &Finding) -> bool {
    finding.numbers.iter().any(|number| number.name == REPAIRED)
}

/// Whether the change of `finding` has made a figure noticeably worse.
pub fn has_price(finding: &Finding) -> bool {
    finding.numbers.iter().any(|number| number.unit == PRICE)
}

/// The measured price of `finding`, and what its change relies on. A space precedes each sentence.
pub(super) fn price(finding: &Finding) -> String {
    let mut words = String::new();
    if has_price(finding) {
        let prices = finding.numbers.iter().filter(|number| number.unit == PRICE);
        let prices = Vec::from_iter(prices.map(|number| number.text.as_str()));
        words += &format!(" Price: {}.", prices.join(", "));
    }
    if finding.changes.iter().any(|change| change.to == "lease") {
        words += " Reads then rely on bounded clock drift.";
    }
    words
}
