//! The charts of a report, as SVG. The page and a standalone picture have the same drawing; the
//! picture also has its own colours. Each chart has as many marks as the report has numbers, in
//! classes by which a test counts them.

mod bars;
mod curves;
pub mod drawing;
mod frontier;
mod matrix;
mod palette;
pub mod scale;
mod seconds;
mod setting;
mod settings;
mod spreads;
mod stages;
pub mod waterfall;

pub use bars::bar_chart;
pub use drawing::{Chart, STYLE};
pub use frontier::frontier_chart;
pub use palette::of_page as colours;
pub use setting::curve_chart;
pub use spreads::{SpreadRow, spreads};

use super::report::BudgetReport;

/// Draws a chart of a report; `None` if the report has nothing to draw.
type Draw = fn(&BudgetReport) -> Option<Chart>;

/// Every chart: its name, its line in a help text, and its function.
const CHARTS: [(&str, &str, Draw); 14] = [
    ("figures", "the three figures: the minimum, and what exceeds it by cause", bars::figures),
    ("references", "what the same puts would have cost", bars::references),
    ("limits", "limits, and what was spent", bars::limits),
    ("seconds", "messages per second, with leaders and faults", seconds::seconds),
    ("knobs", "settings over time, as the leader's controller set them", settings::settings),
    ("causes", "messages by type and cause", bars::causes),
    ("fates", "message outcomes, by cause", bars::fates),
    ("phases", "when they were sent, by cause", bars::phases),
    ("matrix", "messages by sender and receiver", matrix::matrix),
    ("trade_off", "messages against delay, with the minimum", curves::trade_off),
    ("latency", "request latency by stage", stages::latency),
    ("story", "a slow request, stage by stage", stages::story),
    ("linger_saved", "messages that a longer linger saves", curves::linger_saved),
    ("linger_wait", "the wait that it adds", curves::linger_wait),
];

/// The names of all charts, each with what it shows.
pub fn names() -> impl Iterator<Item = (&'static str, &'static str)> {
    CHARTS.iter().map(|(name, shows, _)| (*name, *shows))
}

/// The chart `name` of a report; `None` if there is no such chart, or nothing to draw.
pub fn chart(report: &BudgetReport, name: &str) -> Option<Chart> {
    let (_, _, draw) = CHARTS.iter().find(|(known, _, _)| *known == name)?;
    draw(report)
}
