//! Mutation tests. This draws a sample of the mutants that cargo-mutants lists, writes them into
//! one copy of the project behind switches, and builds the tests once. It then tries each mutant
//! against the tests that reach it (tests/README.md).

mod list;
mod problem;
mod reach;
mod results;
mod sample;
mod schemata;
mod subject;
mod tree;
mod trials;

use std::collections::{HashMap, HashSet};
use std::num::NonZeroUsize;
use std::path::Path;
use std::process::ExitCode;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use clap::Parser;
use rustix::process::{Resource, Rlimit, setrlimit};

use list::Mutant;
use problem::Problem;
use reach::Reach;
use results::{Results, Score, Verdict};
use subject::{CORE, STORE, SUBJECTS};
use tree::{Check, Tree};
use trials::{Kills, Outcome, Test, try_mutant};

/// The memory that a test may take.
const MEMORY_BYTES: u64 = 4 << 30;

/// How many mutants are drawn for each one of a sample, because many do not compile.
const DRAWN_PER_SAMPLED: usize = 2;

/// Tries a sample of mutants, and prints the survivors and the score. A stopped run resumes from
/// its results in target/mutants; delete that directory to measure again.
#[derive(Parser)]
struct Arguments {
    /// Try only the sample's mutants whose names contain one of these.
    only: Vec<String>,
    /// Try the sample of the log and the store, in place of that of the Raft core.
    #[arg(long)]
    store: bool,
    /// Selects the sample. By default the commit does, so that no tests are written for it.
    #[arg(long)]
    seed: Option<u64>,
    /// The number of mutants in the sample.
    #[arg(long, default_value = "150")]
    size: NonZeroUsize,
    /// Exit with status 1 if the score is lower than this.
    #[arg(long, value_name = "PERCENT", default_value_t = 0)]
    floor: u8,
    /// Try the survivors again, for example after you have added tests. Give the first run's
    /// --seed if you have committed since.
    #[arg(long)]
    again: bool,
    /// The number of tests that run at a time.
    #[arg(long, default_value = "1")]
    jobs: NonZeroUsize,
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    match run(&arguments) {
        Ok(score) if score.percent() < f64::from(arguments.floor) => {
            eprintln!("mutants: the score is below the floor of {} %", arguments.floor);
            ExitCode::FAILURE
        }
        Ok(_) => ExitCode::SUCCESS,
        Err(problem) => {
            eprintln!("mutants: {problem}");
            ExitCode::from(4)
        }
    }
}

fn run(arguments: &Arguments) -> Result<Score, Problem> {
    let project = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let project = project
        .canonicalize()
        .map_err(|error| Problem(format!("{}: {error}", project.display())))?;
    let place = project.join("target/mutants");

    let seed = arguments.seed.map_or_else(|| sample::seed_of_commit(&project), Ok)?;
    let (listed, texts) = list::list(&project)?;
    let mutants = draw_candidates(arguments, seed, listed, &texts)?;
    let mut results = Results::open(&place.join("results.jsonl"))?;
    let mut tree = Tree::copy(&project, &place, texts)?;
    let compiling = settle(&mut tree, &mutants, &mut results)?;

    let subject = if arguments.store { STORE } else { CORE };
    let size = arguments.size.get();
    let of_subject = (0..mutants.len()).filter(|number| subject.contains(&mutants[*number]));
    let sample: Vec<usize> =
        of_subject.filter(|number| compiling.contains(number)).take(size).collect();
    if sample.len() < size {
        let found = sample.len();
        return Err(Problem(format!("only {found} of the drawn mutants compile, not {size}")));
    }

    let (tests, reaches) = reach::reach_all(&tree, &place)?;
    let is_open = |number: &usize| is_open(arguments, &mutants[*number], &results);
    let queue = sample.iter().copied().filter(is_open).collect();
    let trial = Trial { root: &tree.root, mutants: &mutants, tests, reaches, queue };
    trial.run(arguments.jobs.get(), &mut results)?;

    let sample = || sample.iter().map(|number| &mutants[*number]);
    for mutant in sample() {
        if let Some(outcome @ (Outcome::Survived | Outcome::Unreached)) = results.of(mutant) {
            println!("{outcome:?}: {}", mutant.name);
        }
    }
    let score = Score::of(sample().map(|mutant| results.of(mutant)));
    println!("{}, {size} mutants of seed {seed}: {score}", subject.name);
    Ok(score)
}

