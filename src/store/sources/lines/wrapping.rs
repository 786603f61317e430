//! Strips the quotes and the colour codes that other programs put around a line.

use std::borrow::Cow;

use super::fields::{Fields, unquote};

/// The JSON fields in which Docker, journalctl, Loki and the clouds' collectors keep the line.
const LINE_FIELDS: [&str; 5] = ["log", "MESSAGE", "message", "line", "textPayload"];
/// The JSON fields in which those collectors keep the line's time and its machine.
const ORIGIN_FIELDS: [&str; 9] = [
    "time",
    "timestamp",
    "@timestamp",
    "__REALTIME_TIMESTAMP",
    "_HOSTNAME",
    "host",
    "hostname",
    "pod",
    "pod_name",
];
const MAX_LAYERS: usize = 3;

/// Extracts the line from a collector's JSON object, and puts a prefix with its origin before it.
fn out_of_object(text: &str) -> Option<String> {
    let (before, json) = text.split_at(text.find("{\"")?);
    let fields = Fields::parse(json);
    let line = LINE_FIELDS
        .iter()
        .find_map(|name| fields.raw(name))
        .filter(|_| fields.raw("msg").is_none())?;

    let nested = fields.raw("kubernetes").or(fields.raw("labels")).map(Fields::parse);
    let origin = ORIGIN_FIELDS
        .iter()
        .filter_map(|name| fields.raw(name).or_else(|| nested.as_ref()?.raw(name)));
    let origin = Vec::from_iter(origin.map(unquote)).join(" ");
    let end =
        fields.raw("SYSLOG_IDENTIFIER").map_or("|".into(), |it| format!("{}[0]:", unquote(it)));
    Some(format!("{before} {origin} {end} {}", unquote(line).trim()))
}

/// The line in one field of a collector's indented JSON.
fn out_of_field(text: &str) -> Option<String> {
    let (name, rest) = text.strip_prefix('"')?.split_once('"')?;
    let value = rest.trim_start().strip_prefix(':')?.trim_start();
    LINE_FIELDS.contains(&name).then(|| unquote(value).trim().to_owned())
}

/// The line that k0s, a string of JSON or a cell of CSV has put between quotes.
fn out_of_quotes(text: &str) -> Option<String> {
    if text.contains("component=etcd")
        && let Some((before, rest)) = text.split_once(" msg=")
    {
        let before = before.split_once(" level=").map_or(before, |(before, _)| before);
        return Some(format!("{} etcd[0]: {}", before.replace("time=", ""), unquote(rest)));
    }
    if text.contains("{\"\"level\"\"") {
        return Some(text.replace("\"\"", "\""));
    }
    let (before, rest) = text.split_at(text.find("{\\\"level\\\"")?);
    Some(format!("{before}{}", unquote(&format!("\"{rest}"))))
}

/// `text` as etcd has written it, after a plain prefix.
pub fn unwrap(text: &str) -> Cow<'_, str> {
    let mut text = Cow::from(text);
    if text.contains('\u{1b}') {
        text = anstream::adapter::strip_str(&text).to_string().into();
    }

    for _ in 0..MAX_LAYERS {
        if text.find('{').is_some_and(|start| text[start..].starts_with("{\"level\":")) {
            break;
        }
        let layers = [out_of_field, out_of_object, out_of_quotes];
        let Some(inner) = layers.iter().find_map(|layer| layer(&text)) else { break };
        text = inner.into();
    }
    text
}
