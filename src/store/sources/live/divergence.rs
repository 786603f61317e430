//! Finds members whose data differ, from their revisions and applied indexes.
//!
//! The same entries give the same revision. But Status reads the two numbers one after the other,
//! so under load a single answer proves nothing.

use std::collections::BTreeMap;

use laconic_history::Divergence;

/// A divergence must show in this many samples, and in this percentage of the comparable samples.
const MIN_SAMPLES: u64 = 5;
const MIN_PERCENT: u64 = 80;
/// The counts of a pair of members are halved after this many samples, so that a repair or a new
/// fault shows.
const MAX_SAMPLES: u64 = 60;

/// The applied index and the revision that one member has reported in one second.
#[derive(Clone, Copy)]
pub struct Position {
    pub rank: u8,
    pub applied: u64,
    pub revision: i64,
}

#[derive(Default)]
struct MemberPairSamples {
    /// The samples in which the first member had applied all entries that the second had.
    comparable_samples: u64,
    /// The comparable samples in which the first member still had a lower revision.
    lower_revision_samples: u64,
    revisions: (i64, i64),
}

#[derive(Default)]
pub struct Comparison(BTreeMap<(u8, u8), MemberPairSamples>);

impl Comparison {
    /// Adds the `positions` of one moment.
    pub fn add(&mut self, positions: &[Position]) {
        for one in positions {
            let earlier =
                positions.iter().filter(|it| it.rank != one.rank && it.applied <= one.applied);
            for other in earlier {
                let pair = self.0.entry((one.rank, other.rank)).or_default();
                if pair.comparable_samples == MAX_SAMPLES {
                    pair.comparable_samples /= 2;
                    pair.lower_revision_samples /= 2;
                }
                pair.comparable_samples += 1;
                if one.revision < other.revision {
                    pair.lower_revision_samples += 1;
                    pair.revisions = (one.revision, other.revision);
                }
            }
        }
    }

    pub fn diverged(&self) -> Vec<Divergence> {
        let is_clear = |pair: &MemberPairSamples| {
            pair.lower_revision_samples >= MIN_SAMPLES
                && 100 * pair.lower_revision_samples >= MIN_PERCENT * pair.comparable_samples
        };
        let found = self.0.iter().filter(|(_, pair)| is_clear(pair));
        let divergence = |(&(rank, other), pair): (&(u8, u8), &MemberPairSamples)| Divergence {
            rank,
            other,
            revisions: pair.revisions,
            samples: pair.lower_revision_samples,
        };
        found.map(divergence).collect()
    }
}

#[test]
fn only_a_repeated_difference_is_a_divergence() {
    let diverged = |lacks: fn(u64) -> (u64, i64)| {
        let mut comparison = Comparison::default();
        for second in 0..14 {
            let (applied, revision) = (100 + 10 * second, 50 + 10 * second as i64);
            let (entries, revisions) = lacks(second);
            let odd =
                Position { rank: 1, applied: applied - entries, revision: revision - revisions };
            comparison.add(&[Position { rank: 0, applied, revision }, odd]);
        }
        Vec::from_iter(comparison.diverged().iter().map(|it| (it.rank, it.other)))
    };
    assert_eq!(diverged(|_| (0, 3)), [(1, 0)]);
    assert_eq!(diverged(|_| (3, 3)), [], "it only lags");
    assert_eq!(diverged(|second| (0, (second % 2) as i64)), [], "its answers are not atomic");
}
