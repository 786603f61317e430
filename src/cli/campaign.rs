//! `laconic campaign`: random clusters with random faults, each run judged.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::{Args, Subcommand};
use indicatif::{HumanCount, ProgressBar};
use laconic_sim::campaign::results::{self, Block, ENOUGH_RUNS, Found, MergeError, Plan, merge};
use laconic_sim::campaign::runner::{Watcher, run_all};
use laconic_sim::campaign::shrink::Shrunk;
use laconic_sim::campaign::{Options, story};
use laconic_util::columns::Columns;
use laconic_util::interrupt;
use laconic_util::journal::Shard;

use super::failure::{ExitStatus, Failure};
use super::output::{check_file, check_folder, complain, print, progress_bar};
use super::shard::{AskedShard, parse_shard, shard_of};
use super::sim::parse_seed;

/// Search for bugs in thousands of random clusters with random faults
#[derive(Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
#[command(after_help = "\
Examples:
  laconic campaign                      10,000 seeds
  laconic campaign --minutes 1          as many as a minute allows
  laconic campaign --seed 4711          reproduce one failure
  laconic campaign --store --minutes 1  test the store of laconic serve instead
  laconic campaign --seeds 1..1000001 -o found.jsonl
                                        a million; after Ctrl-C the same command
                                        resumes the work
  laconic campaign --seeds 1..1000001 --shard 2/8 -o found.jsonl
                                        an eighth, into found.2-of-8.jsonl
  laconic campaign merge found.*.jsonl  all of them in one table

Each seed generates a cluster in virtual time: replicas, knobs, clocks, clients
and faults. Every run checks Raft's invariants after each step, linearizability,
the message counts, and that the logs agree in the end. Once the faults stop,
every request must be answered. The table shows how many runs took each rare
branch of the core. See docs/campaigns.md.

A failing run is shrunk and described in a text file in --stories.

Shards: see laconic tune --help. Slurm and Kubernetes jobs are detected
automatically.

Exit status: 0 success; 1 a run failed, or a branch was never taken in 10,000 or
more runs; 2 bad input or usage; 4 the environment failed; 130 interrupted.")]
pub struct CampaignArguments {
    #[command(subcommand)]
    command: Option<CampaignCommand>,
    /// Test the store of laconic serve: transactions, watches, leases and snapshots
    #[arg(long, conflicts_with_all = ["output", "force"])]
    store: bool,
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
    /// Save results to this file every 250 seeds, and resume from it
    #[arg(long, short, value_name = "FILE.jsonl")]
    output: Option<PathBuf>,
    /// Overwrite another campaign's results in --output
    #[arg(long)]
    force: bool,
    /// The folder for descriptions of failing runs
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
    let (first, end) = (first.parse().map_err(|_| rule())?, end.parse().map_err(|_| rule())?);
    (first < end).then_some(first..end).ok_or_else(rule)
}

fn parse_minutes(text: &str) -> Result<f64, String> {
    let minutes = text.parse().ok().filter(|minutes| (0.001..=100_000.0).contains(minutes));
    minutes.ok_or_else(|| "must be a number from 0.001 to 100000".to_owned())
}

/// Runs the campaign, or merges the results of one.
pub fn run(arguments: &CampaignArguments) -> Result<ExitStatus, Failure> {
    if let Some(CampaignCommand::Merge(arguments)) = &arguments.command {
        return merge_files(&arguments.files);
    }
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
    check_folder(&arguments.stories)?;
    let opened = output.as_ref().map(|path| results::open(path, &plan, arguments.force));
    let (journal, done) = opened.transpose().map_err(failure)?.unzip();
    interrupt::watch().map_err(Failure::environment)?;
    let options = Options::embedded();
    let pool = rayon::ThreadPoolBuilder::new().num_threads(arguments.jobs.map_or(0, usize::from));
    let pool = pool.build().map_err(Failure::environment)?;
    if arguments.store {
        #[cfg(feature = "serve")]
        return pool
            .install(|| super::store_campaign::run(&plan, arguments.minutes, &arguments.stories));
        #[cfg(not(feature = "serve"))]
        return Err(super::serve::not_built());
    }
    let done: Vec<Block> = done.unwrap_or_default();
    let before = done.iter().map(|block| block.tally.runs + block.failures.len() as u64).sum();
    let watcher = Bar::new(&plan, arguments, &options, before);
    let found = pool.install(|| run_all(&plan, &options, journal.as_ref(), done, &watcher));
    watcher.bar.finish_and_clear();
    let found = found.map_err(|error| Failure::journal(&error))?;
    conclude(&plan, &found, &watcher, before)
}

/// The results file of a shard, with the shard's number before the extension.
fn path_of_shard(path: &Path, shard: Shard) -> PathBuf {
    if shard == Shard::WHOLE {
        return path.to_owned();
    }
    let ending = path.extension().unwrap_or_default().to_string_lossy();
    path.with_extension(format!("{}-of-{}.{ending}", shard.number, shard.of))
}

