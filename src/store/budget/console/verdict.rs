//! The verdict and its troubles, in the words of `laconic doctor`.

use crate::Report;
use laconic_doctor::{Severity, Status, Trouble, Verdict, details, label};
use laconic_util::words::{capital, spaced};

use crate::console::grid::period_words;
use crate::console::markup::{Element, sentence, tag};

/// Which period a report covers.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum PeriodChoice {
    /// The whole period that the charts show.
    Whole,
    /// A part that someone has selected.
    Selected,
}

/// The CSS class for a severity.
pub const fn css_class_of_severity(severity: Severity) -> &'static str {
    match severity {
        Severity::Hurt => "bad",
        Severity::Warning => "warn",
        Severity::Note => "unknown",
    }
}

/// A trouble's kind in a few words.
pub fn title(trouble: &Trouble) -> String {
    capital(&spaced(&trouble.kind.to_string()))
}

/// A trouble at this `place` in the list. Only the worst is unfolded, so that the charts keep their
/// room.
fn trouble(place: usize, trouble: &Trouble, verdict: &Verdict) -> Element {
    let summary = tag("summary")
        .set("data-key", format!("trouble-{place}"))
        .with(tag("span").class("title").with(tag("b").with(label(trouble))))
        .with(tag("strong").class("words").with(&*trouble.headline));
    let lines = details(trouble, verdict).into_iter().flat_map(|(label, words)| {
        [tag("dt").with(format!("{label}: ")), sentence(tag("dd"), &words)]
    });
    let entry =
        tag("details").class(format!("trouble {}", css_class_of_severity(trouble.severity)));
    let entry = entry.set("data-trouble", format!("{} {}", trouble.kind, trouble.culprit));
    let is_unfolded = place == 0 && trouble.severity != Severity::Note;
    let entry = if is_unfolded { entry.set("open", "") } else { entry };
    entry.with(summary).with(tag("dl").with_all(lines))
}

fn period(verdict: &Verdict, choice: PeriodChoice) -> Element {
    let is_known = verdict.status != Status::Unknown;
    let words = is_known.then(|| tag("span").class("quiet").with(period_words(verdict.period)));
    let actions = [("zoom", "Zoom in"), ("clear", "Clear the selection")].map(|(action, label)| {
        let button = tag("button").set("type", "button").set("data-action", action);
        button.set("data-key", action).with(label)
    });
    let actions = actions.into_iter().filter(|_| choice == PeriodChoice::Selected);
    tag("div").class("period").with_all(words).with_all(actions)
}

/// The top of the page.
pub fn verdict(report: &Report, choice: PeriodChoice) -> Element {
    let verdict = &report.diagnosis.verdict;
    let tone = match verdict.status {
        Status::Healthy => "good",
        Status::Warning => "warn",
        Status::Hurt => "bad",
        Status::Unknown => "unknown",
    };
    let first_end = verdict.words.find(". ").map_or(verdict.words.len(), |place| place + 1);
    let (headline, rest) = verdict.words.split_at(first_end);
    let head = tag("div")
        .class("head")
        .with(tag("h2").class("headline").with(headline))
        .with(tag("span").class("summary").with(rest))
        .with(period(verdict, choice));
    let troubles = report.diagnosis.troubles.iter().enumerate();
    let troubles = troubles.map(|(place, one)| trouble(place, one, verdict));
    let problems = report.problems.iter().map(|problem| {
        let title = tag("span").class("title").with(tag("b").with("Incomplete"));
        tag("div").class("trouble problem unknown").with(title).with(tag("span").with(&**problem))
    });
    let list = tag("div").class("troubles").with_all(troubles).with_all(problems);
    tag("section").class(format!("verdict {tone}")).with(head).with(list)
}
