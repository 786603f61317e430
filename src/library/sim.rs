//! The simulator, with its scenarios, its fault campaigns and its search for better settings.

/// Checks that every message that was sent is accounted for.
pub mod accounting {
    pub use laconic_sim::accounting::{Account, Balance, IncarnationAccounts};

    // Former paths.
    #[doc(hidden)]
    pub use laconic_sim::accounting::IncarnationAccounts as LifeAccounts;
}

/// Measures a machine's delays for use in virtual time.
pub mod calibration {
    pub use laconic_sim::calibration::Samples;
}

/// Searches for bugs in runs with random faults. Begin with
/// [`try_seed`](crate::sim::campaign::try_seed).
pub mod campaign {
    pub use laconic_sim::campaign::draw::draw;
    pub use laconic_sim::campaign::{
        Case, Coverage, Options, Tally, Violation, ViolationKind, try_case, try_seed,
    };

    /// When the faults of a campaign's run end.
    pub mod case {
        pub use laconic_sim::campaign::case::FAULTS_END;

        // Former paths.
        #[doc(hidden)]
        pub use laconic_sim::campaign::case::{Case, Options};
    }

    // A former path.
    #[doc(hidden)]
    pub mod coverage {
        pub use laconic_sim::campaign::coverage::{Coverage, Tally};
    }

    // A former path.
    #[doc(hidden)]
    pub mod draw {
        pub use laconic_sim::campaign::draw::draw;
    }

    /// Decides whether a run has found a bug.
    pub mod judge {
        pub use laconic_sim::campaign::judge::judge;

        // Former paths.
        #[doc(hidden)]
        pub use laconic_sim::campaign::judge::{Violation, ViolationKind};
    }

    /// Saves and merges the results of a campaign.
    pub mod results {
        pub use laconic_campaign::results::{BLOCK, Failure, MergeError, Plan};
        pub use laconic_sim::campaign::driver::ENOUGH_RUNS;
        pub use laconic_sim::campaign::library::{Block, Found, merge, open};
    }

    /// Runs many seeds in parallel.
    pub mod runner {
        pub use laconic_sim::campaign::library::{Watcher, run_all};
    }

    /// Reduces a failing run to a smaller run that still fails.
    pub mod shrink {
        pub use laconic_sim::campaign::shrink::{Shrunk, shrink, size};
    }

    /// Describes a failing run in words.
    pub mod story {
        pub use laconic_sim::campaign::story::tell;
    }

    // Not promised.
    #[doc(hidden)]
    pub use laconic_campaign::panics;
}

/// The rules of the course's simulator, as a state machine without I/O.
pub mod course {
    pub use laconic_sim::course::{Course, Effect, Incident, Liveness, LossReason, Over};

    /// Parses and checks the datagrams that replicas send.
    pub mod incoming {
        pub use laconic_sim::course::incoming::{
            CLIENTS, Content, Incoming, Incorrect, Unreadable, address_of, client_address,
            client_at, parse, replica_at,
        };
    }

    /// The course's checks and grades.
    pub mod score {
        pub use laconic_sim::course::score::{
            Benchmark, Check, Conclusion, Counts, Duplicate, GENERATION_CHECK, INCORRECT_CHECK,
            Unanswered,
        };
    }

    /// The text that the simulator prints after a run.
    pub mod summary {
        pub use laconic_sim::course::summary::{OneLine, Summary};
    }

    // Former paths.
    #[doc(hidden)]
    pub use laconic_sim::course::Liveness as Life;
}

/// How long messages, steps and syncs take in virtual time.
pub mod delays {
    pub use laconic_sim::delays::{COLD_AFTER, Delays, Pace, Quantiles, Syncs, Warmth};
}

/// Counts and checks a run's records in one pass.
pub mod fold {
    pub use laconic_sim::fold::{EarlyOk, EarlyRefusal, MessageTable, RunFold};
}

/// Writes a run to a directory.
pub mod folder {
    pub use laconic_sim::directory::{
        DirectoryError as FolderError, PRINTED, Tuned, begin, clear, client_requests,
        files_of_a_run, finish, run_json, run_json_before,
    };
}

/// Checks that the answers to clients are linearizable.
pub mod history {
    pub use laconic_sim::history::{Action, ClientOperation, Fault, HistoryVerdict, judge};
}

/// A perfect store, which shows the failures that are due to chance alone.
pub mod ideal_store {
    pub use laconic_sim::ideal_store::{fails_generation, run};
}

/// The verdict on a run, and its message counts.
pub mod outcome {
    pub use laconic_sim::outcome::{
        Messages, Row, RunMeasurements, RunOutcome, SCHEMA, Setup, judge,
    };
}

/// Imitates the speed of the course's Python simulator.
pub mod pace {
    pub use laconic_sim::pace::Pacing;
}

/// Random numbers that depend only on a seed.
pub mod random_stream {
    pub use laconic_campaign::random_stream::{Probability, RandomStream, scramble};
}

/// Runs a scenario with real processes and UDP sockets.
pub mod real {
    pub use laconic_sim::real::{RealError, RealOptions, RealRun, RequestSend, run};
}

/// Collects the records of a run.
pub mod recorder {
    pub use laconic_sim::recorder::Recorder;
}

/// The text that `laconic sim` prints.
pub mod report {
    pub use laconic_sim::report::{Line, RunReport};
}

/// A run's load, faults and pass criteria. Begin with
/// [`Scenario`](crate::sim::scenario::Scenario).
pub mod scenario {
    pub use laconic_sim::scenario::{
        COURSE, Event, EventKind, Fault, FaultKind, FaultTarget, Found, Network, Scenario,
        ScenarioError, Tests, Thresholds, Warning, names,
    };

    // Former paths.
    #[doc(hidden)]
    pub use laconic_sim::scenario::FaultTarget as Whom;
}

/// Compares profiles, verifies advice, and searches for better settings.
pub mod tune {
    pub use laconic_tune::{
        ComparedProfile, ComparedRow, Comparison, Examined, Experiment, ExperimentError, Figures,
        Finalist, Floors, ForkError, Forked, Found, FrontMember, JOURNAL, OBJECTIVES, Objective,
        Progress, Quantiles, Rerun, RunFigures, Runner, SEEDS, Search, SearchJournal,
        SearchObserver, Trial, TuneError, Verdict, Weights, compare, conclude, document,
        files_of_a_search, finalists, fork, gather, knob, leave_finalists, model, profile_text,
        side_by_side, verify, write_front,
    };

    // Former paths.
    #[doc(hidden)]
    pub use laconic_tune::SearchObserver as Watcher;

    // Not promised.
    #[doc(hidden)]
    pub use laconic_tune::Journal;
}

/// Runs a scenario in simulated time. Begin with [`run`](crate::sim::virtual_time::run).
pub mod virtual_time {
    pub use laconic_sim::virtual_time::{
        Keep, Observer, Outage, Retuning, VirtualOptions, VirtualRun, run, run_given, run_observed,
        run_retuned, run_retuned_observed, true_time,
    };

    // Not promised.
    #[doc(hidden)]
    pub use laconic_campaign::Disk;
}

// Former paths.
#[doc(hidden)]
pub use accounting as books;
