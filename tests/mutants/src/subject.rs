//! The two parts of the project that are mutated. Each has its own tests, build and results.

/// A part of the project, and the tests that judge its mutants.
pub struct Subject {
    /// Its directory below `target`.
    pub name: &'static str,
    /// The directories of the crates that have its mutants.
    pub crates: &'static [&'static str],
    /// Cargo's arguments that select the packages with its tests.
    pub packages: &'static [&'static str],
    /// The targets whose tests are deterministic and run in one process: `lib`, or the names of
    /// integration tests.
    pub targets: &'static [&'static str],
}

/// The core, the course's replica, its controller and the budget.
pub const CORE: Subject = Subject {
    name: "schemata",
    crates: &[
        "src/raft",
        "src/course/replica/control",
        "src/course/replica",
        "src/profiler/model",
        "src/profiler/budget",
    ],
    packages: &[],
    targets: &["lib", "consensus", "course", "budget", "program", "html_report", "project"],
};

/// The log and the store's state machine.
pub const STORE: Subject = Subject {
    name: "store-schemata",
    crates: &["src/wal", "src/store/mvcc"],
    packages: &[
        "--package=laconic-wal",
        "--package=laconic-campaign",
        "--package=laconic-mvcc",
        "--package=laconic-store-sim",
    ],
    targets: &["lib", "store", "value_files"],
};
