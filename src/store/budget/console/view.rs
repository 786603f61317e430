//! Puts the parts of the page together. The script replaces each part by its `data-part`.

use crate::Report;
use laconic_doctor::Diagnosis;
use laconic_history::{Evidence, Period};

use crate::console::budget::{answer, load, messages};
use crate::console::changes::changes;
use crate::console::culprits::culprits;
use crate::console::levels::levels;
use crate::console::markup::{Element, Html, tag};
use crate::console::members::members;
use crate::console::timeline::timeline;
use crate::console::timers::TimerCheck;
use crate::console::verdict::{PeriodChoice, verdict};

const REPORT_KEYBOARD_HINT: &str = "The cluster over time. The arrow keys read its values.";
const CONSOLE_KEYBOARD_HINT: &str = "Drag to diagnose a period. Keys: ← → read the values, Shift \
                               selects, and Esc clears.";

/// The purpose of a page, which decides what comes first.
#[derive(Clone, Copy)]
enum Layout {
    /// The console begins with the cluster's health.
    Console,
    /// The report of `laconic budget` begins with the messages.
    Report,
}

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

impl Parts {
    fn new(evidence: &Evidence, report: &Report, choice: PeriodChoice, timeline: Html) -> Parts {
        let diagnosis = &report.diagnosis;
        let optional = |section: Option<Element>| section.map(Html::from).unwrap_or_default();
        Parts {
            verdict: verdict(report, choice).into(),
            timeline,
            side_panels: [
                members(evidence, diagnosis).into(),
                changes(diagnosis).into(),
                optional(culprits(evidence, diagnosis.verdict.period)),
                optional(levels(diagnosis)),
            ],
            messages: messages(report).into(),
            load: load(report).into(),
        }
    }

    fn arrange(self, layout: Layout) -> Html {
        let keys = match layout {
            Layout::Console => CONSOLE_KEYBOARD_HINT,
            Layout::Report => REPORT_KEYBOARD_HINT,
        };
        let part = |name: &str, content: Html| tag("div").set("data-part", name).with(content);
        let layers = ["selection", "cursor"].map(|name| tag("div").class(name).set("hidden", ""));
        let plot = tag("div").class("plot").set("tabindex", 0).set("role", "application");
        let plot = plot.set("aria-label", keys).with(part("timeline", self.timeline));
        let plot = plot.with(tag("div").class("overlay").with_all(layers));
        let charts = tag("section")
            .with(tag("div").class("scroll").with(plot))
            .with(tag("p").class("quiet keys").with(keys));
        let side = ["members", "changes", "culprits", "levels"].into_iter().zip(self.side_panels);
        let side = tag("div").with_all(side.map(|(name, content)| part(name, content)));
        let verdict = part("verdict", self.verdict);
        let columns = tag("div").class("columns").with(charts).with(side);
        let messages = part("budget", self.messages);
        let parts = match layout {
            Layout::Console => [verdict, columns, messages],
            Layout::Report => [messages, verdict, columns],
        };
        tag("article").class("view").with_all(parts).with(part("load", self.load)).into()
    }
}

/// The view of a console that has no evidence yet.
pub fn empty() -> Html {
    Parts::default().arrange(Layout::Console)
}

/// The charts of `window`, and the report of the `selection` or else of that window.
pub fn explore(
    evidence: &Evidence,
    window: Period,
    selection: Option<Period>,
    timers: &mut TimerCheck,
) -> Html {
    let mut report = Report::of_period(evidence, selection.unwrap_or(window));
    timers.complete(&mut report, evidence);

    let (choice, troubles) = match selection {
        Some(_) => (PeriodChoice::Selected, Diagnosis::troubles(evidence, window)),
        None => (PeriodChoice::Whole, report.diagnosis.troubles.clone()),
    };
    let timeline = timeline(evidence, window, &troubles).into();
    Parts::new(evidence, &report, choice, timeline).arrange(Layout::Console)
}

/// The view of a `report` that was made of `evidence`.
pub fn fixed(evidence: &Evidence, report: &Report) -> Html {
    let Diagnosis { verdict, troubles, .. } = &report.diagnosis;
    let timeline = timeline(evidence, verdict.period, troubles).into();
    let rest = Parts::new(evidence, report, PeriodChoice::Whole, timeline).arrange(Layout::Report);
    answer(report).with(rest).into()
}
