//! Draws a seeded sample of the mutants.

use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::list::Mutant;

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
    fn a_sample_keeps_its_mutants_when_others_are_deleted() {
        let after = drawn(100..1_000, 1);
        let remaining = drawn(0..1_000, 1).into_iter().filter(|key| key.len() == 3);
        assert!(after.starts_with(&remaining.collect::<Vec<_>>()));
    }
}
