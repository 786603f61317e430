//! The library, item by item. It has what the examples use, and the types that those lead to. The
//! crates behind it are free to rename and move what they contain.

/// The Raft core, a state machine without I/O. Begin with [`Raft`](raft::Raft).
///
/// The text below is the front page of the package `laconic-raft`, which you can also use alone.
/// Its `laconic_raft::` is `laconic::raft::` here.
///
#[doc = include_str!("raft/README.md")]
pub mod raft {
    pub use laconic_raft::{
        Cause, Configuration, Deposed, Disposition, Entry, Event, FollowerStatus, Form,
        Incarnation, Index, Input, Kind, Member, MemberSet, Message, Micros, Output, Raft,
        RoleName, Round, Status, Stored, Term, Ticket, To, Tuning, Unstored, Why,
    };

    /// The safety properties of the Raft paper, which a simulated run checks after each step.
    pub mod invariants {
        pub use laconic_raft::invariants::Broken;
    }

    /// The replicated log in memory.
    pub mod log {
        pub use laconic_raft::log::Log;
    }

    /// The contents of each type of message, for your own encoding.
    pub mod message {
        pub use laconic_raft::message::{
            Append, AppendReply, Hint, Position, PreVote, PreVoteReply, Refusal, Repeated, Route,
            Transfer, Vote, VoteReply,
        };
    }

    /// The choices of the settings in a [`Tuning`].
    pub mod tuning {
        pub use laconic_raft::tuning::{
            Control, FanOut, HeartbeatAnswers, HeartbeatTo, Reads, ResendFrom, Violation,
        };
    }
}

/// Profiles, which are sets of settings. Begin with [`load`](tuning_file::load).
pub mod tuning_file {
    pub use laconic_model::tuning_file::{Profile, TuningFileError, load};
}

/// The simulator. Begin with [`virtual_time::run`](sim::virtual_time::run).
pub mod sim {
    /// A run's load, faults and pass criteria.
    pub mod scenario {
        pub use laconic_sim::scenario::{
            Event, EventKind, Fault, FaultKind, FaultTarget, Found, Links, Network, Scenario,
            ScenarioError,
        };
    }

    /// Runs a scenario in simulated time.
    pub mod virtual_time {
        pub use laconic_sim::virtual_time::{Keep, VirtualOptions, VirtualRun, run};
    }

    /// How long messages, steps and syncs take in simulated time.
    pub mod delays {
        pub use laconic_sim::delays::Delays;
    }

    /// The rules of the course's simulator.
    pub mod course {
        /// The course's checks and grades.
        pub mod score {
            pub use laconic_sim::course::score::{Benchmark, Check, Conclusion, Counts};
        }
    }

    /// The counts of a run's records.
    pub mod fold {
        pub use laconic_sim::fold::{MessageTable, RunFold};
    }

    /// Checks that the answers to clients are linearizable.
    pub mod history {
        pub use laconic_sim::history::{Action, ClientOperation, HistoryVerdict, judge};
    }

    /// The verdict on a run, and its message counts.
    pub mod outcome {
        pub use laconic_sim::outcome::{Messages, RunMeasurements, RunOutcome, Setup, judge};
    }

    /// Describes a run in the form that the profiler reads.
    pub mod folder {
        pub use laconic_sim::directory::{Tuned, client_requests, run_json};
    }
}

/// The message-budget profiler. Begin with [`Analysis`](budget::Analysis).
pub mod budget {
    pub use laconic_budget::{Analysis, BudgetReport, document, markdown};
    pub use laconic_model::limits::Limits;
    pub use laconic_model::run_info::RunInfo;
    pub use laconic_util::blocks::Block;
    pub use laconic_util::terminal::text;

    /// The main parts of a [`BudgetReport`], whose fields are also the keys of its JSON.
    pub mod report {
        pub use laconic_budget::report::{
            CauseShare, Change, Distribution, Figure, Finding, FindingVerdict, LatencyRow,
            LimitRow, Number, RunSummary, RunVerdict, TableRow,
        };
    }
}

/// The records from which the profiler computes a report.
pub mod record {
    pub use laconic_records::{
        AnswerKind, ClientRequest, Fact, Fate, Record, RequestId, SIMULATOR, Sink,
    };
}

/// How records name clients and their requests.
pub mod interface {
    pub use laconic_records::{Address, OperationKind, Text};
}

/// The files of a saved run.
pub mod archive {
    pub use laconic_records::archive::RecordFileError;
}
