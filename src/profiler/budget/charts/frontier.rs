//! The picture of a trade-off: the cost upwards, and a plot for each price across.

use laconic_advice::{Curve, Frontier, Measure, Point};
use laconic_util::words::{capital, percent as in_percent};

use super::drawing::{Chart, Panel, Symbol, bar, disc, segment, tip};
use super::scale::{Scale, Spacing};

/// The room for the labels at the left, above and below, and the height of a plot, in pixels.
const MARGIN: f64 = 54.0;
const ABOVE: f64 = 40.0;
const BELOW: f64 = 40.0;
const HEIGHT: f64 = 230.0;
/// The share of the width between two plots.
const GAP: f64 = 0.05;
/// The share of the usual width that a letter takes, and the height of a line in pixels.
const LETTER: f64 = 0.0105;
const LINE: f64 = 13.0;
const COLOURS: [&str; 6] = ["accent", "resend", "probe", "confirm", "catch_up", "inquiry"];

/// The chart of `frontier`; `None` if no point has both its cost and a price.
pub fn frontier_chart(name: &'static str, frontier: &Frontier) -> Option<Chart> {
    let is_drawn = |price: &&Measure| drawn(frontier, **price).next().is_some();
    let prices = Vec::from_iter(frontier.prices.iter().filter(is_drawn).copied());
    let points = prices.iter().flat_map(|price| drawn(frontier, *price));
    let minimum = frontier.minimum.map(|(minimum, _)| minimum);
    let upwards = scale(points.map(|(_, cost)| cost).chain(minimum), 0.08)?;

    let mut panel = Panel::new(MARGIN, ABOVE + HEIGHT + BELOW);
    let brackets = centre(frontier)
        .map_or(String::new(), |(name, _)| format!(" (in brackets: against {name})"));
    panel.title(12.0, &format!("↑ {}{brackets}", frontier.cost.title()), "fill-quiet");
    for tick in ticks(upwards, 8) {
        panel.label(height(upwards, tick), &frontier.cost.format(tick));
    }

    let width = (1.0 + GAP) / prices.len() as f64 - GAP;
    for (place, price) in prices.iter().copied().enumerate() {
        let across = scale(drawn(frontier, price).map(|(price, _)| price), 0.12)?;
        let (left, taken) = (place as f64 * (width + GAP), Vec::new());
        Plot { frontier, price, across, upwards, left, width, taken }.draw(&mut panel);
    }

    let against = Vec::from_iter(prices.iter().map(|price| format!("the {}", price.title())));
    let title = format!("{} against {}", capital(frontier.cost.title()), against.join(" and "));
    Some(Chart::new(name, title, vec![panel]).signs(legend(frontier)))
}

/// The settings and the figures of `point`, a line each.
pub(super) fn described(point: &Point) -> String {
    let settings = point.settings.keys().map(|name| format!("{name} = {}", point.setting(name)));
    let figures =
        point.figures.iter().map(|(it, value)| format!("{}: {}", it.title(), it.cell(*value)));
    Vec::from_iter(settings.chain(figures).chain(point.failure.clone())).join("\n")
}

/// The name and the cost of the settings with which labels compare. Rare events have no such share.
fn centre(frontier: &Frontier) -> Option<(&'static str, f64)> {
    let recommended = frontier.recommended.as_ref().map(|point| ("the recommendation", point));
    let (name, point) = recommended.or(frontier.present.as_ref().map(|point| ("now", point)))?;
    let cost = point.figure(frontier.cost)?;
    (frontier.cost != Measure::NeedlessElectionsPerDay).then_some((name, cost))
}

fn curves_with(frontier: &Frontier, price: Measure) -> impl Iterator<Item = (usize, &Curve)> {
    frontier.curves.iter().enumerate().filter(move |(_, curve)| curve.prices.contains(&price))
}

