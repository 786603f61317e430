//! The findings of a check or a comparison.

use std::fmt;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Good,
    Note,
    Problem,
}

/// The findings of a check or a comparison. They are displayed one per line.
#[derive(Debug, Default)]
pub struct Report(Vec<(Kind, String)>);

impl Report {
    pub(super) fn good(&mut self, text: impl ToString) {
        self.0.push((Kind::Good, text.to_string()));
    }

    pub(super) fn note(&mut self, text: impl ToString) {
        self.0.push((Kind::Note, text.to_string()));
    }

    pub(super) fn problem(&mut self, text: impl ToString) {
        self.0.push((Kind::Problem, text.to_string()));
    }

    /// The number of findings that must stop a migration.
    pub fn problems(&self) -> usize {
        self.0.iter().filter(|(kind, _)| *kind == Kind::Problem).count()
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (kind, text) in &self.0 {
            let label = match kind {
                Kind::Good => "ok",
                Kind::Note => "note",
                Kind::Problem => "PROBLEM",
            };
            writeln!(f, "{label:8} {text}")?;
        }
        Ok(())
    }
}
