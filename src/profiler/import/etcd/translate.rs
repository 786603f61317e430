//! Translates etcd's messages to generic Raft messages.
//!
//! Streams keep their order and every append gets a reply, so replies can be matched regardless of
//! timing. Heartbeats have their own type, so an empty append is not a heartbeat.

use std::collections::VecDeque;

use laconic_raft::{Cause, Index, Kind, Member, Micros, Term, Why};

use super::frames::{Found, kind};
use super::protobuf::Estimate;
use crate::bounded::push_bounded;
use crate::message::SeenMessage;

/// What etcd calls its types, by number.
const NAMES: [&str; kind::LAST as usize + 1] = [
    "MsgHup",
    "MsgBeat",
    "MsgProp",
    "MsgApp",
    "MsgAppResp",
    "MsgVote",
    "MsgVoteResp",
    "MsgSnap",
    "MsgHeartbeat",
    "MsgHeartbeatResp",
    "MsgUnreachable",
    "MsgSnapStatus",
    "MsgCheckQuorum",
    "MsgTransferLeader",
    "MsgTimeoutNow",
    "MsgReadIndex",
    "MsgReadIndexResp",
    "MsgPreVote",
    "MsgPreVoteResp",
    "MsgStorageAppend",
    "MsgStorageAppendResp",
    "MsgStorageApply",
    "MsgStorageApplyResp",
    "MsgForgetLeader",
];

/// What etcd calls a type.
pub fn name(kind: u64) -> &'static str {
    NAMES.get(kind as usize).copied().unwrap_or("other")
}

/// The maximum number of unanswered appends that are tracked per follower.
const MAX_OPEN: usize = 4_096;

/// Entries sent this long after their first sending count as catch-up. Shorter delays come from the
/// order of capture.
const LATE: Micros = Micros::from_millis(100);

/// The last index and time of a leader's recent appends with new entries.
type Newest = VecDeque<(Index, Micros)>;

/// What a leader has sent a follower in its term.
#[derive(Clone, Debug, Default)]
struct Link {
    term: Term,
    sent: Index,
    refused: bool,
    /// Appends without an answer: their numbers, and their last indexes.
    open: VecDeque<(u64, Index)>,
}

/// Translates the messages of a cluster, in time order.
#[derive(Clone, Debug)]
pub struct Translator {
    replicas: usize,
    links: Vec<Link>,
    /// By leader.
    newest: Vec<Newest>,
    number: u64,
    /// The latest term seen. A stream captured from the middle does not name its term.
    term: Term,
}

impl Translator {
    /// For `replicas` members that begin in `term`.
    pub fn in_term(replicas: usize, term: Term) -> Translator {
        let links = vec![Link::default(); replicas * replicas];
        Translator { replicas, links, newest: vec![Newest::new(); replicas], number: 0, term }
    }

    /// `found`, which `from` sent to `to`.
    pub fn translate(
        &mut self,
        at: Micros,
        from: Member,
        to: Member,
        found: &Found,
    ) -> SeenMessage {
        let mut message = translate(at, from, to, found);
        self.term = self.term.max(found.message.term);
        if found.message.kind == kind::APPEND {
            message.term = message.term.or(Some(self.term).filter(|term| *term > 0));
        }
        let place = |from: Member, to: Member| from.rank() * self.replicas + to.rank();
        match found.message.kind {
            kind::APPEND => {
                self.number += 1;
                message.number = Some(self.number);
                let link = &mut self.links[place(from, to)];
                let newest = &mut self.newest[from.rank()];
                message.why = link.why(&message, newest).map(Why::Own).or(message.why);
                let sent = (self.number, message.through().unwrap_or_default());
                push_bounded(&mut link.open, sent, MAX_OPEN);
            }
            kind::APPEND_REPLY => {
                let link = &mut self.links[place(to, from)];
                link.refused |= found.message.reject;
                // Appends that were lost with their connection are passed over.
                let named = link.open.iter().position(|(_, last)| Some(*last) == message.index);
                link.open.drain(..named.unwrap_or(0));
                message.answers = link.open.pop_front().map(|(number, _)| number);
            }
            _ => {}
        }
        message
    }
}

