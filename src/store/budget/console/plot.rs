//! Draws series over the time axis, with the report's panels and scales.

use std::fmt::Write;

use laconic_budget::drawing::{Panel, Symbol, text};
use laconic_budget::scale::{Scale, Spacing, coordinate};
use serde::Serialize;
use svg::node::element::{Path, SVG};

use crate::console::heat::Row;
use crate::console::series::{Series, Unit, peak};

/// The width of the labels at the left of every panel, in pixels.
pub const MARGIN: f64 = 208.0;
/// The height of a plot, and the room above it, in pixels.
const HEIGHT: f64 = 62.0;
const TOP_MARGIN: f64 = 14.0;
/// The height of a row of the heat map, in pixels.
const ROW_HEIGHT: f64 = 17.0;
/// The number of shades in the heat map. The style sheet has a colour for each, and each stands for
/// a third of the value of the one above.
pub const SHADES: u32 = 6;
/// The number of letters that fit into the margin.
const MAX_LABEL_CHARS: usize = 30;

/// A series as the tooltip shows it.
#[derive(Serialize)]
pub struct Readout {
    pub name: String,
    /// The words for each column; empty where there is nothing to say.
    pub values: Vec<String>,
}

impl Readout {
    pub fn of(name: &str, series: &Series, unit: Unit) -> Readout {
        let words = |value: &Option<f64>| value.filter(|it| *it > 0.0).map(|it| unit.words(it));
        let values = series.iter().map(|value| words(value).unwrap_or_default()).collect();
        Readout { name: name.to_owned(), values }
    }
}

/// How a series is drawn.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Style {
    Area,
    Line,
}

/// A series with its name and its colour.
pub struct Curve {
    pub name: &'static str,
    pub colour: &'static str,
    pub style: Style,
    pub series: Series,
}

/// Curves that share a scale.
pub struct Plot {
    pub title: &'static str,
    pub unit: Unit,
    pub curves: Vec<Curve>,
}

/// An area whose horizontal coordinates are columns, and whose vertical ones are pixels.
fn canvas(columns: usize, height: f64) -> SVG {
    SVG::new()
        .set("viewBox", format!("0 0 {columns} {height}"))
        .set("preserveAspectRatio", "none")
        .set("height", height)
}

/// The SVG path of a step chart of `series`. A gap in the values is a gap in the path.
fn step_chart_path(series: &Series, y: impl Fn(f64) -> f64, style: Style) -> String {
    let mut path = String::new();
    let mut first = 0;
    for run in series.chunk_by(|one, next| one.is_some() == next.is_some()) {
        if let Some(value) = run[0] {
            let start = if style == Style::Area { TOP_MARGIN + HEIGHT } else { y(value) };
            // Writing to a string does not fail.
            let _ = write!(path, "M{first} {}", coordinate(start));
            for value in run.iter().flatten() {
                let _ = write!(path, "V{}h1", coordinate(y(*value)));
            }
            if style == Style::Area {
                let _ = write!(path, "V{start}z");
            }
        }
        first += run.len();
    }
    path
}

impl Plot {
    /// The scale and its labelled values. Durations differ by factors, so their scale is
    /// logarithmic.
    fn scale(&self) -> (Scale, Vec<f64>) {
        let most = self.curves.iter().map(|curve| peak(&curve.series)).fold(1.0, f64::max);
        if self.unit != Unit::Micros {
            let scale = Scale::new(Spacing::Linear, 0.0, most * 1.05);
            return (scale, scale.ticks(3));
        }
        let values = self.curves.iter().flat_map(|curve| curve.series.iter().flatten());
        let least = values.copied().fold(1_000.0, f64::min).max(1.0).log10().floor() as i32;
        let top = (most.log10().ceil() as i32).max(least + 2);
        let powers = (least..=top).rev().step_by((top - least + 2) as usize / 3);
        let scale = Scale::new(Spacing::Logarithm, 10f64.powi(least), 10f64.powi(top));
        (scale, powers.map(|power| 10f64.powi(power)).collect())
    }

    /// The panel, with its title and its legend at the left.
    pub fn panel(&self) -> Panel {
        let (scale, ticks) = self.scale();
        let y = |value: f64| TOP_MARGIN + HEIGHT * (1.0 - scale.share(value).clamp(0.0, 1.0));
        let mut panel = Panel::new(MARGIN, TOP_MARGIN + HEIGHT + 4.0);
        panel.add_to_axis(text("0", TOP_MARGIN + 8.0, self.title).set("class", "strong fill-ink"));
        for tick in ticks {
            panel.label(y(tick), &self.unit.words(tick));
            panel.rule(y(tick));
        }
        let mut canvas = canvas(self.curves[0].series.len(), TOP_MARGIN + HEIGHT);
        for (place, Curve { name, colour, style, series }) in self.curves.iter().enumerate() {
            let (symbol, class) = match style {
                Style::Area => (Symbol::Square, format!("area fill-{colour}")),
                Style::Line => (Symbol::Line, format!("curve no-fill stroke-{colour}")),
            };
            let line = TOP_MARGIN + 23.0 + 14.0 * place as f64;
            panel.add_to_axis(symbol.at(8.0 / MARGIN, line - 4.0, &class));
            panel.add_to_axis(text("21", line, name).set("class", "fill-quiet"));
            let path = Path::new().set("d", step_chart_path(series, y, *style));
            canvas = canvas.add(path.set("class", class));
        }
        panel.add(canvas);
        panel
    }

    pub fn readouts(&self) -> impl Iterator<Item = Readout> {
        self.curves.iter().map(|curve| Readout::of(curve.name, &curve.series, self.unit))
    }
}

/// `name` without its start, if it is too long for the margin. The end tells prefixes apart.
pub fn label(name: &str) -> String {
    match name.chars().count().checked_sub(MAX_LABEL_CHARS) {
        Some(excess @ 1..) => "…".chars().chain(name.chars().skip(excess + 1)).collect(),
        _ => name.to_owned(),
    }
}

/// The shade of `value`, from 1 to [`SHADES`], in a map whose hottest cell has `most`.
fn shade(value: f64, most: f64) -> u32 {
    SHADES.saturating_sub((most / value).log(3.0) as u32).max(1)
}

/// The heat map of `rows`, whose hottest cell has `most`.
pub fn heat_map(rows: &[Row], columns: usize, most: f64) -> Panel {
    let height = ROW_HEIGHT * rows.len() as f64;
    let mut panel = Panel::new(MARGIN, height);
    let mut paths = vec![String::new(); SHADES as usize + 1];
    for (place, row) in rows.iter().enumerate() {
        let y = ROW_HEIGHT * place as f64;
        panel.add_to_axis(text("0", y + 12.0, &label(&row.prefix)).set("class", "fill-ink"));
        let shade_of = |rate: f64| if rate > 0.0 { shade(rate, most) } else { 0 };
        let shades = Vec::from_iter(row.rates.iter().map(|rate| rate.map(shade_of)));
        let mut first = 0;
        for run in shades.chunk_by(PartialEq::eq) {
            if let Some(shade) = run[0] {
                let width = run.len();
                paths[shade as usize] +=
                    &format!("M{first} {y}h{width}v{}h-{width}z", ROW_HEIGHT - 1.0);
            }
            first += run.len();
        }
    }
    let cells = paths.into_iter().enumerate().filter(|(_, path)| !path.is_empty());
    let cells = cells.map(|(shade, path)| {
        Path::new().set("d", path).set("class", format!("cells heat-{shade}"))
    });
    panel.add(cells.fold(canvas(columns, height), SVG::add));
    panel
}
