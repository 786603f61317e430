//! The messages between replicas, and the causes for which they are sent.

pub(crate) mod incarnation;
pub(crate) mod pre_vote_kind;
pub(crate) mod route;

use std::fmt;
use std::sync::Arc;

use serde::{Serialize, Serializer};
use strum::{EnumString, IntoStaticStr, VariantArray};

use crate::types::{Entry, Index, Member, MemberSet, Micros, Round, Term};
pub use pre_vote_kind::PreVoteKind;
pub use route::{MAX_HOPS, Route};

/// The reason for a message. Replies and relays inherit the cause of the original message.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Serialize,
    VariantArray,
    IntoStaticStr,
    EnumString,
)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
#[repr(u8)]
pub enum Cause {
    /// The first transmission of a batch of new entries to a member of its quorum.
    Replicate = 0,
    /// Entries that were sent before and not acknowledged within the resend timeout.
    Resend = 1,
    /// Entries for a receiver known to be behind.
    CatchUp = 2,
    /// An empty append that checks whether the receiver is alive and where its log matches.
    Probe = 3,
    /// An empty append that only shows that the leader is alive.
    Heartbeat = 4,
    /// A proof of leadership for reads (ReadIndex, §6.4 of the dissertation).
    Confirm = 5,
    /// An append that brings nothing but a new commit index (only with `eager_commit`).
    Commit = 6,
    /// An election's first requests.
    Campaign = 7,
    /// An election's requests, repeated to the members that have not replied.
    Retry = 8,
    /// A follower's check that its silent leader is alive, and the leader's reply (rule R28).
    Inquiry = 9,
}

impl Cause {
    /// Every cause, in the order that reports use.
    pub const ALL: [Cause; Cause::VARIANTS.len()] = *Cause::VARIANTS.first_chunk().unwrap();

    /// The cause's name in records, reports and datagrams.
    pub fn name(self) -> &'static str {
        self.into()
    }
}

/// The purpose of a message, for accounting. A reply is charged to the cause of the message that it
/// answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Why {
    /// An original message that was sent for this cause, and is neither a reply nor a relay.
    Own(Cause),
    /// An append that a follower relayed along a chain. The leader sent it for this cause.
    Relay(Cause),
    /// A positive reply to a message that was sent for this cause.
    Ack(Cause),
    /// A rejection of a message that was sent for this cause.
    Reject(Cause),
}

/// Whether a message is an original, a relay, an acknowledgement or a rejection: a [`Why`] without
/// its cause.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Serialize,
    VariantArray,
    IntoStaticStr,
    EnumString,
)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
#[repr(u8)]
pub enum Form {
    /// An original message, as in [`Why::Own`].
    Own = 0,
    /// An append that is relayed along a chain, as in [`Why::Relay`].
    Relay = 1,
    /// A positive reply, as in [`Why::Ack`].
    Ack = 2,
    /// A rejection, as in [`Why::Reject`].
    Reject = 3,
}

impl Form {
    /// How many forms there are.
    pub const COUNT: usize = Form::VARIANTS.len();

    /// The form's name in records.
    pub fn name(self) -> &'static str {
        self.into()
    }
}

impl fmt::Display for Why {
    /// The text that records have: `replicate`, `relay`, `ack{of: replicate}`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Why::Own(cause) => f.write_str(cause.name()),
            Why::Relay(Cause::Replicate) => f.write_str("relay"),
            Why::Relay(cause) => write!(f, "relay{{of: {}}}", cause.name()),
            Why::Ack(cause) => write!(f, "ack{{of: {}}}", cause.name()),
            Why::Reject(cause) => write!(f, "reject{{of: {}}}", cause.name()),
        }
    }
}

impl Serialize for Why {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl Why {
    /// The cause that the message is charged to. An answer is charged to the cause of what it
    /// answers.
    pub const fn cause(self) -> Cause {
        match self {
            Why::Own(cause) | Why::Relay(cause) | Why::Ack(cause) | Why::Reject(cause) => cause,
        }
    }

