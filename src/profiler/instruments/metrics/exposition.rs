//! The text that a replica exposes: it has two formats, and this module also reads it back.

use std::borrow::Cow;
use std::collections::BTreeMap;

use super::family::{FORMER, FamilyKind};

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
            // Some of etcd's counters lack the suffix, and deprecated gauges have taken some stems.
            let is_free = |stem: &&str| FORMER.iter().all(|former| former.name != *stem);
            match name.strip_suffix("_total").filter(is_free) {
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
pub(super) fn escaped(value: &str) -> Cow<'_, str> {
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
        // No value of a replica's labels contains a comma or a quote.
        let pairs = self.labels.split(',').filter_map(|pair| pair.split_once('='));
        let found = pairs.into_iter().find(|(key, _)| *key == name);
        found.map(|(_, value)| value.trim_matches('"'))
    }
}

/// The samples of `text` in order, without exemplars. Other lines are skipped.
pub fn samples(text: &str) -> impl Iterator<Item = (Series, f64)> + '_ {
    text.lines().filter(|line| !line.starts_with('#')).filter_map(|line| {
        let line = line.split(" # ").next().unwrap_or(line);
        let (series, value) = line.rsplit_once(' ')?;
        let (name, labels) = match series.split_once('{') {
            Some((name, labels)) => (name, labels.strip_suffix('}')?),
            None => (series, ""),
        };
        let series = Series { name: name.to_owned(), labels: labels.to_owned() };
        Some((series, value.parse().ok()?))
    })
}

/// The samples of `text`, by series.
pub fn by_series(text: &str) -> BTreeMap<Series, f64> {
    samples(text).collect()
}
