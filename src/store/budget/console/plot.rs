//! Draws series over the time axis, with the report's panels and scales.

use laconic_budget::drawing::{Panel, Plane, Symbol, text};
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

/// A series with its name and its colour.
pub struct Curve {
    name: &'static str,
    colour: &'static str,
    is_area: bool,
    series: Series,
}

/// A series that is drawn as an area.
pub const fn area(name: &'static str, colour: &'static str, series: Series) -> Curve {
    Curve { name, colour, is_area: true, series }
}

/// A series that is drawn as a line.
pub const fn line(name: &'static str, colour: &'static str, series: Series) -> Curve {
    Curve { name, colour, is_area: false, series }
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
fn step_chart_path(series: &Series, plane: &Plane, is_area: bool) -> String {
    let mut path = String::new();
    let mut first = 0;
    for run in series.chunk_by(|one, next| one.is_some() == next.is_some()) {
        if let Some(value) = run[0] {
            let y = |value: f64| coordinate(plane.height(value));
            let steps = String::from_iter(run.iter().flatten().map(|it| format!("V{}h1", y(*it))));
            let (start, end) =
                if is_area { (y(0.0), format!("V{}z", y(0.0))) } else { (y(value), String::new()) };
            path += &format!("M{first} {start}{steps}{end}");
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
            let scale = Scale::up_to(most * 1.05);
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
        let mut plane = Plane::new(MARGIN, [TOP_MARGIN, HEIGHT, 4.0], Scale::up_to(1.0), scale);
        plane.panel.title(TOP_MARGIN + 8.0, self.title, "strong fill-ink");
        plane.ticks_left(&ticks, |tick| self.unit.words(tick));

        let mut canvas = canvas(self.curves[0].series.len(), TOP_MARGIN + HEIGHT);
        for (place, Curve { name, colour, is_area, series }) in self.curves.iter().enumerate() {
            let (symbol, class) = match is_area {
                true => (Symbol::Square, format!("area fill-{colour}")),
                false => (Symbol::Line, format!("curve no-fill stroke-{colour}")),
            };
            let line = TOP_MARGIN + 23.0 + 14.0 * place as f64;
            plane.panel.add_to_axis(symbol.at(8.0 / MARGIN, line - 4.0, &class));
            plane.panel.add_to_axis(text("21", line, name).set("class", "fill-quiet"));
            let path = Path::new().set("d", step_chart_path(series, &plane, *is_area));
            canvas = canvas.add(path.set("class", class));
        }
        plane.panel.add(canvas);
        plane.panel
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
        panel.label(y + 8.0, &label(&row.prefix));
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