    /// The text for reports: `yes to replicate`.
    pub fn words(self) -> String {
        let form = match self {
            Why::Own(_) => "",
            Why::Relay(_) => "relay of ",
            Why::Ack(_) => "yes to ",
            Why::Reject(_) => "no to ",
        };
        format!("{form}{}", self.cause().name().replace('_', " "))
    }

    /// Whether the message is an original, a relay, an acknowledgement or a rejection.
    pub const fn form(self) -> Form {
        match self {
            Why::Own(_) => Form::Own,
            Why::Relay(_) => Form::Relay,
            Why::Ack(_) => Form::Ack,
            Why::Reject(_) => Form::Reject,
        }
    }
}

/// The kind of a message.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Serialize,
    VariantArray,
    IntoStaticStr,
    EnumString,
)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
#[repr(u8)]
pub enum Kind {
    /// AppendEntries (§5.3), the heartbeat included.
    Append = 0,
    /// The answer to an append.
    AppendReply = 1,
    /// Asks whether a vote would be granted (§9.6 of the dissertation).
    PreVote = 2,
    /// The answer to a pre-vote.
    PreVoteReply = 3,
    /// RequestVote (§5.2).
    Vote = 4,
    /// The answer to a vote request.
    VoteReply = 5,
}

impl Kind {
    /// Every kind, in the order that reports use.
    pub const ALL: [Kind; Kind::VARIANTS.len()] = *Kind::VARIANTS.first_chunk().unwrap();

    /// The kind's name in records, reports and datagrams.
    pub fn name(self) -> &'static str {
        self.into()
    }
}

/// The index of a log entry and its term. Two logs that hold the same position agree up to there
/// (§5.3, Log Matching).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Position {
    /// Term of the entry; 0 for index 0. It comes first, so that positions compare as logs do
    /// (§5.4.1).
    pub term: Term,
    /// Index of the entry, from 1.
    pub index: Index,
}

/// AppendEntries (§5.3): carries entries, commit index, heartbeat and lease request at once.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Append {
    /// The leader's term.
    pub term: Term,
    /// The leader. In a chain the sender can be another member (rule R14).
    pub leader: Member,
    /// The sequence number of this sending of appends. Replies repeat the number, so the leader
    /// knows by its own clock when the acknowledged append was sent (rule R9).
    pub round: Round,
    /// The leader's reason for the append. Answers are charged to this cause.
    pub cause: Cause,
    /// Position of the entry before `entries`, for the log check (§5.3).
    pub previous: Position,
    /// The leader's commit index.
    pub commit: Index,
    /// Entries from `previous.index + 1` on. Empty: a heartbeat, a confirmation or a probe.
    pub entries: Arc<[Entry]>,
    /// How long a member that accepts this append must not vote or start an election (rule R8).
    /// Zero: no promise.
    pub promise: Micros,
    /// The minimum election timeout that the receiver should use (rule R29). Zero: its own.
    pub election_timeout: Micros,
    /// How many times at least the receiver should ask a silent leader whether it is alive, before
    /// it starts an election (rule R29). Zero means the receiver's own setting.
    pub inquiries: u64,
    /// The message loss rate that the leader measures, in parts per million. It is 0 unless the
    /// rate exceeds `silence_is_loss_above_per_mille` (rule R29).
    pub loss_ppm: u64,
    /// The longest round trip from the leader to a healthy follower, from which followers derive
    /// their timeouts for an election (rule R29). It is zero if the round trip does not exceed the
    /// minimum resend timeout, or if the leader does not derive timeouts from round trips.
    pub round_trip: Micros,
    /// The number of the follower's liveness check that this append answers (rule R28), counted
    /// from 1. 0 if it answers none.
    pub question: u64,
    /// Whether the last follower on the route must acknowledge the append. A refusal is always sent
    /// (rule R15). In the append that announces a leadership transfer, this flag has another
    /// meaning: read it with [`Append::transfer`].
    pub wants_answer: bool,
    /// The receiver, and the followers to which the append is relayed after it. Empty in a
    /// broadcast.
    pub route: Route,
    /// The followers that have accepted the append and relayed it to this receiver (rule R14).
    /// Empty for the first receiver.
    pub accepted: MemberSet,
}

