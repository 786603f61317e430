//! `laconic compare profiles`: profiles side by side on the same seeds.

use std::path::{Path, PathBuf};

use clap::Args;
use laconic_advice::{SCHEMA, Scorecard, scorecard_table};
use laconic_budget::{Chart, frontier_chart, page};
use laconic_model::limits::Limits;
use laconic_raft::Tuning;
use laconic_sim::scenario::Scenario;
use laconic_tune::{ComparedProfile, Comparison, Experiment, Judge, compare};
use laconic_util::blocks::Block;
use laconic_util::terminal::text;
use serde::Serialize;
use serde_json::json;

use super::sweep::{Sweep, Values, parse_values};
use crate::cli::budget::{Format, check_beside_runs};
use crate::cli::failure::{ExitStatus, Failure};
use crate::cli::output::{file_name, print, print_styled, write};
use crate::cli::sim::parse_seed;
use crate::cli::subject::{load_profile, load_scenarios};

/// Compare profiles on the same seeds, in virtual time
#[derive(Args)]
#[command(after_help = "\
Examples:
  laconic compare profiles course quiet
  laconic compare profiles course mine.toml --scenario crash-4 --repeat 100
  laconic compare profiles course quiet --scenario all --repeat 5
  laconic compare profiles course fast --set heartbeat_interval_us=100ms
  laconic compare profiles course quiet -o profiles.html
  laconic compare profiles textbook --set heartbeat_interval_us=50ms,150ms \\
    --set linger_us=0,2ms -o grid.csv

Shows the median and the 10th and 90th percentiles over the seeds. Each profile
is compared with the first one, seed by seed. A second table adds the idle
messages, the latency with 2 % loss, and both kinds of failover.

A key with several values makes a sweep, with a row for each combination.

JSON (--json): schema, seed, repeat, profiles, rows (scenario, objective,
profile, p10, median, p90, change_percent, less_on, more_on), variants
(scenario, profile, seeds, figures, notes). A sweep has schema, seed, repeat and
frontier.")]
pub struct ProfilesArguments {
    /// Built-in profiles, TOML files or saved runs; the first is the baseline
    #[arg(required = true, value_name = "PROFILE")]
    profiles: Vec<String>,
    /// Name of a scenario, a JSON file, a saved run, or `all`; can be given several times
    #[arg(long, value_name = "SCENARIO", default_value = "simple-2")]
    scenario: Vec<String>,
    /// Change a setting of all profiles, or a key of all scenarios; KEY=A,B,C tries each value
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse_values)]
    set: Vec<Values>,
    /// Runs of each profile in each scenario
    #[arg(
        long, value_name = "N", default_value_t = 20,
        value_parser = clap::value_parser!(u64).range(1..=1_000_000)
    )]
    repeat: u64,
    /// The first seed
    #[arg(
        long, value_name = "N", default_value_t = 1,
        value_parser = parse_seed
    )]
    seed: u64,
    /// Use exact times for requests and faults instead of rounding to 100 ms
    #[arg(long)]
    precise: bool,
    /// Print one JSON object
    #[arg(long)]
    json: bool,
    /// Write the result to this file: FILE.svg is a picture, FILE.csv a table, and any other a page
    #[arg(long, short, value_name = "FILE")]
    output: Option<PathBuf>,
}

/// The judge's table takes at most this many of the seeds, because it needs runs of its own.
const MAX_JUDGED_SEEDS: usize = 5;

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

/// A comparison with the judge's figures, by scenario and then by profile.
#[derive(Serialize)]
struct Compared {
    schema: u32,
    #[serde(flatten)]
    comparison: Comparison,
    variants: Vec<Judged>,
}

impl Compared {
    fn of(experiments: Vec<Experiment>, profiles: &[ComparedProfile]) -> Compared {
        let comparison = compare(&experiments, profiles);
        let mut variants = Vec::new();
        for mut subject in experiments {
            subject.seeds.truncate(MAX_JUDGED_SEEDS);
            let scenario = subject.scenario.name.clone();
            let judge = Judge::new(subject, Limits::default());
            variants.extend(profiles.iter().map(|profile| Judged {
                scenario: scenario.clone(),
                profile: profile.name.clone(),
                seeds: judge.seeds().len(),
                figures: judge.all_figures(&profile.tuning),
                notes: judge.gaps(&profile.tuning),
            }));
        }
        Compared { schema: SCHEMA, comparison, variants }
    }

