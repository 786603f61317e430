//! A message between replicas, as seen on the network.

use laconic_raft::{Cause, Index, Kind, Member, Micros, Term, Why};
use laconic_records::{Fate, Text};

/// A message to one receiver. Unknown fields are `None`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SeenMessage {
    /// When it was sent.
    pub at: Micros,
    /// Sender.
    pub from: Member,
    /// Receiver.
    pub to: Member,
    /// Its Raft message type; `None` for a non-Raft message.
    pub kind: Option<Kind>,
    /// The program's own name for its type.
    pub called: Option<Text>,
    /// The sender's number for it. Answers can name it.
    pub number: Option<u64>,
    /// The term it names.
    pub term: Option<Term>,
    /// Of an append: the index before its first entry. Of a request for a vote: the last index of
    /// the sender's log. Of an answer: the last index that it confirms.
    pub index: Option<Index>,
    /// How many entries it carries.
    pub entries: Option<u32>,
    /// The sender's commit index.
    pub commit: Option<Index>,
    /// Of an answer: whether it says yes.
    pub yes: Option<bool>,
    /// Of an answer: the number of the message that it answers.
    pub answers: Option<u64>,
    /// Its length, in bytes.
    pub bytes: Option<u32>,
    /// Why it was sent, if its sender says so.
    pub why: Option<Why>,
    /// Its fate.
    pub fate: Option<Fate>,
    /// When it was received or lost.
    pub ended_at: Option<Micros>,
}

impl SeenMessage {
    /// A message with only a time, a sender and a receiver.
    pub const fn new(at: Micros, from: Member, to: Member) -> SeenMessage {
        SeenMessage {
            at,
            from,
            to,
            kind: None,
            called: None,
            number: None,
            term: None,
            index: None,
            entries: None,
            commit: None,
            yes: None,
            answers: None,
            bytes: None,
            why: None,
            fate: None,
            ended_at: None,
        }
    }

    /// The last index that it names: an append's last entry, or the index of any other message.
    pub fn through(&self) -> Option<Index> {
        let entries = if self.kind == Some(Kind::Append) { self.entries? } else { 0 };
        Some(self.index? + Index::from(entries))
    }

    /// Whether this is an append that may carry entries, but does not say which.
    pub fn has_unknown_entries(&self) -> bool {
        let is_for_entries =
            |why: Why| matches!(why.cause(), Cause::Replicate | Cause::Resend | Cause::CatchUp);
        let may_carry = self.entries.map_or(self.why.is_none_or(is_for_entries), |count| count > 0);
        self.kind == Some(Kind::Append) && may_carry && self.through().is_none()
    }

    /// The kind of message that it answers; `None` if it is no reply.
    pub fn question(&self) -> Option<Kind> {
        match self.kind? {
            Kind::AppendReply => Some(Kind::Append),
            Kind::PreVoteReply => Some(Kind::PreVote),
            Kind::VoteReply => Some(Kind::Vote),
            _ => None,
        }
    }

    /// Whether it was received.
    pub fn is_received(&self) -> bool {
        self.fate.is_none_or(Fate::is_received)
    }
}
