//! The messages between members.

use std::sync::Arc;

use laconic_raft::{Cause, Index, Kind, Message as RaftMessage, Micros, Term, Why};
use laconic_records::message_type;
use prost::{Message, Oneof};

use super::extension::FrameExtension;
use super::repair::{FetchRequest, FetchResponse};
use super::survey::SurveyStep;
use crate::topics::Topics;

/// A query that only the leader can answer. The leader first confirms its leadership with a quorum.
#[derive(Clone, Copy, PartialEq, Eq, Oneof)]
pub enum Query {
    /// Renews the lease with this ID for its full TTL.
    #[prost(int64, tag = "3")]
    Renew(i64),
    /// How long the lease with this ID has left.
    #[prost(int64, tag = "4")]
    TimeToLive(i64),
    /// Whether the member with this ID has caught up.
    #[prost(uint64, tag = "5")]
    IsCaughtUp(u64),
}

/// The leader's result for a read or a [`Query`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadResult {
    /// A plain read may be answered from the state.
    Confirmed,
    /// The lease is renewed.
    Renewed {
        /// The lease's new time to live, in seconds.
        ttl: i64,
    },
    /// The lease is running.
    TimeToLive {
        /// The lease's remaining time to live, in whole seconds.
        seconds: i64,
    },
    /// The lease does not exist.
    LeaseNotFound,
    /// The member has nearly all of the log.
    CaughtUp,
    /// The member is silent, lags, or does not exist.
    Behind,
}

/// A follower's request for the commit index, perhaps with a query.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct ReadIndexRequest {
    /// The incarnation (number of the start) of the requesting follower.
    #[prost(uint32, tag = "1")]
    pub incarnation: u32,
    /// The request's number in that incarnation.
    #[prost(uint64, tag = "2")]
    pub request: u64,
    /// `None` for a plain read.
    #[prost(oneof = "Query", tags = "3, 4, 5")]
    pub query: Option<Query>,
}

/// The leader's answer to a [`ReadIndexRequest`].
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct ReadIndexResponse {
    /// The request.
    #[prost(message, required, tag = "1")]
    pub request: ReadIndexRequest,
    /// The read index: it covers every write that was acknowledged before the request.
    #[prost(uint64, tag = "2")]
    pub index: u64,
    /// The [`ReadResult`] as a number, whose meaning depends on the query.
    #[prost(int64, tag = "3")]
    value: i64,
    /// The leader's commit index, if `index` is higher because followers may have committed early
    /// (rule R93).
    #[prost(uint64, optional, tag = "4")]
    leader_commit: Option<Index>,
}

impl ReadIndexResponse {
    /// The answer to `ask`. The numbers are those of etcd's API, and are part of the peer protocol.
    pub fn new(ask: ReadIndexRequest, index: u64, result: ReadResult) -> ReadIndexResponse {
        let value = match (ask.query, result) {
            (None, ReadResult::Confirmed) => 0,
            (Some(Query::Renew(_)), ReadResult::Renewed { ttl }) => ttl,
            (Some(Query::Renew(_)), ReadResult::LeaseNotFound) => 0,
            (Some(Query::TimeToLive(_)), ReadResult::TimeToLive { seconds }) => seconds,
            (Some(Query::TimeToLive(_)), ReadResult::LeaseNotFound) => -1,
            (Some(Query::IsCaughtUp(_)), ReadResult::CaughtUp) => 1,
            (Some(Query::IsCaughtUp(_)), ReadResult::Behind) => 0,
            (query, result) => unreachable!("{result:?} does not answer {query:?}"),
        };
        ReadIndexResponse { request: ask, index, value, leader_commit: None }
    }

    /// Raises the read index to `announced`, because followers may have committed and served the
    /// entries up to there early (rule R93).
    #[must_use]
    pub const fn with_early_commit_index(self, announced: Index) -> ReadIndexResponse {
        if announced <= self.index {
            return self;
        }
        ReadIndexResponse { index: announced, leader_commit: Some(self.index), ..self }
    }

