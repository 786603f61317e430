//! What became of each mutant, in lines of JSON that outlive the tool, and the score.

use std::collections::HashMap;
use std::fmt;
use std::fs::File;
use std::io::Write;
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::list::Mutant;
use crate::problem::Problem;
use crate::trials::Outcome;

/// What became of a mutant.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Verdict {
    pub key: String,
    pub outcome: Outcome,
    /// The test that did not pass.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub test: Option<String>,
}

/// The last verdict on each mutant.
pub struct Results {
    file: File,
    last: HashMap<String, Verdict>,
}

impl Results {
    /// Opens a file of verdicts, which may not exist yet. A line that a killed run left unfinished
    /// counts for nothing.
    ///
    /// # Errors
    /// It cannot be read or written.
    pub fn open(path: &Path) -> Result<Self, Problem> {
        let problem = |error: std::io::Error| Problem(format!("{}: {error}", path.display()));
        let text = if path.exists() {
            std::fs::read_to_string(path).map_err(problem)?
        } else {
            String::new()
        };
        let mut file = File::options().append(true).create(true).open(path).map_err(problem)?;
        if !text.is_empty() && !text.ends_with('\n') {
            file.write_all(b"\n").map_err(problem)?;
        }
        let verdicts = text.lines().filter_map(|line| serde_json::from_str::<Verdict>(line).ok());
        let last = verdicts.map(|verdict| (verdict.key.clone(), verdict)).collect();
        Ok(Self { file, last })
    }

    /// What became of a mutant, if it was tried.
    pub fn of(&self, mutant: &Mutant) -> Option<Outcome> {
        Some(self.last.get(&mutant.key)?.outcome)
    }

    /// The test that a mutant was caught by.
    pub fn test_of(&self, mutant: &Mutant) -> Option<&str> {
        self.last.get(&mutant.key)?.test.as_deref()
    }

    /// Keeps a verdict.
    ///
    /// # Errors
    /// It cannot be written.
    pub fn add(&mut self, verdict: Verdict) -> Result<(), Problem> {
        let line = serde_json::to_string(&verdict).expect("a verdict is JSON") + "\n";
        let written = self.file.write_all(line.as_bytes());
        written.map_err(|error| Problem(format!("results: {error}")))?;
        self.last.insert(verdict.key.clone(), verdict);
        Ok(())
    }
}

/// How many mutants of a sample had each outcome.
#[derive(Default)]
pub struct Score {
    caught: usize,
    timed_out: usize,
    survived: usize,
    unreached: usize,
    untried: usize,
}

impl Score {
    pub fn of(outcomes: impl Iterator<Item = Option<Outcome>>) -> Self {
        let mut score = Self::default();
        for outcome in outcomes {
            match outcome {
                Some(Outcome::Caught) => score.caught += 1,
                Some(Outcome::TimedOut) => score.timed_out += 1,
                Some(Outcome::Survived) => score.survived += 1,
                Some(Outcome::Unreached) => score.unreached += 1,
                Some(Outcome::Unviable) | None => score.untried += 1,
            }
        }
        score
    }

    /// The share of the sample that a failed test or a time limit has caught.
    pub fn percent(&self) -> f64 {
        let caught = self.caught + self.timed_out;
        100.0 * caught as f64 / (caught + self.survived + self.unreached + self.untried) as f64
    }
}

impl fmt::Display for Score {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { caught, timed_out, survived, unreached, untried } = self;
        write!(
            to,
            "{:.1} % ({caught} failed a test, {timed_out} timed out, {survived} survived, \
             {unreached} were not reached, {untried} were not tried)",
            self.percent()
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unreached_and_untried_mutants_lower_the_score() {
        let tried = [Outcome::Caught, Outcome::TimedOut, Outcome::Survived, Outcome::Unreached];
        assert_eq!(Score::of(tried.map(Some).into_iter().chain([None])).percent(), 40.0);
    }
}
