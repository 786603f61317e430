//! The evidence for the inferred cause of a message.

use serde::{Deserialize, Serialize};

/// The evidence for an inference.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Ground {
    /// Its sender says why.
    Stated,
    /// The first append of a term announces the leader.
    Opening,
    /// It carries entries that are sent for the first time.
    NewEntries,
    /// It carries entries that its receiver was sent before and has not confirmed.
    SentBefore,
    /// It carries entries to another follower, after the first receivers did not reply.
    AnotherWay,
    /// It carries entries to a follower that rejected an append.
    Refused,
    /// It carries committed entries to a follower that lacks them.
    Behind,
    /// It carries only a new commit index.
    CommitIndex,
    /// A read came to its sender, which then asked for answers.
    ReadWaits,
    /// It answers the question of a member that missed its leader.
    LifeAsked,
    /// It is an empty append to a follower that has not replied.
    Silent,
    /// It carries nothing.
    Nothing,
    /// The first requests of a candidate in a term.
    FirstRequests,
    /// Later requests of the same candidate.
    LaterRequests,
    /// A question to the leader alone.
    LeaderAsked,
    /// An answer to nothing that was seen.
    Unseen,
    /// An append that lacks its index or its number of entries.
    Incomplete,
}

impl Ground {
    /// Whether the cause is certain, and not only likely.
    pub const fn is_sure(self) -> bool {
        use Ground::{AnotherWay, Incomplete, LeaderAsked, Nothing, ReadWaits, Silent, Unseen};
        !matches!(
            self,
            AnotherWay | Incomplete | LeaderAsked | Nothing | ReadWaits | Silent | Unseen
        )
    }

    /// What was seen, in words.
    pub const fn words(self) -> &'static str {
        match self {
            Ground::Stated => "the sender states the cause",
            Ground::Opening => "the first appends of a term",
            Ground::NewEntries => "entries sent for the first time",
            Ground::SentBefore => "entries that its receiver had been sent before",
            Ground::AnotherWay => "entries to another follower after a timeout",
            Ground::Refused => "entries after a rejected append",
            Ground::Behind => "committed entries to a lagging follower",
            Ground::CommitIndex => "a new commit index",
            Ground::ReadWaits => "an empty append, while a get waited",
            Ground::LifeAsked => "a reply to a follower that timed out",
            Ground::Silent => "an empty append to a silent follower",
            Ground::Nothing => "an empty append",
            Ground::FirstRequests => "a candidate's first requests",
            Ground::LaterRequests => "a candidate's later requests",
            Ground::LeaderAsked => "a question to the leader alone",
            Ground::Unseen => "a reply to an unseen message",
            Ground::Incomplete => "an append with unknown entries",
        }
    }
}
