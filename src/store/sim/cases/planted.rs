//! The campaign finds each bug of `tests/planted/store/`. See `tests/planted/README.md`.

use std::fs;
use std::path::Path;
use std::thread;

use crate::Case;

const MAX_SEEDS: u64 = 500;

/// The first seed that fails only with `bug`, and the first line of its violation.
fn find(bug: &str) -> Option<(u64, String)> {
    // A thread has the bug that it is named after.
    let search = thread::Builder::new()
        .name(bug.to_owned())
        .spawn(|| (1..=MAX_SEEDS).find_map(|seed| Some((seed, Case::draw(seed).run().err()?))));
    let (seed, violation) = search.unwrap().join().unwrap()?;

    assert!(Case::draw(seed).run().is_ok(), "seed {seed} also fails without {bug}");
    Some((seed, violation.detail.lines().next().unwrap_or_default().to_owned()))
}

#[test]
#[ignore = "only in the copy that has the bugs; minutes"]
fn every_planted_bug_is_found() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../tests/planted/store");
    let mut files = Vec::from_iter(fs::read_dir(folder).unwrap().map(|file| file.unwrap().path()));
    files.sort();

    let mut missed = Vec::new();
    for file in &files {
        let bug = file.file_stem().unwrap().to_str().unwrap();
        match find(bug) {
            Some((seed, violation)) => println!("{bug}: seed {seed}: {violation:.90}"),
            None => missed.push(bug),
        }
    }
    assert!(missed.is_empty(), "{MAX_SEEDS} seeds miss {missed:?}");
}
