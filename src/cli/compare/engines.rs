//! `laconic compare engines`: virtual runs against real ones.

use std::collections::BTreeMap;
use std::path::PathBuf;

use clap::Args;
use laconic_model::tuning_file;
use laconic_sim::course::score::Conclusion;
use laconic_sim::delays::Delays;
use laconic_sim::fold::RunFold;
use laconic_sim::real::RealOptions;
use laconic_sim::scenario::Scenario;
use laconic_sim::virtual_time::{self, Keep, VirtualOptions};

use crate::cli::failure::{ExitStatus, Failure};
use crate::cli::output::print;
use crate::cli::sim::{parse_seed, whole_real_run};

/// Scenarios without faults, and scenarios with losses. With faults, single runs differ by more
/// than the engines do.
const SCENARIOS: [&str; 5] =
    ["simple-1", "simple-2", "unreliable-1", "unreliable-2", "unreliable-3"];

/// Differences that count as agreement: messages and median latency in percent, shares in
/// percentage points.
const MAX_MESSAGES: f64 = 5.0;
const MAX_MEDIAN: f64 = 25.0;
const MAX_SHARE: f64 = 5.0;

/// Compare virtual and real runs of five scenarios (takes ten minutes)
#[derive(Args)]
#[command(after_help = "\
Examples:
  laconic compare engines
  laconic compare engines --seed 2 --profile textbook
  laconic compare engines --delays mine.json
                                   as laconic calibrate has measured them

Agreement: messages within 5 %, median latency within 25 %, the share of each
kind and cause within 5 points. Exit status 1 if a scenario disagrees.")]
pub struct EnginesArguments {
    /// Seed of the first run, in both engines
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = parse_seed)]
    seed: u64,
    /// Runs per scenario and engine; a real run takes 40 s
    #[arg(
        long, value_name = "N", default_value_t = 3,
        value_parser = clap::value_parser!(u64).range(1..=100)
    )]
    repeat: u64,
    /// Tuning profile
    #[arg(long, default_value = "course")]
    profile: String,
    /// Delays for the virtual runs, from `laconic calibrate` [default: built in]
    #[arg(long, value_name = "FILE.json")]
    delays: Option<PathBuf>,
}

/// The runs of one engine together: their mean messages, and the middle of their medians.
struct Figures {
    messages: f64,
    median_us: f64,
    /// Share of each kind and cause, in percent.
    shares: BTreeMap<String, f64>,
}

/// Compares.
pub fn run(arguments: &EnginesArguments) -> Result<ExitStatus, Failure> {
    let tuning = tuning_file::load(&arguments.profile).map_err(Failure::input)?.tuning;
    let delays = match &arguments.delays {
        Some(file) => Delays::load(file).map_err(Failure::input)?,
        None => Delays::embedded(),
    };
    laconic_process::check_inherited().map_err(Failure::input)?;
    // Each line takes minutes, so it is printed as soon as it is known.
    let row = |[a, b, c, d, e, f, g, h]: [String; 8]| {
        format!("{a:<12}  {b:>8}  {c:>7}  {d:>7}  {e:>9}  {f:>7}  {g:>7}  {h:>6}\n")
    };
    let head = ["scenario", "messages", "virtual", "diff", "median us", "virtual", "diff", "share"];
    let machines = format!("on {}, delays of {}", machine(), delays.measured_on);
    print(&format!("Virtual against real, {machines}\n{}", row(head.map(str::to_owned))))?;

    let (precise, through_codec, records) = (false, false, Keep::Nothing);
    let virtual_options =
        VirtualOptions { seed: 0, tuning, precise, through_codec, delays, records };
    let mut status = ExitStatus::Good;
    for name in SCENARIOS {
        let scenario = Scenario::load(name).map_err(Failure::input)?;
        let (mut real, mut virtual_time) = (Vec::new(), Vec::new());
        for seed in (0..arguments.repeat).map(|place| arguments.seed.wrapping_add(place)) {
            let profile = Some(arguments.profile.clone());
            let options = RealOptions { seed, profile, progress: true, ..RealOptions::default() };
            let run = whole_real_run(&scenario, &options)?;
            real.push((run.conclusion, run.fold));

            let options = VirtualOptions { seed, ..virtual_options.clone() };
            let run = virtual_time::run(&scenario, &options).map_err(Failure::environment)?;
            virtual_time.push((run.conclusion, run.fold));
        }

        let [real, virtual_time] = [real, virtual_time].map(figures);
        let messages = percent(virtual_time.messages, real.messages);
        let median = percent(virtual_time.median_us, real.median_us);
        let (cause, share) = largest_difference(&real.shares, &virtual_time.shares);
        let agrees = messages.abs() <= MAX_MESSAGES
            && median.abs() <= MAX_MEDIAN
            && share.abs() <= MAX_SHARE;
        if !agrees {
            status = ExitStatus::CheckFailed;
        }
        print(&row([
            name.to_owned(),
            format!("{:.0}", real.messages),
            format!("{:.0}", virtual_time.messages),
            format!("{messages:+.1} %"),
            format!("{:.0}", real.median_us),
            format!("{:.0}", virtual_time.median_us),
            format!("{median:+.1} %"),
            format!("{share:+.1}"),
        ]))?;
        if !agrees {
            print(&format!("  DISAGREES; the share that differs most: {cause}\n"))?;
        }
    }
    print(&format!(
        "Share: the largest difference of a kind's and cause's share, in points.\n\
         Agreement: messages within {MAX_MESSAGES} %, median within {MAX_MEDIAN} %, \
         shares within {MAX_SHARE} points.\n"
    ))?;
    Ok(status)
}

/// The figures of `runs`, each with its result and its counts.
fn figures(runs: Vec<(Conclusion, RunFold)>) -> Figures {
    let messages = runs.iter().map(|(result, _)| result.counts.messages).sum::<u64>() as f64;
    let mut medians =
        Vec::from_iter(runs.iter().map(|run| run.0.median_latency.unwrap_or_default()));
    medians.sort_unstable();

    let total: u64 = runs.iter().map(|(_, fold)| fold.table.total()).sum();
    let mut shares = BTreeMap::new();
    for (kind, why, count) in runs.iter().flat_map(|(_, fold)| fold.table.rows()) {
        *shares.entry(format!("{} {why}", kind.name())).or_default() +=
            count as f64 * 100.0 / total as f64;
    }
    let median_us = medians[runs.len() / 2].0 as f64;
    Figures { messages: messages / runs.len() as f64, median_us, shares }
}

fn largest_difference(one: &BTreeMap<String, f64>, other: &BTreeMap<String, f64>) -> (String, f64) {
    let share = |of: &BTreeMap<String, f64>, name: &str| of.get(name).copied().unwrap_or(0.0);
    let names = one.keys().chain(other.keys());
    let differences = names.map(|name| (name.clone(), share(other, name) - share(one, name)));
    differences.max_by(|one, other| one.1.abs().total_cmp(&other.1.abs())).unwrap_or_default()
}

/// How much larger `one` is than `other`, in percent.
fn percent(one: f64, other: f64) -> f64 {
    (one - other) * 100.0 / other.max(1.0)
}

/// The kind of machine: processor and cores.
pub fn machine() -> String {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let info = std::fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let model = info.lines().find(|line| line.starts_with("model name"));
    let model = model.and_then(|line| line.split(':').nth(1)).unwrap_or("unknown processor");
    format!("{} x {}", cores, model.trim())
}
