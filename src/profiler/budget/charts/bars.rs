//! Charts of bars: one bar a row, whole or in parts, below its name and its number.

use laconic_raft::Form;
use laconic_util::words::{
    bytes, capital, count, counted, limit as limit_in_words, limited, number, percent, spaced, time,
};
use svg::node::element::TSpan;

use super::super::report::{BudgetReport, Figure, TableRow};
use super::super::terms::outcome;
use super::drawing::{Chart, Panel, bar, text, tip};
use super::palette::{self, cause_key};

/// The heights of a row and of its bar, in pixels.
pub(super) const ROW: f64 = 40.0;
pub(super) const BAR: f64 = 13.0;

/// One row.
#[derive(Default)]
pub(super) struct Row {
    name: String,
    value: String,
    /// Text beside the value, where there is room.
    more: String,
    parts: Vec<Part>,
    is_strong: bool,
}

/// One part of a bar.
pub(super) struct Part {
    class: String,
    /// The part's share of the whole width.
    share: f64,
    tooltip: String,
}

impl Row {
    pub fn new(name: String, value: String, more: String, parts: Vec<Part>) -> Row {
        Row { name, value, more, parts, is_strong: false }
    }

    /// Draws the row below the height `y`. Returns the top of its bar.
    pub fn draw(&self, panel: &mut Panel, y: f64) -> f64 {
        let weight = if self.is_strong { "strong " } else { "" };
        panel.write(0.0, y + 13.0, &self.name, &format!("{weight}fill-ink"));
        let mut value = text("100%", y + 13.0, &self.value);
        if !self.more.is_empty() {
            let more = TSpan::new(format!(" · {}", self.more)).set("class", "roomy fill-quiet");
            value = value.add(more);
        }
        panel.add(value.set("class", format!("{weight}end fill-ink")));

        let (mut from, top) = (0.0, y + 19.0);
        panel.add(bar(0.0, 1.0, top, BAR).set("class", "fill-soft"));
        for Part { class, share, tooltip } in &self.parts {
            let mark = bar(from, from + share, top, BAR);
            panel.add(mark.set("class", class.as_str()).add(tip(tooltip)));
            from += share;
        }
        top
    }
}

/// A chart of these `rows`; `None` if there are none.
fn draw(name: &'static str, title: &str, rows: impl Iterator<Item = Row>) -> Option<Chart> {
    let rows = Vec::from_iter(rows);
    let mut panel = Panel::new(0.0, rows.len() as f64 * ROW - 4.0);
    for (place, row) in rows.iter().enumerate() {
        row.draw(&mut panel, place as f64 * ROW);
    }
    (!rows.is_empty()).then(|| Chart::new(name, title, vec![panel]))
}

/// A part in `colour` that stands for a number of the report.
fn mark(colour: &str, share: f64, tooltip: String) -> Part {
    Part { class: format!("mark fill-{colour}"), share, tooltip }
}

/// A chart of shares. Each row has its name, a remark, and its share of 1.
pub fn bar_chart(
    name: &'static str,
    title: &str,
    rows: impl Iterator<Item = (String, String, f64)>,
) -> Option<Chart> {
    let row = |(name, more, share)| {
        Row::new(name, percent(share), more, vec![mark("accent", share, percent(share))])
    };
    draw(name, title, rows.map(row))
}

/// A part for each cause that has messages.
fn by_cause(report: &BudgetReport, counts: &[u64], most: u64) -> Vec<Part> {
    let causes = report.causes.iter().zip(counts).filter(|(_, messages)| **messages > 0);
    let part = |(cause, messages): (&&str, &u64)| {
        let tooltip = format!("{}: {}", spaced(cause), counted(*messages, "message", "messages"));
        mark(cause, *messages as f64 / most.max(1) as f64, tooltip)
    };
    causes.map(part).collect()
}

/// Each figure: its floor, and its excess by cause.
pub fn figures(report: &BudgetReport) -> Option<Chart> {
    let excess = report.figures.iter().flat_map(|figure| &figure.excess);
    let mut causes = report.observation().by_cause;
    causes.retain(|(cause, _)| excess.clone().any(|it| it.cause == *cause && it.value > 0.0));
    let key = causes.into_iter().map(|(cause, _)| (palette::colour(cause), spaced(cause)));
    let rows = report.figures.iter().filter_map(figure);
    let chart = draw("figures", "Measured values and their minimums", rows)?;
    Some(chart.colours([("floor", "minimum".to_owned())]).colours(key))
}

fn figure(figure: &Figure) -> Option<Row> {
    let value = figure.value?;
    let floor = figure.floor?;
    let excess = || figure.excess.iter().filter(|share| share.value > 0.0);
    let whole = floor + excess().map(|share| share.value).sum::<f64>();
    let whole = if whole > 0.0 { whole } else { 1.0 };
    let mut parts = Vec::new();
    if floor > 0.0 {
        let tooltip = format!("minimum: {}", number(floor, 2));
        parts.push(Part { class: "fill-floor".to_owned(), share: floor / whole, tooltip });
    }
    parts.extend(excess().map(|share| {
        let tooltip =
            format!("{}: {} above the minimum", spaced(share.cause), number(share.value, 2));
        mark(palette::colour(share.cause), share.value / whole, tooltip)
    }));
    let ratio = figure.ratio.map(|ratio| format!("{} × the minimum", number(ratio, 2)));
    let value = format!("{}, minimum {}", number(value, 2), number(floor, 2));
    Some(Row::new(figure.title.to_owned(), value, ratio.unwrap_or_default(), parts))
}

