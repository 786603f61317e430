//! On what it rests that a message was sent for a cause.

use serde::{Deserialize, Serialize};
use strum::{EnumCount, IntoStaticStr, VariantArray};

/// On what an inference rests.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    EnumCount,
    IntoStaticStr,
    Serialize,
    Deserialize,
    VariantArray,
)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum Ground {
    /// Its sender says why.
    Stated,
    /// The first append of a term tells who leads.
    Opening,
    /// It carries entries that nobody was sent before.
    NewEntries,
    /// It carries entries that its receiver was sent before and has not confirmed.
    SentBefore,
    /// It carries entries to one who has not had them, after others were silent about them.
    AnotherWay,
    /// It carries entries to one who has refused an append.
    Refused,
    /// It carries entries to one who lacks what is committed.
    Behind,
    /// It carries nothing but a commit index that its receiver had not been told.
    CommitIndex,
    /// A read came to its sender, which then asked for answers.
    ReadWaits,
    /// It answers the question of a member that missed its leader.
    LifeAsked,
    /// It carries nothing, to one who has not answered.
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
}

impl Ground {
    /// Every ground, in the order that reports use.
    pub const ALL: [Ground; Ground::COUNT] = *Ground::VARIANTS.first_chunk().unwrap();

    /// Whether nothing else could have been meant; otherwise it is what is likely.
    pub const fn is_sure(self) -> bool {
        use Ground::{AnotherWay, LeaderAsked, Nothing, ReadWaits, Silent, Unseen};
        !matches!(self, AnotherWay | LeaderAsked | Nothing | ReadWaits | Silent | Unseen)
    }

    /// The ground's name in reports.
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// What was seen, in words.
    pub const fn words(self) -> &'static str {
        match self {
            Ground::Stated => "its sender says why",
            Ground::Opening => "the first appends of a term",
            Ground::NewEntries => "entries that nobody had been sent",
            Ground::SentBefore => "entries that its receiver had been sent before",
            Ground::AnotherWay => "entries to one more, after others were silent",
            Ground::Refused => "entries to one that had refused",
            Ground::Behind => "committed entries, to one that lacked them",
            Ground::CommitIndex => "a commit index that was not told before",
            Ground::ReadWaits => "nothing in it, while a get waited",
            Ground::LifeAsked => "sent to one that missed its leader",
            Ground::Silent => "nothing in it, to one that was silent",
            Ground::Nothing => "nothing in it",
            Ground::FirstRequests => "a candidate's first requests",
            Ground::LaterRequests => "a candidate's later requests",
            Ground::LeaderAsked => "a question to the leader alone",
            Ground::Unseen => "an answer to nothing that was seen",
        }
    }
}
