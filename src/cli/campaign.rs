//! `laconic campaign`: random clusters with random faults, each run judged.

mod course;
#[cfg(feature = "serve")]
mod diagnosis;
mod progress;
#[cfg(feature = "serve")]
mod store;

use std::ops::Range;
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use indicatif::HumanCount;
use laconic_campaign::results::{self, Found, MergeError, Plan, Shards, Tally};
use laconic_campaign::runner::run_all;
use laconic_sim::campaign::Options;
use laconic_util::interrupt;
use laconic_util::journal::Shard;
use laconic_util::times::Unit;

use super::failure::{ExitStatus, Failure};
use super::output::{check_directory, check_file, print};
use super::shard::{AskedShard, parse_shard, shard_of};
use super::sim::parse_seed;
use progress::{Bar, Printed};

/// Search for bugs in thousands of simulated runs with random faults
#[derive(Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
#[command(after_help = "\
Examples:
  laconic campaign                      10,000 seeds
  laconic campaign --minutes 1          as many as a minute allows
  laconic campaign --seed 4711          reproduce one failure
  laconic campaign --store --minutes 1  test the store of laconic serve instead
  laconic campaign --diagnosis          judge laconic doctor instead
  laconic campaign --seeds 1..1000001 -o found.jsonl
                                        a million; after Ctrl-C the same command
                                        resumes the work
  laconic campaign --seeds 1..1000001 --shard 2/8 -o found.jsonl
                                        an eighth, into found.2-of-8.jsonl
  laconic campaign merge found.*.jsonl  all of them in one table

Each seed generates a cluster in virtual time: replicas, settings, clocks,
clients and faults. Every run checks Raft's invariants after each step,
linearizability, the message counts, and that the logs agree in the end. Once
the faults stop, every request must be answered. The table shows how many runs
took each rare branch of the core. See docs/internals/campaigns.md.

A failing run is shrunk and described in a text file in --stories.

Shards: see laconic tune --help. Slurm and Kubernetes jobs are detected
automatically.

Exit status: 0 success; 1 a run failed, or a branch was never taken in 10,000 or
more runs; 2 bad input or usage; 4 the environment failed; 130 interrupted.")]
pub struct CampaignArguments {
    #[command(subcommand)]
    command: Option<CampaignCommand>,
    /// Test the store of laconic serve: transactions, watches, leases and snapshots
    #[arg(long)]
    store: bool,
    /// Judge laconic doctor: does it name the fault that was injected?
    #[arg(long, conflicts_with = "store")]
    diagnosis: bool,
    /// The seeds to run, excluding B [default: 1..10001; unlimited with --minutes]
    #[arg(long, value_name = "A..B", value_parser = parse_seeds)]
    seeds: Option<Range<u64>>,
    /// Run only this seed
    #[arg(
        long, value_name = "N", conflicts_with_all = ["seeds", "minutes", "shard"],
        value_parser = parse_seed
    )]
    seed: Option<u64>,
    /// Stop after this many minutes
    #[arg(long, value_name = "M", value_parser = parse_minutes)]
    minutes: Option<f64>,
    /// Number of parallel runs [default: one per core]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=4_096))]
    jobs: Option<u16>,
    /// Which part of the seeds to try: I/N, or /N in an indexed job of Kubernetes
    #[arg(long, value_name = "I/N", value_parser = parse_shard)]
    shard: Option<AskedShard>,
    /// Save results to this file as they come, and resume from it
    #[arg(long, short, value_name = "FILE.jsonl")]
    output: Option<PathBuf>,
    /// Overwrite another campaign's results in --output
    #[arg(long)]
    force: bool,
    /// The directory for descriptions of failing runs
    #[arg(long, value_name = "DIR", default_value = "stories")]
    stories: PathBuf,
}

#[derive(Subcommand)]
enum CampaignCommand {
    Merge(MergeArguments),
}

/// Merge the results of a campaign's shards
#[derive(Args)]
#[command(after_help = "\
Example:
  laconic campaign merge found.*.jsonl

Exit status: as for laconic campaign, over all results in the files.")]
struct MergeArguments {
    /// The results of the shards
    #[arg(required = true, value_name = "FILE.jsonl")]
    files: Vec<PathBuf>,
}

fn parse_seeds(text: &str) -> Result<Range<u64>, String> {
    let rule = || format!("{text:?} must be A..B with A below B, as in 1..10001");
    let (first, end) = text.split_once("..").ok_or_else(rule)?;
    let first = first.parse().map_err(|_| rule())?;
    let end = end.parse().map_err(|_| rule())?;
    (first < end).then_some(first..end).ok_or_else(rule)
}

fn parse_minutes(text: &str) -> Result<f64, String> {
    let minutes =
        Unit::Minutes.number(text).filter(|minutes| (0.001..=100_000.0).contains(minutes));
    minutes.ok_or_else(|| "must be a number from 0.001 to 100000".to_owned())
}

