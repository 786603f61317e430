//! The trade-off as data. A JSON report has it under `frontier`.

use std::collections::{BTreeMap, BTreeSet};

use laconic_util::blocks::{Block, csv_line, table};
use laconic_util::percentile;
use laconic_util::words::{setting_value, value};
use serde::Serialize;
use serde_json::{Map, Value};

use crate::scorecard::{Measure, Scorecard};

/// The figures that a table has beside the cost, if they were measured.
const COLUMNS: [Measure; 6] = [
    Measure::SyncsPerSecond,
    Measure::AnswersPerSecond,
    Measure::P50LatencyUs,
    Measure::P99LatencyUs,
    Measure::FailoverUs,
    Measure::SilentFailoverUs,
];

/// The 10th, 50th and 90th percentile over several runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub struct Quantiles {
    /// A tenth of the values are less.
    pub p10: f64,
    /// The median.
    pub median: f64,
    /// A tenth of the values are more.
    pub p90: f64,
}

impl Quantiles {
    /// The quantiles of `values`; `None` if there are none.
    pub fn of(values: impl Iterator<Item = f64>) -> Option<Quantiles> {
        let mut values = Vec::from_iter(values);
        values.sort_by(f64::total_cmp);
        let at = |share| percentile::of_sorted(&values, share);
        Some(Quantiles { p10: at(0.1)?, median: at(0.5)?, p90: at(0.9)? })
    }
}

/// Some settings, and what they do.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Point {
    /// The settings that identify it.
    pub settings: Map<String, Value>,
    /// Its figures on all seeds together.
    pub figures: Scorecard,
    /// How its figures vary from seed to seed.
    pub spread: BTreeMap<Measure, Quantiles>,
    /// Why the cluster would fail with these settings.
    pub failure: Option<String>,
}

impl Point {
    /// The value of `figure`, if it is known.
    pub fn figure(&self, figure: Measure) -> Option<f64> {
        *self.figures.get(&figure)?
    }

    /// The value of the setting `name`, with its unit.
    pub fn setting(&self, name: &str) -> String {
        self.settings.get(name).map_or("none".to_owned(), |value| setting_value(name, value))
    }
}

/// Points that differ in one setting.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Curve {
    /// That setting's name.
    pub setting: String,
    /// The curve's name for people.
    pub title: String,
    /// The figures that pay for a saving on this curve.
    pub prices: Vec<Measure>,
    /// The points, in the order of their values.
    pub points: Vec<Point>,
}

/// What a saving costs: in latency by the batching, and in failover by the heartbeat.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Frontier {
    /// The figure to save, which is drawn upwards.
    pub cost: Measure,
    /// The figures that pay for it. Each is drawn across, for the curves that have that price.
    pub prices: Vec<Measure>,
    /// The present settings; `None` in a sweep.
    pub present: Option<Point>,
    /// The recommended settings, unless those are the present ones.
    pub recommended: Option<Point>,
    /// Whether better settings were searched, so that no recommendation means no change.
    #[serde(skip)]
    pub is_searched: bool,
    /// What the recommendation changes, in a few words each.
    pub changes: Vec<String>,
    /// The proven minimum of the cost, and the settings for which it holds.
    pub minimum: Option<(f64, &'static str)>,
    /// The curves through the recommended settings, or else through the present ones.
    pub curves: Vec<Curve>,
}

impl Frontier {
    /// Each point, with the name of its mark or its curve.
    pub fn points(&self) -> impl Iterator<Item = (&str, &Point)> {
        let marks = [("present", &self.present), ("recommended", &self.recommended)];
        let marks = marks.into_iter().filter_map(|(name, point)| Some((name, point.as_ref()?)));
        let curves = self.curves.iter();
        marks.chain(curves.flat_map(|it| it.points.iter().map(|point| (it.title.as_str(), point))))
    }

    /// A line for each point: its settings, its figures, and their spread.
    pub fn csv(&self) -> String {
        let points = || self.points().map(|(_, point)| point);
        let settings = BTreeSet::from_iter(points().flat_map(|point| point.settings.keys()));
        let figures = BTreeSet::from_iter(points().flat_map(|point| point.figures.keys()));
        let varying = BTreeSet::from_iter(points().flat_map(|point| point.spread.keys()));

        let mut head = vec!["curve".to_owned()];
        head.extend(settings.iter().map(|name| (*name).clone()));
        head.extend(figures.iter().map(|figure| figure.name()));
        for name in varying.iter().map(|figure| figure.name()) {
            head.extend([format!("{name}_p10"), format!("{name}_p90")]);
        }
        head.extend(["minimum", "failure"].map(str::to_owned));

        let cell = |value: Option<f64>| value.map(|it| it.to_string()).unwrap_or_default();
        let mut text = csv_line(&head);
        for (name, point) in self.points() {
            let setting = |name: &&String| point.settings.get(*name).map(value).unwrap_or_default();
            let mut row = vec![name.to_owned()];
            row.extend(settings.iter().map(setting));
            row.extend(figures.iter().map(|figure| cell(point.figure(**figure))));
            for spread in varying.iter().map(|figure| point.spread.get(figure)) {
                row.extend([spread.map(|it| it.p10), spread.map(|it| it.p90)].map(cell));
            }
            let is_centre = Some(point) == self.recommended.as_ref().or(self.present.as_ref());
            row.push(cell(self.minimum.filter(|_| is_centre).map(|(minimum, _)| minimum)));
            row.push(point.failure.clone().unwrap_or_default());
            text += &csv_line(&row);
        }
        text
    }

    /// A table for each curve.
    pub fn tables(&self) -> Vec<Block> {
        let known = |figure: &Measure| self.points().any(|(_, it)| it.figure(*figure).is_some());
        let figures = Vec::from_iter([self.cost].into_iter().chain(COLUMNS).filter(known));
        let head = Vec::from_iter([""].into_iter().chain(figures.iter().map(|it| it.heading())));

        let mut blocks = Vec::new();
        for curve in &self.curves {
            let row = |point: &Point| {
                let fails = if point.failure.is_some() { ", fails" } else { "" };
                let mut row = vec![point.setting(&curve.setting) + fails];
                row.extend(figures.iter().map(|figure| figure.cell(point.figure(*figure))));
                row
            };
            blocks.push(Block::Heading(format!("By {}", curve.title)));
            blocks.push(table(&head, 1, curve.points.iter().map(row).collect()));
        }
        blocks
    }
}

#[test]
fn quantiles_are_values_that_were_seen() {
    let quantiles = Quantiles::of((0..=20).rev().map(f64::from));
    assert_eq!(quantiles, Some(Quantiles { p10: 2.0, median: 10.0, p90: 18.0 }));
    assert_eq!(Quantiles::of(std::iter::empty()), None);
}
