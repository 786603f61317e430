//! The campaign finds each bug of `tests/planted/store/`. See `tests/README.md`.

use std::fs;
use std::path::Path;
use std::thread;

use crate::Case;

const MAX_SEEDS: u64 = 500;
/// A harm needs several conditions at once, so it takes more seeds.
const MAX_SEEDS_FOR_HARM: u64 = 3_000;

fn run_faults(seed: u64) -> Result<(), String> {
    Case::draw(seed).run().map(drop).map_err(|violation| violation.detail)
}

fn run_pairs(seed: u64) -> Result<(), String> {
    Case::draw(seed).run_pairs()
}

/// The first seed that fails only with `bug`, and the first line of its violation.
fn find(bug: &str, is_harm: bool) -> Option<(u64, String)> {
    let run = if is_harm { run_pairs } else { run_faults };
    let last = if is_harm { MAX_SEEDS_FOR_HARM } else { MAX_SEEDS };

    // A thread has the bug that it is named after.
    let search = thread::Builder::new()
        .name(bug.to_owned())
        .spawn(move || (1..=last).find_map(|seed| Some((seed, run(seed).err()?))));
    let (seed, violation) = search.unwrap().join().unwrap()?;

    assert!(run(seed).is_ok(), "seed {seed} also fails without {bug}");
    Some((seed, violation.lines().next().unwrap_or_default().to_owned()))
}

#[test]
#[ignore = "only in the copy that has the bugs; minutes"]
fn every_planted_bug_is_found() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../tests/planted/store");
    let mut files =
        Vec::from_iter(fs::read_dir(directory).unwrap().map(|file| file.unwrap().path()));
    files.sort();

    let mut missed = Vec::new();
    for file in &files {
        let bug = file.file_stem().unwrap().to_str().unwrap();
        let is_harm = fs::read_to_string(file).unwrap().starts_with("breaks: R96");
        match find(bug, is_harm) {
            Some((seed, violation)) => println!("{bug}: seed {seed}: {violation:.90}"),
            None => missed.push(bug),
        }
    }
    assert!(missed.is_empty(), "the seeds miss {missed:?}");
}