/// The price and the cost of each point in the plot of `price`. A plot without a curve has none.
fn drawn(frontier: &Frontier, price: Measure) -> impl Iterator<Item = (f64, f64)> {
    let marks = frontier.present.iter().chain(&frontier.recommended);
    let curves = curves_with(frontier, price);
    let points = curves.flat_map(move |(_, curve)| curve.points.iter().chain(marks.clone()));
    points.filter_map(move |point| point.figure(price).zip(point.figure(frontier.cost)))
}

/// A scale with room for `values`, and this share more at both ends.
fn scale(values: impl Iterator<Item = f64>, spare: f64) -> Option<Scale> {
    let values = Vec::from_iter(values);
    let least = values.iter().copied().reduce(f64::min)?;
    let most = values.iter().copied().reduce(f64::max)?;
    if (3.0..1e4).contains(&(most / least)) {
        let factor = (most / least).powf(spare);
        return Some(Scale::new(Spacing::Logarithm, least / factor, most * factor));
    }
    // Nearly equal values must not look like a large difference.
    let room = (most - least).max(most / 2.0) * spare;
    Some(Scale::new(Spacing::Linear, (least - room).max(0.0), most + room))
}

/// At most `wanted` round values on `scale`.
fn ticks(scale: Scale, wanted: usize) -> Vec<f64> {
    let between = |steps: &[f64]| {
        let powers = scale.least.log10().floor() as i32..=scale.most.log10().floor() as i32;
        let all = powers.flat_map(|power| steps.iter().map(move |it| it * 10_f64.powi(power)));
        Vec::from_iter(all.filter(|value| (scale.least..=scale.most).contains(value)))
    };
    if scale.spacing == Spacing::Linear {
        return scale.ticks(wanted - 1);
    }
    let finer =
        [between(&[1.0, 1.5, 2.0, 3.0, 5.0, 7.0]), between(&[1.0, 2.0, 5.0]), between(&[1.0, 3.0])];
    finer.into_iter().find(|ticks| ticks.len() <= wanted).unwrap_or_else(|| between(&[1.0]))
}

fn height(upwards: Scale, cost: f64) -> f64 {
    ABOVE + HEIGHT * (1.0 - upwards.share(cost))
}

fn colour(place: usize) -> &'static str {
    COLOURS[place % COLOURS.len()]
}

/// The cost and the prices of `point`. Those of `before` precede them.
fn figures(frontier: &Frontier, before: Option<&Point>, point: &Point) -> String {
    let words = |figure: &Measure| {
        let cell = |point: &Point| figure.cell(point.figure(*figure));
        let before = before.map(|it| format!("{} → ", cell(it))).unwrap_or_default();
        format!("{} {before}{}", figure.title(), cell(point))
    };
    Vec::from_iter([frontier.cost].iter().chain(&frontier.prices).map(words)).join(", ")
}

/// What else changes along `curve`.
fn remark(curve: &Curve) -> &'static str {
    let timeouts = curve.points.iter().map(|point| point.setting("election_timeout_min_us"));
    let moves = Vec::from_iter(timeouts).windows(2).any(|pair| pair[0] != pair[1]);
    if moves && !curve.setting.contains("timeout") { "; the timeouts move with it" } else { "" }
}

