//! Puts the parts of the page together. The script replaces each part by its `data-part`.

use crate::Report;
use laconic_doctor::{Diagnosis, no_changes};
use laconic_history::{Evidence, Period};

use crate::console::absent::AbsentHistories;
use crate::console::budget::{answer, load, messages};
use crate::console::culprits::culprits;
use crate::console::levels::levels;
use crate::console::markup::{Html, muted_text, section, tag};
use crate::console::members::members;
use crate::console::timeline::timeline;
use crate::console::timers::TimerCheck;
use crate::console::verdict::verdict;

const REPORT_KEYBOARD_HINT: &str = "The cluster over time. The arrow keys read its values.";
const CONSOLE_KEYBOARD_HINT: &str = "Drag to diagnose a period. Keys: ← → read the values, Shift \
                               selects, and Esc clears.";

/// The content of each part.
#[derive(Default)]
struct Parts {
    verdict: Html,
    timeline: Html,
    /// The members, the changes, the culprits and the levels.
    side_panels: [Html; 4],
    messages: Html,
    load: Html,
}

/// The figures that differ most from before.
fn changes(diagnosis: &Diagnosis) -> Html {
    let content = match &diagnosis.changes[..] {
        [] => muted_text(no_changes(diagnosis)),
        changes => tag("ul").with_all(changes.iter().map(|change| tag("li").with(&change.words))),
    };
    section("What changed", "means, against the time before").class("changes").with(content)
}

impl Parts {
    fn new(evidence: &Evidence, report: &Report, is_selection: bool, timeline: Html) -> Parts {
        let diagnosis = &report.diagnosis;
        Parts {
            verdict: verdict(report, is_selection),
            timeline,
            side_panels: [
                members(evidence, diagnosis),
                changes(diagnosis),
                culprits(evidence, diagnosis.verdict.period).unwrap_or_default(),
                levels(diagnosis).unwrap_or_default(),
            ],
            messages: messages(report),
            load: load(report),
        }
    }

    /// The console begins with the cluster's health, and a report with the messages.
    fn arrange(self, is_report: bool) -> Html {
        let keys = if is_report { REPORT_KEYBOARD_HINT } else { CONSOLE_KEYBOARD_HINT };
        let part = |name: &str, content: Html| tag("div").set("data-part", name).with(content);
        let layers = ["selection", "cursor"].map(|name| tag("div").class(name).set("hidden", ""));
        let plot = tag("div").class("plot").set("tabindex", 0).set("role", "application");
        let plot = plot.set("aria-label", keys).with(part("timeline", self.timeline));
        let plot = plot.with(tag("div").class("overlay").with_all(layers));
        let charts = tag("section").with(plot).with(tag("p").class("quiet keys").with(keys));
        let side = ["members", "changes", "culprits", "levels"].into_iter().zip(self.side_panels);
        let side = tag("div").with_all(side.map(|(name, content)| part(name, content)));
        let verdict = part("verdict", self.verdict);
        let columns = tag("div").class("columns").with(charts).with(side);
        let messages = part("budget", self.messages);
        let parts =
            if is_report { [messages, verdict, columns] } else { [verdict, columns, messages] };
        tag("article").class("view").with_all(parts).with(part("load", self.load))
    }
}

/// The view of a console that has no evidence yet.
pub fn empty() -> Html {
    Parts::default().arrange(false)
}

/// The charts of `window`, and the report of the `selection` or else of that window.
pub fn explore(
    evidence: &Evidence,
    absent: &AbsentHistories,
    window: Period,
    selection: Option<Period>,
    timers: &mut TimerCheck,
) -> Html {
    let mut report = Report::of_period(evidence, selection.unwrap_or(window));
    timers.complete(&mut report, evidence);
    let verdict = &mut report.diagnosis.verdict;
    verdict.words.extend(absent.requests_in(verdict.period));

    let troubles = match selection {
        Some(_) => &Diagnosis::troubles(evidence, window),
        None => &report.diagnosis.troubles,
    };
    let timeline = timeline(&absent.added_to(evidence), window, troubles);
    Parts::new(evidence, &report, selection.is_some(), timeline).arrange(false)
}

/// The view of a `report` that was made of `evidence`.
pub fn fixed(evidence: &Evidence, report: &Report) -> Html {
    let Diagnosis { verdict, troubles, .. } = &report.diagnosis;
    let timeline = timeline(evidence, verdict.period, troubles);
    answer(report).with(Parts::new(evidence, report, false, timeline).arrange(true))
}