/// Prints the results of a finished campaign.
fn conclude(
    plan: &Plan,
    found: &Found,
    watcher: &Bar<'_>,
    before: u64,
) -> Result<ExitStatus, Failure> {
    let runs = found.tally.runs + found.failures.len() as u64;
    let seconds = watcher.start.elapsed().as_secs_f64();
    print_results(found)?;
    let rate = (runs - before) as f64 / seconds.max(1e-9);
    print(&format!("{seconds:.1} s, {rate:.0} runs per second\n"))?;
    if interrupt::seen() && !watcher.is_out_of_time() {
        // A campaign with unlimited seeds has no planned number of runs.
        let planned = if plan.seeds.end == u64::MAX {
            String::new()
        } else {
            format!(" of {}", plan.count())
        };
        let words = format!("interrupted after {runs}{planned} runs");
        return Err(Failure::interrupted(words));
    }
    Ok(status_of(found, plan.shard == Shard::WHOLE))
}

/// The exit status. A branch that was never taken fails only a whole campaign, not a shard.
fn status_of(found: &Found, is_whole: bool) -> ExitStatus {
    let fails = !found.failures.is_empty() || (is_whole && found.is_too_weak());
    if fails { ExitStatus::CheckFailed } else { ExitStatus::Good }
}

/// Prints the table of marks, the failures and the sums.
fn print_results(found: &Found) -> Result<(), Failure> {
    let tally = &found.tally;
    let mut text = String::new();
    let columns = Columns::of(&[11, 0], 2);
    for (mark, count) in tally.rarest_first() {
        text += &columns.row(&[&HumanCount(count).to_string(), mark.name()]);
    }
    print(&(columns.row(&["runs with", "a branch of the core (src/raft/mark.rs)"]) + &text))?;
    for failure in &found.failures {
        let seed = failure.seed;
        print(&format!("seed {seed}: {}: {}\n", failure.kind, failure.detail))?;
        print(&format!("  laconic campaign --seed {seed}\n"))?;
    }
    let missing: Vec<&str> = tally.missing().into_iter().map(|mark| mark.name()).collect();
    if !missing.is_empty() {
        let many = if tally.runs >= ENOUGH_RUNS { "" } else { " (that takes more runs)" };
        print(&format!("Never taken{many}: {}\n", missing.join(", ")))?;
    }
    print(&format!(
        "{} runs good, {} wrong; {} requests, {} messages\n",
        HumanCount(tally.runs),
        HumanCount(found.failures.len() as u64),
        HumanCount(tally.requests),
        HumanCount(tally.messages)
    ))?;
    print(&format!(
        "Stale reads in {} runs whose clocks or knob changes make leases unsafe\n",
        HumanCount(tally.stale_reads)
    ))
}

/// Why results cannot be used, with the exit status.
fn failure(error: MergeError) -> Failure {
    match error {
        MergeError::Journal(error) => Failure::journal(&error),
        MergeError::NotMergeable { .. } => Failure::input(error),
    }
}

fn merge_files(files: &[PathBuf]) -> Result<ExitStatus, Failure> {
    let (found, missing) = merge(files).map_err(failure)?;
    print_results(&found)?;
    if missing > 0 {
        print(&format!("Not tried: {} seeds\n", HumanCount(missing)))?;
    }
    Ok(status_of(&found, true))
}

/// Shows a campaign's progress on stderr, reports failures at once, and decides when to stop.
struct Bar<'a> {
    bar: ProgressBar,
    start: Instant,
    until: Option<Duration>,
    stories: &'a Path,
    options: &'a Options,
}

impl<'a> Bar<'a> {
    fn new(
        plan: &Plan,
        arguments: &'a CampaignArguments,
        options: &'a Options,
        runs_before: u64,
    ) -> Bar<'a> {
        let endless = plan.seeds.end == u64::MAX;
        let template = if endless {
            "{spinner} {human_pos} runs, {per_sec}, {elapsed}"
        } else {
            "{bar:24} {human_pos}/{human_len} runs, {per_sec}, {eta} left"
        };
        let bar = progress_bar(plan.count(), template);
        bar.set_position(runs_before);
        bar.reset_eta();
        let until = arguments.minutes.map(|minutes| Duration::from_secs_f64(minutes * 60.0));
        Bar { bar, start: Instant::now(), until, stories: &arguments.stories, options }
    }

    fn is_out_of_time(&self) -> bool {
        self.until.is_some_and(|until| self.start.elapsed() >= until)
    }

    /// Writes the story of a failing run. Returns its path.
    fn leave_story(&self, seed: u64, shrunk: &Shrunk) -> std::io::Result<PathBuf> {
        std::fs::create_dir_all(self.stories)?;
        let path = self.stories.join(format!("seed-{seed}.txt"));
        std::fs::write(&path, story::tell(&shrunk.case, &shrunk.violation, self.options))?;
        Ok(path)
    }
}

impl Watcher for Bar<'_> {
    fn on_run(&self) {
        self.bar.inc(1);
    }

    fn on_failure(&self, failure: &results::Failure, shrunk: Option<&Shrunk>) {
        let seed = failure.seed;
        let story = shrunk.map(|shrunk| self.leave_story(seed, shrunk));
        self.bar.suspend(|| {
            complain(format!("seed {seed}: {}: {}", failure.kind, failure.detail));
            complain(format!("  again: laconic campaign --seed {seed}"));
            match story {
                Some(Ok(path)) => {
                    let left = failure.smallest.unwrap_or_default();
                    let path = path.display();
                    complain(format!("  {path}: shrunk to {left} requests and faults"));
                }
                Some(Err(error)) => complain(format!("  {}: {error}", self.stories.display())),
                None => {}
            }
        });
    }

    fn is_stopped(&self) -> bool {
        interrupt::seen() || self.is_out_of_time()
    }
}
