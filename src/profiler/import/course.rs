//! Converts the datagrams of a course program to lines of a message log.

mod entries;
mod printed;
mod stated;
mod verdict;

use std::collections::BTreeMap;

use laconic_raft::{Kind, Member};
use laconic_records::archive::datagram::{Datagram, omits_zeros};
use laconic_records::{Address, AnswerKind, OperationKind, Text};
use serde_json::{Value, json};

use super::lexicon::Lexicon;
use super::lexicon::path::entries_at;
use super::log::{Entry, Line, Request};
use super::message::SeenMessage;
use entries::Entries;

pub use verdict::judge;

/// Converts `datagrams` to lines, in time order. A datagram that matches no form of `lexicon`
/// becomes a message of unknown kind.
pub fn lines(datagrams: &[Datagram], lexicon: &Lexicon, replicas: usize) -> Vec<Line> {
    let mut lines: Vec<Line> = Vec::new();
    let mut asked: BTreeMap<Text, usize> = BTreeMap::new();
    let mut entries = Entries::default();
    let omits_zeros = omits_zeros(datagrams);
    let member = |value: &Value| {
        let address: Address = value.as_str()?.parse().ok()?;
        (usize::from(address.0) < replicas).then_some(Member(address.0 as u8))
    };
    for datagram in datagrams {
        let body = &datagram.body;
        let text = |key: &str| body[key].as_str().map(Text::from);
        match (datagram.from, &datagram.to[..]) {
            (None, [(to, _)]) => {
                let (Some(mid), Some(request)) = (text("MID"), request(datagram, *to)) else {
                    continue;
                };
                let put_on = (request.operation == OperationKind::Put).then_some(&request.key);
                entries.on_request(lines.len(), *to, &mid, put_on);
                asked.insert(mid, lines.len());
                lines.push(Line::Request(request));
            }
            (Some(from), []) => {
                let place = text("MID").and_then(|mid| asked.get(&mid).copied());
                let answer = match body["type"].as_str() {
                    Some("ok") => AnswerKind::Ok,
                    Some("fail") => AnswerKind::Fail,
                    Some("redirect") => AnswerKind::Redirect,
                    _ => continue,
                };
                if let Some(Line::Request(request)) = place.map(|place| &mut lines[place])
                    && request.answer.is_none()
                {
                    request.answer = Some((datagram.at, answer));
                    (request.by, request.leader) = (Some(from), member(&body["leader"]));
                    if request.operation == OperationKind::Get {
                        request.value = text("value");
                    }
                }
            }
            (Some(from), receivers) if body["type"] != "hello" => {
                for (to, fate) in receivers {
                    let mut message = SeenMessage::new(datagram.at, from, *to);
                    message.bytes = Some(datagram.bytes);
                    (message.fate, message.ended_at) = (Some(*fate), Some(datagram.at));
                    let name = body["type"].as_str().unwrap_or("(no type)");
                    message.called = Some(laconic_util::text_file::printable(name).into());
                    lexicon.read(body, &mut message, omits_zeros);
                    message.why = message.why.or_else(|| stated::why(message.kind?, body));
                    if message.kind == Some(Kind::Append) && message.entries > Some(0) {
                        let mut sent = lexicon.entries(body, *to).unwrap_or_default();
                        if message.entries == Some(1) && sent.is_string() && sent == body["key"] {
                            // Two puts can have the same key, but not the same MID.
                            sent = json!([[sent, body["MID"]]]);
                        }
                        if message.index.is_none() {
                            message.index = Some(entries.index_before(from, &sent));
                        }
                        note_entries(&mut lines, &entries, &message, &sent);
                    }
                    lines.push(Line::Message(message));
                }
            }
            _ => {}
        }
    }
    lines
}

/// Links the entries `sent` in `message` to their puts.
fn note_entries(lines: &mut [Line], entries: &Entries, message: &SeenMessage, sent: &Value) {
    for (entry, index) in entries_at(sent).into_iter().zip(message.index.unwrap_or_default() + 1..)
    {
        let place = entries.request(message.from, &entry);
        if let Some(Line::Request(request)) = place.map(|place| &mut lines[place])
            && request.operation == OperationKind::Put
        {
            let known = request.entry.get_or_insert(Entry { index, got: Vec::new() });
            let is_new = known.got.iter().all(|(_, member)| *member != message.to);
            if is_new && message.is_received() {
                known.got.push((message.at, message.to));
            }
        }
    }
}

fn request(datagram: &Datagram, to: Member) -> Option<Request> {
    let body = &datagram.body;
    let text = |key: &str| body[key].as_str().map(Text::from);
    Some(Request {
        at: datagram.at,
        client: body["src"].as_str()?.parse().ok()?,
        mid: text("MID")?,
        operation: body["type"].as_str()?.parse().ok()?,
        key: text("key")?,
        value: text("value"),
        to: Some(to),
        answer: None,
        by: None,
        leader: None,
        entry: None,
    })
}
