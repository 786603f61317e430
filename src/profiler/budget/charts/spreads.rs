//! Compares distributions: one panel per figure and one row per profile, with a bar from the 10th
//! to the 90th percentile and a mark at the median.

use laconic_advice::Quantiles;

use super::bars::{BAR, ROW, Row};
use super::drawing::{Chart, Panel, Symbol, bar, disc, tip};

/// A profile's values.
#[derive(Clone, Debug, PartialEq)]
pub struct SpreadRow {
    /// Its name.
    pub name: String,
    /// Its percentiles.
    pub values: Quantiles,
    /// The median in words.
    pub value: String,
    /// The others in words. They are hidden where there is little room.
    pub more: String,
}

/// The height of a panel's title, in pixels.
const HEAD: f64 = 22.0;

/// A chart of these panels, each with its title, one below the other; `None` without a row.
pub fn spreads(title: &str, panels: &[(String, Vec<SpreadRow>)]) -> Option<Chart> {
    let drawn = Vec::from_iter(panels.iter().filter(|(_, rows)| !rows.is_empty()).map(draw));
    let signs = [
        (Symbol::Bar, "fill-accent faint", "10th to 90th percentile"),
        (Symbol::Disc, "fill-accent", "the median"),
    ];
    (!drawn.is_empty()).then(|| Chart::new("spreads", title, drawn).signs(signs))
}

fn draw((title, rows): &(String, Vec<SpreadRow>)) -> Panel {
    let mut panel = Panel::new(0.0, HEAD + rows.len() as f64 * ROW);
    panel.write(0.0, 13.0, title, "strong fill-ink");
    let most = rows.iter().map(|row| row.values.p90).fold(f64::MIN_POSITIVE, f64::max);
    for (place, SpreadRow { name, values, value, more }) in rows.iter().enumerate() {
        let row = Row::new(name.clone(), value.clone(), more.clone(), Vec::new());
        let top = row.draw(&mut panel, HEAD + place as f64 * ROW);
        let tooltip = || tip(format!("{name}\n{value} {more}"));
        let range = bar(values.p10 / most, values.p90 / most, top, BAR);
        panel.add(range.set("class", "mark faint fill-accent").add(tooltip()));
        let middle = disc(values.median / most, top + BAR / 2.0, BAR / 2.0);
        panel.add(middle.set("class", "median fill-accent").add(tooltip()));
    }
    panel
}
