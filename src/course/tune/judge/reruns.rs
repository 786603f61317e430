//! The runs that are done. Each is done once, and a journal can keep them for a later command.
//!
//! A search depends only on the results of its runs. So one that finds them in a journal takes the
//! same way and gets the same result, however it was interrupted and on any number of threads.

use std::path::Path;
use std::sync::{Arc, Mutex, OnceLock};

use laconic_util::journal::{Journal, JournalError};
use laconic_util::lock::locked;
use rayon::prelude::*;
use rustc_hash::{FxHashMap, FxHashSet};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::sample::Sample;
use super::variants::Variant;

/// Identifies a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Key {
    /// A stable hash of the settings.
    pub tuning: u64,
    /// The scenario's place among those of the judge.
    pub scenario: usize,
    pub seed: u64,
    pub variant: Variant,
}

#[derive(Serialize, Deserialize)]
struct Line {
    tuning: u64,
    scenario: usize,
    seed: u64,
    /// The lines of 0.6.0 have too few figures to be of use.
    run: Option<(Variant, Arc<Sample>)>,
}

type Samples = FxHashMap<Key, Arc<Sample>>;

/// The runs of a judge.
#[derive(Default)]
pub struct Reruns {
    /// The runs that were asked for.
    used: Mutex<Samples>,
    /// The runs that the journal had.
    saved: Samples,
    journal: Option<Journal<Line>>,
    /// Why the journal takes no more lines.
    failure: OnceLock<JournalError>,
    on_run: Option<Box<dyn Fn() + Send + Sync>>,
}

impl Reruns {
    /// Runs that are kept in the journal `path` of the work `head`. `force` replaces other work.
    ///
    /// # Errors
    /// If the journal cannot be opened.
    pub fn kept_in(path: &Path, head: &Value, force: bool) -> Result<Reruns, JournalError> {
        let (journal, lines) = Journal::open(path, head, force)?;
        let entry = |Line { tuning, scenario, seed, run }| {
            run.map(|(variant, sample)| (Key { tuning, scenario, seed, variant }, sample))
        };
        let saved = lines.into_iter().filter_map(entry).collect();
        Ok(Reruns { saved, journal: Some(journal), ..Reruns::default() })
    }

    /// Calls `on_run` after each new run, when the journal has it.
    pub fn reporting(self, on_run: impl Fn() + Send + Sync + 'static) -> Reruns {
        Reruns { on_run: Some(Box::new(on_run)), ..self }
    }

    /// Why some runs are missing from the journal.
    pub fn failure(&self) -> Option<&JournalError> {
        self.failure.get()
    }

    /// How many runs were asked for, whether or not the journal had them.
    pub fn count(&self) -> u64 {
        locked(&self.used).len() as u64
    }

    /// The sample for each of `keys`. `run` makes a missing one, given its place among them.
    pub(super) fn get(
        &self,
        keys: &[Key],
        run: impl Fn(usize) -> Sample + Sync,
    ) -> Vec<Arc<Sample>> {
        let mut missing = Vec::from_iter(keys.iter().copied().enumerate());
        let mut seen = FxHashSet::default();
        missing.retain(|(_, key)| !locked(&self.used).contains_key(key) && seen.insert(*key));

        missing.into_par_iter().for_each(|(place, key)| {
            let saved = self.saved.get(&key).cloned();
            let sample = saved.unwrap_or_else(|| self.keep(key, run(place)));
            locked(&self.used).insert(key, sample);
        });
        let used = locked(&self.used);
        keys.iter().map(|key| used[key].clone()).collect()
    }

    fn keep(&self, Key { tuning, scenario, seed, variant }: Key, sample: Sample) -> Arc<Sample> {
        let sample = Arc::new(sample);
        let line = Line { tuning, scenario, seed, run: Some((variant, sample.clone())) };
        // A line that follows a torn one would damage the journal.
        if let (Some(journal), None) = (&self.journal, self.failure())
            && let Err(error) = journal.keep(&line)
        {
            self.failure.get_or_init(|| error);
        }
        self.on_run.iter().for_each(|on_run| on_run());
        sample
    }
}
