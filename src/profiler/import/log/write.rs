//! Writes the lines of a message log.

use laconic_raft::{Event, Member, MemberSet};
use laconic_records::{Fact, Record};
use serde_json::{Value, json};

use super::keys::VERSION;
use super::line::{Line, Request};
use crate::message::SeenMessage;

/// The header of a log exported from the run `run`. Such a log includes every state change.
pub fn header(replicas: usize, run: Value) -> String {
    let replicas = (0..replicas as u8).map(|rank| name(Member(rank)));
    object(&[
        ("message_log", json!(VERSION)),
        ("replicas", replicas.collect()),
        ("states", json!(true)),
        ("run", run),
    ])
}

/// `line` as JSON; `None` if the format has no word for it.
pub fn line(line: &Line) -> Option<String> {
    match line {
        Line::Message(message) => Some(message_line(message)),
        Line::Request(request) => Some(request_line(request)),
        Line::Fact(record) => fact_line(record).map(|line| line.to_string()),
    }
}

/// A JSON object with those of the `keys` whose values are known, in this order.
fn object(keys: &[(&str, Value)]) -> String {
    let known = keys.iter().filter(|(_, value)| !value.is_null());
    let pairs = Vec::from_iter(known.map(|(key, value)| format!("\"{key}\":{value}")));
    format!("{{{}}}", pairs.join(","))
}

fn name(member: Member) -> Value {
    member.to_string().into()
}

fn message_line(message: &SeenMessage) -> String {
    let called = message.called.as_deref().unwrap_or("other");
    object(&[
        ("at_us", json!(message.at.0)),
        ("from", name(message.from)),
        ("to", name(message.to)),
        ("kind", json!(message.kind.map_or(called, |kind| kind.name()))),
        ("n", json!(message.number)),
        ("term", json!(message.term)),
        ("index", json!(message.index)),
        ("entries", json!(message.entries)),
        ("commit", json!(message.commit)),
        ("yes", json!(message.yes)),
        ("answers", json!(message.answers)),
        ("bytes", json!(message.bytes)),
        ("cause", json!(message.why.map(|why| why.cause().name()))),
        ("form", json!(message.why.map(|why| why.form().name()))),
        ("fate", json!(message.fate.map(|fate| fate.name()))),
        ("ended_at_us", json!(message.ended_at.map(|at| at.0))),
    ])
}

fn request_line(request: &Request) -> String {
    object(&[
        ("at_us", json!(request.at.0)),
        ("client", json!(request.client.to_string())),
        ("request", json!(&*request.mid)),
        ("operation", json!(request.operation.name())),
        ("key", json!(&*request.key)),
        ("value", json!(request.value.as_deref())),
        ("to", json!(request.to.map(name))),
        ("answer", json!(request.answer.map(|(_, kind)| kind.name()))),
        ("answered_at_us", json!(request.answer.map(|(at, _)| at.0))),
        ("by", json!(request.by.map(name))),
        ("leader", json!(request.leader.map(name))),
    ])
}

/// A fact that is not a message, with the names that the format has.
fn fact_line(record: &Record) -> Option<Value> {
    let (event, mut line) = match record.fact {
        Fact::Killed { member, by_itself } => {
            (if by_itself { "ended" } else { "killed" }, json!({ "replica": name(member) }))
        }
        Fact::Partitioned { majority: MemberSet::EMPTY } => ("healed", json!({})),
        Fact::Partitioned { majority } => {
            ("partitioned", json!({ "majority": Value::from_iter(majority.iter().map(name)) }))
        }
        Fact::Woken => ("woken", json!({})),
        Fact::Asked { operation, .. } => ("asked", json!({ "operation": operation.name() })),
        Fact::Taken { index, term, .. } => ("taken", json!({ "index": index, "term": term })),
        Fact::Answered { outcome, index, term, .. } => {
            ("answered", json!({ "answer": outcome.name(), "index": index, "term": term }))
        }
        Fact::State(Event::BecamePreCandidate { term }) => {
            ("pre_candidate", json!({ "term": term }))
        }
        Fact::State(Event::BecameCandidate { term }) => ("candidate", json!({ "term": term })),
        Fact::State(Event::BecameLeader { term, heard_commit, opened }) => {
            ("leader", json!({ "term": term, "index": opened, "commit": heard_commit }))
        }
        Fact::State(Event::SteppedDown { term, reason }) => {
            ("stepped_down", json!({ "term": term, "reason": reason.name() }))
        }
        Fact::State(Event::Committed { through }) => ("committed", json!({ "index": through })),
        Fact::State(Event::BatchSent { first, last }) => {
            ("batch", json!({ "first": first, "index": last }))
        }
        _ => return None,
    };

    line["at_us"] = json!(record.at.0);
    line["event"] = json!(event);
    if !matches!(record.fact, Fact::Killed { .. } | Fact::Partitioned { .. }) {
        line["replica"] = name(record.source);
    }
    if let Fact::Asked { client, request, .. }
    | Fact::Taken { client, request, .. }
    | Fact::Answered { client, request, .. } = record.fact
    {
        line["client"] = json!(client.to_string());
        line["request"] = json!(format!("{request:016x}"));
    }
    Some(line)
}