fn legend(frontier: &Frontier) -> Vec<(Symbol, String, String)> {
    let mut signs = Vec::new();
    let mut add = |symbol, class: &str, words| signs.push((symbol, class.to_owned(), words));
    match (&frontier.present, &frontier.recommended) {
        (Some(present), Some(recommended)) => {
            let settings =
                frontier.curves.iter().map(|it| (&it.title, present.setting(&it.setting)));
            let settings =
                Vec::from_iter(settings.map(|(title, value)| format!("{title} {value}")));
            add(Symbol::Triangle, "fill-ink", format!("now: {}", settings.join(", ")));
            let changes = frontier.changes.join("; ");
            let result = figures(frontier, Some(present), recommended);
            add(Symbol::Disc, "fill-good", format!("recommended: {changes}. Result: {result}"));
        }
        (Some(present), None) => {
            let verdict = if frontier.is_searched { ", and no change is advised" } else { "" };
            let words = format!("now{verdict}: {}", figures(frontier, None, present));
            add(Symbol::Triangle, "fill-ink", words);
        }
        (None, _) => {}
    }

    let others = match (&frontier.present, &frontier.recommended) {
        (_, Some(_)) if frontier.curves.len() > 1 => ", with all else as recommended",
        _ => "",
    };
    for (place, curve) in frontier.curves.iter().enumerate() {
        let label = format!("{}{others}{}", curve.title, remark(curve));
        add(Symbol::Line, &format!("stroke-{}", colour(place)), label);
    }
    if let Some((minimum, premise)) = frontier.minimum {
        let words = format!("the minimum {premise}: {}", frontier.cost.format(minimum));
        add(Symbol::Line, "dashed stroke-floor", words);
    }
    if let Some(failure) = frontier.points().find_map(|(_, point)| point.failure.as_ref()) {
        add(Symbol::Cross, "stroke-bad", format!("the run fails: {failure}"));
    }
    signs
}

/// The cost against one price. Places are a share of the chart's width, and pixels from its top.
struct Plot<'a> {
    frontier: &'a Frontier,
    price: Measure,
    across: Scale,
    upwards: Scale,
    left: f64,
    width: f64,
    /// The middle and the width of each mark and label so far.
    taken: Vec<((f64, f64), f64)>,
}