/// What a leadership transfer asks of the follower that receives it (rule R38).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transfer {
    /// The follower is released from its promise not to vote for another member.
    Release,
    /// The follower is the successor: it is released from its promise not to vote, and starts an
    /// election at once.
    StartElection,
}

impl Append {
    /// The request in a leadership transfer; `None` for any other append. The released format
    /// encodes a transfer as the cause `campaign`, and marks the successor with `wants_answer`.
    pub const fn transfer(&self) -> Option<Transfer> {
        match (self.cause, self.wants_answer) {
            (Cause::Campaign, true) => Some(Transfer::StartElection),
            (Cause::Campaign, false) => Some(Transfer::Release),
            _ => None,
        }
    }

    /// The index of the append's last entry; without entries, the index of `previous`.
    pub fn through(&self) -> Index {
        self.previous.index + self.entries.len() as Index
    }
}

/// The conflict hint in a rejected append (§5.3): all entries of the follower's log from `first` to
/// `last` are of `term`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Hint {
    /// Term of the entry at `last`; 0 in an empty log.
    pub term: Term,
    /// The first index of `term`.
    pub first: Index,
    /// The rejected index, or the follower's last index if its log is shorter.
    pub last: Index,
}

/// The refusal of an append. The default carries no information about the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Refusal {
    /// `previous.index` of the append refused.
    pub refused: Index,
    /// The hint from which the leader finds an index where the logs may match.
    pub hint: Hint,
}

/// An acknowledgement of another round by a follower in a chain, repeated because the original may
/// have been lost (rule R32).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Repeated {
    /// The number of the append that was acknowledged. It is usually an earlier append than the
    /// resend that is being answered, but may be a later one that overtook the resend.
    pub round: Round,
    /// The last index of the acknowledged append.
    pub through: Index,
    /// The members that accepted the round: the sender, and the followers before it in the chain.
    pub members: MemberSet,
}

/// The answer to an append (rule R13).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct AppendReply {
    /// The sender's term.
    pub term: Term,
    /// Round of the append answered.
    pub round: Round,
    /// Cause of the append answered.
    pub cause: Cause,
    /// Last index of the append answered: `previous` + entries, never the sender's own last index.
    pub through: Index,
    /// The members that accepted the append. If this is empty and there is no refusal, the sender
    /// has the entries but is still a learner (rule R39).
    pub members: MemberSet,
    /// Set if the sender rejected the append. `members` then lists the followers before it in the
    /// chain.
    pub refusal: Option<Refusal>,
    /// An acknowledgement of another append, which shows that the remaining followers of the chain
    /// already hold the entries. The sender then replies for them instead of relaying the append
    /// (rule R32).
    pub repeated: Option<Repeated>,
}

/// A pre-vote request: asks whether the receiver would vote for the sender, without raising any
/// term (rule R7).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct PreVote {
    /// The term of the sender's election: its own term plus one.
    pub term: Term,
    /// The end of the sender's log (§5.4.1).
    pub last: Position,
    /// [`Cause::Campaign`], [`Cause::Retry`] or, from a follower to its silent leader,
    /// [`Cause::Inquiry`].
    pub cause: Cause,
    /// What the sender asks for, as an encoded [`PreVoteKind`]. A leader echoes the value in its
    /// reply, so that the sender can match the reply to its request (rule R28).
    pub question: u64,
}

impl PreVote {
    /// What the sender asks for; `None` if this version does not know it.
    pub fn asks(&self) -> Option<PreVoteKind> {
        PreVoteKind::decode(self.question)
    }

    /// If the sender asks to join: the incarnation in which it got its new disk.
    pub fn takes_in(&self) -> Option<u32> {
        if let PreVoteKind::Join(incarnation) = self.asks()? { Some(incarnation) } else { None }
    }

