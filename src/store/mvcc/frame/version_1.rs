//! Version 1 of the peer protocol, for rolling upgrades from 0.1.3. It wraps the core's
//! messages in the JSON of the course's replica, where each member's ID is its rank in hex.

use laconic_raft::{Cause, Kind};
use prost::Message;
use prost::bytes::Bytes;
use serde_json::{Value, json};

use super::body::{Frame, ReadIndexRequest, ReadIndexResponse};
use super::encoding::{
    ALIVE, FORWARD, FrameFields, READ_INDEX_REQUEST, READ_INDEX_RESPONSE, SNAPSHOT,
};

#[derive(Clone, PartialEq, Message)]
struct Envelope {
    #[prost(uint64, tag = "1")]
    number: u64,
    #[prost(uint64, tag = "2")]
    term: u64,
    /// A message of the core without its entries.
    #[prost(bytes = "vec", tag = "3")]
    json: Vec<u8>,
    #[prost(uint64, repeated, tag = "4")]
    terms: Vec<u64>,
    #[prost(bytes = "bytes", repeated, tag = "5")]
    commands: Vec<Bytes>,
    #[prost(message, optional, tag = "6")]
    read_index_request: Option<ReadIndexRequest>,
    #[prost(message, optional, tag = "7")]
    read_index_response: Option<ReadIndexResponse>,
    #[prost(bool, tag = "8")]
    snapshot: bool,
}

/// The ID that names no member.
const UNKNOWN_MEMBER: u32 = 0xFFFF;

/// Encodes the frame. Returns `None` if version 1 has no such frame. Members of version 1 relay no
/// appends along chains, so repeated acknowledgements need no encoding.
pub fn encode(frame: &Frame) -> Option<Vec<u8>> {
    let fields = FrameFields::of(frame);
    let json = to_json(&fields).map_or(Vec::new(), |json| json.to_string().into_bytes());
    let FrameFields {
        number,
        term,
        kind,
        terms,
        commands,
        read_index_request,
        read_index_response,
        ..
    } = fields;
    let snapshot = kind == SNAPSHOT;
    let envelope = Envelope {
        number,
        term,
        json,
        terms,
        commands,
        read_index_request,
        read_index_response,
        snapshot,
    };
    (kind != ALIVE).then(|| envelope.encode_to_vec())
}

/// Encodes a message of the core as JSON. The object has the keys of all kinds, because each kind
/// ignores the keys of the others.
fn to_json(fields: &FrameFields) -> Option<Value> {
    let id = |rank: u32| format!("{rank:04X}");
    let accepted =
        Vec::from_iter((0..32).filter(|rank| fields.accepted_by >> rank & 1 == 1).map(id));
    let position = [fields.other_term, fields.index];
    Some(json!({
        "src": id(0), "dst": id(0), "leader": id(fields.leader.unwrap_or(UNKNOWN_MEMBER)), "n": 0,
        "type": Kind::ALL.get(fields.kind as usize)?.name(),
        "cause": Cause::ALL.get(fields.cause as usize)?.name(),
        "term": fields.term, "round": fields.round, "commit": fields.commit,
        "previous": position, "last": position,
        "through": fields.index, "campaign_term": fields.other_term,
        "answer": fields.flag, "granted": fields.flag,
        "accepted": accepted, "members": accepted,
        "route": Vec::from_iter(fields.route.iter().copied().map(id)),
        "promise_us": fields.promise_us, "election_timeout_us": fields.election_timeout_us,
        "inquiries": fields.inquiries, "loss_ppm": fields.loss_ppm,
        "round_trip_us": fields.round_trip_us, "question": fields.question,
        "refused": fields.refusal.first(), "hint": fields.refusal.get(1..),
        "entries": [],
    }))
}

/// Decodes a frame; `None` if it is malformed.
pub fn decode(bytes: &[u8]) -> Option<Frame> {
    let Envelope {
        number,
        term,
        json,
        terms,
        commands,
        read_index_request,
        read_index_response,
        snapshot,
    } = Envelope::decode(bytes).ok()?;
    let kinds = [
        (!commands.is_empty(), FORWARD),
        (read_index_request.is_some(), READ_INDEX_REQUEST),
        (read_index_response.is_some(), READ_INDEX_RESPONSE),
        (snapshot, SNAPSHOT),
    ];
    let core = if json.is_empty() {
        FrameFields {
            kind: kinds.iter().find(|(is_there, _)| *is_there)?.1,
            ..FrameFields::default()
        }
    } else {
        from_json(&serde_json::from_slice(&json).ok()?)?
    };
    FrameFields { number, term, terms, commands, read_index_request, read_index_response, ..core }
        .into_frame()
}

fn from_json(json: &Value) -> Option<FrameFields> {
    let number = |key: &str| json[key].as_u64().unwrap_or(0);
    let list = |key: &str| json[key].as_array().into_iter().flatten();
    let rank = |id: &Value| u32::from_str_radix(id.as_str()?, 16).ok();
    let position = Vec::from_iter(list("previous").chain(list("last")).filter_map(Value::as_u64));
    let mut accepted = list("accepted").chain(list("members"));
    let refusal = [&json["refused"]].into_iter().chain(list("hint"));
    Some(FrameFields {
        kind: json["type"].as_str()?.parse::<Kind>().ok()? as u32,
        cause: json["cause"].as_str()?.parse::<Cause>().ok()? as u32,
        round: number("round"),
        index: json["through"].as_u64().or(position.get(1).copied()).unwrap_or(0),
        other_term: json["campaign_term"].as_u64().or(position.first().copied()).unwrap_or(0),
        commit: number("commit"),
        flag: json["answer"] == true || json["granted"] == true,
        leader: rank(&json["leader"]),
        accepted_by: accepted.try_fold(0, |bits, id| Some(bits | 1_u32.checked_shl(rank(id)?)?))?,
        route: list("route").map(rank).collect::<Option<_>>()?,
        promise_us: number("promise_us"),
        election_timeout_us: number("election_timeout_us"),
        inquiries: number("inquiries"),
        loss_ppm: number("loss_ppm"),
        round_trip_us: number("round_trip_us"),
        question: number("question"),
        refusal: refusal.filter_map(Value::as_u64).collect(),
        ..FrameFields::default()
    })
}
