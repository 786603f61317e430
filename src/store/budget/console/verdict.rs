//! The verdict and its troubles, in the words of `laconic doctor`.

use crate::Report;
use laconic_doctor::{Diagnosis, Severity, Status, Trouble, Verdict, details, label};
use laconic_util::words::{capital, spaced};

use crate::console::grid::period_words;
use crate::console::markup::{Html, button, tag};

/// The CSS class for a severity.
pub const fn css_class_of_severity(severity: Severity) -> &'static str {
    match severity {
        Severity::Hurt => "bad",
        Severity::Warning => "warn",
        Severity::Note => "unknown",
    }
}

/// The CSS class for the worst trouble that `is_relevant`, if there is any.
pub fn blame(
    diagnosis: &Diagnosis,
    is_relevant: impl Fn(&&Trouble) -> bool,
) -> Option<&'static str> {
    let relevant = diagnosis.troubles.iter().filter(is_relevant);
    relevant.map(|trouble| trouble.severity).max().map(css_class_of_severity)
}

/// A trouble's kind in a few words.
pub fn title(trouble: &Trouble) -> String {
    capital(&spaced(&trouble.kind.to_string()))
}

/// A trouble at this `place` in the list. Only the worst is unfolded, so that the charts keep their
/// room.
fn trouble(place: usize, trouble: &Trouble, verdict: &Verdict) -> Html {
    let summary = tag("summary")
        .set("data-key", format!("trouble-{place}"))
        .with(tag("span").class("title").with(tag("b").with(label(trouble))))
        .with(tag("strong").class("words").with(&*trouble.headline));
    let lines = details(trouble, verdict).into_iter().flat_map(|(label, words)| {
        [tag("dt").with(format!("{label}: ")), tag("dd").with(Html::sentence(&words))]
    });
    let entry =
        tag("details").class(format!("trouble {}", css_class_of_severity(trouble.severity)));
    let entry = entry.set("data-trouble", format!("{} {}", trouble.kind, trouble.culprit));
    let is_unfolded = place == 0 && trouble.severity != Severity::Note;
    let entry = if is_unfolded { entry.set("open", "") } else { entry };
    entry.with(summary).with(tag("dl").with_all(lines))
}

fn period(verdict: &Verdict, is_selection: bool) -> Html {
    let is_known = verdict.status != Status::Unknown;
    let words = is_known.then(|| tag("span").class("quiet").with(period_words(verdict.period)));
    let actions = [("zoom", "Zoom in"), ("clear", "Clear the selection")]
        .map(|(action, label)| button(label).set("data-action", action).set("data-key", action));
    let actions = actions.into_iter().filter(|_| is_selection);
    tag("div").class("period").with_all(words).with_all(actions)
}

/// The top of the page. `is_selection` says that someone has selected the period of `report`.
pub fn verdict(report: &Report, is_selection: bool) -> Html {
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
        .with(period(verdict, is_selection));
    let troubles = report.diagnosis.troubles.iter().enumerate();
    let troubles = troubles.map(|(place, one)| trouble(place, one, verdict));
    let problems = report.problems.iter().map(|problem| {
        let title = tag("span").class("title").with(tag("b").with("Incomplete"));
        tag("div").class("trouble problem unknown").with(title).with(tag("span").with(&**problem))
    });
    let list = tag("div").class("troubles").with_all(troubles).with_all(problems);
    tag("section").class(format!("verdict {tone}")).with(head).with(list)
}
