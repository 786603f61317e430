//! `laconic tune`: a search over the knobs.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use indicatif::ProgressBar;
use laconic_model::tuning_file;
use laconic_sim::scenario::Scenario;
use laconic_tune::{
    AcceptedPrice, Finalist, Objective, Progress, Runner, Search, SearchJournal, SearchObserver,
    TuneError, Verdict, Weights, budget_table, conclude, document, files_of_a_search, finalists,
    gather, leave_finalists, pick, profile_text, write_front,
};
use laconic_util::interrupt;
use laconic_util::journal::Shard;
use laconic_util::terminal::text;
use laconic_util::text_file::shell_word;

use super::compare::load_scenarios;
use super::failure::{ExitStatus, Failure};
use super::output::{check_directory, check_files, print, print_styled, progress_bar, write};
use super::overrides::Overrides;
use super::shard::{AskedShard, parse_shard, shard_of};
use super::sim::parse_seed;

/// Search for better settings with thousands of simulated runs
#[derive(Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
#[command(after_help = "\
Examples:
  laconic tune simple-2                 2,000 runs, and their Pareto front
  laconic tune simple-2 -o mine.toml    save the best result as a profile
  laconic tune all --runs 20000 --out all --objective \\
    messages_per_commit=2,p50_latency_us=1
                                        the course's seventeen, messages first
  laconic tune simple-2 --runs 100000 --shard 1/8 --out shared
                                        an eighth of a search, on a cluster
  laconic tune merge shared/shard-* --out shared -o mine.toml

Objectives: messages_per_commit, p50_latency_us, p99_latency_us, leaderless_us,
failed_checks, unanswered, second_answers. Latency is the time from a client's
first attempt to its ok, including redirects. A weight applies to the value
relative to the base profile; for the last three objectives it applies to each
occurrence in a run. A candidate that fails more checks than the base profile is
never picked. Nor is one that breaks a stated limit. The finalists also run
idle, with a crash and with 2 % loss. No latency and no failover may get more
than a quarter worse, unless you give --objective or --accept-price.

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
    /// Scenarios to optimise for: names, JSON files, or `all`
    #[arg(required = true, value_name = "SCENARIO")]
    scenarios: Vec<String>,
    /// The weight of each objective; omitted ones have weight 0, except failed checks
    #[arg(long, value_name = "NAME=WEIGHT,...", value_parser = Weights::parse)]
    objective: Option<Weights>,
    /// Number of runs for the search; validation needs some more
    #[arg(
        long, value_name = "N", default_value_t = 2_000,
        value_parser = clap::value_parser!(u64).range(1..=100_000_000)
    )]
    runs: u64,
    /// The first seed of the runs, which also seeds the search
    #[arg(
        long, value_name = "N", default_value_t = 1,
        value_parser = parse_seed
    )]
    seed: u64,
    /// The base profile to improve on
    #[arg(long, value_name = "BASE", default_value = "course")]
    profile: String,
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
#[derive(Args, Clone)]
struct Ending {
    /// Pick the best trial even if a latency or the failover gets more than a quarter worse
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
    Merge(MergeArguments),
}

/// Merge the shards of a search
#[derive(Args)]
#[command(after_help = "\
Example:
  laconic tune merge shared/shard-* --out shared -o mine.toml

All shards must be present and belong to the same search. Their results are
validated, and one profile is picked.")]
struct MergeArguments {
    /// The directories of all shards
    #[arg(required = true, value_name = "DIR")]
    directories: Vec<PathBuf>,
    #[command(flatten)]
    ending: Ending,
}

/// Searches, or merges.
pub fn run(arguments: &TuneArguments) -> Result<ExitStatus, Failure> {
    if let Some(TuneCommand::Merge(merge)) = &arguments.command {
        merge
            .ending
            .check(merge.directories.iter().flat_map(|directory| files_of_a_search(directory)))?;
        let (search, finalists) = gather(&merge.directories).map_err(failure)?;
        return merge.ending.in_pool(|| merge.ending.conclude(&search, Some(finalists), false));
    }
    let inputs = arguments.scenarios.iter().chain([&arguments.profile]);
    arguments.ending.check(inputs.map(PathBuf::from))?;
    let variable = |name: &str| std::env::var(name).ok();
    let shard = shard_of(arguments.shard, variable).map_err(Failure::input)?;
    let search = Search {
        scenarios: searchable_scenarios(&arguments.scenarios)?,
        profile: arguments.profile.clone(),
        base: tuning_file::load(&arguments.profile).map_err(Failure::input)?.tuning,
        precise: arguments.precise,
        seed: arguments.seed,
        runs: arguments.runs,
        weights: arguments.objective.unwrap_or_default(),
        shard,
    };
    search.check().map_err(failure)?;
    let accept_price = arguments.ending.accept_price || arguments.objective.is_some();
    let ending = &Ending { accept_price, ..arguments.ending.clone() };
    let force = arguments.force;
    ending.in_pool(|| match shard {
        Shard { of: 1, .. } => ending.conclude(&search, None, force),
        shard => search_shard(&search, shard, ending, force),
    })
}

/// Loads the scenarios of a search. With closed-loop clients, the race would reward slow settings,
/// because those get fewer requests.
fn searchable_scenarios(names: &[String]) -> Result<Vec<Scenario>, Failure> {
    let scenarios = load_scenarios(names, &Overrides::default())?;
    if let Some(scenario) = scenarios.iter().find(|scenario| scenario.clients.is_some()) {
        let words = "tune lacks this key; save a run, and give it to laconic budget";
        return Err(Failure::input(format!("{}: clients: {words}", scenario.name)));
    }
    Ok(scenarios)
}

