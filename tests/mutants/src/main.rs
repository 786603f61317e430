//! Mutation tests. This draws a sample of the mutants that cargo-mutants lists, writes them into
//! one copy of the project behind switches, and builds the tests once. It then tries each mutant
//! against the tests that reach it (tests/README.md).

mod list;
mod reach;
mod sample;
mod schemata;
mod score;
mod subject;
mod system;
mod tree;
mod trials;

use std::collections::{HashMap, HashSet};
use std::num::NonZeroUsize;
use std::path::Path;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use anyhow::{Context, Result, ensure};
use clap::Parser;
use rustix::process::{Resource, Rlimit, setrlimit};

use list::Mutant;
use reach::Reach;
use score::Score;
use subject::{SUBJECTS, Subject};
use tree::{Check, Tree};
use trials::{Kills, Outcome, Test, try_mutant};

/// The memory that a test may take.
const MEMORY_BYTES: u64 = 4 << 30;

/// How many mutants are drawn for each one of a sample, because many do not compile.
const DRAWN_PER_SAMPLED: usize = 2;

/// Tries a sample of the mutants of each subject, and prints the survivors and the score. Fails if
/// a score is below its floor.
#[derive(Parser)]
struct Arguments {
    /// Try only the samples' mutants whose names contain one of these, and ignore the floors.
    only: Vec<String>,
    /// Selects the samples. By default the commit does, so that no tests are written for them.
    #[arg(long)]
    seed: Option<u64>,
    /// The number of mutants in a sample.
    #[arg(long, default_value = "150")]
    size: NonZeroUsize,
    /// The number of tests that run at a time.
    #[arg(long, default_value = "1")]
    jobs: NonZeroUsize,
}

fn main() -> Result<()> {
    let arguments = Arguments::parse();
    let project = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").canonicalize()?;
    let place = project.join("target/mutants");

    let seed = arguments.seed.map_or_else(|| sample::seed_of_commit(&project), Ok)?;
    let (listed, texts) = list::list(&project)?;
    let mutants = draw_candidates(&arguments, seed, listed, &texts)?;
    let mut tree = Tree::copy(&project, &place, texts)?;
    let compiling = settle(&mut tree, &mutants)?;
    let (tests, reaches) = reach::reach_all(&tree, &place)?;
    let trial = Trial { root: &tree.root, mutants: &mutants, tests, reaches };

    let mut too_low = Vec::new();
    for subject in &SUBJECTS {
        let sample = take_sample(&arguments, subject, &mutants, &compiling)?;
        if sample.is_empty() {
            continue;
        }

        let outcomes = trial.run(&sample, arguments.jobs.get())?;
        for (number, outcome) in &outcomes {
            if matches!(outcome, Outcome::Survived | Outcome::Unreached) {
                println!("{outcome:?}: {}", mutants[*number].name);
            }
        }
        let score = Score::of(outcomes.into_iter().map(|(_, outcome)| outcome));
        println!("{}, {} mutants of seed {seed}: {score}", subject.name, sample.len());
        if arguments.only.is_empty() && score.percent() < subject.floor_percent {
            too_low.push(subject.name);
        }
    }
    ensure!(too_low.is_empty(), "the score of {} is below its floor", too_low.join(" and "));
    Ok(())
}

/// The mutants from which the samples of all subjects are taken. A mutant's index in this list is
/// the number of its switch.
fn draw_candidates(
    arguments: &Arguments,
    seed: u64,
    mut listed: Vec<Mutant>,
    texts: &HashMap<String, String>,
) -> Result<Vec<Mutant>> {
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
fn settle(tree: &mut Tree, mutants: &[Mutant]) -> Result<HashSet<usize>> {
    let mut compiling: HashSet<usize> = (0..mutants.len()).collect();
    while let Check::Fails { culprits } = tree.check(mutants, &compiling)? {
        eprintln!("the copy does not compile yet; {} mutants are left out", culprits.len());
        compiling.retain(|number| !culprits.contains(number));
    }

    eprintln!("{} of {} drawn mutants compile", compiling.len(), mutants.len());
    Ok(compiling)
}

/// The numbers of the mutants of `subject` that this run tries.
fn take_sample(
    arguments: &Arguments,
    subject: &Subject,
    mutants: &[Mutant],
    compiling: &HashSet<usize>,
) -> Result<Vec<usize>> {
    let size = arguments.size.get();
    let of_subject = (0..mutants.len()).filter(|number| subject.contains(&mutants[*number]));
    let mut sample: Vec<usize> =
        of_subject.filter(|number| compiling.contains(number)).take(size).collect();
    ensure!(sample.len() == size, "only {} of the drawn mutants compile, not {size}", sample.len());

    if !arguments.only.is_empty() {
        sample.retain(|number| arguments.only.iter().any(|it| mutants[*number].name.contains(it)));
    }
    Ok(sample)
}

/// What mutants are tried with.
struct Trial<'a> {
    root: &'a Path,
    mutants: &'a [Mutant],
    tests: Vec<Test>,
    reaches: Vec<Reach>,
}

impl Trial<'_> {
    /// Tries the mutants of `sample` in parallel, and returns the number and the outcome of each.
    fn run(&self, sample: &[usize], jobs: usize) -> Result<Vec<(usize, Outcome)>> {
        // The tests inherit this limit, so a mutant cannot take all of the machine's memory.
        let most = Rlimit { current: Some(MEMORY_BYTES), maximum: Some(MEMORY_BYTES) };
        setrlimit(Resource::As, most).context("setrlimit")?;

        let mut reaching: HashMap<usize, Vec<usize>> = HashMap::new();
        for (test, reach) in self.reaches.iter().enumerate() {
            for number in &reach.mutants {
                reaching.entry(*number as usize).or_default().push(test);
            }
        }

        let next = AtomicUsize::new(0);
        let kills = Mutex::new(Kills::default());
        let work = || -> Result<Vec<(usize, Outcome)>> {
            let mut outcomes = Vec::new();
            while let Some(number) = sample.get(next.fetch_add(1, Relaxed)) {
                let mutant = &self.mutants[*number];
                let places = mutant.places();
                let mut order = reaching.get(number).cloned().unwrap_or_default();
                let time_ms = |test: usize| self.reaches[test].time_ms;
                kills.lock().expect("no worker panics").sort(&mut order, &places, time_ms);

                let tests = order.iter().map(|at| (*at, &self.tests[*at], &self.reaches[*at]));
                let (outcome, test) = try_mutant(*number, self.root, tests)?;
                eprintln!("tried {}: {outcome:?}", mutant.name);
                if let Some(test) = test {
                    kills.lock().expect("no worker panics").add(test, &places);
                }
                outcomes.push((*number, outcome));
            }
            Ok(outcomes)
        };
        let of_workers: Result<Vec<_>> = std::thread::scope(|scope| {
            let workers: Vec<_> = (0..jobs).map(|_| scope.spawn(work)).collect();
            workers.into_iter().map(|worker| worker.join().expect("no worker panics")).collect()
        });
        Ok(of_workers?.concat())
    }
}
