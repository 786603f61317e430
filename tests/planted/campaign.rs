//! What a fault campaign finds of the bugs. In the project there is nothing to find, so the tests
//! are only run in the copy that has them (`tests/README.md`).

use std::fmt::Write;
use std::path::Path;

use laconic_campaign::Shrinker;
use laconic_sim::campaign::draw::draw;
use laconic_sim::campaign::shrink::size;
use laconic_sim::campaign::{Options, ViolationKind, story, try_case, try_seed};
use laconic_util::percentile::median;
use rayon::prelude::*;

use crate::bugs::{self, Bug};
use crate::with_bug::with_bug;

/// Within how many seeds each bug must be found, and the median.
const MAX_SEEDS: u64 = 50_000;
const MAX_SEEDS_MEDIAN: u64 = 1_000;

/// How many faults, events and requests the median smallest run may have.
const MAX_LEFT_MEDIAN: usize = 30;

/// How many runs it may take to make one smaller.
const MAX_SHRINKING_RUNS: u64 = 4_000;

/// Within how many seeds the bugs of the smoke set are found.
const SMOKE_SEEDS: u64 = 100;

/// What no campaign can find (`tests/README.md`).
const OUT_OF_REACH: &str = "own_copy_counted_at_once";

/// Twenty of those that are found soonest, of all sorts.
const SMOKE: [&str; 20] = [
    "vote_forgotten",
    "own_vote_forgotten",
    "vote_kept_over_terms",
    "log_not_compared",
    "no_taken_for_yes",
    "even_quorum",
    "promise_ignored",
    "pre_vote_raises_term",
    "ack_of_own_last",
    "relay_before_check",
    "heartbeat_unchecked",
    "truncates_to_append",
    "counted_when_sent",
    "hint_loops",
    "suspect_for_ever",
    "repeated_for_new_round",
    "read_without_proof",
    "ok_when_taken",
    "redirect_when_truncated",
    "own_term_buried",
];

/// How a bug was found.
struct Found {
    /// How many seeds were tried, from 0 on.
    seeds: u64,
    kind: ViolationKind,
    /// Faults, events and requests of the smallest run that shows it.
    left: usize,
}

/// The first seed of `0..most` whose run is wrong with the bug, and right without.
fn first_wrong(bug: &str, most: u64) -> Option<u64> {
    let options = Options::embedded();
    let is_right = |seed: &u64| try_seed(*seed, &options).is_ok();
    (0..most).find(|seed| !with_bug(bug, || is_right(seed)) && is_right(seed))
}

fn hunt(bug: &str) -> Option<Found> {
    let options = Options::embedded();
    let seed = first_wrong(bug, MAX_SEEDS)?;
    with_bug(bug, || {
        let case = draw(seed, &options);
        let violation = try_case(&case, &options).unwrap_err();
        let shrunk =
            Shrinker::shrink(&options, case.clone(), violation.clone(), MAX_SHRINKING_RUNS);
        assert_eq!(try_case(&shrunk.case, &options), Err(shrunk.violation.clone()));
        let (kind, left) = (violation.kind, size(&shrunk.case));
        println!("{bug}: {} seeds, {}, {left} left", seed + 1, kind.name());
        if let Some(directory) = std::env::var_os("STORIES") {
            let text = story::tell(&shrunk.case, &shrunk.violation, &options);
            std::fs::write(Path::new(&directory).join(format!("{bug}.txt")), text).unwrap();
        }
        Some(Found { seeds: seed + 1, kind, left })
    })
}

#[test]
#[ignore = "only in the copy that has the bugs"]
fn the_quickest_bugs_are_found() {
    SMOKE.par_iter().for_each(|bug| {
        assert!(first_wrong(bug, SMOKE_SEEDS).is_some(), "{bug} is not found");
    });
}

/// Every bug, how it was found, and the medians, as a table.
fn table(found: &[(Bug, Option<Found>)]) -> String {
    let mut text = String::from("| bug | breaks | seeds | found as | left | what it does |\n");
    for (Bug { name, breaks, what, .. }, found) in found {
        let (seeds, kind, left) = match found {
            Some(Found { seeds, kind, left }) => {
                (seeds.to_string(), format!("`{}`", kind.name()), left.to_string())
            }
            None => (format!("not in {MAX_SEEDS}"), String::new(), String::new()),
        };
        let _ = writeln!(text, "| `{name}` | {breaks} | {seeds} | {kind} | {left} | {what} |");
    }
    let all = || found.iter().filter_map(|(_, found)| found.as_ref());
    let seeds = median(all().map(|one| one.seeds)).unwrap();
    let left = median(all().map(|one| one.left)).unwrap();
    let most = all().map(|one| one.seeds).max().unwrap_or_default();
    let (count, of) = (all().count(), found.len());
    let _ = writeln!(
        text,
        "\nFound: {count} of {of}. Median: {seeds} seeds, {left} left. The last was found after \
         {most} seeds."
    );
    text
}

#[test]
#[ignore = "only in the copy that has the bugs; minutes"]
fn every_bug_is_found() {
    let only = std::env::var("BUGS").ok();
    let is_meant = |name: &str| match &only {
        Some(names) => names.split(',').any(|one| one == name),
        None => name != OUT_OF_REACH,
    };
    let bugs = bugs::read("bugs").into_iter().filter(|bug| is_meant(&bug.name));
    let found: Vec<(Bug, Option<Found>)> = bugs
        .collect::<Vec<_>>()
        .into_par_iter()
        .with_max_len(1)
        .map(|bug| {
            let found = hunt(&bug.name);
            (bug, found)
        })
        .collect();
    println!("{}", table(&found));
    if only.is_some() {
        return;
    }
    let missing = found.iter().filter(|(_, found)| found.is_none()).map(|(bug, _)| &bug.name);
    assert_eq!(missing.collect::<Vec<_>>(), Vec::<&str>::new());
    let all = || found.iter().filter_map(|(_, found)| found.as_ref());
    assert!(median(all().map(|one| one.seeds)).unwrap() <= MAX_SEEDS_MEDIAN);
    assert!(median(all().map(|one| one.left)).unwrap() <= MAX_LEFT_MEDIAN);
}
