//! `laconic compare profiles`: profiles side by side on the same seeds.

use std::path::{Path, PathBuf};

use clap::Args;
use laconic_budget::page;
use laconic_model::limits::Limits;
use laconic_model::tuning_file;
use laconic_sim::scenario::{COURSE, Scenario};
use laconic_tune::{
    ComparedProfile, Comparison, Experiment, Judge, Scorecard, compare, scorecard_table,
};
use laconic_util::blocks::Block;
use laconic_util::terminal::text;
use serde::Serialize;
use serde_json::Value;

use crate::cli::failure::{ExitStatus, Failure};
use crate::cli::output::{check_files, file_name, print, print_styled, write};
use crate::cli::overrides::{Overrides, parse_override};
use crate::cli::sim::parse_seed;

/// Compare profiles on the same seeds, in virtual time
#[derive(Args)]
#[command(after_help = "\
Examples:
  laconic compare profiles course quiet
  laconic compare profiles course mine.toml --scenario crash-4 --repeat 100
  laconic compare profiles course quiet --scenario all --repeat 5
  laconic compare profiles course fast --set heartbeat_interval_us=100ms
  laconic compare profiles course quiet -o profiles.html

Shows the median and the 10th and 90th percentiles over the seeds. Each profile
is compared with the first one, seed by seed. A second table adds the idle
messages, the latency with 2 % loss, and both kinds of failover.

JSON (--json): seed, repeat, profiles, rows (scenario, objective, profile, p10,
median, p90, change_percent, less_on, more_on), variants (scenario, profile,
seeds, figures, notes).")]
pub struct ProfilesArguments {
    /// Built-in profiles or TOML files; the first is the baseline
    #[arg(required = true, num_args = 2.., value_name = "PROFILE")]
    profiles: Vec<String>,
    /// Name of a scenario, a JSON file, or `all`; can be given several times
    #[arg(long, value_name = "SCENARIO", default_value = "simple-2")]
    scenario: Vec<String>,
    /// Change a setting of all profiles, or a key of all scenarios; can be given several times
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse_override)]
    set: Vec<(String, Value)>,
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
    /// Write a chart to this file: an image if it ends in .svg, otherwise a page with the tables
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
    #[serde(flatten)]
    comparison: Comparison,
    variants: Vec<Judged>,
}

impl Compared {
    fn of(experiments: Vec<Experiment>, profiles: &[ComparedProfile]) -> Result<Compared, Failure> {
        let comparison = compare(&experiments, profiles).map_err(Failure::environment)?;
        let mut variants = Vec::new();
        for mut subject in experiments {
            subject.seeds.truncate(MAX_JUDGED_SEEDS);
            let scenario = subject.scenario.name.clone();
            let judge = Judge::new(subject, Limits::default());
            variants.extend(profiles.iter().map(|profile| Judged {
                scenario: scenario.clone(),
                profile: profile.name.clone(),
                seeds: judge.seeds().len(),
                figures: judge.scorecard(&profile.tuning),
                notes: judge.gaps(&profile.tuning),
            }));
        }
        Ok(Compared { comparison, variants })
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

/// Compares.
pub fn run(arguments: &ProfilesArguments) -> Result<ExitStatus, Failure> {
    let inputs = arguments.profiles.iter().chain(&arguments.scenario).map(PathBuf::from);
    check_files(arguments.output.as_deref().as_slice(), &inputs.collect::<Vec<_>>())?;
    let overrides = Overrides::new(&arguments.set);
    let profiles = arguments.profiles.iter().map(|name| {
        let tuning = tuning_file::load(name).map_err(Failure::input)?.tuning;
        let tuning = overrides.tuning(name, &tuning)?;
        Ok(ComparedProfile { name: file_name(Path::new(name)), tuning })
    });
    let profiles: Vec<ComparedProfile> = profiles.collect::<Result<_, Failure>>()?;
    let scenarios = load_scenarios(&arguments.scenario, &overrides)?;
    let seeds: Vec<u64> =
        (0..arguments.repeat).map(|place| arguments.seed.wrapping_add(place)).collect();
    let experiments = scenarios.into_iter().map(|scenario| {
        let (tuning, precise) = (profiles[0].tuning.clone(), arguments.precise);
        Experiment { scenario, tuning, precise, seeds: seeds.clone() }
    });
    let comparison = Compared::of(experiments.collect(), &profiles)?;
    if arguments.json {
        print(&(serde_json::to_string(&comparison).map_err(Failure::environment)? + "\n"))?;
    } else {
        print_styled(&text(&comparison.document()))?;
    }
    let Some(path) = &arguments.output else {
        return Ok(ExitStatus::Good);
    };
    write(path, &drawn(&comparison, path)?)?;
    if !arguments.json {
        print(&format!("Written: {}\n", path.display()))?;
    }
    Ok(ExitStatus::Good)
}

/// The scenarios of these names; `all` stands for the course's seventeen.
pub(in crate::cli) fn load_scenarios(
    names: &[String],
    overrides: &Overrides,
) -> Result<Vec<Scenario>, Failure> {
    let names = names.iter().flat_map(|name| match name.as_str() {
        "all" => COURSE.to_vec(),
        name => vec![name],
    });
    names.map(|name| overrides.load_scenario(name).map(|(scenario, _)| scenario)).collect()
}

/// The comparison as a picture or as a page, by the file's name.
fn drawn(compared: &Compared, path: &Path) -> Result<String, Failure> {
    let comparison = &compared.comparison;
    let chart = comparison.chart();
    if path.extension().is_some_and(|ending| ending == "svg") {
        let nothing = || Failure::input("there is nothing to draw");
        return Ok(chart.ok_or_else(nothing)?.picture());
    }
    let title = format!("Profiles: {}", comparison.profiles.join(", "));
    Ok(page(&title, chart.as_slice(), &compared.document()))
}
