//! Compares distributions: one panel per figure and one row per profile, with a bar from the 10th
//! to the 90th percentile and a mark at the median.

use svg::node::element::TSpan;

use super::drawing::{Chart, Panel, Symbol, bar, disc, text, tip};

/// A number of several profiles.
#[derive(Clone, Debug, PartialEq)]
pub struct SpreadPanel {
    /// What the number is.
    pub title: String,
    /// The profiles.
    pub rows: Vec<SpreadRow>,
}

/// A profile's values.
#[derive(Clone, Debug, PartialEq)]
pub struct SpreadRow {
    /// Its name.
    pub name: String,
    /// The 10th percentile.
    pub p10: f64,
    /// The median.
    pub median: f64,
    /// The 90th percentile.
    pub p90: f64,
    /// The median in words.
    pub value: String,
    /// The others in words. They are hidden where there is little room.
    pub more: String,
}

const ROW: f64 = 30.0;
const HEAD: f64 = 22.0;
const BAR: f64 = 9.0;

/// A chart of these panels, one below the other; `None` without a row.
pub fn spreads(title: &str, panels: &[SpreadPanel]) -> Option<Chart> {
    let drawn: Vec<Panel> =
        panels.iter().filter(|panel| !panel.rows.is_empty()).map(draw).collect();
    let signs = [
        (Symbol::Bar, "fill-accent faint", "10th to 90th percentile"),
        (Symbol::Disc, "fill-accent", "the median"),
    ];
    let signs = signs.map(|(symbol, class, words)| (symbol, class.to_owned(), words.to_owned()));
    (!drawn.is_empty()).then(|| Chart::new("spreads", title, drawn).signs(signs))
}

fn draw(spread: &SpreadPanel) -> Panel {
    let mut panel = Panel::new(0.0, HEAD + spread.rows.len() as f64 * ROW);
    panel.add(text("0", 13.0, &spread.title).set("class", "strong fill-ink"));
    let most = spread.rows.iter().map(|row| row.p90).fold(f64::MIN_POSITIVE, f64::max);
    for (place, row) in spread.rows.iter().enumerate() {
        let y = HEAD + place as f64 * ROW;
        panel.add(text("0", y + 11.0, &row.name).set("class", "fill-ink"));
        let more = TSpan::new(format!(" {}", row.more)).set("class", "roomy");
        panel.add(text("100%", y + 11.0, &row.value).set("class", "end fill-ink").add(more));
        let rail = bar(0.0, 1.0, y + 15.0, BAR);
        panel.add(rail.set("class", "fill-soft"));
        let range = bar(row.p10 / most, row.p90 / most, y + 15.0, BAR);
        let tooltip = || tip(format!("{}\n{} {}", row.name, row.value, row.more));
        panel.add(range.set("class", "mark faint fill-accent").add(tooltip()));
        let middle = disc(row.median / most, y + 15.0 + BAR / 2.0, BAR / 2.0);
        panel.add(middle.set("class", "median fill-accent").add(tooltip()));
    }
    panel
}
