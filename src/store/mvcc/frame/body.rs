//! The messages between members.

use std::sync::Arc;

use laconic_raft::{Cause, Kind, Message as RaftMessage, Term, Why};
use laconic_records::message_type;
use prost::{Message, Oneof};

/// A question for the leader. It is answered only after the leader has confirmed its role.
#[derive(Clone, Copy, PartialEq, Eq, Oneof)]
pub enum Query {
    /// Gives a lease its full time again. The answer is its TTL, or 0 if it does not exist.
    #[prost(int64, tag = "3")]
    Renew(i64),
    /// The seconds that a lease has left, or -1 if it does not exist.
    #[prost(int64, tag = "4")]
    Remaining(i64),
    /// 1 if the member with this ID has caught up, otherwise 0.
    #[prost(uint64, tag = "5")]
    CaughtUp(u64),
}

/// A follower's request for the commit index, perhaps with a query.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct Ask {
    /// The asker's incarnation.
    #[prost(uint32, tag = "1")]
    pub incarnation: u32,
    /// The request's number in that incarnation.
    #[prost(uint64, tag = "2")]
    pub request: u64,
    /// `None` for a plain read.
    #[prost(oneof = "Query", tags = "3, 4, 5")]
    pub query: Option<Query>,
}

/// The leader's answer to an [`Ask`].
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct Answer {
    /// The request.
    #[prost(message, required, tag = "1")]
    pub ask: Ask,
    /// The index that the asker must apply first.
    #[prost(uint64, tag = "2")]
    pub index: u64,
    /// The result of the query.
    #[prost(int64, tag = "3")]
    pub value: i64,
}

/// The content of a frame.
#[derive(Clone, Debug, PartialEq)]
pub enum Body {
    /// A message of the core.
    Raft(RaftMessage),
    /// Commands for the leader of the frame's term (rule R49).
    Forward(Vec<Arc<[u8]>>),
    /// A request to the leader.
    Ask(Ask),
    /// Its answer.
    Answer(Answer),
    /// A snapshot follows.
    Snapshot,
    /// The sender hears the receiver, but cannot answer yet (rule R53).
    Alive,
}

impl Body {
    /// How records show the message.
    pub fn kind_and_why(&self) -> (Kind, Why) {
        match self {
            Body::Raft(message) => (message.kind(), message.why()),
            Body::Forward(_) => message_type::FORWARD,
            Body::Ask(_) => message_type::READ_REQUEST,
            Body::Answer(_) => message_type::READ_ANSWER,
            Body::Snapshot => message_type::SNAPSHOT,
            Body::Alive => message_type::ALIVE,
        }
    }

    /// Whether the message is sent because an answer is missing, or answers such a message. Then
    /// its connection may be dead, and the transport should check it.
    pub fn shows_trouble(&self) -> bool {
        use Cause::{Campaign, Inquiry, Probe, Resend, Retry};
        matches!(self.kind_and_why().1.cause(), Resend | Probe | Inquiry | Campaign | Retry)
    }
}

/// A message between members. The transport may lose frames, but must not duplicate them.
#[derive(Clone, Debug, PartialEq)]
pub struct Frame {
    /// The sender's running count of messages, which includes its incarnation.
    pub number: u64,
    /// The sender's term.
    pub term: Term,
    /// The content.
    pub body: Body,
}