    /// If the sender asks to remove a member: that member.
    pub fn takes_out(&self) -> Option<Member> {
        if let PreVoteKind::Remove(member) = self.asks()? { Some(member) } else { None }
    }
}

/// Answer to a pre-vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct PreVoteReply {
    /// The sender's own term.
    pub term: Term,
    /// The term of the request. A reply to a member with an outdated disk encodes the evidence for
    /// that here instead (rule R43).
    pub campaign_term: Term,
    /// Whether the sender would vote for the requester in that term.
    pub granted: bool,
    /// Cause of the request.
    pub cause: Cause,
    /// The leader that the sender knows, if any. On the wire, this is the `leader` key that every
    /// datagram has.
    pub leader: Option<Member>,
}

/// RequestVote (§5.2).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Vote {
    /// The candidate's term.
    pub term: Term,
    /// The end of the candidate's log (§5.4.1).
    pub last: Position,
    /// [`Cause::Campaign`] or [`Cause::Retry`].
    pub cause: Cause,
}

/// Answer to a vote request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct VoteReply {
    /// The sender's own term.
    pub term: Term,
    /// Whether the vote was given.
    pub granted: bool,
    /// The highest commit index that the sender has heard of. Clients have been answered up to that
    /// index, so the new leader does not answer them again (rule R3).
    pub heard_commit: Index,
    /// Cause of the request.
    pub cause: Cause,
}

/// A message between replicas.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Message {
    /// AppendEntries.
    Append(Append),
    /// The answer to an append.
    AppendReply(AppendReply),
    /// PreVote.
    PreVote(PreVote),
    /// The answer to a pre-vote.
    PreVoteReply(PreVoteReply),
    /// RequestVote.
    Vote(Vote),
    /// The answer to a vote request.
    VoteReply(VoteReply),
}

impl Message {
    /// The message's kind.
    pub const fn kind(&self) -> Kind {
        match self {
            Message::Append(_) => Kind::Append,
            Message::AppendReply(_) => Kind::AppendReply,
            Message::PreVote(_) => Kind::PreVote,
            Message::PreVoteReply(_) => Kind::PreVoteReply,
            Message::Vote(_) => Kind::Vote,
            Message::VoteReply(_) => Kind::VoteReply,
        }
    }

    /// The purpose of the message, as its sender recorded it. An append that hops have accepted
    /// before is a relay, and an answer says yes or no.
    pub fn why(&self) -> Why {
        let answer = |yes, cause| if yes { Why::Ack(cause) } else { Why::Reject(cause) };
        match self {
            Message::Append(append) if append.accepted.is_empty() => Why::Own(append.cause),
            Message::Append(append) => Why::Relay(append.cause),
            Message::AppendReply(reply) => answer(reply.refusal.is_none(), reply.cause),
            Message::PreVote(request) => Why::Own(request.cause),
            Message::PreVoteReply(reply) => answer(reply.granted, reply.cause),
            Message::Vote(request) => Why::Own(request.cause),
            Message::VoteReply(reply) => answer(reply.granted, reply.cause),
        }
    }

    /// The first index that the message carries or names (for an answer, the last index of what it
    /// answers), and how many entries it carries.
    pub fn first_and_entries(&self) -> (Index, usize) {
        match self {
            Message::Append(append) => (append.previous.index + 1, append.entries.len()),
            Message::AppendReply(reply) => (reply.through, 0),
            Message::PreVote(request) => (request.last.index, 0),
            Message::Vote(request) => (request.last.index, 0),
            Message::PreVoteReply(_) | Message::VoteReply(_) => (0, 0),
        }
    }

    /// The term that the message names.
    pub const fn term(&self) -> Term {
        match self {
            Message::Append(append) => append.term,
            Message::AppendReply(reply) => reply.term,
            Message::PreVote(request) => request.term,
            Message::PreVoteReply(reply) => reply.term,
            Message::Vote(request) => request.term,
            Message::VoteReply(reply) => reply.term,
        }
    }
}
