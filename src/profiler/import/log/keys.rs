//! The keys of the lines of a message log.

use laconic_raft::Micros;
use serde::Deserialize;
use serde_json::{Map, Value};

/// Version of the format.
pub const VERSION: u32 = 1;

/// The optional first line of a log.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Header {
    /// Version of the format.
    pub message_log: u32,
    /// The replicas' names. Without it the replicas are those that the messages name.
    #[serde(default)]
    pub replicas: Vec<Value>,
    /// Whether each change of a replica's state has a line. Otherwise they are inferred.
    #[serde(default)]
    pub states: bool,
    /// `run.json` of the run that the log was made of, if it was one of ours.
    pub run: Option<Value>,
}

/// Converts the value of a key, or says what is wrong with it.
type Convert<T> = fn(&Value) -> Result<T, String>;

/// The keys of one line. A key whose value is `null` counts as missing.
pub(super) struct Keys<'a> {
    pub object: &'a Map<String, Value>,
    /// The event's name, if the line is an event.
    pub event: Option<&'a str>,
}

impl Keys<'_> {
    /// The value of `key`, if the line has one.
    pub fn optional<T>(&self, key: &str, convert: Convert<T>) -> Result<Option<T>, String> {
        let value = self.object.get(key).filter(|value| !value.is_null());
        value.map(convert).transpose().map_err(|error| format!("{key}: {error}"))
    }

    /// The value of a `key` without which the line means nothing.
    pub fn required<T>(&self, key: &str, convert: Convert<T>) -> Result<T, String> {
        self.optional(key, convert)?.ok_or_else(|| match self.event {
            Some(event) => format!("the event {event} needs {key}"),
            None => format!("missing field `{key}`"),
        })
    }
}

pub(super) fn text(value: &Value) -> Result<String, String> {
    value.as_str().map(str::to_owned).ok_or_else(|| format!("{value} is not a string"))
}

/// A name, which may be written as a number.
pub(super) fn name(value: &Value) -> Result<String, String> {
    if value.is_number() { Ok(value.to_string()) } else { text(value) }
}

pub(super) fn truth(value: &Value) -> Result<bool, String> {
    value.as_bool().ok_or_else(|| format!("{value} is neither true nor false"))
}

/// A number, which may also be written as a string or with a decimal point.
fn number(value: &Value) -> Result<f64, String> {
    let number = value.as_f64().or_else(|| value.as_str()?.trim().parse().ok());
    number.filter(|number| number.is_finite()).ok_or_else(|| format!("{value} is not a number"))
}

pub(super) fn time(value: &Value) -> Result<Micros, String> {
    let at = number(value)?;
    let is_time = (0.0..1e18).contains(&at);
    if is_time { Ok(Micros(at as u64)) } else { Err(format!("{at} is not a time in microseconds")) }
}

pub(super) fn count<T: TryFrom<u64>>(value: &Value) -> Result<T, String> {
    let number = number(value)?;
    if number < 0.0 || number.fract() != 0.0 {
        return Err(format!("{number} is not a whole number"));
    }

    // Prefer the integer, because a large one loses precision as a float.
    let whole = value.as_u64().or_else(|| value.as_str()?.trim().parse().ok());
    let whole = whole.unwrap_or(number as u64);
    T::try_from(whole).map_err(|_| format!("{whole} is too large"))
}

/// A term or an index. Its limit leaves room to add a number of entries.
pub(super) fn position(value: &Value) -> Result<u64, String> {
    count(value).map(i64::cast_unsigned)
}

pub(super) const MESSAGE_KEYS: [&str; 16] = [
    "at_us",
    "from",
    "to",
    "kind",
    "n",
    "term",
    "index",
    "entries",
    "commit",
    "yes",
    "answers",
    "bytes",
    "cause",
    "form",
    "fate",
    "ended_at_us",
];
pub(super) const EVENT_KEYS: [&str; 14] = [
    "at_us",
    "event",
    "fact",
    "replica",
    "majority",
    "term",
    "index",
    "commit",
    "first",
    "reason",
    "client",
    "request",
    "operation",
    "answer",
];
pub(super) const REQUEST_KEYS: [&str; 11] = [
    "at_us",
    "client",
    "request",
    "operation",
    "key",
    "value",
    "to",
    "answer",
    "answered_at_us",
    "by",
    "leader",
];
