//! The named values in a log line. A pager or a paste often truncates a line, so the remaining part
//! of a value is used. But a part of an ID, a number or a path would be a different one, so those
//! are used only if they are complete.

use std::borrow::Cow;
use std::fmt;

use serde::Deserializer;
use serde::de::{MapAccess, Visitor};
use serde_json::value::RawValue;

use super::times::{parse_duration, parse_seconds};
use crate::registry::parse_id;

/// Each name, and its value as it is written.
#[derive(Default)]
pub struct Fields<'a> {
    pairs: Vec<(&'a str, &'a str)>,
    /// Whether the line ends before its JSON object does.
    pub is_truncated: bool,
    /// The name of the field in whose value the line is truncated.
    truncated_field: Option<&'a str>,
}

impl<'a> Visitor<'a> for &mut Fields<'a> {
    type Value = ();

    fn expecting(&self, out: &mut fmt::Formatter) -> fmt::Result {
        out.write_str("an object")
    }

    fn visit_map<A: MapAccess<'a>>(self, mut object: A) -> Result<(), A::Error> {
        while let Some((name, value)) = object.next_entry::<&str, &RawValue>()? {
            self.push(name, value.get());
        }
        Ok(())
    }
}

/// The string at the start of `text` without its quotes, or all of `text` if it has none.
pub fn unquote(text: &str) -> Cow<'_, str> {
    let Some(inner) = text.strip_prefix('"') else { return text.into() };
    if !inner.contains('\\') {
        return inner.split_once('"').map_or(inner, |(inner, _)| inner).into();
    }
    let whole = serde_json::Deserializer::from_str(text).into_iter::<String>().next();
    whole.and_then(Result::ok).unwrap_or_else(|| inner.replace("\\\"", "\"")).into()
}

/// `text` without the mark that a pager or systemctl puts at the end of a line that it has cut.
pub fn without_cut_mark(text: &str) -> &str {
    text.trim_end_matches(['>', '…', '.'])
}

impl<'a> Fields<'a> {
    /// The fields of the object at the start of `json`.
    pub fn parse(json: &'a str) -> Fields<'a> {
        let mut fields = Fields { pairs: Vec::with_capacity(16), ..Fields::default() };
        if serde_json::Deserializer::from_str(json).deserialize_map(&mut fields).is_ok() {
            return fields;
        }
        fields.is_truncated = true;

        if let Some((before, _)) = json.rsplit_once("\":\"")
            && let Some(name) = before.rsplit('"').next().filter(|it| fields.raw(it).is_none())
        {
            fields.push(name, &json[before.len() + 2..]);
            fields.truncated_field = Some(name);
        } else if let Some(&(name, value)) = fields.pairs.last()
            && value.ends_with(|letter: char| letter.is_ascii_digit())
            && without_cut_mark(json).ends_with(value)
        {
            fields.truncated_field = Some(name);
        }
        fields
    }

    pub fn push(&mut self, name: &'a str, value: &'a str) {
        self.pairs.push((name, value));
    }

    /// The value of `name` as it is written, perhaps without its end.
    pub fn raw(&self, name: &str) -> Option<&'a str> {
        self.pairs.iter().find(|field| field.0 == name).map(|field| field.1)
    }

    /// The text of the field `name`, unless it is cut off.
    pub fn whole(&self, name: &str) -> Option<Cow<'a, str>> {
        self.raw(name).filter(|_| self.truncated_field != Some(name)).map(unquote)
    }

    /// The text of the field `name`; empty if there is none.
    pub fn text(&self, name: &str) -> Cow<'a, str> {
        self.raw(name).map(unquote).unwrap_or_default()
    }

    /// The first text in the list `name`.
    pub fn first_of(&self, name: &str) -> Option<&'a str> {
        self.raw(name)?.split(['[', ']', '"', ',', ' ']).find(|part| !part.is_empty())
    }

    pub fn number(&self, name: &str) -> Option<u64> {
        self.whole(name)?.parse::<u64>().ok().map(|number| number.min(1 << 40))
    }

    pub fn id(&self, name: &str) -> Option<u64> {
        parse_id(&self.whole(name)?)
    }

    /// The duration in the field `name`, in microseconds. Programs that embed etcd log seconds.
    pub fn micros(&self, name: &str) -> Option<u64> {
        let value = self.whole(name)?;
        parse_seconds(&value).or_else(|| parse_duration(&value))
    }
}
