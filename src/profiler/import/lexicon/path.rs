//! Locates values in a datagram and interprets them.

use std::borrow::Cow;

use laconic_raft::Member;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The way to a value: keys with dots between them, as in `data.entries`. `{to}` stands for the
/// receiver's ID, where one datagram has a part for each receiver. A text on the way that is JSON
/// itself is looked into.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize, Serialize)]
#[serde(transparent)]
pub struct Path(pub String);

impl Path {
    /// The value there, for the receiver `to`; `None`: there is none.
    pub fn of<'a>(&self, body: &'a Value, to: Member) -> Option<Cow<'a, Value>> {
        let mut found = Cow::Borrowed(body);
        // A key may have dots itself.
        if let Some(whole) = body.get(&self.0) {
            return Some(Cow::Borrowed(whole));
        }
        for key in self.0.split('.') {
            let id = to.to_string();
            let key = if key == "{to}" { id.as_str() } else { key };
            found = match found {
                Cow::Borrowed(value) => step(value, key)?,
                Cow::Owned(value) => Cow::Owned(step(&value, key)?.into_owned()),
            };
        }
        Some(found)
    }
}

/// The value of `key` in `value`, which may be JSON in a text.
fn step<'a>(value: &'a Value, key: &str) -> Option<Cow<'a, Value>> {
    match value {
        Value::Object(object) => object.get(key).map(Cow::Borrowed),
        Value::Array(list) => list.get(key.parse::<usize>().ok()?).map(Cow::Borrowed),
        Value::String(text) => {
            let inner = inner_json(text)?;
            Some(Cow::Owned(step(&inner, key)?.into_owned()))
        }
        _ => None,
    }
}

/// The list or object that `text` is as JSON.
pub fn inner_json(text: &str) -> Option<Value> {
    let looks_so = text.starts_with(['{', '[']);
    looks_so.then(|| serde_json::from_str(text).ok()).flatten()
}

/// The whole number that `value` is, also where it is written as a text or with a point.
pub fn whole(value: &Value) -> Option<i64> {
    match value {
        Value::Number(number) => number
            .as_i64()
            .or_else(|| number.as_f64().filter(|n| n.fract() == 0.0).map(|n| n as i64)),
        Value::String(text) => text.trim().parse().ok(),
        _ => None,
    }
}

/// Whether `value` means yes; `None`: it says neither.
pub fn truth(value: &Value) -> Option<bool> {
    match value {
        Value::Bool(truth) => Some(*truth),
        Value::Null => Some(false),
        Value::Number(number) => number.as_f64().map(|number| number > 0.0),
        Value::String(text) => {
            let word = text.to_lowercase();
            let yes = ["true", "yes", "y", "1", "ok", "okay", "success", "granted", "accept"];
            let no = ["false", "no", "n", "0", "fail", "failure", "denied", "reject", "rejected"];
            if yes.contains(&word.as_str()) {
                Some(true)
            } else {
                no.contains(&word.as_str()).then_some(false)
            }
        }
        Value::Array(_) | Value::Object(_) => None,
    }
}

/// How many entries `value` is: the length of a list or of a map from indexes, 1 for any other
/// object or text, 0 for nothing, or the number itself.
pub fn entries(value: &Value) -> u32 {
    match value {
        Value::Null | Value::Bool(_) => 0,
        Value::Number(_) => whole(value).and_then(|count| count.try_into().ok()).unwrap_or(0),
        Value::String(text) if text.is_empty() => 0,
        Value::String(text) => inner_json(text).map_or(1, |inner| entries(&inner)),
        Value::Array(list) => list.len() as u32,
        Value::Object(object) => {
            let is_index = |key: &String| key.parse::<i64>().is_ok();
            let is_map = object.keys().all(is_index);
            if is_map { object.len() as u32 } else { 1 }
        }
    }
}

/// The entries that `value` is, one by one.
pub fn entries_at(value: &Value) -> Vec<Value> {
    match value {
        Value::Array(list) => list.clone(),
        Value::String(text) => match inner_json(text) {
            Some(inner) => entries_at(&inner),
            None => vec![value.clone()],
        },
        Value::Object(object) if object.keys().all(|key| key.parse::<i64>().is_ok()) => {
            object.values().cloned().collect()
        }
        Value::Null => Vec::new(),
        other => vec![other.clone()],
    }
}

/// All texts in `value`.
pub fn texts(value: &Value) -> Vec<String> {
    match value {
        Value::String(text) => match inner_json(text) {
            Some(inner) => texts(&inner),
            None => vec![text.clone()],
        },
        Value::Array(list) => list.iter().flat_map(texts).collect(),
        Value::Object(object) => object.values().flat_map(texts).collect(),
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_path_leads_through_objects_lists_texts_and_receivers() {
        let body = json!({
            "a": {"b": [1, 2]}, "a.b": 7, "text": "{\"c\": [3]}", "for": {"0002": [1, 2, 3]},
        });
        let found = |path: &str| {
            Path(path.to_owned()).of(&body, Member(2)).map(std::borrow::Cow::into_owned)
        };
        assert_eq!(found("a.b"), Some(json!(7)));
        assert_eq!(found("a.b.1"), Some(json!(2)));
        assert_eq!(found("text.c.0"), Some(json!(3)));
        assert_eq!(found("for.{to}"), Some(json!([1, 2, 3])));
        assert_eq!(found("no.such"), None);
    }

    #[test]
    fn values_mean_what_people_write() {
        let counts =
            [json!(null), json!([]), json!([1, 2]), json!({"key": 1}), json!({"3": 1, "4": 1})];
        assert_eq!(counts.map(|value| entries(&value)), [0, 0, 2, 1, 2]);
        let counts = (entries(&json!("[1,2,3]")), entries(&json!("k")), entries(&json!("")));
        assert_eq!(counts, (3, 1, 0));
        let numbers = (whole(&json!("12")), whole(&json!(3.0)), whole(&json!(3.5)));
        assert_eq!(numbers, (Some(12), Some(3), None));
        let truths = [json!("True"), json!("no"), json!(0), json!(null), json!("maybe")];
        let expected = [Some(true), Some(false), Some(false), Some(false), None];
        assert_eq!(truths.map(|value| truth(&value)), expected);
    }
}
