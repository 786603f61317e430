//! The findings of a check or a comparison.

use std::fmt::{self, Display};

/// The findings of a check or a comparison. They are displayed one per line.
#[derive(Debug, Default)]
pub struct Report {
    lines: String,
    problems: usize,
}

impl Report {
    fn add(&mut self, label: &str, text: impl Display) {
        self.lines += &format!("{label:8} {text}\n");
    }

    pub(super) fn good(&mut self, text: impl Display) {
        self.add("ok", text);
    }

    pub(super) fn note(&mut self, text: impl Display) {
        self.add("note", text);
    }

    pub(super) fn problem(&mut self, text: impl Display) {
        self.add("PROBLEM", text);
        self.problems += 1;
    }

    /// The number of findings that must stop a migration.
    pub fn problems(&self) -> usize {
        self.problems
    }
}

impl Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.lines)
    }
}
