//! The verdict and its troubles, in the words of `laconic doctor`.

use laconic_budget::words::{capital, spaced};
use laconic_doctor::{Severity, Status, Trouble, Verdict, when};
use laconic_store_budget::Report;

use crate::grid::period_words;
use crate::markup::{Element, sentence, tag};

/// Which period a report is of.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Choice {
    /// All that the charts show.
    Whole,
    /// A part that someone has selected.
    Selected,
}

/// The style's name for a severity.
pub const fn tone(severity: Severity) -> &'static str {
    match severity {
        Severity::Hurt => "bad",
        Severity::Warning => "warn",
        Severity::Note => "unknown",
    }
}

/// A trouble's kind in a few words.
pub fn title(trouble: &Trouble) -> String {
    capital(&spaced(trouble.name))
}

/// A trouble at this `place` in the list. Only the worst is unfolded, so that the charts keep their
/// room.
fn trouble(place: usize, trouble: &Trouble, verdict: &Verdict) -> Element {
    let title = tag("b").with(title(trouble));
    let kind = match trouble.severity {
        Severity::Hurt => "",
        Severity::Warning => "Warning: ",
        Severity::Note => "Note: ",
    };
    let words = tag("span").class("words").with(kind);
    let effect =
        tag("span").class("effect").with(format!(" {} {}", when(trouble, verdict), trouble.effect));
    let advice = (!trouble.advice.is_empty())
        .then(|| sentence(tag("p").with(tag("strong").with("What to do: ")), &trouble.advice));
    let summary = tag("summary")
        .set("data-key", format!("trouble-{place}"))
        .with(tag("span").class("title").with(title).with(tag("span").with(&*trouble.culprit)))
        .with(sentence(words, &trouble.words).with(effect));
    let entry = tag("details").class(format!("trouble {}", tone(trouble.severity)));
    let entry = entry.set("data-trouble", format!("{} {}", trouble.name, trouble.culprit));
    let entry = if place == 0 { entry.set("open", "") } else { entry };
    entry.with(summary).with_all(advice)
}

fn period(verdict: &Verdict, choice: Choice) -> Element {
    let is_known = verdict.status != Status::Unknown;
    let words = is_known.then(|| tag("span").class("quiet").with(period_words(verdict.period)));
    let actions = [("zoom", "Zoom in"), ("clear", "Clear the selection")].map(|(action, label)| {
        let button = tag("button").set("type", "button").set("data-action", action);
        button.set("data-key", action).with(label)
    });
    let actions = actions.into_iter().filter(|_| choice == Choice::Selected);
    tag("div").class("period").with_all(words).with_all(actions)
}

/// The top of the page.
pub fn verdict(report: &Report, choice: Choice) -> Element {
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
