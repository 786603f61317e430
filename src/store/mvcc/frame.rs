//! The messages between members, and their encoding.

use std::sync::{Arc, LazyLock};

use laconic_raft::{Cause, Entry, Kind, Message as RaftMessage, Term, Why};
use laconic_records::{Address, Membership};
use laconic_replica::wire;
use laconic_replica::wire::{Datagram, Payload};
use prost::{Message, Oneof};

use crate::state::RANKS;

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
    /// The asker's life.
    #[prost(uint32, tag = "1")]
    pub life: u32,
    /// The request's number in that life.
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
}

impl Body {
    /// How records show the message. A request that a follower passes to the leader is a relay.
    pub fn kind_and_why(&self) -> (Kind, Why) {
        match self {
            Body::Raft(message) => (message.kind(), message.why()),
            Body::Forward(_) => (Kind::Append, Why::Relay(Cause::Replicate)),
            Body::Ask(_) => (Kind::Append, Why::Relay(Cause::Confirm)),
            Body::Answer(_) => (Kind::AppendReply, Why::Ack(Cause::Confirm)),
            Body::Snapshot => (Kind::Append, Why::Own(Cause::CatchUp)),
        }
    }
}

/// A message between members. The transport may lose frames, but must not duplicate them.
#[derive(Clone, Debug, PartialEq)]
pub struct Frame {
    /// The sender's running count of messages, which includes its life.
    pub number: u64,
    /// The sender's term.
    pub term: Term,
    /// The content.
    pub body: Body,
}

#[derive(Clone, PartialEq, Message)]
struct Encoded {
    #[prost(uint64, tag = "1")]
    number: u64,
    #[prost(uint64, tag = "2")]
    term: u64,
    /// A message of the core without its entries, in the replica's datagram format.
    #[prost(bytes = "vec", tag = "3")]
    raft: Vec<u8>,
    #[prost(uint64, repeated, tag = "4")]
    terms: Vec<u64>,
    #[prost(bytes = "vec", repeated, tag = "5")]
    commands: Vec<Vec<u8>>,
    #[prost(message, optional, tag = "6")]
    ask: Option<Ask>,
    #[prost(message, optional, tag = "7")]
    answer: Option<Answer>,
    #[prost(bool, tag = "8")]
    snapshot: bool,
}

/// In the datagram format, each member's ID is its rank.
static IDS: LazyLock<Membership> =
    LazyLock::new(|| Membership::of_ranks(laconic_raft::Member(0), RANKS));

impl Frame {
    /// The frame as bytes.
    pub fn encode(self) -> Vec<u8> {
        let mut encoded = Encoded { number: self.number, term: self.term, ..Encoded::default() };
        match self.body {
            Body::Raft(mut message) => {
                let leader = IDS.leader_address(match &mut message {
                    RaftMessage::Append(append) => {
                        let entries = std::mem::take(&mut append.entries);
                        (encoded.terms, encoded.commands) = entries
                            .iter()
                            .map(|entry| (entry.term, entry.command.to_vec()))
                            .unzip();
                        Some(append.leader)
                    }
                    RaftMessage::PreVoteReply(reply) => reply.leader,
                    _ => None,
                });
                // The connection identifies sender and receiver.
                let payload = Payload::Peer { number: 0, message };
                let datagram =
                    Datagram { source: Address(0), destination: Address(0), leader, payload };
                wire::encode(&IDS, &datagram, &mut encoded.raft);
            }
            Body::Forward(commands) => {
                encoded.commands = commands.iter().map(|command| command.to_vec()).collect()
            }
            Body::Ask(ask) => encoded.ask = Some(ask),
            Body::Answer(answer) => encoded.answer = Some(answer),
            Body::Snapshot => encoded.snapshot = true,
        }
        encoded.encode_to_vec()
    }

    /// Decodes a frame; `None` if it is malformed.
    pub fn decode(bytes: &[u8]) -> Option<Frame> {
        let Encoded { number, term, raft, terms, commands, ask, answer, snapshot } =
            Encoded::decode(bytes).ok()?;
        let commands = commands.into_iter().map(Arc::from);
        let body = if !raft.is_empty() {
            let Payload::Peer { mut message, .. } = wire::decode(&IDS, &raft).ok()?.payload else {
                return None;
            };
            if let RaftMessage::Append(append) = &mut message {
                append.entries =
                    commands.zip(terms).map(|(command, term)| Entry { term, command }).collect();
            }
            Body::Raft(message)
        } else if commands.len() > 0 {
            Body::Forward(commands.collect())
        } else {
            ask.map(Body::Ask).or(answer.map(Body::Answer)).or(snapshot.then_some(Body::Snapshot))?
        };
        Some(Frame { number, term, body })
    }
}
