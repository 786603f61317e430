//! Would a campaign find bugs sooner if it followed new coverage? A run that is the first to take a
//! pair of rare branches is repeated with other network randomness before the next seed. Both
//! strategies search for the hardest planted bugs from several starting seeds, and their numbers of
//! tries are compared.
//!
//! `cargo bench --bench behaviour` in `target/planted`, the copy of the project that has the bugs
//! (`tests/planted/README.md`). In the project there is nothing to find.

use std::collections::{BTreeSet, VecDeque};

use laconic::campaign::{Case, Coverage, Options, draw, try_case};
use laconic::raft::Mark;
use rayon::prelude::*;

#[path = "../tests/planted/with_bug.rs"]
mod with_bug;
use with_bug::with_bug;

/// Bugs that take hundreds of seeds or more (tests/planted/README.md).
const HARD: [&str; 8] = [
    "stale_round_renews",
    "shared_ack_of_refused",
    "commit_past_checked",
    "window_leaks",
    "lease_from_receipt",
    "lease_of_present_tuning",
    "read_of_older_round",
    "answers_unpaced",
];

/// How often each is looked for, and how far apart the first seeds are.
const HUNTS: u64 = 8;
const APART: u64 = 1_000_000;

/// A search stops after this many tries, and counts as this many.
const MAX_TRIES: u64 = 10_000;

/// How often a case with new behaviour is tried again.
const AGAIN: u64 = 4;

/// The pairs of marks that were seen so far.
#[derive(Default)]
struct Seen(BTreeSet<(Mark, Mark)>);

impl Seen {
    /// Whether a run took a new pair of branches. Whole sets of marks would almost always be new.
    fn is_news(&mut self, coverage: &Coverage) -> bool {
        let marks: Vec<Mark> = coverage.marks.iter().collect();
        let mut is_news = false;
        for (place, one) in marks.iter().enumerate() {
            for other in &marks[place + 1..] {
                is_news |= self.0.insert((*one, *other));
            }
        }
        is_news
    }
}

/// The number of tries until a run is wrong, from seed `first` on.
fn hunt(first: u64, news_first: bool) -> u64 {
    let options = Options::embedded();
    let mut seen = Seen::default();
    let mut again: VecDeque<Case> = VecDeque::new();
    let mut seed = first;
    for tries in 1..=MAX_TRIES {
        let (case, is_drawn) = match again.pop_front() {
            Some(case) => (case, false),
            None => {
                seed += 1;
                (draw(seed, &options), true)
            }
        };
        let Ok(coverage) = try_case(&case, &options) else {
            return tries;
        };
        if news_first && seen.is_news(&coverage) && is_drawn {
            for number in 1..=AGAIN {
                again.push_back(Case { run_seed: case.run_seed + number * APART, ..case.clone() });
            }
        }
    }
    MAX_TRIES
}

fn geometric_mean(tries: &[u64]) -> f64 {
    let logarithms: f64 = tries.iter().map(|tries| (*tries as f64).ln()).sum();
    (logarithms / tries.len() as f64).exp()
}

fn main() {
    println!("Tries until a bug is found, geometric mean of {HUNTS} hunts");
    println!("{:<26} {:>8} {:>12} {:>7}", "bug", "in order", "news first", "ratio");
    let rows: Vec<(f64, f64)> = HARD
        .iter()
        .map(|bug| {
            let hunts = |news_first: bool| {
                let firsts = (0..HUNTS).into_par_iter().map(|number| number * APART);
                let hunt = |first| with_bug(bug, || hunt(first, news_first));
                let tries: Vec<u64> = firsts.map(hunt).collect();
                geometric_mean(&tries)
            };
            let (plain, news) = (hunts(false), hunts(true));
            println!("{bug:<26} {plain:>8.0} {news:>12.0} {:>7.2}", news / plain);
            (plain, news)
        })
        .collect();
    let logarithms: f64 = rows.iter().map(|(plain, news)| (news / plain).ln()).sum();
    println!("all: news first takes {:.2} times as many", (logarithms / rows.len() as f64).exp());
}
