//! `laconic tune`: the search of `laconic budget`, with more runs and the user's objective.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use laconic_budget::{frontier_chart, page};
use laconic_model::limits::Limits;
use laconic_model::tuning_file::EMBEDDED;
use laconic_raft::Tuning;
use laconic_tune::{
    AcceptedPrice, FINALISTS, Judge, LongSearch, MergeError, Reruns, Weights, finalists_text,
    gather, is_finished,
};
use laconic_util::interrupt;
use laconic_util::journal::{self, JournalError};
use laconic_util::terminal::text;
use laconic_util::text_file::shell_word;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Value, json};

use super::budget::check_beside_runs;
use super::failure::{ExitStatus, Failure};
use super::output::{check_directory, growing_bar, print, print_styled, write};
use super::overrides::{Overrides, parse_override};
use super::shard::{AskedShard, parse_shard, shard_of};
use super::sim::parse_seed;
use super::subject::{load_profile, load_scenarios, saved_run, warn_of_files};

const JOURNAL: &str = "journal.jsonl";
/// The files with the frontier.
const FRONT: [&str; 4] = ["front.csv", "front.json", "front.svg", "front.html"];

/// Search for better settings as `budget` does, but longer, and for your own objective
#[derive(Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
#[command(after_help = "\
Examples:
  laconic tune simple-2                 the advice and its frontier
  laconic tune simple-2 -o mine.toml    save the best result as a profile
  laconic tune all --runs 20000 --out all --objective \\
    messages_per_commit=2,p50_latency_us=1
                                        the course's seventeen, messages first
  laconic tune simple-2 --runs 100000 --shard 1/8 --out shared
                                        an eighth of a search, on a cluster
  laconic tune merge shared/shard-* --out shared -o mine.toml

It begins with the advice of `laconic budget`, and spends --runs on random
neighbours of that. So it saves messages, and no latency and no failover may get
more than a quarter worse, unless you give --objective or --accept-price.

Objectives: messages_per_commit, p50_latency_us, p99_latency_us, leaderless_us,
failed_checks, unanswered, second_answers. Latency is the time from a client's
first attempt to its ok, including redirects. A weight applies to the value
relative to the base profile; for the last three objectives it applies to each
occurrence in a run. Settings that fail more checks than the base profile are
never picked. Nor are those that break a stated limit.

After Ctrl-C, the same command resumes from the state in --out and gives the
same result as an uninterrupted search. --out contains journal.jsonl (one line
per run), front.csv, front.json, front.svg and front.html.

Shards: --shard I/N, I from 1, takes its part of the search and of --runs, in
the directory --out/shard-I-of-N. A Slurm array job is sharded automatically
(SLURM_ARRAY_TASK_ID, _MIN, _MAX, _STEP, _COUNT); so is an indexed Kubernetes
job (JOB_COMPLETION_INDEX), if --shard /N gives the number of shards.

Exit status: 0 success; 1 if no candidate beats the base profile on both the
search seeds and the validation seeds at an accepted price (no profile is
written); 2 bad input or usage; 4 the environment failed; 130 interrupted.")]
pub struct TuneArguments {
    #[command(subcommand)]
    command: Option<TuneCommand>,
    /// Scenarios to optimise for: names, JSON files, saved runs, or `all`
    #[arg(required = true, value_name = "SCENARIO")]
    scenarios: Vec<String>,
    /// The weight of each objective; omitted ones have weight 0, except failed checks
    #[arg(long, value_name = "NAME=WEIGHT,...", value_parser = Weights::parse)]
    objective: Option<Weights>,
    /// Number of runs beyond those of `laconic budget`; validation needs some more
    #[arg(
        long, value_name = "N", default_value_t = 2_000,
        value_parser = clap::value_parser!(u64).range(1..=100_000_000)
    )]
    runs: u64,
    /// The first seed of the runs, which also seeds the search
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = parse_seed)]
    seed: u64,
    /// The base profile to improve on [default: course, or the settings of a saved run]
    #[arg(long, value_name = "BASE")]
    profile: Option<String>,
    /// Change a setting of the base, or a key of all scenarios; can be given several times
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse_override)]
    set: Vec<(String, Value)>,
    /// Use exact times for requests and faults instead of rounding to 100 ms
    #[arg(long)]
    precise: bool,
    /// Which part of the search to do: I/N, or /N in an indexed job of Kubernetes
    #[arg(long, value_name = "I/N", value_parser = parse_shard)]
    shard: Option<AskedShard>,
    /// Overwrite another search's results in --out
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    ending: Ending,
}

