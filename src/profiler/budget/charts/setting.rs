//! Draws one setting's curve: the cost above, and its price below.

use laconic_advice::{Curve, Measure, Point};
use serde_json::Value;

use super::drawing::{Chart, Panel, Symbol, bar, disc, line, text, tip};
use super::scale::{Scale, Spacing, percent};

/// The room for the labels at the left, above and below, and the height of a plot, in pixels.
const MARGIN: f64 = 54.0;
const ABOVE: f64 = 20.0;
const BELOW: f64 = 22.0;
const HEIGHT: f64 = 84.0;

/// A curve, and what to show of it.
pub struct SettingChart<'a> {
    /// The curve.
    pub curve: &'a Curve,
    /// The figure that is drawn above the curve's prices.
    pub cost: Measure,
    /// The setting's present value.
    pub present: Option<&'a Value>,
    /// Its advised value.
    pub advised: Option<&'a Value>,
}

/// The settings and the figures of `point`, a line each.
pub(super) fn described(point: &Point) -> String {
    let settings = point.settings.keys().map(|name| format!("{name} = {}", point.setting(name)));
    let figures =
        point.figures.iter().map(|(it, value)| format!("{}: {}", it.title(), it.cell(*value)));
    Vec::from_iter(settings.chain(figures).chain(point.failure.clone())).join("\n")
}

impl SettingChart<'_> {
    /// The chart; `None` without two points.
    pub fn chart(&self, name: &'static str, title: &str) -> Option<Chart> {
        let Curve { setting, prices, points, .. } = self.curve;
        points.get(1)?;
        let is_known = |figure: &Measure| points.iter().any(|it| it.figure(*figure).is_some());
        let prices = Vec::from_iter(prices.iter().copied().filter(is_known));

        // Only times can share a scale.
        let (times, rates): (Vec<Measure>, Vec<Measure>) =
            prices.iter().partition(|figure| figure.name().ends_with("_us"));
        let mut groups = Vec::from_iter([self.cost].into_iter().chain(rates).map(|it| vec![it]));
        groups.extend((!times.is_empty()).then_some(times));
        let below = |place| if place + 1 == groups.len() { BELOW } else { 0.0 };
        let panels = groups.iter().enumerate().map(|(place, it)| self.panel(it, below(place)));
        let mut panels = Vec::from_iter(panels);

        let mut ticks = Vec::new();
        for (place, point) in points.iter().enumerate() {
            ticks.push((self.across(place), point.setting(setting)));
            if let Some((words, colour)) = self.marker(point) {
                let label = text(&percent(self.across(place)), 12.0, words);
                panels[0].add(label.set("class", format!("middle strong fill-{colour}")));
            }
        }
        panels.last_mut()?.ticks_below(ABOVE + HEIGHT, &ticks);

        let sign =
            |it: &Measure| (Symbol::Line, format!("stroke-{}", colour(*it)), it.title().into());
        let mut signs = Vec::from_iter(groups.iter().flatten().map(sign));
        if let Some(failure) = points.iter().find_map(|point| point.failure.as_ref()) {
            signs.push((
                Symbol::Square,
                "fill-cut".to_owned(),
                format!("the run fails: {failure}"),
            ));
        }
        Some(Chart::new(name, title, panels).signs(signs))
    }

    /// The place of a point as a share of the width. The values grow by factors, so they are spread
    /// evenly.
    fn across(&self, place: usize) -> f64 {
        (place as f64 + 0.5) / self.curve.points.len() as f64
    }

    /// The word and the colour that mark `point`, if it is a special one.
    fn marker(&self, point: &Point) -> Option<(&'static str, &'static str)> {
        let value = point.settings.get(&self.curve.setting);
        match (value == self.present, value == self.advised) {
            (true, true) => Some(("now, advised", "good")),
            (true, false) => Some(("now", "ink")),
            (false, true) => Some(("advised", "good")),
            (false, false) => None,
        }
    }

    fn panel(&self, figures: &[Measure], below: f64) -> Panel {
        let points = &self.curve.points;
        let mut panel = Panel::new(MARGIN, ABOVE + HEIGHT + below);
        let half = self.across(0);
        for (place, point) in points.iter().enumerate() {
            let x = self.across(place);
            if point.failure.is_some() {
                panel.add(bar(x - half, x + half, ABOVE, HEIGHT).set("class", "fill-cut"));
            }
            if let Some((_, colour)) = self.marker(point) {
                let marker = line((&percent(x), ABOVE - 4.0), (&percent(x), ABOVE + HEIGHT));
                panel.add(marker.set("class", format!("dashed stroke-{colour}")));
            }
        }

        let values =
            figures.iter().flat_map(|it| points.iter().filter_map(|point| point.figure(*it)));
        let scale = Scale::new(Spacing::Linear, 0.0, values.fold(0.0, f64::max) * 1.1);
        let height = |value: f64| ABOVE + HEIGHT * (1.0 - scale.share(value));
        for tick in scale.ticks(4) {
            // Zero has no unit.
            let label = if tick == 0.0 { "0".to_owned() } else { figures[0].format(tick) };
            panel.label(height(tick), &label);
            panel.rule(height(tick));
        }

        for figure in figures {
            let colour = colour(*figure);
            let mut previous = None;
            for (place, point) in points.iter().enumerate() {
                let Some(value) = point.figure(*figure) else { continue };
                let (x, y) = (self.across(place), height(value));
                if let Some((from_x, from_y)) = previous {
                    let segment = line((&percent(from_x), from_y), (&percent(x), y));
                    panel.add(segment.set("class", format!("thick stroke-{colour}")));
                }
                let mark = disc(x, y, 3.5).set("class", format!("mark fill-{colour}"));
                panel.add(mark.add(tip(described(point))));
                previous = Some((x, y));
            }
        }
        panel
    }
}

const fn colour(figure: Measure) -> &'static str {
    match figure {
        Measure::AnswersPerSecond | Measure::NeedlessElectionsPerDay => "confirm",
        Measure::P50LatencyUs | Measure::FailoverUs => "probe",
        Measure::P99LatencyUs | Measure::SilentFailoverUs => "resend",
        _ => "accent",
    }
}