/// Searches one shard and saves its finalists for the merge.
fn search_shard(
    search: &Search,
    shard: Shard,
    ending: &Ending,
    force: bool,
) -> Result<ExitStatus, Failure> {
    let directory = ending.out.join(format!("shard-{}-of-{}", shard.number, shard.of));
    let journal =
        SearchJournal::open(&directory, &search.head_of_shard(), force).map_err(failure)?;
    let observer = Bar::new(search);
    let mut runner = Runner::new(search, &journal, &observer);
    let found = finalists(search, &mut runner);
    observer.end();
    let path = leave_finalists(&directory, search, &found.map_err(failure)?).map_err(failure)?;
    let directory = shell_word(&ending.out.to_string_lossy());
    let next = format!("laconic tune merge {directory}/shard-*");
    print(&format!("Written: {} (when all shards are done: {next})\n", path.display()))?;
    Ok(ExitStatus::Good)
}

impl Ending {
    /// Checks that the outputs are writable and that the profile overwrites none of the `inputs`.
    fn check(&self, inputs: impl Iterator<Item = PathBuf>) -> Result<(), Failure> {
        check_directory(&self.out)?;
        let others: Vec<PathBuf> = inputs.chain(files_of_a_search(&self.out)).collect();
        check_files(self.output.as_deref().as_slice(), &others)
    }

    /// Does `work` with as many threads as were asked for.
    fn in_pool(
        &self,
        work: impl FnOnce() -> Result<ExitStatus, Failure> + Send,
    ) -> Result<ExitStatus, Failure> {
        interrupt::watch().map_err(Failure::environment)?;
        let threads = self.jobs.map_or(0, usize::from);
        let pool = rayon::ThreadPoolBuilder::new().num_threads(threads).build();
        pool.map_err(Failure::environment)?.install(work)
    }

    /// Validates the finalists, writes the front and the profile, and prints the result. Without
    /// `of_shards`, it runs the search first.
    fn conclude(
        &self,
        search: &Search,
        of_shards: Option<Vec<Finalist>>,
        force: bool,
    ) -> Result<ExitStatus, Failure> {
        let head = if of_shards.is_some() { search.head() } else { search.head_of_shard() };
        let journal = SearchJournal::open(&self.out, &head, force).map_err(failure)?;
        let observer = Bar::new(search);
        let mut runner = Runner::new(search, &journal, &observer);
        let found = of_shards.map_or_else(|| finalists(search, &mut runner), Ok);
        let found = found.and_then(|found| conclude(search, &mut runner, found, self.validate));
        observer.end();
        let mut found = found.map_err(failure)?;

        // A merge may run where the base profile's file is missing. Its limits are then unknown.
        let limits = tuning_file::load(&search.profile).map(|base| base.budget).unwrap_or_default();
        let accepts_price = self.accept_price || search.weights != Weights::default();
        let accepted = if accepts_price { AcceptedPrice::Any } else { AcceptedPrice::Low };
        let prices = pick(search, &runner, &mut found, limits, accepted).map_err(failure)?;

        let mut written = write_front(&self.out, search, &found).map_err(failure)?;
        print_styled(&text(&[document(search, &found), prices].concat()))?;
        if let (Some(path), Some(picked)) = (&self.output, found.picked()) {
            write(path, &(profile_text(search, &found, picked) + &budget_table(&limits)))?;
            written.push(path.clone());
        }
        let written: Vec<String> = written.iter().map(|path| path.display().to_string()).collect();
        print(&format!("Written: {}\n", written.join(", ")))?;
        Ok(match found.verdict {
            Verdict::Picked => ExitStatus::Good,
            Verdict::NothingBetter | Verdict::LostElsewhere => ExitStatus::CheckFailed,
        })
    }
}

/// Shows on stderr how far a search is, if stderr is a terminal, and stops it on Ctrl-C.
struct Bar {
    bar: ProgressBar,
    weights: Weights,
}

impl Bar {
    fn new(search: &Search) -> Bar {
        let template = "{bar:24} {pos}/{len} runs, {eta} left  {msg}";
        let bar = progress_bar(search.runs / search.shard.of.max(1), template);
        Bar { bar, weights: search.weights }
    }

    fn end(&self) {
        self.bar.finish_and_clear();
    }
}

impl SearchObserver for Bar {
    fn on_progress(&self, progress: Progress) {
        self.bar.set_length(progress.planned);
        self.bar.set_position(progress.done);
        let Some((base, best)) = progress.best else {
            return;
        };
        let gain = self.weights.score(&best, &base) / self.weights.score(&base, &base) - 1.0;
        let told = |objective: Objective| objective.told(best.value(objective));
        let messages = told(Objective::MessagesPerCommit);
        let median = told(Objective::P50LatencyUs);
        let front = progress.front;
        self.bar.set_message(format!(
            "front of {front}, best {:+.1} %: {messages} per commit, {median}",
            gain * 100.0
        ));
    }

    fn is_stopped(&self) -> bool {
        interrupt::seen()
    }
}

/// Why a search ended without a result, with the exit status.
fn failure(error: TuneError) -> Failure {
    match error {
        TuneError::Interrupted { .. } => Failure::interrupted(error),
        TuneError::Experiment(_) => Failure::environment(error),
        TuneError::File(error) => Failure::journal(&error),
        TuneError::TooFewRuns { .. }
        | TuneError::OtherSearch { .. }
        | TuneError::NotMergeable { .. } => Failure::input(error),
    }
}
