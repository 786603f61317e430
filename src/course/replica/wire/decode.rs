//! JSON to typed datagrams. What cannot be a datagram of the interface is dropped, with its reason.

use std::sync::Arc;

use laconic_raft::log::MAX_IN_ROW;
use laconic_raft::message::{
    Append, AppendReply, Hint, Position, PreVote, PreVoteReply, Refusal, Repeated, Route, Vote,
    VoteReply,
};
use laconic_raft::{Cause, Entry, Member, MemberSet, Message, Micros};
use laconic_records::{Address, Garbage, Membership, OperationKind, Outcome, Text};
use serde::Deserialize;
use serde_json::value::RawValue;

use super::datagram::{Datagram, MAX_DATAGRAM_BYTES, Payload};
use crate::interface::Operation;

/// Every key that any type of datagram has.
#[derive(Deserialize)]
struct Raw<'a> {
    src: Option<Address>,
    dst: Option<Address>,
    leader: Option<Address>,
    #[serde(rename = "type", borrow)]
    kind: Option<std::borrow::Cow<'a, str>>,
    #[serde(rename = "MID")]
    mid: Option<Text>,
    key: Option<Text>,
    value: Option<Text>,
    n: Option<u64>,
    term: Option<u64>,
    round: Option<u64>,
    #[serde(borrow)]
    cause: Option<std::borrow::Cow<'a, str>>,
    previous: Option<(u64, u64)>,
    commit: Option<u64>,
    promise_us: Option<u64>,
    election_timeout_us: Option<u64>,
    inquiries: Option<u64>,
    loss_ppm: Option<u64>,
    round_trip_us: Option<u64>,
    question: Option<u64>,
    answer: Option<bool>,
    route: Option<Vec<Address>>,
    accepted: Option<Vec<Address>>,
    #[serde(borrow)]
    entries: Option<Vec<(u64, &'a RawValue)>>,
    through: Option<u64>,
    members: Option<Vec<Address>>,
    refused: Option<u64>,
    hint: Option<(u64, u64, u64)>,
    repeated: Option<(u64, u64, Vec<Address>)>,
    last: Option<(u64, u64)>,
    granted: Option<bool>,
    campaign_term: Option<u64>,
}

impl Raw<'_> {
    fn cause(&self) -> Result<Cause, Garbage> {
        need(self.cause.as_deref())?.parse().map_err(|_| Garbage::Malformed)
    }

    fn refusal(&self) -> Result<Option<Refusal>, Garbage> {
        let Some(refused) = self.refused else { return Ok(None) };
        let (term, first, last) = need(self.hint)?;
        Ok(Some(Refusal { refused, hint: Hint { term, first, last } }))
    }

    fn repeated(&self, members: &Membership) -> Result<Option<Repeated>, Garbage> {
        let Some((round, through, accepted)) = &self.repeated else { return Ok(None) };
        Ok(Some(Repeated { round: *round, through: *through, members: set(members, accepted)? }))
    }
}

/// The datagram in `bytes`.
///
/// # Errors
/// The reason why `bytes` hold no datagram that a replica of this cluster can use.
pub fn decode(members: &Membership, bytes: &[u8]) -> Result<Datagram, Garbage> {
    if bytes.len() > MAX_DATAGRAM_BYTES {
        return Err(Garbage::Oversized);
    }

    let raw: Raw<'_> = serde_json::from_slice(bytes).map_err(|_| Garbage::Malformed)?;
    let source = need(raw.src)?;
    let destination = need(raw.dst)?;
    let leader = need(raw.leader)?;
    let kind = need(raw.kind.as_deref())?;

    let payload = match kind {
        "hello" => Payload::Hello,
        "get" => Payload::Request {
            mid: need(raw.mid)?,
            operation: Operation::Get { key: need(raw.key)? },
        },
        "put" => Payload::Request {
            mid: need(raw.mid)?,
            operation: Operation::Put { key: need(raw.key)?, value: need(raw.value)? },
        },
        "ok" => Payload::Answer { mid: need(raw.mid)?, outcome: Outcome::Ok(raw.value) },
        "fail" => Payload::Answer { mid: need(raw.mid)?, outcome: Outcome::Fail },
        "redirect" => Payload::Answer { mid: need(raw.mid)?, outcome: Outcome::Redirect },
        _ => Payload::Peer {
            number: need(raw.n)?,
            message: decode_message(members, kind, leader, &raw)?,
        },
    };

    if matches!(payload, Payload::Peer { .. }) && members.member(source).is_none() {
        return Err(Garbage::Stranger);
    }
    Ok(Datagram { source, destination, leader, payload })
}

/// A request that cannot be served, but can be answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BadRequest {
    /// The client's ID.
    pub client: Address,
    /// The request's MID.
    pub mid: Text,
    /// The operation that the client asks for.
    pub operation: OperationKind,
}

