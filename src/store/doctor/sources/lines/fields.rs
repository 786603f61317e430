//! The named values in a line. A pager or a paste often cuts a line off, so what is there counts.

use std::borrow::Cow;
use std::fmt;

use serde::Deserializer;
use serde::de::{MapAccess, Visitor};
use serde_json::value::RawValue;

use super::times::parse_duration;
use crate::roster::parse_id;

/// Each name, and its value as it is written.
#[derive(Default)]
pub struct Fields<'a>(pub Vec<(&'a str, &'a str)>);

impl<'a> Visitor<'a> for &mut Fields<'a> {
    type Value = ();

    fn expecting(&self, out: &mut fmt::Formatter) -> fmt::Result {
        out.write_str("an object")
    }

    fn visit_map<A: MapAccess<'a>>(self, mut object: A) -> Result<(), A::Error> {
        while let Some((name, value)) = object.next_entry::<&str, &RawValue>()? {
            self.0.push((name, value.get()));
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

impl<'a> Fields<'a> {
    /// The fields of the object at the start of `json`.
    pub fn parse(json: &'a str) -> Fields<'a> {
        let mut fields = Fields(Vec::with_capacity(16));
        let is_cut = serde_json::Deserializer::from_str(json).deserialize_map(&mut fields).is_err();

        if is_cut && let Some((before, _)) = json.rsplit_once("\":\"") {
            let name = before.rsplit('"').next().unwrap_or_default();
            fields.0.push((name, &json[before.len() + 2..]));
        }
        fields
    }

    /// The value of `name` as it is written.
    pub fn raw(&self, name: &str) -> Option<&'a str> {
        self.0.iter().find(|field| field.0 == name).map(|field| field.1)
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
        self.raw(name)?.parse::<u64>().ok().map(|number| number.min(1 << 40))
    }

    pub fn id(&self, name: &str) -> Option<u64> {
        parse_id(&unquote(self.raw(name)?))
    }

    /// The duration in the field `name`, in microseconds. Programs that embed etcd log seconds.
    pub fn micros(&self, name: &str) -> Option<u64> {
        let value = self.raw(name)?;
        if value.parse::<f64>().is_ok() {
            return parse_duration(&format!("{value}s"));
        }
        parse_duration(&unquote(value))
    }
}
