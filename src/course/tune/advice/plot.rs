//! Draws a curve: the messages above, and their price below.

use laconic_budget::Chart;
use laconic_budget::drawing::{Panel, Symbol, bar, disc, line, text, tip};
use laconic_budget::scale::{Scale, Spacing, percent};
use laconic_raft::Tuning;
use laconic_util::words::{capital, time};

use super::curves::{Curve, Point};
use crate::judge::Measure;

/// The room for the labels at the left, above and below, and the height of a plot, in pixels.
const MARGIN: f64 = 54.0;
const ABOVE: f64 = 20.0;
const BELOW: f64 = 22.0;
const HEIGHT: f64 = 84.0;

/// The values of one figure, one for each point.
type Series = (Measure, Vec<Option<f64>>);

impl Curve {
    /// The curve as a chart.
    pub fn chart(&self) -> Chart {
        let messages = self.points.iter().map(|point| Some(point.messages)).collect();
        let mut upper = self.panel(&[(Measure::Messages, messages)], 0.0);
        for (place, point) in self.points.iter().enumerate() {
            if let Some((words, colour)) = self.marker(point) {
                let label = text(&percent(self.across(place)), 12.0, words);
                upper.add(label.set("class", format!("middle strong fill-{colour}")));
            }
        }

        let series = self.prices.iter().enumerate().map(|(place, figure)| {
            (*figure, self.points.iter().map(|point| point.prices[place]).collect())
        });
        let (throughput, times): (Vec<Series>, Vec<Series>) =
            series.partition(|(figure, _)| *figure == Measure::AnswersPerSecond);
        let mut panels = vec![upper];
        if !throughput.is_empty() {
            panels.push(self.panel(&throughput, 0.0));
        }

        let mut lower = self.panel(&times, BELOW);
        let ticks = self.points.iter().enumerate();
        let ticks = ticks.map(|(place, it)| (self.across(place), (self.axis.format)(it.value)));
        lower.ticks_below(ABOVE + HEIGHT, &Vec::from_iter(ticks));
        panels.push(lower);

        let figures = [Measure::Messages].into_iter().chain(self.prices.iter().copied());
        let sign = |it| (Symbol::Line, format!("stroke-{}", colour(it)), it.title().to_owned());
        let mut signs = Vec::from_iter(figures.map(sign));
        if let Some(failure) = self.points.iter().find_map(|point| point.failure.as_ref()) {
            signs.push((
                Symbol::Square,
                "fill-cut".to_owned(),
                format!("the run fails: {failure}"),
            ));
        }

        let [present, advised] = [self.present, self.advised].map(self.axis.format);
        let advice = if self.always_fails() {
            "every value fails".to_owned()
        } else if self.present == self.advised {
            format!("keep {present}")
        } else {
            format!("{present} → {advised}")
        };
        let title = format!("{}: {advice}", capital(self.axis.title));
        Chart::new(self.axis.setting, title, panels).signs(signs)
    }

    fn always_fails(&self) -> bool {
        self.points.iter().all(|point| point.failure.is_some())
    }

    /// The place of a point as a share of the width. The values grow by factors, so they are spread
    /// evenly.
    fn across(&self, place: usize) -> f64 {
        (place as f64 + 0.5) / self.points.len() as f64
    }

    /// The word and the colour that mark `point`, if it is a special one.
    fn marker(&self, point: &Point) -> Option<(&'static str, &'static str)> {
        let is_advised = point.value == self.advised && !self.always_fails();
        match (point.value == self.present, is_advised) {
            (true, true) => Some(("now, advised", "good")),
            (true, false) => Some(("now", "ink")),
            (false, true) => Some(("advised", "good")),
            (false, false) => None,
        }
    }

    fn panel(&self, all: &[Series], below: f64) -> Panel {
        let mut panel = Panel::new(MARGIN, ABOVE + HEIGHT + below);
        let half = self.across(0);
        for (place, point) in self.points.iter().enumerate() {
            let x = self.across(place);
            if point.failure.is_some() {
                panel.add(bar(x - half, x + half, ABOVE, HEIGHT).set("class", "fill-cut"));
            }
            if let Some((_, colour)) = self.marker(point) {
                let marker = line((&percent(x), ABOVE - 4.0), (&percent(x), ABOVE + HEIGHT));
                panel.add(marker.set("class", format!("dashed stroke-{colour}")));
            }
        }

        let values = all.iter().flat_map(|(_, values)| values).flatten();
        let scale = Scale::new(Spacing::Linear, 0.0, values.copied().fold(0.0, f64::max) * 1.1);
        let height = |value: f64| ABOVE + HEIGHT * (1.0 - scale.share(value));
        for tick in scale.ticks(4) {
            // Zero has no unit.
            let label = if tick == 0.0 { "0".to_owned() } else { all[0].0.format(tick) };
            panel.label(height(tick), &label);
            panel.rule(height(tick));
        }

        for (figure, values) in all {
            let colour = colour(*figure);
            let mut previous = None;
            for (place, value) in values.iter().enumerate() {
                let Some(value) = *value else { continue };
                let (x, y) = (self.across(place), height(value));
                if let Some((from_x, from_y)) = previous {
                    let segment = line((&percent(from_x), from_y), (&percent(x), y));
                    panel.add(segment.set("class", format!("thick stroke-{colour}")));
                }
                let tooltip = tip(self.tooltip(&self.points[place], *figure, value));
                panel.add(disc(x, y, 3.5).set("class", format!("fill-{colour}")).add(tooltip));
                previous = Some((x, y));
            }
        }
        panel
    }

    fn tooltip(&self, point: &Point, figure: Measure, value: f64) -> String {
        let mut lines = vec![format!("{} = {}", self.axis.setting, point.value)];
        if self.prices.contains(&Measure::FailoverUs) {
            let Tuning { heartbeat_interval_us, election_timeout_min_us, .. } = point.tuning;
            lines.push(format!("heartbeat interval: {}", time(heartbeat_interval_us as f64)));
            lines.push(format!("election timeout: {}", time(election_timeout_min_us as f64)));
        }
        lines.push(format!("{}: {}", figure.title(), figure.format(value)));
        lines.extend(point.failure.clone());
        lines.join("\n")
    }
}

fn colour(figure: Measure) -> &'static str {
    match figure {
        Measure::Messages => "accent",
        Measure::AnswersPerSecond => "confirm",
        Measure::P50LatencyUs | Measure::FailoverUs => "probe",
        _ => "resend",
    }
}
