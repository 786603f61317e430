//! Profiles side by side: each scenario with each profile on the same seeds.

use laconic_advice::{Quantiles, SCHEMA, Scorecard, scorecard_table};
use laconic_budget::{Chart, SpreadRow, spreads};
use laconic_model::limits::Limits;
use laconic_util::blocks::{Block, table};
use rayon::prelude::*;
use serde::Serialize;

use super::experiment::Experiment;
use super::judge::Judge;
use super::objective::{Objective, RunFigures};

/// The judge's table takes at most this many of the seeds, because it needs runs of its own.
const MAX_JUDGED_SEEDS: usize = 5;

/// The name of a profile, and one scenario with that profile's settings.
pub type ComparedProfile = (String, Experiment);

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

/// The judge's figures for one profile in one scenario.
#[derive(Serialize)]
struct Judged {
    scenario: String,
    profile: String,
    seeds: usize,
    figures: Scorecard,
    /// What the reruns could not measure.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    notes: Vec<String>,
}

/// Profiles side by side.
#[derive(Serialize)]
pub struct Comparison {
    schema: u32,
    /// The first seed.
    seed: u64,
    /// How many seeds, from the first one on.
    repeat: usize,
    /// The profiles' names; the others are compared with the first one.
    profiles: Vec<String>,
    /// The numbers, by scenario, then by objective, then by profile.
    rows: Vec<ComparedRow>,
    /// The judge's figures, by scenario and then by profile.
    variants: Vec<Judged>,
}

/// The numbers of `profiles` in a scenario: each has a name and its runs, on the same seeds.
pub fn side_by_side(scenario: &str, profiles: &[(String, Vec<RunFigures>)]) -> Vec<ComparedRow> {
    let mut rows = Vec::new();
    for &objective in Objective::ALL {
        let of = |runs: &[RunFigures]| Vec::from_iter(runs.iter().map(|run| run.value(objective)));
        let first = profiles.first().map_or_default(|(_, runs)| of(runs));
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
    /// Runs the profiles of each of `scenarios`. All have the same seeds.
    pub fn of(scenarios: &[Vec<ComparedProfile>]) -> Comparison {
        let (mut rows, mut variants) = (Vec::new(), Vec::new());
        for profiles in scenarios {
            let scenario = &profiles[0].1.scenario.name;
            let mut runs = Vec::new();
            for (profile, experiment) in profiles {
                let measure = |seed: &u64| experiment.measure(&experiment.tuning, None, *seed);
                runs.push((profile.clone(), experiment.seeds.par_iter().map(measure).collect()));

                let judge = Judge::new(experiment.clone(), Limits::default());
                let judge = judge.at_most(MAX_JUDGED_SEEDS);
                variants.push(Judged {
                    scenario: scenario.clone(),
                    profile: profile.clone(),
                    seeds: judge.seeds().len(),
                    figures: judge.all_figures(judge.base()),
                    notes: judge.gaps(judge.base()),
                });
            }
            rows.extend(side_by_side(scenario, &runs));
        }

        let profiles = scenarios[0].iter().map(|(name, _)| name.clone()).collect();
        let seeds = &scenarios[0][0].1.seeds;
        Comparison { schema: SCHEMA, seed: seeds[0], repeat: seeds.len(), profiles, rows, variants }
    }

    /// The rows of each scenario. Two scenarios may have the same name.
    fn scenarios(&self) -> impl Iterator<Item = &[ComparedRow]> {
        self.rows.chunks(Objective::ALL.len() * self.profiles.len())
    }

    /// A scenario's `rows` by objective, without objectives that are 0 for every profile.
    fn nonzero_rows<'a>(&self, rows: &'a [ComparedRow]) -> Vec<&'a [ComparedRow]> {
        let mut nonzero = Vec::from_iter(rows.chunks(self.profiles.len()));
        nonzero.retain(|rows| rows.iter().any(|row| row.values.p90 > 0.0));

        // A scenario without a latency has no requests, and so it has no commits either.
        if nonzero.iter().all(|rows| rows[0].objective != Objective::P50LatencyUs) {
            nonzero.retain(|rows| rows[0].objective != Objective::MessagesPerCommit);
        }
        nonzero
    }

    /// As headings, sentences and tables.
    pub fn document(&self) -> Vec<Block> {
        let Comparison { seed, repeat, .. } = self;
        let head = ["", "profile", "p10", "median", "p90", "change", "less", "more"];
        let mut blocks = Vec::new();
        for rows in self.scenarios() {
            let title = format!("{}, {repeat} seeds from {seed} in virtual time", rows[0].scenario);
            let rows = self.nonzero_rows(rows).into_iter().flat_map(|rows| rows.iter().enumerate());
            let cells = rows.map(|(place, row)| row.cells(place == 0)).collect();
            blocks.extend([Block::Heading(title), table(&head, 2, cells)]);
        }
        let first = &self.profiles[0];
        blocks.push(Block::Paragraph(format!(
            "Change compares the median with {first}. Less and more count the seeds on which a \
             profile was below or above {first}. Figures that are 0 for every profile are left \
             out."
        )));

        for of_scenario in self.variants.chunks(self.profiles.len()) {
            let before = &of_scenario[0].figures;
            for Judged { scenario, profile, seeds, figures, .. } in &of_scenario[1..] {
                let title = format!("From {first} to {profile}: {scenario}, {seeds} seeds");
                blocks.push(Block::Heading(title));
                blocks.push(scorecard_table(&[("before", before), ("after", figures)]));
            }
            for Judged { profile, notes, .. } in of_scenario {
                blocks.extend(notes.iter().map(|it| Block::Paragraph(format!("{profile}: {it}"))));
            }
        }
        blocks
    }

    /// A panel for each number of each scenario; `None` if there is nothing to draw.
    pub fn chart(&self) -> Option<Chart> {
        let title = format!("Profiles on {} seeds from {}", self.repeat, self.seed);
        let panel = |rows: &[ComparedRow]| {
            let title = format!("{}: {}", rows[0].scenario, rows[0].objective.title());
            (title, rows.iter().map(ComparedRow::drawn).collect())
        };
        let panels = self.scenarios().flat_map(|rows| self.nonzero_rows(rows)).map(panel);
        spreads(&title, &Vec::from_iter(panels))
    }
}

impl ComparedRow {
    fn cells(&self, first: bool) -> Vec<String> {
        let Quantiles { p10, median, p90 } = self.values;
        let title = if first { self.objective.title() } else { "" };
        let mut cells = vec![title.to_owned(), self.profile.clone()];
        cells.extend([p10, median, p90].map(|value| self.objective.told(value)));
        cells.push(self.change_percent.map_or_default(|change| format!("{change:+.1} %")));
        let pairs = [self.less_on, self.more_on].map(|on| on.to_string());
        cells.extend(pairs.map(|on| if first { String::new() } else { on }));
        cells
    }

    /// The row as a chart shows it.
    pub fn drawn(&self) -> SpreadRow {
        let Quantiles { p10, median, p90 } = self.values;
        let value = |value| self.objective.told(value);
        let change = self.change_percent.map_or_default(|c| format!(", {c:+.1} %"));
        let more = format!("({} to {}){change}", value(p10), value(p90));
        SpreadRow { name: self.profile.clone(), values: self.values, value: value(median), more }
    }
}
