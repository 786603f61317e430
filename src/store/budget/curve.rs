//! Draws the benefit of a setting in a panel above its cost, and marks the setting's present and
//! advised values.

use laconic_budget::Chart;
use laconic_budget::drawing::{Panel, Symbol, disc, line, text, tip};
use laconic_budget::scale::{Scale, Spacing};
use laconic_raft::Micros;
use laconic_util::words::time;

const MARGIN: f64 = 60.0;
const TOP_MARGIN: f64 = 26.0;
const HEIGHT: f64 = 120.0;
const BOTTOM_MARGIN: f64 = 22.0;
/// The room for the setting's name below the last panel.
const CAPTION_HEIGHT: f64 = 16.0;
/// The labels of the axis are at least this share of the width apart.
const TICK_GAP: f64 = 0.09;

/// One figure at each value of the setting.
pub struct Series {
    pub name: &'static str,
    pub values: Vec<f64>,
    pub label: fn(f64) -> String,
}

/// The values of a setting that stand out.
#[derive(Clone, Copy)]
pub struct MarkedValues {
    pub present: Option<Micros>,
    pub advised: Option<Micros>,
}

impl MarkedValues {
    /// Each value, with its name and its colour.
    fn all(self) -> impl Iterator<Item = (Micros, &'static str, &'static str)> {
        let marks = [(self.present, "present", "ink"), (self.advised, "advised", "good")];
        marks.into_iter().filter_map(|(value, name, colour)| Some((value?, name, colour)))
    }
}

/// Some figures against one setting.
pub struct Curve {
    /// The setting's flag.
    pub setting: &'static str,
    pub spacing: Spacing,
    /// The values of the setting, in ascending order.
    pub settings: Vec<Micros>,
    /// The figures, each of which gets a panel.
    pub series: Vec<Series>,
    pub marks: MarkedValues,
}

impl Curve {
    /// The chart; `None` without two points.
    pub fn chart(&self, name: &'static str, title: &str) -> Option<Chart> {
        let [first, .., last] = self.settings[..] else { return None };
        let across = Scale::new(self.spacing, first.0 as f64, last.0 as f64);

        let panel = |(place, series)| self.panel(series, across, place + 1 == self.series.len());
        let panels = self.series.iter().enumerate().map(panel).collect();
        let signs = self.marks.all().map(|(value, name, colour)| {
            (
                Symbol::Across,
                format!("stroke-{colour}"),
                format!("{name}: {}", time(value.0 as f64)),
            )
        });
        Some(Chart::new(name, title, panels).signs(signs))
    }

    fn ticks(&self, across: Scale) -> Vec<(f64, String)> {
        let values = match self.spacing {
            Spacing::Logarithm => across.round_values(),
            _ => self.settings.iter().map(|value| value.0 as f64).collect(),
        };

        let mut ticks = Vec::<(f64, String)>::new();
        for value in values {
            if ticks.last().is_none_or(|(last, _)| across.share(value) - last >= TICK_GAP) {
                ticks.push((across.share(value), time(value)));
            }
        }
        ticks
    }

    fn panel(&self, series: &Series, across: Scale, is_last: bool) -> Panel {
        let bottom = TOP_MARGIN + HEIGHT;
        let mut panel =
            Panel::new(MARGIN, bottom + BOTTOM_MARGIN + if is_last { CAPTION_HEIGHT } else { 0.0 });
        let highest = series.values.iter().copied().fold(0.0, f64::max);
        let upwards = Scale::new(Spacing::Linear, 0.0, highest * 1.15);
        let height = |value| TOP_MARGIN + HEIGHT * (1.0 - upwards.share(value));

        panel.add_to_axis(text("0", 14.0, series.name).set("class", "strong fill-ink"));
        for tick in upwards.ticks(4) {
            let label = if tick == 0.0 { "0".to_owned() } else { (series.label)(tick) };
            panel.label(height(tick), &label);
            panel.rule(height(tick));
        }
        panel.ticks_below(bottom, &self.ticks(across));
        if is_last {
            let caption =
                text("100%", bottom + BOTTOM_MARGIN + 12.0, &format!("{} →", self.setting));
            panel.add(caption.set("class", "end fill-quiet"));
        }

        let settings = self.settings.iter().map(|value| value.0 as f64);
        let points = Vec::from_iter(settings.zip(series.values.iter().copied()));
        for pair in points.windows(2) {
            let [from, to] = [pair[0], pair[1]].map(|(x, y)| (across.percent(x), height(y)));
            panel.add(line((&from.0, from.1), (&to.0, to.1)).set("class", "thick stroke-accent"));
        }
        for &(x, y) in &points {
            let words =
                format!("{} {}\n{}: {}", self.setting, time(x), series.name, (series.label)(y));
            let point = disc(across.share(x), height(y), 3.0);
            panel.add(point.set("class", "mark fill-accent").add(tip(words)));
        }

        for (value, _, colour) in self.marks.all() {
            let Some(&(x, y)) = points.iter().find(|(x, _)| *x == value.0 as f64) else { continue };
            let place = across.percent(x);
            let rule = line((&place, TOP_MARGIN), (&place, bottom));
            panel.add(rule.set("class", format!("dashed stroke-{colour}")));
            panel.add(disc(across.share(x), height(y), 5.0).set("class", format!("fill-{colour}")));

            // Put the label on the side away from the curve, unless that is too close to the
            // chart's edge.
            let rises = series.values.last() > series.values.first();
            let is_left = across.share(x) > if rises { 0.1 } else { 0.9 };
            let (side, shift) = if is_left { ("end", -8) } else { ("", 8) };
            let label = text(&place, height(y) - 8.0, &(series.label)(y)).set("dx", shift);
            panel.add(label.set("class", format!("strong fill-{colour} {side}")));
        }
        panel
    }
}