/// Runs the campaign, or merges the results of one.
pub fn run(arguments: &CampaignArguments) -> Result<ExitStatus, Failure> {
    if let Some(CampaignCommand::Merge(arguments)) = &arguments.command {
        let shards = Shards::read(&arguments.files).map_err(failure)?;
        return match shards.subject() {
            None => merge::<Options>(shards),
            #[cfg(feature = "serve")]
            Some("diagnosis") => merge::<diagnosis::Diagnosis>(shards),
            #[cfg(feature = "serve")]
            Some(_) => merge::<store::Store>(shards),
            #[cfg(not(feature = "serve"))]
            Some(_) => Err(super::serve::not_built()),
        };
    }
    #[cfg(feature = "serve")]
    if arguments.store {
        return run_seeds(&store::Store, arguments);
    } else if arguments.diagnosis {
        if let Some(seed) = arguments.seed {
            print(&laconic_store_sim::DiagnosisCase::draw(seed).story())?;
        }
        return run_seeds(&diagnosis::Diagnosis, arguments);
    }
    if arguments.store || arguments.diagnosis {
        return Err(super::serve::not_built());
    }
    run_seeds(&Options::embedded(), arguments)
}

fn run_seeds<S: Printed>(
    subject: &S,
    arguments: &CampaignArguments,
) -> Result<ExitStatus, Failure> {
    let variable = |name: &str| std::env::var(name).ok();
    let shard = match arguments.seed {
        Some(_) => Shard::WHOLE,
        None => shard_of(arguments.shard, variable).map_err(Failure::input)?,
    };
    let seeds = match (&arguments.seeds, arguments.seed, arguments.minutes) {
        (Some(seeds), _, _) => seeds.clone(),
        (None, Some(seed), _) => seed..seed.saturating_add(1),
        (None, None, None) => 1..10_001,
        (None, None, Some(_)) => 1..u64::MAX,
    };
    let plan = Plan { seeds, shard };
    let output = arguments.output.as_deref().map(|path| path_of_shard(path, shard));
    output.iter().try_for_each(|path| check_file(path))?;
    check_directory(&arguments.stories)?;
    let opened =
        output.as_ref().map(|path| results::open::<S::Tally>(path, &plan, arguments.force));
    let (journal, done) = opened.transpose().map_err(failure)?.unzip();
    interrupt::watch().map_err(Failure::environment)?;
    let pool = rayon::ThreadPoolBuilder::new().num_threads(arguments.jobs.map_or(0, usize::from));
    let pool = pool.build().map_err(Failure::environment)?;
    let done = done.unwrap_or_default();
    let before = done.iter().map(|block| block.tally.runs() + block.failures.len() as u64).sum();
    let bar = Bar::new(subject, &plan, before, arguments.minutes, &arguments.stories);
    let found = pool.install(|| run_all(&plan, subject, journal.as_ref(), done, &bar));
    let seconds = bar.finish();
    let found = found.map_err(|error| Failure::journal(&error))?;
    let runs = found.tally.runs() + found.failures.len() as u64;
    print(&S::results(&found))?;
    let rate = (runs - before) as f64 / seconds.max(1e-9);
    print(&format!("{seconds:.1} s, {rate:.0} runs per second\n"))?;
    if interrupt::seen() && !bar.is_out_of_time() {
        // A campaign with unlimited seeds has no planned number of runs.
        let planned = (plan.seeds.end < u64::MAX).then(|| format!(" of {}", plan.count()));
        let planned = planned.unwrap_or_default();
        return Err(Failure::interrupted(format!("interrupted after {runs}{planned} runs")));
    }
    Ok(status_of(&found, plan.shard == Shard::WHOLE))
}

/// The results file of a shard, with the shard's number before the extension.
fn path_of_shard(path: &Path, shard: Shard) -> PathBuf {
    if shard == Shard::WHOLE {
        return path.to_owned();
    }
    let ending = path.extension().unwrap_or_default().to_string_lossy();
    path.with_extension(format!("{}-of-{}.{ending}", shard.number, shard.of))
}

/// The exit status. A branch that was never taken fails only a whole campaign, not a shard.
fn status_of(found: &Found<impl Tally>, is_whole: bool) -> ExitStatus {
    let fails = !found.failures.is_empty() || (is_whole && found.is_too_weak());
    if fails { ExitStatus::CheckFailed } else { ExitStatus::Good }
}

/// Why results cannot be used, with the exit status.
fn failure(error: MergeError) -> Failure {
    match error {
        MergeError::Journal(error) => Failure::journal(&error),
        MergeError::NotMergeable { .. } => Failure::input(error),
    }
}

fn merge<S: Printed>(shards: Shards<'_>) -> Result<ExitStatus, Failure> {
    let (found, missing) = shards.merge().map_err(failure)?;
    print(&S::results(&found))?;
    if missing > 0 {
        print(&format!("Not tried: {} seeds\n", HumanCount(missing)))?;
    }
    Ok(status_of(&found, true))
}