impl Link {
    /// The cause of an append, if it is certain. `newest` covers all followers.
    fn why(&mut self, append: &SeenMessage, newest: &mut Newest) -> Option<Cause> {
        let entries = append.entries?;
        if append.through().is_none() && entries == 0 {
            return Some(Cause::Commit);
        }
        let (term, through) = (append.term?, append.through()?);
        if self.term != term {
            // The first append of a term announces the leader.
            *self = Link { term, sent: through, ..Link::default() };
            *newest = [(through, append.at)].into();
            return None;
        }
        let cause = if entries == 0 {
            // etcd sends this after each commit, even if a heartbeat has already announced it.
            Some(Cause::Commit)
        } else if std::mem::take(&mut self.refused) {
            Some(Cause::CatchUp)
        } else if through <= self.sent {
            Some(Cause::Resend)
        } else {
            let place = newest.partition_point(|(last, _)| *last < through);
            let since = newest.get(place).map_or(append.at, |(_, at)| *at);
            let is_late = append.at.since(since) > LATE;
            Some(if is_late { Cause::CatchUp } else { Cause::Replicate })
        };
        self.sent = self.sent.max(through);
        if newest.back().is_none_or(|(last, _)| *last < through) {
            push_bounded(newest, (through, append.at), MAX_OPEN);
        }
        cause
    }
}

/// A message to or from a non-voter. Elections and commits do not need it.
pub fn beside(at: Micros, found: &Found) -> SeenMessage {
    let mut message = SeenMessage::new(at, Member(0), Member(1));
    message.called = Some(format!("{} without a vote", name(found.message.kind)).into());
    message.bytes = Some(found.bytes);
    message
}

/// Translates `found` without context.
fn translate(at: Micros, from: Member, to: Member, found: &Found) -> SeenMessage {
    let etcd = &found.message;
    let mut message = SeenMessage::new(at, from, to);
    message.bytes = Some(found.bytes);
    // A stream captured from the middle does not repeat its term and indexes.
    message.term = Some(etcd.term).filter(|term| *term > 0);
    let kind = match etcd.kind {
        kind::APPEND | kind::HEARTBEAT | kind::SNAPSHOT => Kind::Append,
        kind::APPEND_REPLY | kind::HEARTBEAT_REPLY => Kind::AppendReply,
        kind::PRE_VOTE => Kind::PreVote,
        kind::PRE_VOTE_REPLY => Kind::PreVoteReply,
        kind::VOTE => Kind::Vote,
        kind::VOTE_REPLY => Kind::VoteReply,
        other => {
            message.called = Some(name(other).into());
            return message;
        }
    };
    message.kind = Some(kind);
    let is_known = etcd.kind != kind::APPEND || etcd.term > 0;
    message.index = is_known.then_some(etcd.index);
    // Linearizable reads ask with a heartbeat that names them, and so does its answer.
    let beat = if etcd.reads.is_none() { Cause::Heartbeat } else { Cause::Confirm };
    match etcd.kind {
        kind::APPEND => {
            message.entries = Some(etcd.entries);
            message.commit = Some(etcd.commit);
        }
        kind::SNAPSHOT => {
            message.index = Some(etcd.snapshot);
            message.entries = Some(0);
            message.why = Some(Why::Own(Cause::CatchUp));
        }
        kind::HEARTBEAT => {
            message.entries = Some(0);
            message.commit = Some(etcd.commit);
            message.why = Some(Why::Own(beat));
        }
        kind::HEARTBEAT_REPLY => {
            message.yes = Some(true);
            message.why = Some(Why::Ack(beat));
        }
        kind::APPEND_REPLY | kind::VOTE_REPLY | kind::PRE_VOTE_REPLY => {
            message.yes = Some(!etcd.reject);
            if etcd.reject {
                message.index = None;
            }
        }
        _ => {}
    }

    if etcd.estimate.is_some() {
        (message.index, message.commit) = (None, None);
    }
    if etcd.estimate == Some(Estimate::WithEntries) {
        (message.entries, message.why) = (None, Some(Why::Own(Cause::Replicate)));
    }
    message
}
