//! The keys of the lines of a message log.

use std::collections::BTreeMap;

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;

/// Version of the format.
pub const VERSION: u32 = 1;

/// The optional first line of a log.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Header {
    /// Version of the format.
    pub message_log: u32,
    /// The replicas' names. Without it the replicas are those that the messages name.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub replicas: Vec<Value>,
    /// Whether each change of a replica's state has a line. Otherwise they are inferred.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub states: bool,
    /// `run.json` of the run that the log was made of, if it was one of ours.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub run: Option<Value>,
}

/// The keys of a message's line.
#[derive(Debug, Default, Deserialize, Serialize)]
pub(super) struct MessageLine {
    #[serde(serialize_with = "time", deserialize_with = "moment")]
    pub at_us: f64,
    pub from: Value,
    pub to: Value,
    pub kind: String,
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "count")]
    pub n: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "position")]
    pub term: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "position")]
    pub index: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "count")]
    pub entries: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "position")]
    pub commit: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub yes: Option<bool>,
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "count")]
    pub answers: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "count")]
    pub bytes: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub form: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fate: Option<String>,
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        serialize_with = "time_if_any",
        deserialize_with = "number"
    )]
    pub ended_at_us: Option<f64>,
    #[serde(flatten)]
    pub others: BTreeMap<String, Value>,
}

/// The keys of a request's line.
#[derive(Debug, Default, Deserialize, Serialize)]
pub(super) struct RequestLine {
    #[serde(serialize_with = "time", deserialize_with = "moment")]
    pub at_us: f64,
    pub client: Value,
    pub request: Value,
    pub operation: String,
    #[serde(default)]
    pub key: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<Value>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub answer: Option<String>,
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        serialize_with = "time_if_any",
        deserialize_with = "number"
    )]
    pub answered_at_us: Option<f64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<Value>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader: Option<Value>,
    #[serde(flatten)]
    pub others: BTreeMap<String, Value>,
}

/// A number, which may also be written as a string or with a decimal point.
fn number<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<f64>, D::Error> {
    match Value::deserialize(deserializer)? {
        Value::Null => Ok(None),
        Value::Number(number) => Ok(number.as_f64()),
        Value::String(text) => {
            let number = text.trim().parse::<f64>().ok().filter(|number| number.is_finite());
            number.map(Some).ok_or_else(|| D::Error::custom(format!("{text:?} is not a number")))
        }
        other => Err(D::Error::custom(format!("{other} is not a number"))),
    }
}

pub(super) fn moment<'de, D: Deserializer<'de>>(deserializer: D) -> Result<f64, D::Error> {
    number(deserializer)?.ok_or_else(|| D::Error::custom("a time is missing"))
}

fn count<'de, D: Deserializer<'de>, T: TryFrom<u64>>(
    deserializer: D,
) -> Result<Option<T>, D::Error> {
    let value = Value::deserialize(deserializer)?;
    // Try integers first, because large ones lose precision as floats.
    let whole = value.as_u64().or_else(|| value.as_str()?.trim().parse().ok());
    let number = match whole {
        Some(whole) => whole,
        None => match number(value).map_err(D::Error::custom)? {
            None => return Ok(None),
            Some(number) if number >= 0.0 && number.fract() == 0.0 => number as u64,
            Some(number) => {
                return Err(D::Error::custom(format!("{number} is not a whole number")));
            }
        },
    };
    let fits = T::try_from(number).ok();
    fits.map(Some).ok_or_else(|| D::Error::custom(format!("{number} is too large")))
}

/// A term or an index. Its limit leaves room to add a number of entries.
pub(super) fn position<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<u64>, D::Error> {
    Ok(count::<D, i64>(deserializer)?.map(i64::cast_unsigned))
}

/// A time is read with a fraction and written as whole microseconds.
fn time<S: Serializer>(time: &f64, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_u64(*time as u64)
}

fn time_if_any<S: Serializer>(at: &Option<f64>, serializer: S) -> Result<S::Ok, S::Error> {
    time(&at.unwrap_or_default(), serializer)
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
pub(super) const REQUEST_KEYS: [&str; 12] = [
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
    "message_log",
];