/// `words`, followed by these `messages` for each put of the run, if it had any.
fn with_per_put(words: String, messages: f64, report: &BudgetReport) -> String {
    match report.run.puts {
        0 => words,
        puts => format!("{words} · {} per put", number(messages / puts as f64, 2)),
    }
}

/// What the same puts would have cost, with the run among them, least first.
pub fn references(report: &BudgetReport) -> Option<Chart> {
    const RUN: &str = "This run";
    let mut all = vec![(RUN, report.run.messages as f64, None)];
    all.extend(report.references.iter().map(|it| (it.title.as_str(), it.messages, it.ratio)));
    all.sort_by(|one, other| one.1.total_cmp(&other.1));
    let most = all.last()?.1.max(1.0);

    let rows = all.into_iter().map(|(title, messages, ratio)| {
        let value = with_per_put(number(messages, 0), messages, report);
        let ratio = ratio.map(|ratio| format!("the run sent {} × as many", number(ratio, 2)));
        let (name, more) = (capital(title), ratio.unwrap_or_default());
        let colour = if title == RUN { "accent" } else { "reference" };
        let parts = vec![mark(colour, messages / most, format!("{name}\n{value}\n{more}"))];
        Row { name, value, more, parts, is_strong: title == RUN }
    });
    draw("references", "What the same puts would have cost, in messages", rows)
}

/// Limits, and what the run spent.
pub fn limits(report: &BudgetReport) -> Option<Chart> {
    let rows = report.limits.iter().map(|limit| {
        let ratio = limit.spent.unwrap_or_default() / limit.allowed;
        let share = if limit.allowed > 0.0 { ratio.min(1.0) } else { 1.0 };
        let spent = limit.spent.map_or("unknown".to_owned(), |spent| limited(limit.name, spent));
        let (colour, over) = if limit.exceeded { ("bad", ", exceeded") } else { ("accent", "") };
        let value = format!("{spent} of {}{over}", limited(limit.name, limit.allowed));
        let name = format!("{} ({})", capital(&limit_in_words(limit.name)), limit.stated_by);
        let parts = vec![mark(colour, share, value.clone())];
        Row { name, value, parts, is_strong: limit.exceeded, ..Row::default() }
    });
    draw("limits", "Limits, and what was spent", rows)
}

/// How strong a cause's colour is, by the form of its messages. An answer has the colour of what it
/// answers, but paler.
const TINTS: [(Form, &str, &str); Form::COUNT] = [
    (Form::Own, "", "dark: requests"),
    (Form::Relay, " tint-3", "lighter: relays"),
    (Form::Ack, " tint-2", "pale: acknowledgements"),
    (Form::Reject, " tint-1", "palest: rejections"),
];

/// Messages by the cause that they are charged to, in parts by form.
pub fn causes(report: &BudgetReport) -> Option<Chart> {
    let by_cause = report.observation().by_cause;
    let most = by_cause.iter().map(|(_, messages)| *messages).fold(1.0, f64::max);
    let part = |row: &TableRow| {
        let messages = counted(row.count, "message", "messages");
        let tooltip =
            format!("{}: {}\n{messages}, {}", spaced(row.kind), row.words, bytes(row.bytes));
        let tint = TINTS.iter().find(|(form, ..)| form.name() == row.form).map_or("", |it| it.1);
        mark(&format!("{}{tint}", palette::colour(row.cause)), row.count as f64 / most, tooltip)
    };
    let rows = by_cause.iter().filter(|(_, messages)| *messages > 0.0).map(|&(cause, messages)| {
        let own = report.table.iter().filter(|row| row.cause == cause);
        let share = own.clone().map(|row| row.share).sum();
        let size = bytes(own.clone().map(|row| row.bytes).sum());
        let value = format!("{} · {}", number(messages, 0), percent(share));
        let more = with_per_put(size, messages, report);
        Row::new(spaced(cause), value, more, own.map(part).collect())
    });

    let used = TINTS.iter().filter(|it| report.table.iter().any(|row| row.form == it.0.name()));
    let key = used.map(|(_, tint, words)| (format!("accent{tint}"), (*words).to_owned()));
    Some(draw("causes", "Messages by cause, with their relays and replies", rows)?.colours(key))
}

/// Messages by their fate.
pub fn fates(report: &BudgetReport) -> Option<Chart> {
    let most = report.fates.iter().map(|row| row.count).max()?;
    let rows = report.fates.iter().filter(|row| row.count > 0).map(|row| {
        let parts = by_cause(report, &row.by_cause, most);
        Row::new(outcome(row.fate), count(row.count), bytes(row.bytes), parts)
    });
    Some(draw("fates", "Message outcomes, by cause", rows)?.colours(cause_key(report)))
}

/// Messages by the phase in which they were sent.
pub fn phases(report: &BudgetReport) -> Option<Chart> {
    let most = report.phases.iter().map(|row| row.messages).max()?;
    let rows = report.phases.iter().map(|row| {
        let name = format!("{}, {}", row.phase, time(row.duration_us as f64));
        let rate = match row.duration_us {
            0 => String::new(),
            us => format!("{} per second", number(row.messages as f64 * 1e6 / us as f64, 1)),
        };
        Row::new(name, count(row.messages), rate, by_cause(report, &row.by_cause, most))
    });
    Some(draw("phases", "When the messages were sent, by cause", rows)?.colours(cause_key(report)))
}