/// Options shared by `tune` and `tune merge`.
#[derive(Args)]
struct Ending {
    /// Pick the cheapest settings even if a latency or the failover gets more than a quarter worse
    #[arg(long)]
    accept_price: bool,
    /// The directory for the state and the results
    #[arg(long, value_name = "DIR", default_value = "tuned")]
    out: PathBuf,
    /// Write the chosen profile to this file
    #[arg(long, short, value_name = "FILE.toml")]
    output: Option<PathBuf>,
    /// Number of validation seeds; the search does not use them
    #[arg(
        long, value_name = "N", default_value_t = 20,
        value_parser = clap::value_parser!(u64).range(1..=100_000)
    )]
    validate: u64,
    /// Number of parallel runs [default: one per core]
    #[arg(
        long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=4_096)
    )]
    jobs: Option<u16>,
}

#[derive(Subcommand)]
enum TuneCommand {
    /// Merge the shards of a search
    #[command(after_help = "\
Example:
  laconic tune merge shared/shard-* --out shared -o mine.toml

All shards must be present and belong to the same search. Their results are
validated, and one profile is picked.")]
    Merge {
        /// The directories of all shards
        #[arg(required = true, value_name = "DIR")]
        directories: Vec<PathBuf>,
        #[command(flatten)]
        ending: Ending,
    },
}

/// Searches, or merges.
pub fn run(arguments: &TuneArguments) -> Result<ExitStatus, Failure> {
    if let Some(TuneCommand::Merge { directories, ending }) = &arguments.command {
        ending.check(directories.iter().flat_map(|directory| files_of_a_search(directory)))?;
        let (search, finalists) = gather(directories).map_err(|error| match error {
            MergeError::File(error) => Failure::journal(&error),
            unfit @ MergeError::Unfit(..) => Failure::input(unfit),
        })?;
        // A merge may run where the base profile's file is missing. Its limits are then unknown.
        let base = load_profile(&search.profile, &Overrides::default());
        let limits = base.map(|base| base.budget).unwrap_or_default();
        return ending.conclude(&Job { search, limits, force: false }, Some(finalists));
    }

    let TuneArguments { scenarios, ending, .. } = arguments;
    ending.check(scenarios.iter().chain(&arguments.profile).map(PathBuf::from))?;
    warn_of_files(scenarios);
    let saved = saved_run(&scenarios[0])?;
    let of_run = saved.as_ref().map(|_| scenarios[0].clone());
    let profile = arguments.profile.clone().or(of_run).unwrap_or("course".to_owned());
    let overrides = Overrides::new(&arguments.set);
    let base = load_profile(&profile, &overrides)?;

    let variable = |name: &str| std::env::var(name).ok();
    let shard = shard_of(arguments.shard, variable).map_err(Failure::input)?;
    let mut search = LongSearch {
        scenarios: load_scenarios(scenarios, &overrides)?,
        profile,
        base: base.tuning,
        set_flags: overrides.flags(),
        precise: arguments.precise || saved.is_some_and(|saved| saved.experiment.precise),
        seed: arguments.seed,
        runs: arguments.runs,
        objective: arguments.objective,
        shards: shard.of,
        shard: Some(shard.number),
    };
    // A built-in profile can change with the version, but a search goes on as it has begun.
    if !arguments.force && EMBEDDED.iter().any(|(name, _)| *name == search.profile) {
        search.base = base_of_journal(&ending.directory_of(&search)).unwrap_or(search.base);
    }
    let job = Job { search, limits: base.budget, force: arguments.force };
    if shard.of == 1 { ending.conclude(&job, None) } else { ending.search_shard(&job) }
}

/// The files that a search has in `directory`, or will have.
fn files_of_a_search(directory: &Path) -> impl Iterator<Item = PathBuf> {
    [JOURNAL, FINALISTS].into_iter().chain(FRONT).map(|name| directory.join(name))
}

fn base_of_journal(directory: &Path) -> Option<Tuning> {
    let (head, _) = journal::read::<IgnoredAny>(&directory.join(JOURNAL)).ok()?;
    Tuning::deserialize(&head["base"]).ok().filter(|base| base.check().is_ok())
}

struct Job {
    search: LongSearch,
    /// The limits of the base profile.
    limits: Limits,
    /// Whether it may replace the journal of another search.
    force: bool,
}

/// Unwinds a search after Ctrl-C. Its journal has all that it has done.
struct Interrupted;

impl Ending {
    /// Checks that the outputs are writable and that the profile overwrites none of the `inputs`.
    fn check(&self, inputs: impl Iterator<Item = PathBuf>) -> Result<(), Failure> {
        check_directory(&self.out)?;
        let others = Vec::from_iter(inputs.chain(files_of_a_search(&self.out)));
        check_beside_runs(self.output.as_deref().as_slice(), &others)
    }

