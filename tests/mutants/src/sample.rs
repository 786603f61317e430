//! Draws a seeded sample of the mutants.

use std::path::Path;
use std::process::Command;

use anyhow::Result;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::list::Mutant;
use crate::system::output_of;

/// The seed of the commit that is checked out in `project`. With a fixed seed, the tests that are
/// written for its survivors would raise the score without making the other tests better.
pub fn seed_of_commit(project: &Path) -> Result<u64> {
    let commit = output_of(Command::new("git").args(["rev-parse", "HEAD"]).current_dir(project))?;
    Ok(xxh3_64(&commit))
}

/// The first `count` mutants in a random order that `seed` selects.
///
/// A mutant's position depends only on its own key. So a change in the code leaves most of a sample
/// as it was, and a larger sample contains the smaller one.
pub fn draw<'a>(mutants: impl Iterator<Item = &'a Mutant>, seed: u64, count: usize) -> Vec<Mutant> {
    let mut shuffled: Vec<&Mutant> = mutants.collect();
    shuffled.sort_by_cached_key(|mutant| xxh3_64_with_seed(mutant.key.as_bytes(), seed));
    shuffled.into_iter().take(count).cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn drawn(numbers: std::ops::Range<u32>, seed: u64) -> Vec<String> {
        let mutants: Vec<Mutant> = numbers.map(|key| Mutant::with_key(&key.to_string())).collect();
        draw(mutants.iter(), seed, 20).into_iter().map(|mutant| mutant.key).collect()
    }

    #[test]
    fn the_seed_selects_the_sample() {
        assert_eq!(drawn(0..1_000, 1).len(), 20);
        assert_eq!(drawn(0..1_000, 1), drawn(0..1_000, 1));
        assert_ne!(drawn(0..1_000, 1), drawn(0..1_000, 2));
    }

    #[test]
    fn each_commit_has_a_sample_of_its_own() {
        let project = tempfile::tempdir().unwrap();
        let git = |words: &str| {
            let mut git = Command::new("git");
            git.args(["-c", "user.name=test", "-c", "user.email=test@localhost"]);
            output_of(git.args(words.split(' ')).current_dir(&project)).unwrap();
        };
        let sample = || drawn(0..1_000, seed_of_commit(project.path()).unwrap());
        git("init --quiet");
        git("commit --allow-empty --no-gpg-sign --message first");
        let first = sample();
        assert_eq!(sample(), first);
        git("commit --allow-empty --no-gpg-sign --message second");
        assert_ne!(sample(), first);
    }

    #[test]
    fn a_sample_keeps_its_mutants_when_others_are_deleted() {
        let after = drawn(100..1_000, 1);
        let remaining = drawn(0..1_000, 1).into_iter().filter(|key| key.len() == 3);
        assert!(after.starts_with(&remaining.collect::<Vec<_>>()));
    }
}
