//! Chooses the points that a search tries: first evenly spread, then near the best ones.

use laconic_campaign::random_stream::RandomStream;
use laconic_raft::Tuning;

use super::knobs::{KNOBS, Place, Spread, tuning_at};

/// How often an invalid point is redrawn.
const MAX_DRAWS: usize = 100;

/// A random number in [0, 1).
fn fraction(random: &mut RandomStream) -> f64 {
    random.below(1 << 53) as f64 / (1u64 << 53) as f64
}

/// A Latin hypercube of `count` points: each knob's range is split into `count` equal parts, and
/// each part is used once. An invalid point is redrawn within its parts, or left out if that fails.
pub fn latin_hypercube(base: &Tuning, seed: u64, count: usize) -> Vec<(Place, Tuning)> {
    let mut random = RandomStream::new(seed, "latin hypercube", 0);
    let parts: Vec<Vec<usize>> =
        KNOBS.iter().map(|_| random.shuffled((0..count).collect())).collect();
    let draw = |number: usize| {
        (0..MAX_DRAWS).find_map(|_| {
            let place: Place = std::array::from_fn(|row| {
                (parts[row][number] as f64 + fraction(&mut random)) / count as f64
            });
            Some((place, tuning_at(base, &place)?))
        })
    };
    (0..count).filter_map(draw).collect()
}

/// Draws `count` points near `parents`. Each takes some knobs from a second parent, and then moves
/// by at most `width` per knob. A choice is redrawn with probability `width`.
pub fn around(
    base: &Tuning,
    parents: &[Place],
    width: f64,
    count: usize,
    random: &mut RandomStream,
) -> Vec<(Place, Tuning)> {
    let mut places = Vec::new();
    for number in 0..count {
        let Some(parent) = parents.get(number % parents.len().max(1)) else {
            break;
        };
        let drawn = (0..MAX_DRAWS).find_map(|_| {
            let other = random.pick(parents).unwrap_or(parent);
            let place: Place = std::array::from_fn(|row| {
                let from = if random.below(4) == 0 { other[row] } else { parent[row] };
                moved(from, KNOBS[row].spread, width, random)
            });
            Some((place, tuning_at(base, &place)?))
        });
        places.extend(drawn);
    }
    places
}

/// Moves `from` by less than `width`, with a triangular distribution that reflects at 0 and 1.
fn moved(from: f64, spread: Spread, width: f64, random: &mut RandomStream) -> f64 {
    let (one, other) = (fraction(random), fraction(random));
    if matches!(spread, Spread::Choice(_)) {
        return if one < width { other } else { from };
    }
    let place = (from + width * (one + other - 1.0)).abs();
    if place > 1.0 { 2.0 - place } else { place }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use laconic_model::tuning_file;

    #[test]
    fn each_part_of_each_range_is_drawn_from_once() {
        let base = tuning_file::load("course").unwrap().tuning;
        let places = latin_hypercube(&base, 5, 40);
        assert_eq!(places.len(), 40);
        for row in 0..KNOBS.len() {
            let parts: BTreeSet<usize> =
                places.iter().map(|(place, _)| (place[row] * 40.0) as usize).collect();
            assert_eq!(parts.len(), 40, "{}", KNOBS[row].name);
        }
        assert_eq!(places, latin_hypercube(&base, 5, 40));
        assert_ne!(places, latin_hypercube(&base, 6, 40));
    }

    #[test]
    fn places_around_another_are_near_it_and_within_the_range() {
        let base = tuning_file::load("course").unwrap().tuning;
        let mut random = RandomStream::new(1, "test", 0);
        let parents = [[0.01; KNOBS.len()], [0.02; KNOBS.len()]];
        let places = around(&base, &parents, 0.1, 200, &mut random);
        assert_eq!(places.len(), 200);
        for (row, knob) in KNOBS.iter().enumerate() {
            let is_choice = matches!(knob.spread, Spread::Choice(_));
            let near = |place: &Place| (0.0..0.12).contains(&place[row]);
            assert!(is_choice || places.iter().all(|(place, _)| near(place)), "{}", knob.name);
        }
        assert!(around(&base, &[], 0.1, 5, &mut random).is_empty());
    }
}