    /// The read index for a read of users and roles. Entries that followers commit early never
    /// change those, so the leader's commit index is enough.
    pub fn index_for_users(&self) -> Index {
        self.leader_commit.unwrap_or(self.index)
    }

    /// The index that the requesting follower must apply before it answers its client.
    pub const fn needed_index(&self) -> Index {
        match self.result() {
            // A renewal returns nothing of the state, so a slow apply must not delay it.
            ReadResult::Renewed { .. } => 0,
            _ => self.index,
        }
    }

    /// Decodes the leader's result.
    pub const fn result(&self) -> ReadResult {
        match (self.request.query, self.value) {
            (None, _) => ReadResult::Confirmed,
            (Some(Query::Renew(_)), ttl @ 1..) => ReadResult::Renewed { ttl },
            (Some(Query::TimeToLive(_)), seconds @ 0..) => ReadResult::TimeToLive { seconds },
            (Some(Query::Renew(_) | Query::TimeToLive(_)), _) => ReadResult::LeaseNotFound,
            (Some(Query::IsCaughtUp(_)), 1) => ReadResult::CaughtUp,
            (Some(Query::IsCaughtUp(_)), _) => ReadResult::Behind,
        }
    }
}

/// The content of a frame.
#[derive(Clone, Debug, PartialEq)]
pub enum Body {
    /// A message of the core.
    Raft(RaftMessage),
    /// Proposals that a follower forwards to the leader of the frame's term (rule R49).
    Forward(Vec<Arc<[u8]>>),
    /// A ReadIndex request to the leader.
    ReadIndexRequest(ReadIndexRequest),
    /// The leader's response to a ReadIndex request.
    ReadIndexResponse(ReadIndexResponse),
    /// A snapshot follows.
    Snapshot,
    /// The sender hears the receiver, but cannot answer yet (rule R53).
    Alive,
    /// A request for copies of damaged values.
    FetchRequest(FetchRequest),
    /// The response to a request for copies of damaged values.
    FetchResponse(FetchResponse),
    /// A request for the receiver's state, if that has applied the log up to this index.
    StateRequest(Index),
    /// The response to a request for the state: a snapshot follows, from a member that need not be
    /// the leader.
    StateResponse,
    /// The sender's process has not run for this long (rule R58).
    Paused(Micros),
    /// The key ranges that a follower's clients watch, for the leader of the frame's term
    /// (rule R75).
    WatchedTopics(Arc<Topics>),
    /// A step of the leader's latency survey (rule R92) that has this number in the frame's term.
    Survey(u64, SurveyStep),
}

impl Body {
    /// Whether a snapshot follows the frame.
    pub const fn has_snapshot(&self) -> bool {
        matches!(self, Body::Snapshot | Body::StateResponse)
    }

    /// The message's kind and cause, as the records show them.
    pub fn kind_and_why(&self) -> (Kind, Why) {
        match self {
            Body::Raft(message) => (message.kind(), message.why()),
            Body::Forward(_) => message_type::FORWARD,
            Body::ReadIndexRequest(_) => message_type::READ_REQUEST,
            Body::ReadIndexResponse(_) => message_type::READ_ANSWER,
            Body::Snapshot | Body::StateResponse => message_type::SNAPSHOT,
            Body::FetchRequest(_) | Body::FetchResponse(_) | Body::StateRequest(_) => {
                message_type::REPAIR
            }
            Body::Alive | Body::Paused(_) => message_type::ALIVE,
            Body::WatchedTopics(_) => message_type::WATCHING,
            Body::Survey(..) => message_type::SURVEY,
        }
    }

    /// Whether the message is sent because an answer is missing, or answers such a message. Then
    /// its connection may be dead, and the transport should check it.
    pub fn suggests_dead_connection(&self) -> bool {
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
    /// What the frame carries beside the content.
    pub extension: FrameExtension,
}

impl Frame {
    /// A frame without an extension.
    pub fn new(number: u64, term: Term, body: Body) -> Frame {
        Frame { number, term, body, extension: FrameExtension::default() }
    }
}
