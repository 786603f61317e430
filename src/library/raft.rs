//! The Raft core, a state machine without I/O. Begin with [`Raft`](crate::raft::Raft).
//!
//! The text below is the front page of the package `laconic-raft`, which you can also use alone.
//! Its `laconic_raft::` is `laconic::raft::` here.
//!
#![doc = include_str!("../raft/README.md")]

pub use laconic_raft::{
    Cause, Configuration, Deposed, Disposition, Entry, Event, FollowerStatus, Form, Handled,
    Incarnation, Index, Input, Kind, LingerRule, Lingering, MAX_RANKS, Mark, Marks, Member,
    MemberSet, Message, Micros, Output, Raft, RoleName, Round, Status, Stored, Term, Ticket, To,
    Tuning, Unstored, Why, choices_of, limits_of,
};

/// Checks that every vote, commit and lease is justified by what the other members did.
pub mod grounds {
    pub use laconic_raft::safety_checks::SafetyChecks as Grounds;
}

/// Checks the safety properties of the Raft paper while a cluster runs.
pub mod invariants {
    pub use laconic_raft::invariants::{Broken, Invariants, check_all};
}

/// The replicated log in memory.
pub mod log {
    pub use laconic_raft::log::{ENTRY_FRAMING_BYTES, Log, MAX_IN_ROW};

    // Former paths.
    #[doc(hidden)]
    pub use laconic_raft::log::MAX_IN_ROW as MOST_IN_ROW;
}

/// The contents of each type of message.
pub mod message {
    pub use laconic_raft::message::{
        Append, AppendReply, Hint, MAX_HOPS, Position, PreVote, PreVoteKind, PreVoteReply, Refusal,
        Repeated, Route, Transfer, Vote, VoteReply,
    };

    // Former paths.
    #[doc(hidden)]
    pub use laconic_raft::message::{
        Cause, Form, Kind, MAX_HOPS as MOST_HOPS, Message, Question, Why,
    };
}

/// The choices and limits of the settings in a [`Tuning`](crate::raft::Tuning).
pub mod tuning {
    pub use laconic_raft::tuning::{
        Control, FanOut, HeartbeatAnswers, HeartbeatTo, MAX_INQUIRIES, MIN_INQUIRY_TIMEOUT, Reads,
        ResendFrom, Violation, inquiries_take, inquiry_gap,
    };

    // Former paths.
    #[doc(hidden)]
    pub use laconic_raft::tuning::{
        MAX_INQUIRIES as MOST_INQUIRIES, MIN_INQUIRY_TIMEOUT as LEAST_INQUIRY_TIMEOUT, Tuning,
    };
}

// Former paths.
#[doc(hidden)]
pub use laconic_raft::{Incarnation as Life, MAX_RANKS as MOST_MEMBERS};
