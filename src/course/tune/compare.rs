//! Profiles side by side: each scenario with each profile on the same seeds.

use laconic_advice::Quantiles;
use laconic_budget::{Chart, SpreadRow, spreads};
use laconic_raft::Tuning;
use laconic_util::blocks::{Block, Table};
use rayon::prelude::*;
use serde::Serialize;

use super::experiment::Experiment;
use super::objective::{Objective, RunFigures};

/// A profile that is compared.
#[derive(Clone, Debug)]
pub struct ComparedProfile {
    /// Its name.
    pub name: String,
    /// Its knobs.
    pub tuning: Tuning,
}

/// One number of one profile in one scenario.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct ComparedRow {
    /// The scenario's name.
    pub scenario: String,
    /// What the number is.
    pub objective: Objective,
    /// The profile's name.
    pub profile: String,
    /// Its values over the seeds.
    #[serde(flatten)]
    pub values: Quantiles,
    /// The change of the median from the first profile, in percent. `None` for the first profile,
    /// or if its median is 0.
    pub change_percent: Option<f64>,
    /// On how many seeds it had less than the first profile.
    pub less_on: u64,
    /// On how many seeds it had more.
    pub more_on: u64,
}

/// Profiles side by side.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Comparison {
    /// The first seed.
    pub seed: u64,
    /// How many seeds, from the first one on.
    pub repeat: u64,
    /// The profiles' names; the others are compared with the first one.
    pub profiles: Vec<String>,
    /// The numbers, by scenario, then by objective, then by profile.
    pub rows: Vec<ComparedRow>,
}

/// Runs each of `experiments`, whose seeds are the same, with each of `profiles`.
pub fn compare(experiments: &[Experiment], profiles: &[ComparedProfile]) -> Comparison {
    let seeds = experiments.first().map_or(&[][..], |first| &first.seeds);
    let mut rows = Vec::new();
    for experiment in experiments {
        let mut runs = Vec::new();
        for ComparedProfile { name, tuning } in profiles {
            let measure = |seed: &u64| experiment.measure(tuning, None, *seed);
            runs.push((name.clone(), experiment.seeds.par_iter().map(measure).collect()));
        }
        rows.extend(side_by_side(&experiment.scenario.name, &runs));
    }
    let profiles = profiles.iter().map(|profile| profile.name.clone()).collect();
    let (seed, repeat) = (seeds.first().copied().unwrap_or_default(), seeds.len() as u64);
    Comparison { seed, repeat, profiles, rows }
}

/// The numbers of `profiles` in a scenario: each has a name and its runs, on the same seeds.
pub fn side_by_side(scenario: &str, profiles: &[(String, Vec<RunFigures>)]) -> Vec<ComparedRow> {
    let mut rows = Vec::new();
    for &objective in Objective::ALL {
        let of = |runs: &[RunFigures]| Vec::from_iter(runs.iter().map(|run| run.value(objective)));
        let first = profiles.first().map(|(_, runs)| of(runs)).unwrap_or_default();
        let base = Quantiles::of(first.iter().copied()).unwrap_or_default().median;

        for (place, (profile, runs)) in profiles.iter().enumerate() {
            let own = of(runs);
            let values = Quantiles::of(own.iter().copied()).unwrap_or_default();
            let pairs = || own.iter().zip(&first);
            rows.push(ComparedRow {
                scenario: scenario.to_owned(),
                objective,
                profile: profile.clone(),
                values,
                change_percent: (place > 0 && base > 0.0)
                    .then(|| (values.median - base) * 100.0 / base),
                less_on: pairs().filter(|(own, first)| own < first).count() as u64,
                more_on: pairs().filter(|(own, first)| own > first).count() as u64,
            });
        }
    }
    rows
}

impl Comparison {
    /// The scenarios, in order.
    fn scenarios(&self) -> Vec<&str> {
        let mut names: Vec<&str> = self.rows.iter().map(|row| row.scenario.as_str()).collect();
        names.dedup();
        names
    }

    /// A scenario's rows by objective, without objectives that are 0 for every profile.
    fn nonzero_rows(&self, scenario: &str) -> Vec<&[ComparedRow]> {
        let groups = self.rows.chunks(self.profiles.len().max(1));
        let of_scenario = groups.filter(|rows| rows[0].scenario == scenario);
        let mut nonzero =
            Vec::from_iter(of_scenario.filter(|rows| rows.iter().any(|row| row.values.p90 > 0.0)));

        // A scenario without a latency has no requests, and so it has no commits either.
        if nonzero.iter().all(|rows| rows[0].objective != Objective::P50LatencyUs) {
            nonzero.retain(|rows| rows[0].objective != Objective::MessagesPerCommit);
        }
        nonzero
    }

    /// As headings, sentences and tables.
    pub fn document(&self) -> Vec<Block> {
        let mut blocks = Vec::new();
        for scenario in self.scenarios() {
            blocks.push(Block::Heading(format!(
                "{scenario}, {} seeds from {} in virtual time",
                self.repeat, self.seed
            )));
            let rows = self
                .nonzero_rows(scenario)
                .into_iter()
                .flat_map(|rows| rows.iter().enumerate().map(|(place, row)| row.cells(place == 0)));
            blocks.push(Block::Table(Table {
                head: vec!["", "profile", "p10", "median", "p90", "change", "less", "more"],
                rows: rows.collect(),
                left: 2,
                bars: None,
            }));
        }
        let first = self.profiles.first().map_or("", String::as_str);
        blocks.push(Block::Paragraph(format!(
            "Change compares the median with {first}. Less and more count the seeds on which a \
             profile was below or above {first}. Figures that are 0 for every profile are left \
             out."
        )));
        blocks
    }

    /// A panel for each number of each scenario; `None` if there is nothing to draw.
    pub fn chart(&self) -> Option<Chart> {
        let title = format!("Profiles on {} seeds from {}", self.repeat, self.seed);
        let panels = self.scenarios().into_iter().flat_map(|scenario| {
            let draw = move |rows: &[ComparedRow]| {
                let title = format!("{scenario}: {}", rows[0].objective.title());
                (title, rows.iter().map(ComparedRow::drawn).collect())
            };
            self.nonzero_rows(scenario).into_iter().map(draw).collect::<Vec<_>>()
        });
        spreads(&title, &panels.collect::<Vec<_>>())
    }
}

impl ComparedRow {
    fn cells(&self, first: bool) -> Vec<String> {
        let Quantiles { p10, median, p90 } = self.values;
        let title = if first { self.objective.title() } else { "" };
        let mut cells = vec![title.to_owned(), self.profile.clone()];
        cells.extend([p10, median, p90].map(|value| self.objective.told(value)));
        cells
            .push(self.change_percent.map_or_else(String::new, |change| format!("{change:+.1} %")));
        let pairs = [self.less_on, self.more_on].map(|on| on.to_string());
        cells.extend(pairs.map(|on| if first { String::new() } else { on }));
        cells
    }

    /// The row as a chart shows it.
    pub fn drawn(&self) -> SpreadRow {
        let Quantiles { p10, median, p90 } = self.values;
        let value = |value| self.objective.told(value);
        let change = self.change_percent.map_or_else(String::new, |c| format!(", {c:+.1} %"));
        SpreadRow {
            name: self.profile.clone(),
            values: self.values,
            value: value(median),
            more: format!("({} to {}){change}", value(p10), value(p90)),
        }
    }
}