/// The request in `bytes` that [`decode`] refused, if they name the client and the MID. That is
/// enough for an answer. Key and value may be missing, or any JSON value.
pub fn decode_bad_request(bytes: &[u8]) -> Option<BadRequest> {
    #[derive(Deserialize)]
    struct Named<'a> {
        src: Address,
        #[serde(rename = "type", borrow)]
        kind: std::borrow::Cow<'a, str>,
        #[serde(rename = "MID")]
        mid: Text,
    }

    let Named { src, kind, mid } = serde_json::from_slice(bytes).ok()?;
    Some(BadRequest { client: src, mid, operation: kind.parse().ok()? })
}

fn need<T>(value: Option<T>) -> Result<T, Garbage> {
    value.ok_or(Garbage::MissingKey)
}

fn decode_message(
    members: &Membership,
    kind: &str,
    leader: Address,
    raw: &Raw<'_>,
) -> Result<Message, Garbage> {
    Ok(match kind {
        "append" => {
            let leader = members.member(leader).ok_or(Garbage::Stranger)?;
            Message::Append(decode_append(members, leader, raw.cause()?, raw)?)
        }
        "append_reply" => Message::AppendReply(AppendReply {
            term: need(raw.term)?,
            round: need(raw.round)?,
            cause: raw.cause()?,
            through: need(raw.through)?,
            members: set(members, need(raw.members.as_deref())?)?,
            refusal: raw.refusal()?,
            repeated: raw.repeated(members)?,
        }),
        "pre_vote" => Message::PreVote(PreVote {
            term: need(raw.term)?,
            last: position(need(raw.last)?),
            cause: raw.cause()?,
            question: raw.question.unwrap_or(0),
        }),
        "vote" => Message::Vote(Vote {
            term: need(raw.term)?,
            last: position(need(raw.last)?),
            cause: raw.cause()?,
        }),
        "pre_vote_reply" => Message::PreVoteReply(PreVoteReply {
            term: need(raw.term)?,
            campaign_term: need(raw.campaign_term)?,
            granted: need(raw.granted)?,
            cause: raw.cause()?,
            leader: members.member(leader),
        }),
        "vote_reply" => Message::VoteReply(VoteReply {
            term: need(raw.term)?,
            granted: need(raw.granted)?,
            heard_commit: need(raw.commit)?,
            cause: raw.cause()?,
        }),
        _ => return Err(Garbage::UnknownType),
    })
}

fn decode_append(
    members: &Membership,
    leader: Member,
    cause: Cause,
    raw: &Raw<'_>,
) -> Result<Append, Garbage> {
    let mut hops = Vec::new();
    for address in need(raw.route.as_deref())? {
        hops.push(members.member(*address).ok_or(Garbage::Stranger)?);
    }
    let entries = decode_entries(need(raw.entries.as_deref())?)?;

    Ok(Append {
        term: need(raw.term)?,
        leader,
        round: need(raw.round)?,
        cause,
        previous: position(need(raw.previous)?),
        commit: need(raw.commit)?,
        entries,
        promise: Micros(need(raw.promise_us)?),
        election_timeout: Micros(raw.election_timeout_us.unwrap_or(0)),
        inquiries: raw.inquiries.unwrap_or(0),
        loss_ppm: raw.loss_ppm.unwrap_or(0),
        round_trip: Micros(raw.round_trip_us.unwrap_or(0)),
        question: raw.question.unwrap_or(0),
        wants_answer: need(raw.answer)?,
        route: Route::through(&hops).ok_or(Garbage::Contradiction)?,
        accepted: set(members, need(raw.accepted.as_deref())?)?,
    })
}

/// Decodes entries. A number in place of a command means that many empty entries.
fn decode_entries(raw: &[(u64, &RawValue)]) -> Result<Arc<[Entry]>, Garbage> {
    // A few bytes can stand for many entries, so the total is checked before any is made.
    let count: usize = raw.iter().map(|(_, command)| row_length(command.get()).unwrap_or(1)).sum();
    if count > MAX_IN_ROW {
        return Err(Garbage::Contradiction);
    }

    let mut entries = Vec::with_capacity(count);
    for (term, command) in raw {
        let text = command.get();
        let length = row_length(text);
        let command = if length.is_some() || text == "null" { "" } else { text };
        let entry = Entry { term: *term, command: Arc::from(command.as_bytes()) };
        entries.extend(std::iter::repeat_n(entry, length.unwrap_or(1)));
    }
    Ok(entries.into())
}

/// The number of empty entries that `command` stands for, if it is such a number.
fn row_length(command: &str) -> Option<usize> {
    command.parse().ok().filter(|length| (2..=MAX_IN_ROW).contains(length))
}

fn position((term, index): (u64, u64)) -> Position {
    Position { term, index }
}

fn set(members: &Membership, addresses: &[Address]) -> Result<MemberSet, Garbage> {
    let mut set = MemberSet::EMPTY;
    for address in addresses {
        set.insert(members.member(*address).ok_or(Garbage::Stranger)?);
    }
    Ok(set)
}