    /// The directory with the journal of `search`.
    fn directory_of(&self, search: &LongSearch) -> PathBuf {
        match (search.shard, search.shards) {
            (Some(number), of @ 2..) => self.out.join(format!("shard-{number}-of-{of}")),
            _ => self.out.clone(),
        }
    }

    const fn accepted(&self) -> AcceptedPrice {
        if self.accept_price { AcceptedPrice::Any } else { AcceptedPrice::Low }
    }

    /// Does `work` with a judge whose runs the journal of the search keeps.
    fn judged<T: Send>(
        &self,
        job: &Job,
        work: impl FnOnce(&Judge) -> T + Send,
    ) -> Result<T, Failure> {
        interrupt::watch().map_err(Failure::environment)?;
        let directory = self.directory_of(&job.search);
        std::fs::create_dir_all(&directory).map_err(|error| Failure::io(&directory, error))?;
        let reruns = Reruns::kept_in(&directory.join(JOURNAL), &job.search.head(), job.force);
        let reruns = reruns.map_err(|error| match error {
            JournalError::OtherWork { path, key } => Failure::input_at(
                &path,
                format!(
                    "holds another search, with another {key}: name another directory, or --force"
                ),
            ),
            other => Failure::journal(&other),
        })?;

        let (bar, advance) = growing_bar(2_000 + job.search.runs / job.search.shards);
        let reruns = reruns.reporting(move || {
            advance();
            if interrupt::seen() {
                resume_unwind(Box::new(Interrupted));
            }
        });
        let judge = job.search.judge(job.limits, reruns);
        let pool = rayon::ThreadPoolBuilder::new().num_threads(self.jobs.map_or(0, usize::from));
        let pool = pool.build().map_err(Failure::environment)?;
        let result = catch_unwind(AssertUnwindSafe(|| pool.install(|| work(&judge))));
        bar.finish_and_clear();

        match (result, judge.reruns.failure()) {
            (Err(panic), _) if !panic.is::<Interrupted>() => resume_unwind(panic),
            (_, Some(error)) => Err(Failure::journal(error)),
            (Ok(result), None) => Ok(result),
            (Err(_), None) => Err(Failure::interrupted(format!(
                "interrupted after {} runs: repeat the command to resume",
                judge.reruns.count()
            ))),
        }
    }

    /// Searches one shard, and saves its result for the merge.
    fn search_shard(&self, job: &Job) -> Result<ExitStatus, Failure> {
        let search = &job.search;
        let directory = self.directory_of(search);
        let path = directory.join(FINALISTS);
        if job.force || !is_finished(&directory, search) {
            let best = self.judged(job, |judge| search.finalist(judge, self.accepted()))?;
            write(&path, &finalists_text(search, best))?;
        }

        let next =
            format!("laconic tune merge {}/shard-*", shell_word(&self.out.to_string_lossy()));
        print(&format!("Written: {} (when all shards are done: {next})\n", path.display()))?;
        Ok(ExitStatus::Good)
    }

    /// Searches, or chooses among the `finalists` of shards. Prints and writes the result.
    fn conclude(&self, job: &Job, finalists: Option<Vec<Tuning>>) -> Result<ExitStatus, Failure> {
        let search = &job.search;
        let found = self.judged(job, |judge| {
            search.conclude(judge, self.accepted(), finalists, self.validate as usize)
        })?;

        let document = search.document(&found);
        let chart = frontier_chart("frontier", &found.frontier);
        let title = format!("Search on {}", search.scenario_names());
        let with_tables = [document.clone(), found.frontier.tables()].concat();
        let contents = [
            Some(found.frontier.csv()),
            Some(format!("{:#}\n", json!(found))),
            chart.as_ref().map(|chart| chart.picture()),
            Some(page(&title, chart.as_slice(), &with_tables)),
        ];
        let mut files =
            Vec::from_iter(FRONT.map(|name| self.out.join(name)).into_iter().zip(contents));
        files.extend(self.output.clone().map(|it| (it, search.profile_text(&found, &job.limits))));

        print_styled(&text(&document))?;
        let mut written = Vec::new();
        for (path, content) in files {
            let Some(content) = content else { continue };
            write(&path, &content)?;
            written.push(path.display().to_string());
        }
        print(&format!("Written: {}\n", written.join(", ")))?;
        Ok(found.advice.settings().map_or(ExitStatus::CheckFailed, |_| ExitStatus::Good))
    }
}