/// The mutants from which the samples of all subjects are taken. A mutant's index in this list is
/// the number of its switch.
fn draw_candidates(
    arguments: &Arguments,
    seed: u64,
    mut listed: Vec<Mutant>,
    texts: &HashMap<String, String>,
) -> Result<Vec<Mutant>, Problem> {
    let mut idle = HashMap::new();
    for (file, text) in texts {
        idle.insert(file, schemata::idle(file, text)?);
    }
    listed.retain(|mutant| {
        let is_idle = idle[&mutant.file].iter().any(|bytes| bytes.contains(&mutant.bytes.start));
        !is_idle && !mutant.other_type
    });

    let count = arguments.size.get().saturating_mul(DRAWN_PER_SAMPLED);
    let mut candidates = Vec::new();
    for subject in SUBJECTS {
        let of_subject = || listed.iter().filter(|mutant| subject.contains(mutant));
        eprintln!("{} has {} mutants", subject.name, of_subject().count());
        candidates.extend(sample::draw(of_subject(), seed, count));
    }
    Ok(candidates)
}

/// Writes the mutants that compile into the copy, and returns their numbers.
fn settle(
    tree: &mut Tree,
    mutants: &[Mutant],
    results: &mut Results,
) -> Result<HashSet<usize>, Problem> {
    let may_compile = |number: &usize| results.of(&mutants[*number]) != Some(Outcome::Unviable);
    let mut compiling: HashSet<usize> = (0..mutants.len()).filter(may_compile).collect();

    while let Check::Fails { culprits } = tree.check(mutants, &compiling)? {
        eprintln!("the copy does not compile yet; {} mutants are left out", culprits.len());
        for number in culprits {
            compiling.remove(&number);
            let key = mutants[number].key.clone();
            results.add(Verdict { key, outcome: Outcome::Unviable, test: None })?;
        }
    }

    eprintln!("{} of {} drawn mutants compile", compiling.len(), mutants.len());
    Ok(compiling)
}

/// Whether this run should try a mutant of the sample.
fn is_open(arguments: &Arguments, mutant: &Mutant, results: &Results) -> bool {
    let is_named = arguments.only.iter().any(|only| mutant.name.contains(only.as_str()));
    let needs_trial = match results.of(mutant) {
        None => true,
        Some(Outcome::Survived | Outcome::Unreached) => arguments.again,
        Some(Outcome::Caught | Outcome::TimedOut | Outcome::Unviable) => false,
    };
    needs_trial && (is_named || arguments.only.is_empty())
}

/// What mutants are tried with.
struct Trial<'a> {
    root: &'a Path,
    mutants: &'a [Mutant],
    tests: Vec<Test>,
    reaches: Vec<Reach>,
    queue: Vec<usize>,
}

impl Trial<'_> {
    /// Which tests have caught which mutants so far.
    fn known_kills(&self, results: &Results) -> Kills {
        let tests = self.tests.iter().enumerate();
        let places: HashMap<&str, usize> =
            tests.map(|(place, test)| (test.full_name.as_str(), place)).collect();
        let mut kills = Kills::default();
        for mutant in self.mutants {
            if let Some(test) = results.test_of(mutant).and_then(|test| places.get(test)) {
                kills.add(*test, &mutant.places());
            }
        }
        kills
    }

    /// Tries the queued mutants in parallel.
    fn run(&self, jobs: usize, results: &mut Results) -> Result<(), Problem> {
        // The tests inherit this limit, so a mutant cannot take all of the machine's memory.
        let most = Rlimit { current: Some(MEMORY_BYTES), maximum: Some(MEMORY_BYTES) };
        setrlimit(Resource::As, most).map_err(|error| Problem(format!("setrlimit: {error}")))?;

        let mut reaching: HashMap<usize, Vec<usize>> = HashMap::new();
        for (test, reach) in self.reaches.iter().enumerate() {
            for number in &reach.mutants {
                reaching.entry(*number as usize).or_default().push(test);
            }
        }

        let next = AtomicUsize::new(0);
        let kills = self.known_kills(results);
        let common = Mutex::new((results, kills));
        let work = || -> Result<(), Problem> {
            while let Some(number) = self.queue.get(next.fetch_add(1, Relaxed)) {
                let mutant = &self.mutants[*number];
                let places = mutant.places();
                let mut order = reaching.get(number).cloned().unwrap_or_default();
                let time_ms = |test: usize| self.reaches[test].time_ms;
                common.lock().expect("no worker panics").1.sort(&mut order, &places, time_ms);

                let tests = order.iter().map(|at| (*at, &self.tests[*at], &self.reaches[*at]));
                let (outcome, test) = try_mutant(*number, self.root, tests)?;
                eprintln!("tried {}: {outcome:?}", mutant.name);

                let mut common = common.lock().expect("no worker panics");
                let (results, kills) = &mut *common;
                if let Some(test) = test {
                    kills.add(test, &places);
                }
                let test = test.map(|test| self.tests[test].full_name.clone());
                results.add(Verdict { key: mutant.key.clone(), outcome, test })?;
            }
            Ok(())
        };
        std::thread::scope(|scope| {
            let workers: Vec<_> = (0..jobs).map(|_| scope.spawn(work)).collect();
            workers.into_iter().try_for_each(|worker| worker.join().expect("no worker panics"))
        })
    }
}
