//! What charts are drawn with. A chart is a column of panels. Each panel is an axis of fixed width
//! and beside it an area whose horizontal coordinates are percent. So the same drawing fits every
//! width, and no text is scaled. All text goes into text nodes, never into attributes.

use std::fmt::Display;

use laconic_util::words::wrap;
use svg::Node;
use svg::node::element::{Circle, Group, Line, Path, Rectangle, SVG, Text, Title};

use super::palette;
use super::scale::{Scale, coordinate, percent};
use crate::markup::{Html, tag};

/// A chart.
#[derive(Clone, Debug)]
pub struct Chart {
    /// The chart's name on the command line and in the page.
    pub name: &'static str,
    /// The chart's title.
    pub title: String,
    /// Its legend: each symbol with its class and its words.
    key: Vec<(Symbol, String, String)>,
    panels: Vec<Panel>,
}

/// A symbol at a point.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Symbol {
    /// A filled square, for a colour.
    Square,
    /// A thick bar along the row.
    Bar,
    /// A line along the row.
    Line,
    /// A triangle.
    Triangle,
    /// A diamond.
    Diamond,
    /// A cross.
    Cross,
    /// A disc.
    Disc,
}

/// A part of a chart: an axis at the left and the area beside it.
#[derive(Clone, Debug)]
pub struct Panel {
    margin: f64,
    height: f64,
    axis: Group,
    room: Group,
}

/// Width of a standalone picture, in pixels.
const WIDTH: f64 = 760.0;
/// Margin around a standalone picture, in pixels.
const PADDING: f64 = 16.0;
/// How far something may reach beyond the area's right edge, in pixels: half of a tick's label.
const OVERHANG: f64 = 16.0;
/// Height of a line of the legend, and width of a letter in it, in pixels.
const KEY_LINE: f64 = 20.0;
const LETTER: f64 = 6.6;

/// The style of text and lines in charts, for pages and pictures.
pub const STYLE: &str = include_str!("../assets/charts.css");

impl Chart {
    /// A chart of these panels, one below the other.
    pub fn new(name: &'static str, title: impl Into<String>, panels: Vec<Panel>) -> Chart {
        Chart { name, title: title.into(), key: Vec::new(), panels }
    }

    /// Adds a legend of colours: the name of each, and its words.
    pub fn colours(self, entries: impl IntoIterator<Item = (impl Display, String)>) -> Chart {
        let entry = |(colour, words)| (Symbol::Square, format!("fill-{colour}"), words);
        self.signs(entries.into_iter().map(entry))
    }

    /// Adds a legend of symbols: each with its class and its words.
    pub fn signs<S: Into<String>>(
        mut self,
        entries: impl IntoIterator<Item = (Symbol, S, S)>,
    ) -> Chart {
        for (symbol, class, words) in entries {
            self.key.push((symbol, class.into(), words.into()));
        }
        self
    }

    /// The chart for a page that has the style already. It takes the page's width.
    pub fn html(&self) -> Html {
        let key = self.key.iter().map(|(symbol, class, words)| {
            let picture = bare(symbol.in_key(0.0, 12.0, class)).set("width", 18).set("height", 14);
            tag("span").with(Html::trusted(picture)).with(words)
        });
        let panels = self.panels.iter().map(|Panel { margin, height, axis, room }| {
            let axis = bare(axis.clone()).set("width", coordinate(*margin));
            let room = bare(room.clone()).set("class", "room");
            let parts = [axis, room].map(|it| Html::trusted(it.set("height", coordinate(*height))));
            tag("div").class("panel").with_all(parts)
        });
        let legend = (!self.key.is_empty()).then(|| tag("div").class("legend").with_all(key));
        tag("figure").set("data-chart", self.name).with_all(legend).with_all(panels)
    }

    /// The chart as a standalone picture, with its title and its colours.
    pub fn picture(&self) -> String {
        let width = WIDTH - 2.0 * PADDING;
        let mut drawing = Group::new();
        drawing.append(text("0", 14.0, &self.title).set("class", "title fill-ink"));
        let mut y = 30.0;
        for panel in &self.panels {
            let room = (width - panel.margin - OVERHANG).max(0.0);
            for (x, width, part) in
                [(0.0, panel.margin, &panel.axis), (panel.margin, room, &panel.room)]
            {
                let part = bare(part.clone()).set("x", coordinate(x)).set("y", coordinate(y));
                let height = coordinate(panel.height);
                drawing.append(part.set("width", coordinate(width)).set("height", height));
            }
            y += panel.height + 6.0;
        }
        y += self.draw_key(&mut drawing, y, width);
        let height = y + 2.0 * PADDING;
        let drawing = drawing.set("transform", format!("translate({PADDING} {PADDING})"));
        let style = format!("{STYLE}{}", palette::of_picture(&drawing.to_string()));
        let background = Rectangle::new().set("width", "100%").set("height", "100%");
        let picture = SVG::new()
            .set("viewBox", format!("0 0 {WIDTH} {}", coordinate(height)))
            .set("width", WIDTH)
            .set("height", coordinate(height))
            .set("role", "img")
            .add(Title::new(self.title.as_str()))
            .add(svg::node::element::Style::new(format!("{style}{ALONE}")))
            .add(background.set("class", "background"))
            .add(drawing);
        format!("{picture}\n")
    }

