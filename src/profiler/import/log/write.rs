//! Writes the lines of a message log.

use std::collections::BTreeMap;

use laconic_raft::{Event, Member, MemberSet};
use laconic_records::{Fact, Record};
use serde::Serialize;
use serde_json::{Map, Value};

use super::keys::{Header, MessageLine, RequestLine, VERSION};
use super::line::{Line, Request};
use crate::message::SeenMessage;

/// The header of a log exported from the run `run`. Such a log includes every state change.
pub fn header(replicas: usize, run: Value) -> String {
    let replicas = (0..replicas as u8).map(|rank| Member(rank).to_string().into());
    json(&Header {
        message_log: VERSION,
        replicas: replicas.collect(),
        states: true,
        run: Some(run),
    })
}

/// `line` as JSON; `None` if the format has no word for it.
pub fn line(line: &Line) -> Option<String> {
    match line {
        Line::Message(message) => Some(json(&message_line(message))),
        Line::Request(request) => Some(json(&request_line(request))),
        Line::Fact(record) => fact_line(record).map(|line| json(&line)),
    }
}

fn json(line: &impl Serialize) -> String {
    match serde_json::to_string(line) {
        Ok(line) => line,
        Err(error) => unreachable!("texts and numbers: {error}"),
    }
}

fn name(member: Member) -> Value {
    member.to_string().into()
}

fn kind_name(message: &SeenMessage) -> String {
    let called = message.called.as_deref().unwrap_or("other");
    message.kind.map_or(called, |kind| kind.name()).to_owned()
}

fn message_line(message: &SeenMessage) -> MessageLine {
    MessageLine {
        at_us: message.at.0 as f64,
        from: name(message.from),
        to: name(message.to),
        kind: kind_name(message),
        n: message.number,
        term: message.term,
        index: message.index,
        entries: message.entries,
        commit: message.commit,
        yes: message.yes,
        answers: message.answers,
        bytes: message.bytes,
        cause: message.why.map(|why| why.cause().name().to_owned()),
        form: message.why.map(|why| why.form().name().to_owned()),
        fate: message.fate.map(|fate| fate.name().to_owned()),
        ended_at_us: message.ended_at.map(|at| at.0 as f64),
        others: BTreeMap::new(),
    }
}

fn request_line(request: &Request) -> RequestLine {
    RequestLine {
        at_us: request.at.0 as f64,
        client: request.client.to_string().into(),
        request: Value::from(&*request.mid),
        operation: request.operation.name().to_owned(),
        key: request.key.to_string(),
        value: request.value.as_ref().map(|value| value.to_string()),
        to: request.to.map(name),
        answer: request.answer.map(|(_, kind)| kind.name().to_owned()),
        answered_at_us: request.answer.map(|(at, _)| at.0 as f64),
        by: request.by.map(name),
        leader: request.leader.map(name),
        others: BTreeMap::new(),
    }
}

/// A fact that is not a message, with the names that the format has.
fn fact_line(record: &Record) -> Option<Value> {
    let mut line = Map::new();
    line.insert("at_us".into(), record.at.0.into());
    let mut put = |event: &str, replica: Option<Member>, keys: &[(&str, Value)]| {
        line.insert("event".into(), event.into());
        line.extend(replica.map(|member| ("replica".to_owned(), name(member))));
        line.extend(keys.iter().map(|(key, value)| ((*key).to_owned(), value.clone())));
    };
    let source = Some(record.source);
    let hexadecimal = |request: u64| Value::from(format!("{request:016x}"));
    match record.fact {
        Fact::Killed { member, by_itself } => {
            put(if by_itself { "ended" } else { "killed" }, Some(member), &[]);
        }
        Fact::Partitioned { majority: MemberSet::EMPTY } => put("healed", None, &[]),
        Fact::Partitioned { majority } => {
            let names: Vec<Value> = majority.iter().map(name).collect();
            put("partitioned", None, &[("majority", names.into())]);
        }
        Fact::Woken => put("woken", source, &[]),
        Fact::Asked { client, request, operation } => {
            let client = Value::from(client.to_string());
            let keys = [("client", client), ("request", hexadecimal(request))];
            put("asked", source, &keys);
            line.insert("operation".into(), operation.name().into());
        }
        Fact::Taken { client, request, index, term } => {
            let client = Value::from(client.to_string());
            let keys = [("client", client), ("request", hexadecimal(request))];
            put("taken", source, &keys);
            line.extend([("index".into(), index.into()), ("term".into(), term.into())]);
        }
        Fact::Answered { client, request, outcome, index, term } => {
            let client = Value::from(client.to_string());
            let keys = [("client", client), ("request", hexadecimal(request))];
            put("answered", source, &keys);
            line.insert("answer".into(), outcome.name().into());
            line.extend([("index".into(), index.into()), ("term".into(), term.into())]);
        }
        Fact::State(event) => match event {
            Event::BecamePreCandidate { term } => {
                put("pre_candidate", source, &[("term", term.into())]);
            }
            Event::BecameCandidate { term } => put("candidate", source, &[("term", term.into())]),
            Event::BecameLeader { term, heard_commit, opened } => {
                let keys = [("term", term), ("index", opened), ("commit", heard_commit)];
                put("leader", source, &keys.map(|(key, number)| (key, number.into())));
            }
            Event::SteppedDown { term, reason } => {
                let keys = [("term", term.into()), ("reason", reason.name().into())];
                put("stepped_down", source, &keys);
            }
            Event::Committed { through } => put("committed", source, &[("index", through.into())]),
            Event::BatchSent { first, last } => {
                put("batch", source, &[("first", first.into()), ("index", last.into())]);
            }
            _ => return None,
        },
        _ => return None,
    }
    Some(Value::Object(line))
}
