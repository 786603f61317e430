//! `laconic compare profiles`: profiles side by side on the same seeds.

use std::path::PathBuf;

use clap::Args;
use laconic_advice::SCHEMA;
use laconic_budget::{Chart, frontier_chart, markdown, page};
use laconic_sim::scenario::Scenario;
use laconic_tune::{ComparedProfile, Comparison, Experiment};
use laconic_util::blocks::Block;
use laconic_util::terminal::text;
use laconic_util::words::counted;
use serde::Serialize;
use serde_json::json;

use super::sweep::{Sweep, Values, parse_values};
use crate::cli::budget::{Format, check_beside_runs};
use crate::cli::failure::{ExitStatus, Failure};
use crate::cli::output::{file_name, print, print_styled, write};
use crate::cli::overrides::Overrides;
use crate::cli::sim::parse_seed;
use crate::cli::subject::{load_profile, load_scenarios, warn_of_files};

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
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = parse_seed)]
    seed: u64,
    /// Use exact times for requests and faults instead of rounding to 100 ms
    #[arg(long)]
    precise: bool,
    /// Print one JSON object
    #[arg(long)]
    json: bool,
    /// Write the result to this file: a page, unless its name ends with .svg, .csv, .json or .md
    #[arg(long, short, value_name = "FILE")]
    output: Option<PathBuf>,
}

impl ProfilesArguments {
    /// Each scenario with each profile, both changed by `overrides`.
    fn scenarios(&self, overrides: &Overrides) -> Result<Vec<Vec<ComparedProfile>>, Failure> {
        let mut profiles = Vec::new();
        for name in &self.profiles {
            profiles.push((file_name(name.as_ref()), load_profile(name, overrides)?.tuning));
        }

        let seeds = Vec::from_iter((0..self.repeat).map(|place| self.seed.wrapping_add(place)));
        let with_each = |scenario: &Scenario| {
            Vec::from_iter(profiles.iter().cloned().map(|(name, tuning)| {
                let (scenario, seeds) = (scenario.clone(), seeds.clone());
                (name, Experiment { scenario, tuning, precise: self.precise, seeds })
            }))
        };
        Ok(load_scenarios(&self.scenario, overrides)?.iter().map(with_each).collect())
    }

    /// Prints a result, and writes the file that was asked for.
    fn show(
        &self,
        json: &impl Serialize,
        document: &[Block],
        chart: Option<Chart>,
        csv: impl FnOnce() -> Result<String, Failure>,
    ) -> Result<ExitStatus, Failure> {
        let json = serde_json::to_string(json).map_err(Failure::environment)? + "\n";
        if self.json {
            print(&json)?;
        } else {
            print_styled(&text(document))?;
        }
        let Some(path) = &self.output else { return Ok(ExitStatus::Good) };

        let names = Vec::from_iter(self.profiles.iter().map(|name| file_name(name.as_ref())));
        let title = format!("Profiles: {}", names.join(", "));
        let content = match Format::of_file(path) {
            Some(Format::Json) => json,
            Some(Format::Markdown) => markdown(document),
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

/// Compares.
pub fn run(arguments: &ProfilesArguments) -> Result<ExitStatus, Failure> {
    let inputs = arguments.profiles.iter().chain(&arguments.scenario).map(PathBuf::from);
    check_beside_runs(arguments.output.as_deref().as_slice(), &Vec::from_iter(inputs))?;
    warn_of_files(&arguments.scenario);
    let sweep = Sweep::new(&arguments.set)?;
    let swept = || sweep.run(|overrides| arguments.scenarios(overrides));
    let Some(overrides) = sweep.only_overrides() else {
        let frontier = swept()?;
        let ProfilesArguments { seed, repeat, .. } = arguments;
        let json = json!({"schema": SCHEMA, "seed": seed, "repeat": repeat, "frontier": frontier});
        let title = format!("A sweep in virtual time, on {}", counted(*repeat, "seed", "seeds"));
        let document = [vec![Block::Heading(title)], frontier.tables()].concat();
        let chart = frontier_chart("frontier", &frontier);
        return arguments.show(&json, &document, chart, || Ok(frontier.csv()));
    };
    if arguments.profiles.len() < 2 {
        return Err(Failure::input("give two profiles, or several values: --set linger_us=0,2ms"));
    }

    let comparison = Comparison::of(&arguments.scenarios(&overrides)?);
    arguments.show(&comparison, &comparison.document(), comparison.chart(), || Ok(swept()?.csv()))
}
