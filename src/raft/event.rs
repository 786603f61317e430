//! The inputs and outputs of the consensus core.

use std::sync::Arc;

use serde::{Serialize, Serializer};
use strum::{IntoStaticStr, VariantArray, VariantNames};

use super::message::{Message, Why};
use super::tuning::Tuning;
use super::types::{Index, Member, MemberSet, Term};

/// The caller's number for a proposal or a read.
pub type Ticket = u64;

/// An input of the core.
#[derive(Clone, Debug)]
pub enum Input {
    /// The deadline has come. A wake before the deadline does nothing.
    Wake,
    /// A message has arrived.
    Message {
        /// The sender named in the datagram.
        from: Member,
        /// The message.
        message: Message,
    },
    /// A command to replicate.
    Propose {
        /// The caller's ID for this proposal. [`Output::Refused`] returns it if the proposal is
        /// refused.
        ticket: Ticket,
        /// The command, not empty.
        command: Arc<[u8]>,
    },
    /// A read; the core makes sure that this replica still leads.
    Read {
        /// Comes back in [`Output::ReadReady`] or [`Output::Refused`].
        ticket: Ticket,
    },
    /// Replaces the tuning from now on. Earlier promises not to vote and read leases keep their
    /// duration (rules R7, R31).
    Retune(Tuning),
    /// A client is waiting because no leader can serve it. A follower then checks that its leader
    /// is alive (rule R28), and a leader checks that it still has a quorum (rule R6).
    LeaderWanted,
}

/// The receiver of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum To {
    /// One member.
    Member(Member),
    /// Every other member, in one datagram.
    Everyone,
}

impl Serialize for To {
    /// As a rank, or `"everyone"`.
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            To::Member(member) => member.serialize(serializer),
            To::Everyone => serializer.serialize_str("everyone"),
        }
    }
}

impl To {
    /// The members that a message from `sender` reaches in a cluster of `count` members. The
    /// counters of messages count a broadcast once for each receiver.
    pub fn receivers(self, sender: Member, count: usize) -> MemberSet {
        match self {
            To::Member(member) => MemberSet::only(member),
            To::Everyone => {
                let mut others = MemberSet::all(count);
                others.remove(sender);
                others
            }
        }
    }
}

/// An action for the caller. Outputs must be performed in order.
#[derive(Clone, Debug, PartialEq)]
pub enum Output {
    /// Send a message.
    Send {
        /// The receivers.
        to: To,
        /// The message.
        message: Message,
        /// Why the message is sent.
        why: Why,
    },
    /// The log is committed up to here; apply it.
    Commit {
        /// The new commit index.
        through: Index,
    },
    /// This replica leads as of now, so the read may be answered from all that is committed.
    ReadReady(Ticket),
    /// The request was refused and is in no log. Names the leader, if it is known.
    Refused(Ticket, Option<Member>),
    /// A change of state, such as a won election, that the caller may react to or log.
    Event(Event),
}

/// The immediate result of an input.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Handled {
    /// The result of handling a received message.
    Message(Disposition),
    /// The put is in the leader's log at this index. It takes effect only if that entry is
    /// committed.
    Put(Index),
}

/// The result of handling a received message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, VariantArray, IntoStaticStr)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
#[repr(u8)]
pub enum Disposition {
    /// The message was accepted and did what it asks for.
    Accepted = 0,
    /// The message was rejected, and its sender got a negative reply.
    Rejected = 1,
    /// The message is of an older term, round or candidacy, and has no effect.
    Stale = 2,
    /// The message contained nothing new.
    Duplicate = 3,
    /// No correct replica would send this message in the receiver's present state, so the message
    /// is dropped.
    Implausible = 4,
}

impl Disposition {
    /// The disposition's name in records.
    pub fn name(self) -> &'static str {
        self.into()
    }
}

/// Why a leader gave up its role.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, VariantArray, IntoStaticStr)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
#[repr(u8)]
pub enum Deposed {
    /// A higher term was seen (§5.1).
    HigherTerm = 0,
    /// No quorum answered for an election timeout (check-quorum, §6.2 of the dissertation).
    NoQuorum = 1,
    /// The leader transferred leadership (rule R38).
    HandedOver = 2,
    /// The leader fell silent, and another member started an election. Only imported runs of other
    /// programs use this reason.
    Silent = 3,
}

impl Deposed {
    /// The reason's name in records.
    pub fn name(self) -> &'static str {
        self.into()
    }
}

/// A change of state of the core.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, VariantNames)]
#[serde(tag = "fact", rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum Event {
    /// This replica entered a new term as a follower.
    TermStarted {
        /// The term.
        term: Term,
    },
    /// This replica received its first append from the leader of this term.
    LeaderHeard {
        /// The leader's rank.
        leader: Member,
        /// The leader's term.
        term: Term,
    },
    /// This replica asks for pre-votes.
    BecamePreCandidate {
        /// The term of the election that it would start.
        term: Term,
    },
    /// This replica asks for votes.
    BecameCandidate {
        /// The term of the candidacy.
        term: Term,
    },
    /// This replica won an election.
    BecameLeader {
        /// The term of the leadership.
        term: Term,
        /// The highest commit index that this member had heard of before its election. Clients have
        /// already been answered up to that index, so the new leader replies only to later
        /// proposals (rule R3).
        heard_commit: Index,
        /// Index of the no-op entry that starts the term (§8).
        opened: Index,
    },
    /// This replica stopped leading.
    SteppedDown {
        /// The term in which this replica was the leader.
        term: Term,
        /// Why the leader stopped.
        reason: Deposed,
    },
    /// This replica gave its vote.
    Voted {
        /// The candidate that got the vote.
        candidate: Member,
        /// The term of the vote.
        term: Term,
    },
    /// Entries of one term were added to this replica's log.
    Appended {
        /// First index added.
        first: Index,
        /// Last index added.
        last: Index,
        /// The entries' term.
        term: Term,
    },
    /// The end of this replica's log was dropped at a conflict of terms.
    Truncated {
        /// First index dropped.
        first: Index,
        /// Last index dropped: the end of the log before.
        last: Index,
    },
    /// The commit index rose.
    Committed {
        /// The new commit index.
        through: Index,
    },
    /// A batch went out to its quorum.
    BatchSent {
        /// The first entry of the batch that had not been sent before.
        first: Index,
        /// Last entry of the batch.
        last: Index,
    },
    /// A member gave no answer within the resend timeout.
    ResendTimeout {
        /// The member that did not answer.
        member: Member,
        /// How many timeouts in a row, from 1.
        attempt: u8,
        /// Whether a batch was waiting for this answer.
        batch_waits: bool,
    },
    /// A member did not answer a direct message: it is left out of quorums until it answers.
    Suspected {
        /// The suspected member.
        member: Member,
    },
    /// A member that was suspected to be down has replied, and is used in quorums again.
    Trusted {
        /// The member that answered.
        member: Member,
    },
    /// This follower considers its leader gone: the leader did not answer the liveness checks, or
    /// replied that it had stepped down (rule R28).
    LeaderGivenUp {
        /// The leader's rank.
        leader: Member,
        /// The leader's term.
        term: Term,
    },
    /// A new configuration applies from now on (rule R39).
    MembersChanged {
        /// The voting members.
        voters: MemberSet,
        /// The member that is joining.
        learner: Option<Member>,
    },
}