    fn document(&self) -> Vec<Block> {
        let mut blocks = self.comparison.document();
        for of_scenario in self.variants.chunks(self.comparison.profiles.len()) {
            let first = &of_scenario[0];
            for Judged { scenario, profile, seeds, figures, .. } in &of_scenario[1..] {
                let title =
                    format!("From {} to {profile}: {scenario}, {seeds} seeds", first.profile);
                blocks.push(Block::Heading(title));
                blocks.push(scorecard_table(&[("before", &first.figures), ("after", figures)]));
            }
            for Judged { profile, notes, .. } in of_scenario {
                blocks.extend(notes.iter().map(|it| Block::Paragraph(format!("{profile}: {it}"))));
            }
        }
        blocks
    }
}

impl ProfilesArguments {
    /// The experiment for `scenario` with the settings `tuning`.
    fn experiment(&self, scenario: Scenario, tuning: &Tuning) -> Experiment {
        let seeds = (0..self.repeat).map(|place| self.seed.wrapping_add(place)).collect();
        Experiment { scenario, tuning: tuning.clone(), precise: self.precise, seeds }
    }

    /// Prints a result, and writes the file that was asked for.
    fn show(
        &self,
        json: &impl Serialize,
        document: &[Block],
        chart: Option<Chart>,
        csv: impl FnOnce() -> Result<String, Failure>,
    ) -> Result<ExitStatus, Failure> {
        if self.json {
            print(&(serde_json::to_string(json).map_err(Failure::environment)? + "\n"))?;
        } else {
            print_styled(&text(document))?;
        }
        let Some(path) = &self.output else { return Ok(ExitStatus::Good) };

        let title =
            format!("Profiles: {}", Vec::from_iter(self.profiles.iter().map(name_of)).join(", "));
        let content = match Format::of_file(path) {
            Some(Format::Csv) => csv()?,
            Some(Format::Svg) => chart.ok_or(Failure::input("there is nothing to draw"))?.picture(),
            _ => page(&title, chart.as_slice(), document),
        };
        write(path, &content)?;
        if !self.json {
            print(&format!("Written: {}\n", path.display()))?;
        }
        Ok(ExitStatus::Good)
    }
}

/// What tables call the profile in `path`.
fn name_of(path: impl AsRef<Path>) -> String {
    file_name(path.as_ref())
}

/// Compares.
pub fn run(arguments: &ProfilesArguments) -> Result<ExitStatus, Failure> {
    let inputs = arguments.profiles.iter().chain(&arguments.scenario).map(PathBuf::from);
    check_beside_runs(arguments.output.as_deref().as_slice(), &Vec::from_iter(inputs))?;
    let sweep = Sweep::new(&arguments.set)?;
    let swept = || {
        sweep.run(&arguments.profiles, &arguments.scenario, |it, tuning| {
            arguments.experiment(it, tuning)
        })
    };
    let Some(overrides) = sweep.only_overrides() else {
        let (frontier, document) = swept()?;
        let ProfilesArguments { seed, repeat, .. } = arguments;
        let json = json!({"schema": SCHEMA, "seed": seed, "repeat": repeat, "frontier": frontier});
        let chart = frontier_chart("frontier", &frontier);
        return arguments.show(&json, &document, chart, || Ok(frontier.csv()));
    };
    if arguments.profiles.len() < 2 {
        return Err(Failure::input("give two profiles, or several values: --set linger_us=0,2ms"));
    }

    let profile = |name: &String| {
        Ok(ComparedProfile { name: name_of(name), tuning: load_profile(name, &overrides)?.tuning })
    };
    let profiles = arguments.profiles.iter().map(profile).collect::<Result<Vec<_>, Failure>>()?;
    let scenarios = load_scenarios(&arguments.scenario, &overrides)?.into_iter();
    let experiments = scenarios.map(|scenario| arguments.experiment(scenario, &profiles[0].tuning));
    let compared = Compared::of(experiments.collect(), &profiles);
    let csv = || Ok(swept()?.0.csv());
    arguments.show(&compared, &compared.document(), compared.comparison.chart(), csv)
}