    /// Draws the legend at the height `y`. Returns its height.
    fn draw_key(&self, drawing: &mut Group, y: f64, width: f64) -> f64 {
        let (mut x, mut line) = (0.0, 0.0);
        for (symbol, class, words) in &self.key {
            let room = 22.0 + LETTER * words.chars().count() as f64 + 14.0;
            if x > 0.0 && x + room > width {
                (x, line) = (0.0, line + 1.0);
            }
            let height = y + line * KEY_LINE;
            drawing.append(symbol.in_key(x, height + 12.0, class));
            let lines = wrap(words, ((width - 22.0) / LETTER) as usize, "", "");
            for (place, words) in lines.lines().enumerate() {
                let baseline = height + 12.0 + place as f64 * KEY_LINE;
                let words = text(&coordinate(x + 22.0), baseline, words);
                drawing.append(words.set("class", "fill-quiet"));
            }
            line += lines.lines().skip(1).count() as f64;
            x += room;
        }
        if self.key.is_empty() { 0.0 } else { (line + 1.0) * KEY_LINE }
    }
}

/// The style that a standalone picture has in addition to the page's.
const ALONE: &str = ".background { fill: #ffffff; }
@media (prefers-color-scheme: dark) { .background { fill: #181c22; } }
";

impl Symbol {
    /// The symbol, drawn around the origin.
    fn drawn(self, class: &str) -> Path {
        let path = match self {
            Symbol::Square => "M-6-6h12v12h-12z",
            Symbol::Bar => "M-8-4h16v8h-16z",
            Symbol::Line => "M-8 0h16",
            Symbol::Triangle => "M0-6L5.5 4.5H-5.5z",
            Symbol::Diamond => "M0-6L5 0L0 6L-5 0z",
            Symbol::Cross => "M-4.5-4.5L4.5 4.5M-4.5 4.5L4.5-4.5",
            Symbol::Disc => "M-5.5 0a5.5 5.5 0 1 0 11 0a5.5 5.5 0 1 0-11 0",
        };
        Path::new().set("d", path).set("class", format!("sign {class}"))
    }

    /// The symbol in a legend, before words on this `baseline`.
    fn in_key(self, x: f64, baseline: f64, class: &str) -> Group {
        let place = format!("translate({} {})", coordinate(x + 8.0), coordinate(baseline - 4.0));
        Group::new().set("transform", place).add(self.drawn(class))
    }

    /// The symbol at the share `x` of the width.
    pub fn at(self, x: f64, y: f64, class: &str) -> SVG {
        let place = bare(Group::new()).set("x", percent(x)).set("y", coordinate(y));
        place.add(self.drawn(class))
    }
}

impl Panel {
    /// A panel of this height, with an axis as wide as `margin`.
    pub fn new(margin: f64, height: f64) -> Panel {
        Panel { margin, height, axis: Group::new(), room: Group::new() }
    }

    /// Adds to the axis, whose coordinates are pixels.
    pub fn add_to_axis(&mut self, node: impl Into<Box<dyn Node>>) {
        self.axis.append(node);
    }

    /// Adds to the area, whose horizontal coordinates are percent.
    pub fn add(&mut self, node: impl Into<Box<dyn Node>>) {
        self.room.append(node);
    }

    /// Writes `words` at the left edge of the axis.
    pub fn title(&mut self, baseline: f64, words: &str, class: &str) {
        self.axis.append(text("0", baseline, words).set("class", class));
    }

    /// Writes `words` at the share `x` of the area.
    pub fn write(&mut self, x: f64, baseline: f64, words: &str, class: &str) {
        self.room.append(text(&percent(x), baseline, words).set("class", class));
    }

    /// Writes `words` behind a bar that ends at the share `x`.
    pub fn write_behind(&mut self, x: f64, baseline: f64, words: &str, class: &str) {
        self.room.append(text(&percent(x), baseline, words).set("dx", 6).set("class", class));
    }

    /// A label of the axis for the height `y`.
    pub fn label(&mut self, y: f64, words: &str) {
        let x = coordinate(self.margin - 8.0);
        self.axis.append(text(&x, y + 4.0, words).set("class", "end fill-quiet"));
    }

    /// Ticks below the height `y`, each at a share of the width, with words. Where there is little
    /// room, every second one is hidden.
    pub fn ticks_below(&mut self, y: f64, ticks: &[(f64, String)]) {
        let width = |words: &str| (0.035 * words.len() as f64).max(0.2);
        let is_crowded = ticks.windows(2).any(|pair| pair[1].0 - pair[0].0 < width(&pair[0].1));
        for (place, (x, words)) in ticks.iter().enumerate() {
            self.add(segment((*x, y), (*x, y + 4.0), "stroke-line"));
            let class = if place % 2 == 1 && is_crowded { " roomy" } else { "" };
            self.write(*x, y + 16.0, words, &format!("middle fill-quiet{class}"));
        }
    }
}

/// A panel with a scale across and a scale upwards. Its methods take values of these scales.
pub struct Plane {
    /// The panel, for all other marks.
    pub panel: Panel,
    x: Scale,
    y: Scale,
    /// Where the scale upwards ends and begins, in pixels from the panel's top.
    top: f64,
    bottom: f64,
}

impl Plane {
    /// A plane of this `height`, with room `above` and `below` it, in pixels.
    pub fn new(margin: f64, [above, height, below]: [f64; 3], x: Scale, y: Scale) -> Plane {
        let bottom = above + height;
        Plane { panel: Panel::new(margin, bottom + below), x, y, top: above, bottom }
    }

    /// The height of `value`, in pixels from the panel's top.
    pub fn height(&self, value: f64) -> f64 {
        self.bottom - (self.bottom - self.top) * self.y.share(value).clamp(0.0, 1.0)
    }

    fn place(&self, (x, y): (f64, f64)) -> (f64, f64) {
        (self.x.share(x), self.height(y))
    }

    /// Names both axes.
    pub fn name_axes(&mut self, across: &str, upwards: &str) {
        self.panel.title(12.0, &format!("↑ {upwards}"), "fill-quiet");
        self.panel.write(1.0, self.bottom + 34.0, &format!("{across} →"), "end fill-quiet");
    }

    /// The ticks of the scale upwards, each with a line across.
    pub fn ticks_left(&mut self, ticks: &[f64], label: impl Fn(f64) -> String) {
        for tick in ticks {
            let y = self.height(*tick);
            self.panel.label(y, &label(*tick));
            self.panel.add(segment((0.0, y), (1.0, y), "stroke-line"));
        }
    }

    /// The ticks of the scale across.
    pub fn ticks_below(&mut self, ticks: &[f64], label: impl Fn(f64) -> String) {
        let ticks = Vec::from_iter(ticks.iter().map(|tick| (self.x.share(*tick), label(*tick))));
        self.panel.ticks_below(self.bottom, &ticks);
    }

    /// Straight lines through `points`.
    pub fn curve(&mut self, points: &[(f64, f64)], class: &str) {
        for pair in points.windows(2).filter(|pair| pair[0] != pair[1]) {
            self.panel.add(segment(self.place(pair[0]), self.place(pair[1]), class));
        }
    }

    /// A line that keeps the height of each of `points` until the next one.
    pub fn steps(&mut self, points: &[(f64, f64)], class: &str) {
        for pair in points.windows(2) {
            self.curve(&[pair[0], (pair[1].0, pair[0].1), pair[1]], class);
        }
    }

    /// A dashed line upwards at the value `x`, with `words` above it.
    pub fn flag(&mut self, x: f64, words: &str, colour: &str) {
        let (x, class) = (self.x.share(x), format!("dashed stroke-{colour}"));
        self.panel.add(segment((x, self.top - 4.0), (x, self.bottom), &class));
        self.panel.write(x, self.top - 8.0, words, &format!("middle strong fill-{colour}"));
    }

    /// A disc with a tooltip.
    pub fn mark(&mut self, point: (f64, f64), radius: f64, class: &str, tooltip: String) {
        let (x, y) = self.place(point);
        self.panel.add(disc(x, y, radius).set("class", class).add(tip(tooltip)));
    }
}

/// An SVG element with coordinates of its own, or with parts that may reach outside. It is always
/// inside another SVG element or in HTML, so it needs no namespace.
fn bare(content: Group) -> SVG {
    let mut element = SVG::new().set("overflow", "visible").add(content);
    if let Some(attributes) = Node::get_attributes_mut(&mut element) {
        attributes.remove("xmlns");
    }
    element
}

/// A rectangle from the share `from` to `to` of the width. It has a least width, so that it can be
/// seen.
pub fn bar(from: f64, to: f64, y: f64, height: f64) -> Rectangle {
    Rectangle::new()
        .set("x", percent(from))
        .set("width", percent((to - from).max(0.002)))
        .set("y", coordinate(y))
        .set("height", coordinate(height.max(0.5)))
}

/// A line between two points. Each is a share of the width, and pixels from the top.
pub fn segment(from: (f64, f64), to: (f64, f64), class: &str) -> Line {
    let begun = Line::new().set("x1", percent(from.0)).set("y1", coordinate(from.1));
    begun.set("x2", percent(to.0)).set("y2", coordinate(to.1)).set("class", class)
}

/// A disc.
pub fn disc(x: f64, y: f64, radius: f64) -> Circle {
    Circle::new().set("cx", percent(x)).set("cy", coordinate(y)).set("r", coordinate(radius))
}

/// Words whose baseline is at `y`.
pub fn text(x: &str, y: f64, words: &str) -> Text {
    Text::new(words).set("x", x).set("y", coordinate(y))
}

/// The tooltip of a mark.
pub fn tip(words: impl Into<String>) -> Title {
    Title::new(words)
}
