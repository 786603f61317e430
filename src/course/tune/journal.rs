//! A search's measurements, one line per run, saved so that it can resume.

use std::collections::HashMap;
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};

use laconic_util::journal::{Journal, JournalError};
use rustc_hash::FxBuildHasher;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::error::TuneError;
use super::figures::RunFigures;

/// The journal's name in a search's directory.
pub const JOURNAL: &str = "journal.jsonl";

/// Which run a line is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RunKey {
    /// The fingerprint of the knobs.
    pub tuning: u64,
    /// The number of the scenario, in the order of the search.
    pub scenario: usize,
    /// The seed.
    pub seed: u64,
}

#[derive(Debug, Serialize, Deserialize)]
struct Line {
    #[serde(flatten)]
    key: RunKey,
    #[serde(flatten)]
    figures: RunFigures,
}

type Done = HashMap<RunKey, RunFigures, FxBuildHasher>;

/// The finished runs. They cannot be listed, because their order on disk depends on thread timing.
#[derive(Debug)]
pub struct SearchJournal {
    lines: Journal<Line>,
    done: Mutex<Done>,
}

impl SearchJournal {
    /// Opens or creates the journal of the search `head` in `directory`. `force` replaces another
    /// search's journal.
    ///
    /// # Errors
    /// If it belongs to a different search, is unreadable, or has a malformed complete line.
    pub fn open(directory: &Path, head: &Value, force: bool) -> Result<SearchJournal, TuneError> {
        let path = directory.join(JOURNAL);
        let failed = |source| JournalError::Io { path: path.clone(), source };
        std::fs::create_dir_all(directory).map_err(failed)?;
        let (lines, found) = Journal::<Line>::open(&path, head, force)?;
        let done = found.into_iter().map(|Line { key, figures }| (key, figures)).collect();
        Ok(SearchJournal { lines, done: Mutex::new(done) })
    }

    fn done(&self) -> MutexGuard<'_, Done> {
        self.done.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The run's numbers, if it is done.
    pub fn get(&self, key: &RunKey) -> Option<RunFigures> {
        self.done().get(key).copied()
    }

    /// How many runs are done.
    pub fn runs_done(&self) -> u64 {
        self.done().len() as u64
    }

    /// Keeps a run's numbers.
    ///
    /// # Errors
    /// If they cannot be written.
    pub fn keep(&self, key: RunKey, figures: RunFigures) -> Result<(), TuneError> {
        self.lines.keep(&Line { key, figures })?;
        self.done().insert(key, figures);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn figures(messages: u64) -> RunFigures {
        RunFigures {
            messages,
            puts: 2,
            p50_latency_us: 3,
            p99_latency_us: 4,
            leaderless_us: 5,
            failed_checks: 6,
            unanswered: 7,
            second_answers: u64::MAX,
        }
    }

    fn key(seed: u64) -> RunKey {
        RunKey { tuning: u64::MAX, scenario: 1, seed }
    }

    #[test]
    fn saved_lines_are_read_again_and_a_torn_last_line_is_dropped() {
        let directory = tempfile::tempdir().unwrap();
        let head = json!({"seed": 1, "runs": 9});
        let journal = SearchJournal::open(directory.path(), &head, false).unwrap();
        (1..=3).for_each(|seed| journal.keep(key(seed), figures(seed)).unwrap());
        drop(journal);
        let path = directory.path().join(JOURNAL);
        let text = std::fs::read_to_string(&path).unwrap();
        std::fs::write(&path, &text[..text.len() - 9]).unwrap();
        let journal = SearchJournal::open(directory.path(), &head, false).unwrap();
        assert_eq!(journal.runs_done(), 2);
        assert_eq!(journal.get(&key(2)), Some(figures(2)));
        assert_eq!(journal.get(&key(3)), None);
        journal.keep(key(3), figures(3)).unwrap();
        assert_eq!(std::fs::read_to_string(&path).unwrap(), text);
    }

    #[test]
    fn another_search_is_refused_with_what_differs_and_replaced_if_forced() {
        let directory = tempfile::tempdir().unwrap();
        let head = json!({"seed": 1, "runs": 9});
        SearchJournal::open(directory.path(), &head, false)
            .unwrap()
            .keep(key(1), figures(1))
            .unwrap();
        let other = json!({"seed": 2, "runs": 9});
        let refused = SearchJournal::open(directory.path(), &other, false).unwrap_err().to_string();
        assert!(refused.contains(JOURNAL) && refused.contains("another seed"), "{refused}");
        assert_eq!(SearchJournal::open(directory.path(), &head, false).unwrap().runs_done(), 1);
        assert_eq!(SearchJournal::open(directory.path(), &other, true).unwrap().runs_done(), 0);
        assert!(SearchJournal::open(directory.path(), &head, false).is_err());
    }

    #[test]
    fn a_line_in_the_middle_that_is_none_is_named() {
        let directory = tempfile::tempdir().unwrap();
        let head = json!({"seed": 1});
        SearchJournal::open(directory.path(), &head, false)
            .unwrap()
            .keep(key(1), figures(1))
            .unwrap();
        let path = directory.path().join(JOURNAL);
        let text = std::fs::read_to_string(&path).unwrap();
        std::fs::write(&path, text + "{\"tuning\": 3}\n").unwrap();
        let refused = SearchJournal::open(directory.path(), &head, false).unwrap_err().to_string();
        assert!(refused.contains("journal.jsonl:3: missing field"), "{refused}");
    }
}
