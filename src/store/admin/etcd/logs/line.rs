//! Finds etcd's JSON in a line, whatever journalctl, kubectl or a container runtime has added.

use std::time::UNIX_EPOCH;

use laconic_raft::Micros;
use serde_json::{Map, Value};

use crate::etcd::roster::parse_id;

/// One line of etcd's log.
pub struct Line {
    pub at: Micros,
    fields: Map<String, Value>,
}

/// A time as etcd writes it. Its zone is `Z`, `+01:00` or `+0100`.
fn parse_time(text: &str) -> Option<Micros> {
    let (local, zone) = text.split_at(text.rfind(['Z', '+', '-']).filter(|place| *place > 10)?);
    let digits = zone[1..].replace(':', "");
    let clock: u16 = if zone == "Z" { 0 } else { digits.parse().ok()? };
    let offset = Micros::from_seconds(u64::from(clock / 100) * 3_600 + u64::from(clock % 100) * 60);
    let local = humantime::parse_rfc3339_weak(local).ok()?.duration_since(UNIX_EPOCH).ok()?;
    let local = Micros(local.as_micros() as u64);
    Some(if zone.starts_with('-') { local + offset } else { local.since(offset) })
}

/// A duration as Go writes it, such as `1m2.5s` or `301.4ms`.
fn parse_duration(mut text: &str) -> Option<u64> {
    let is_digit = |letter: char| letter.is_ascii_digit() || letter == '.';
    let mut micros = 0.0;
    while !text.is_empty() {
        let (number, rest) = text.split_at(text.find(|letter| !is_digit(letter))?);
        let (unit, rest) = rest.split_at(rest.find(is_digit).unwrap_or(rest.len()));
        let scale = match unit {
            "ns" => 1e-3,
            "µs" | "us" => 1.0,
            "ms" => 1e3,
            "s" => 1e6,
            "m" => 60e6,
            "h" => 3_600e6,
            _ => return None,
        };
        micros += number.parse::<f64>().ok()? * scale;
        text = rest;
    }
    // No sum of such times can overflow.
    Some(micros.min(1e13) as u64)
}

impl Line {
    /// The line of etcd in `text`, if there is one.
    pub fn parse(text: &str) -> Option<Line> {
        let json = &text[text.find("{\"")?..];
        let fields: Map<_, _> =
            serde_json::Deserializer::from_str(json).into_iter().next()?.ok()?;
        // Docker's files and `journalctl -o json` quote the line.
        if let Some(Value::String(inner)) = fields.get("log").or(fields.get("MESSAGE")) {
            return Line::parse(inner);
        }
        let at = match fields.get("ts")? {
            Value::String(text) => parse_time(text)?,
            seconds => Micros((seconds.as_f64()?.min(1e11) * 1e6) as u64),
        };
        // k3s and the API server also log the lines of etcd's client.
        let is_of_client = fields.get("logger").is_some_and(|name| name == "etcd-client");
        let is_of_etcd = fields.contains_key("msg") && fields.contains_key("caller");
        (is_of_etcd && !is_of_client).then_some(Line { at, fields })
    }

    /// The text of the field `name`; empty if there is none.
    pub fn text(&self, name: &str) -> &str {
        self.fields.get(name).and_then(Value::as_str).unwrap_or_default()
    }

    /// The first text in the list `name`.
    pub fn first_of(&self, name: &str) -> Option<&str> {
        self.fields.get(name)?.get(0)?.as_str()
    }

    pub fn number(&self, name: &str) -> Option<u64> {
        self.fields.get(name)?.as_u64().map(|number| number.min(1 << 48))
    }

    pub fn flag(&self, name: &str) -> Option<bool> {
        self.fields.get(name)?.as_bool()
    }

    pub fn id(&self, name: &str) -> Option<u64> {
        parse_id(self.text(name))
    }

    /// The duration in the field `name`, in microseconds.
    pub fn micros(&self, name: &str) -> Option<u64> {
        parse_duration(Some(self.text(name)).filter(|text| !text.is_empty())?)
    }
}

#[test]
fn a_line_is_found_in_each_wrapping() {
    let json = concat!(
        r#"{"level":"warn","ts":"1970-01-02T01:00:00.5+0100","#,
        r#""caller":"a.go:1","msg":"m","took":"1m2.5s"}"#,
    );
    let quoted = serde_json::to_string(json).unwrap();
    for text in [
        json.replace("01:00:00.5+0100", "00:00:00.5Z"),
        format!("Jan 02 01:00:00 node etcd[7]: {json}\r"),
        format!(
            "[pod/etcd-a/etcd] 1970-01-02T00:00:00.5Z stderr F {}",
            json.replace("+0100", "+01:00")
        ),
        format!(r#"{{"log":{quoted},"stream":"stderr"}}"#),
        format!(r#"{{"__CURSOR":"s","MESSAGE":{quoted}}}"#),
    ] {
        let line = Line::parse(&text).unwrap();
        assert_eq!((line.at.0, line.micros("took")), (86_400_500_000, Some(62_500_000)), "{text}");
    }
    assert!((0..json.len()).all(|end| Line::parse(&json[..end]).is_none()));
}
