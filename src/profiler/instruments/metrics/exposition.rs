//! The text that a replica exposes: it has two formats, and this module also reads it back.

use std::borrow::Cow;
use std::collections::BTreeMap;

use super::family::FamilyKind;

/// The format in which metrics are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// Prometheus's text format, version 0.0.4.
    Text,
    /// OpenMetrics 1.0: the same, with units, exemplars and an end mark.
    OpenMetrics,
}

impl Format {
    /// The value of the HTTP header `Content-Type`.
    pub const fn content_type(self) -> &'static str {
        match self {
            Format::Text => "text/plain; version=0.0.4; charset=utf-8",
            Format::OpenMetrics => "application/openmetrics-text; version=1.0.0; charset=utf-8",
        }
    }

    /// The lines that come before the samples of a family.
    pub(super) fn head(
        self,
        mut name: &str,
        of_family: FamilyKind,
        unit: &str,
        help: &str,
    ) -> String {
        let mut kind = of_family.name();
        if self == Format::OpenMetrics && of_family == FamilyKind::Counter {
            // In OpenMetrics a counter's samples end in `_total`, and its family's name does not.
            // Some of etcd's counters lack the suffix.
            match name.strip_suffix("_total") {
                Some(stem) => name = stem,
                None => kind = "unknown",
            }
        }
        let mut text = format!("# HELP {name} {help}\n# TYPE {name} {kind}\n");
        if self == Format::OpenMetrics && name.ends_with(unit) && !unit.is_empty() {
            text += &format!("# UNIT {name} {unit}\n");
        }
        text
    }

    /// Appends the line that ends the whole text, if the format has one.
    pub(super) fn write_end(self, text: &mut String) {
        if self == Format::OpenMetrics {
            text.push_str("# EOF\n");
        }
    }
}

/// A label's value, as it is written between its quotes.
pub fn escaped(value: &str) -> Cow<'_, str> {
    if value.contains(['\\', '"', '\n']) {
        let value = value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n");
        Cow::Owned(value)
    } else {
        Cow::Borrowed(value)
    }
}

/// A sample's name, with a histogram's suffix, and its labels as they are written in the braces.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Series {
    /// The name, for example `laconic_term`.
    pub name: String,
    /// The labels, for example `kind="append",peer="0001"`; empty if there are none.
    pub labels: String,
}

impl Series {
    /// The value of the label `name`, as it is written in the text.
    pub fn label(&self, name: &str) -> Option<&str> {
        label(&self.labels, name)
    }
}

/// The place of the first `mark` in `text` that is not between quotes.
fn find_unquoted(text: &str, mark: u8) -> Option<usize> {
    let mut is_quoted = false;
    let mut bytes = text.bytes().enumerate();
    while let Some((place, byte)) = bytes.next() {
        match byte {
            b'\\' => drop(bytes.next()),
            b'"' => is_quoted = !is_quoted,
            _ if byte == mark && !is_quoted => return Some(place),
            _ => {}
        }
    }
    None
}

/// The name and the value of each of the `labels` of a series, as they are written in the text.
pub fn each_label(mut labels: &str) -> impl Iterator<Item = (&str, &str)> {
    std::iter::from_fn(move || {
        let end = find_unquoted(labels, b',').unwrap_or(labels.len());
        let (name, value) = labels[..end].split_once('=')?;
        labels = labels.get(end + 1..).unwrap_or_default();
        Some((name.trim(), value.trim().strip_prefix('"')?.strip_suffix('"')?))
    })
}

/// The value of the label `name` among the `labels` of a series, as it is written in the text.
pub fn label<'a>(labels: &'a str, name: &str) -> Option<&'a str> {
    each_label(labels).find(|label| label.0 == name).map(|(_, value)| value)
}

fn sample(line: &str) -> Option<(Series, f64)> {
    let (name, rest) = line.split_at(line.find(['{', ' '])?);
    let (labels, rest) = match rest.strip_prefix('{') {
        Some(rest) => find_unquoted(rest, b'}').map(|end| (&rest[..end], &rest[end + 1..]))?,
        None => ("", rest),
    };

    // A time or an exemplar can follow the value.
    let value = rest.split_whitespace().next()?.parse().ok()?;
    Some((Series { name: name.to_owned(), labels: labels.to_owned() }, value))
}

/// The samples of `text` in order, without exemplars. Other lines are skipped.
pub fn samples(text: &str) -> impl Iterator<Item = (Series, f64)> + '_ {
    text.lines().filter(|line| !line.starts_with('#')).filter_map(sample)
}

/// The samples of `text`, by series.
pub fn by_series(text: &str) -> BTreeMap<Series, f64> {
    samples(text).collect()
}

#[test]
fn a_label_may_contain_any_mark_and_a_time_may_follow() {
    let (series, value) = sample(r#"a{b="1,c=\"} # ",c="2"} 3 1700000000 # {d="4"} 5"#).unwrap();
    assert_eq!((series.label("c"), series.label("d"), value), (Some("2"), None, 3.0));
}
