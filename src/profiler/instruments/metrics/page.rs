//! Lays out the answer to a scrape.
//!
//! The library hands out only Prometheus' text format, in an arbitrary order. A page keeps its
//! lines of samples, sorts them, and gives each family the head that the wanted format needs.

use std::collections::BTreeMap;

use super::exposition::{Format, escaped};
use super::family::{FAMILIES, Family, FamilyKind, SERVED};
use super::histogram::ObservationsReader;

/// The labels that hold a member's ID. Each has one with the suffix `_name` beside it.
const ID_LABELS: [&str; 2] = ["peer", "leader"];

/// One family on a page.
struct Section {
    head: String,
    /// The text of each series.
    series: Vec<String>,
}

/// The answer to one scrape.
pub struct Page {
    format: Format,
    /// By their place in the registry, and their name. Those that it does not list come last.
    sections: BTreeMap<(usize, String), Section>,
}

fn listed(name: &str) -> Option<(usize, &'static Family)> {
    FAMILIES.iter().chain(SERVED).enumerate().find(|(_, family)| family.name == name)
}

/// The library cannot change the labels of a series, but a member learns the names of the others
/// later than it starts to count their messages.
fn with_name(line: &str, names: &BTreeMap<String, String>) -> Option<String> {
    ID_LABELS.iter().find_map(|label| {
        let (_, rest) = line.split_once(&format!(",{label}=\""))?;
        let (id, end) = rest.split_once('"')?;
        let start = line.strip_suffix(end)?;
        Some(format!("{start},{label}_name=\"{}\"{end}\n", escaped(names.get(id)?)))
    })
}

impl Page {
    /// An empty page.
    pub const fn new(format: Format) -> Page {
        Page { format, sections: BTreeMap::new() }
    }

    /// The series of a family. The registry's description counts, if it has one.
    fn series(&mut self, name: &str, kind: FamilyKind, unit: &str, help: &str) -> &mut Vec<String> {
        let (place, head) = match listed(name) {
            Some((place, it)) => (place, self.format.head(name, it.kind, it.unit, it.help)),
            None => (usize::MAX, self.format.head(name, kind, unit, help)),
        };
        let empty = Section { head, series: Vec::new() };
        &mut self.sections.entry((place, name.to_owned())).or_insert(empty).series
    }

    /// Adds what a recorder has rendered. `names` has the names of members by their ID.
    pub(super) fn add_rendered(&mut self, rendered: &str, names: &BTreeMap<String, String>) {
        for family in rendered.split("\n\n") {
            let comment =
                |start| family.lines().find_map(|it| it.strip_prefix(start)?.split_once(' '));
            let Some((name, kind)) = comment("# TYPE ") else { continue };
            let kind = if kind == "counter" { FamilyKind::Counter } else { FamilyKind::Gauge };
            let (_, help) = comment("# HELP ").unwrap_or_default();
            let samples = family.lines().filter(|line| !line.starts_with('#'));
            let named = |line| with_name(line, names).unwrap_or_else(|| format!("{line}\n"));
            self.series(name, kind, "", help).extend(samples.map(named));
        }
    }

    pub(super) fn add_histogram(&mut self, labels: &str, observations: &ObservationsReader) {
        let mut text = String::new();
        observations.render(labels, self.format, &mut text);
        let Family { name, kind, unit, help, .. } = *observations.family();
        self.series(name, kind, unit, help).push(text);
    }

    /// Adds a series to this page alone, because a recorder would keep it for ever. `subject` is
    /// the value of the family's only label.
    pub fn add_passing(&mut self, family: &Family, subject: &str, value: u64) {
        let Family { name, kind, help, labels, .. } = *family;
        let line = format!("{name}{{{}=\"{}\"}} {value}\n", labels[0], escaped(subject));
        self.series(name, kind, "", help).push(line);
    }

    /// The whole text.
    pub fn finish(self) -> String {
        let mut text = String::new();
        for Section { head, mut series } in self.sections.into_values() {
            series.sort();
            text += &head;
            text.extend(series);
        }
        self.format.write_end(&mut text);
        text
    }
}
