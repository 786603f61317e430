//! The user's selector of series. It is parsed and written anew, so that no part of it can become
//! another part of a query.

use std::fmt::{self, Display, Formatter};
use std::str::FromStr;

use serde_json::Value;

const OPERATORS: [&str; 4] = ["=~", "!~", "!=", "="];
const EXPECTED: &str = r#"must be labels such as job="etcd",cluster=~"prod.*""#;

/// Conditions on the labels of a series.
#[derive(Clone, Debug, Default)]
pub struct Selector(Vec<(String, &'static str, String)>);

impl Selector {
    /// Adds that the label `name` must match this regular expression.
    pub(super) fn matching(mut self, name: &str, pattern: String) -> Selector {
        self.0.push((name.to_owned(), "=~", pattern));
        self
    }
}

/// The value at the start of `text`, and the rest. It may lack its quotes, as after a shell.
fn value(text: &str) -> Option<(String, &str)> {
    if text.starts_with('"') {
        let mut strings = serde_json::Deserializer::from_str(text).into_iter();
        return Some((strings.next()?.ok()?, &text[strings.byte_offset()..]));
    }
    let (value, rest) = match text.chars().next().filter(|it| matches!(it, '\'' | '`')) {
        Some(quote) => text[1..].split_once(quote)?,
        None => text.split_at(text.find(',').unwrap_or(text.len())),
    };
    Some((value.to_owned(), rest))
}

impl FromStr for Selector {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Selector, &'static str> {
        let text = text.trim();
        let mut rest = text.strip_prefix('{').and_then(|it| it.strip_suffix('}')).unwrap_or(text);
        let mut selector = Selector::default();
        while !rest.trim().is_empty() {
            let (name, after) = rest.split_at(rest.find(['=', '!']).ok_or(EXPECTED)?);
            let name = name.trim();
            let is_name = name.starts_with(|it: char| it.is_ascii_alphabetic())
                && name.chars().all(|it| it.is_ascii_alphanumeric() || it == '_');
            let operator = OPERATORS.into_iter().find(|it| is_name && after.starts_with(it));
            let operator = operator.ok_or(EXPECTED)?;

            let (value, after) = value(after[operator.len()..].trim_start()).ok_or(EXPECTED)?;
            selector.0.push((name.to_owned(), operator, value));
            rest = match after.trim_start() {
                "" => "",
                more => more.strip_prefix(',').ok_or(EXPECTED)?,
            };
        }
        Ok(selector)
    }
}

impl Display for Selector {
    fn fmt(&self, out: &mut Formatter) -> fmt::Result {
        // PromQL reads a string as JSON writes it.
        let condition = |(name, operator, value): &(String, &str, String)| {
            format!("{name}{operator}{}", Value::from(value.as_str()))
        };
        write!(out, "{{{}}}", Vec::from_iter(self.0.iter().map(condition)).join(","))
    }
}

#[test]
fn a_selector_stays_a_selector() {
    let written = |text: &str| text.parse().map(|it: Selector| it.to_string()).ok();
    assert_eq!(written(r#"{job = "a,\"b", env!~'x|y'}"#).unwrap(), r#"{job="a,\"b",env!~"x|y"}"#);
    assert_eq!(written(r#"job=a"} or up{b="\"#).unwrap(), r#"{job="a\"} or up{b=\"\\"}"#);
    for text in [r#"job="a"} or up{b="c""#, "up", "a}b=c", r#"job="a"#, "__name__=up"] {
        assert_eq!(written(text), None, "{text}");
    }
}