impl Plot<'_> {
    fn x(&self, price: f64) -> f64 {
        self.left + self.width * self.across.share(price)
    }

    fn place(&self, point: &Point) -> Option<(f64, f64)> {
        let (price, cost) = point.figure(self.price).zip(point.figure(self.frontier.cost))?;
        Some((self.x(price), height(self.upwards, cost)))
    }

    fn draw(mut self, panel: &mut Panel) {
        let frontier = self.frontier;
        self.draw_axes(panel);
        let places = drawn(frontier, self.price).map(|(x, y)| (self.x(x), height(self.upwards, y)));
        self.taken = places.map(|place| (place, LETTER)).collect();

        for (number, curve) in curves_with(frontier, self.price) {
            self.draw_curve(panel, curve, colour(number));
        }
        let way = [&frontier.present, &frontier.recommended].map(|it| self.place(it.as_ref()?));
        if let [Some(from), Some(to)] = way {
            panel.add(segment(from, to, "dashed stroke-good"));
        }
        let marks = [
            (&frontier.recommended, "recommended", Symbol::Disc, "good"),
            (&frontier.present, "now", Symbol::Triangle, "ink"),
        ];
        for (point, name, symbol, colour) in marks {
            let Some(point) = point else { continue };
            let Some((x, y)) = self.place(point) else { continue };
            panel.add(symbol.at(x, y, &format!("fill-{colour}")).add(tip(described(point))));
            let own = curves_with(frontier, self.price).map(|(_, it)| point.setting(&it.setting));
            let words = format!("{name}: {}", String::from_iter(own));
            self.label(panel, (x, y), &words, &format!("strong fill-{colour}"));
        }
        for (number, curve) in curves_with(frontier, self.price) {
            self.label_curve(panel, curve, colour(number));
        }
    }

    fn draw_axes(&self, panel: &mut Panel) {
        let right = self.left + self.width;
        let rule = |y, class| segment((self.left, y), (right, y), class);
        panel.add(bar(self.left, right, ABOVE, HEIGHT).set("class", "faint fill-soft"));
        for tick in ticks(self.upwards, 8) {
            panel.add(rule(height(self.upwards, tick), "stroke-line"));
        }
        if let Some((minimum, _)) = self.frontier.minimum {
            panel.add(rule(height(self.upwards, minimum), "thick dashed stroke-floor"));
        }

        let tick = |price: f64| (self.x(price), self.price.format(price));
        let labels = Vec::from_iter(ticks(self.across, 5).into_iter().map(tick));
        panel.ticks_below(ABOVE + HEIGHT, &labels);
        let axis = format!("{} →", self.price.title());
        panel.write(right, ABOVE + HEIGHT + 34.0, &axis, "end fill-quiet");
        if let [(_, only)] = Vec::from_iter(curves_with(self.frontier, self.price))[..] {
            panel.write(self.left, ABOVE - 8.0, &format!("By {}", only.title), "strong fill-ink");
        }
    }

    fn draw_curve(&self, panel: &mut Panel, curve: &Curve, colour: &str) {
        let points =
            Vec::from_iter(curve.points.iter().filter_map(|it| Some((it, self.place(it)?))));
        for pair in points.windows(2) {
            panel.add(segment(pair[0].1, pair[1].1, &format!("thick stroke-{colour}")));
        }

        for (point, (x, y)) in points {
            if let Some(spread) = point.spread.get(&self.frontier.cost) {
                let [low, high] = [spread.p10, spread.p90].map(|cost| height(self.upwards, cost));
                let (low, high) = (low.min(ABOVE + HEIGHT), high.max(ABOVE));
                panel.add(segment((x, low), (x, high), &format!("stroke-{colour}")));
            }
            if point.failure.is_some() {
                panel.add(Symbol::Cross.at(x, y, "stroke-bad").add(tip(described(point))));
            } else {
                let mark = disc(x, y, 3.5).set("class", format!("mark fill-{colour}"));
                panel.add(mark.add(tip(described(point))));
            }
        }
    }

    /// Names each point's value, and how its cost differs from that of the marked settings.
    fn label_curve(&mut self, panel: &mut Panel, curve: &Curve, colour: &str) {
        let Frontier { cost, present, recommended, .. } = self.frontier;
        let is_marked = |point: &&Point| present.iter().chain(recommended).any(|it| it == *point);
        for point in curve.points.iter().rev().filter(|point| !is_marked(point)) {
            let Some(place) = self.place(point) else { continue };
            let mut words = point.setting(&curve.setting);
            let costs = point.figure(*cost).zip(centre(self.frontier));
            let change = costs.map(|(own, (_, marked))| own / marked - 1.0);
            if let Some(change) = change.filter(|it| (0.01..10.0).contains(&it.abs())) {
                let sign = if change < 0.0 { '−' } else { '+' };
                words += &format!(" ({sign}{})", in_percent(change.abs()));
            } else if let (None, Some(own), Some(_)) = (change, point.figure(*cost), present) {
                words += &format!(" ({})", cost.format(own));
            }
            self.label(panel, place, &words, &format!("roomy fill-{colour}"));
        }
    }

    /// Writes `words` beside a mark, unless all places around that mark are taken.
    fn label(&mut self, panel: &mut Panel, (x, y): (f64, f64), words: &str, class: &str) {
        let width = words.chars().count() as f64 * LETTER;
        let shifts = [-1.1, 1.1, -2.1, 2.1]
            .into_iter()
            .flat_map(|down| [0.0, 0.5, -0.5].map(|right| (x + right * width, y + down * LINE)));
        let is_free = |(x, y): &(f64, f64)| {
            let is_inside =
                (x - self.left - self.width / 2.0).abs() <= (self.width - width + GAP) / 2.0;
            let is_clear = |((other_x, other_y), other): &((f64, f64), f64)| {
                (x - other_x).abs() > (width + other) / 2.0 || (y - other_y).abs() >= LINE - 1.0
            };
            is_inside
                && (ABOVE..ABOVE + HEIGHT - 4.0).contains(y)
                && self.taken.iter().all(is_clear)
        };
        if let Some((x, y)) = shifts.into_iter().find(is_free) {
            self.taken.push(((x, y), width));
            panel.write(x, y + 4.0, words, &format!("middle {class}"));
        }
    }
}
