//! Which code is mutated, and which tests judge the mutants.

use crate::list::Mutant;

/// A part of the project that has its own sample and its own score.
pub struct Subject {
    pub name: &'static str,
    /// The directories of its crates.
    pub crates: &'static [&'static str],
    /// The lowest score that passes.
    pub floor_percent: f64,
}

/// One build has the mutants of both subjects, because the store's tests also judge the core.
pub const SUBJECTS: [Subject; 2] = [
    Subject { name: "the Raft core", crates: &["src/raft"], floor_percent: 88.0 },
    Subject { name: "the store", crates: &["src/wal", "src/store/mvcc"], floor_percent: 65.0 },
];

/// The packages whose tests judge the mutants. None of their tests opens a socket or starts a
/// process.
pub const TEST_PACKAGES: [&str; 7] = [
    "laconic-raft",
    "laconic-wal",
    "laconic-mvcc",
    "laconic-campaign",
    "laconic-store-sim",
    "laconic-consensus-tests",
    "laconic-course-tests",
];

/// Files that decide nothing, and are therefore not mutated.
pub const EXCLUDED_FILES: [&str; 3] = [
    // This only tells the model checker which states are equal.
    "src/raft/state/unhashed.rs",
    // These only count the rare branches that a campaign has reached.
    "src/raft/state/mark.rs",
    "src/raft/checks/coverage.rs",
];

/// Regular expressions for the names of other mutants that decide nothing.
pub const EXCLUDED_NAMES: [&str; 2] = [
    // These only format a value for people.
    "impl fmt::(Debug|Display) for",
    // These also count rare branches.
    r"(Context<.*>::mark(_if)?|Raft::marks|Leader::mark_slow_follower_excluded)\b",
];

impl Subject {
    pub fn contains(&self, mutant: &Mutant) -> bool {
        self.crates.iter().any(|directory| mutant.is_in(directory))
    }
}

/// The directories of all mutated crates.
pub fn mutated_crates() -> impl Iterator<Item = &'static str> {
    SUBJECTS.iter().flat_map(|subject| subject.crates).copied()
}
