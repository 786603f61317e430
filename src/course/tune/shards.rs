//! The finalists that the shards of a search leave, and how they are gathered.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use laconic_raft::Tuning;
use laconic_sim::scenario::Scenario;
use laconic_util::journal::{JournalError, Shard, difference};
use laconic_util::text_file;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::long_search::LongSearch;
use super::objective::Weights;

/// The file with a shard's finalists.
pub const FINALISTS: &str = "finalists.json";

/// Why shards cannot be merged. Each prints as one line.
#[derive(Debug, thiserror::Error)]
pub enum MergeError {
    /// A directory does not fit the others, for this reason.
    #[error("{0}: {1}")]
    Unfit(PathBuf, String),
    /// A file cannot be used.
    #[error(transparent)]
    File(#[from] JournalError),
}

#[derive(Serialize, Deserialize)]
struct ShardFile {
    search: Value,
    /// The first is the base profile.
    finalists: Vec<Finalist>,
}

#[derive(Serialize, Deserialize)]
struct Finalist {
    tuning: Tuning,
}

/// The content of [`FINALISTS`] for a shard of `search` that has found `best`.
pub fn finalists_text(search: &LongSearch, best: Tuning) -> String {
    let finalists = [search.base.clone(), best].map(|tuning| Finalist { tuning }).into();
    format!("{}\n", json!(ShardFile { search: search.head_of_shard(), finalists }))
}

/// Whether `directory` has the finalists of this shard of `search`.
pub fn is_finished(directory: &Path, search: &LongSearch) -> bool {
    read(directory).is_ok_and(|file| difference(&file.search, &search.head_of_shard()).is_none())
}

fn malformed(directory: &Path, reason: String) -> JournalError {
    JournalError::Malformed { path: directory.join(FINALISTS), line: 1, reason }
}

fn read(directory: &Path) -> Result<ShardFile, MergeError> {
    let path = directory.join(FINALISTS);
    let text = text_file::read_up_to(&path, text_file::MAX_SAVED_MB).map_err(|source| {
        if source.kind() == ErrorKind::NotFound && directory.is_dir() {
            let reason = format!("holds no finished shard: there is no {FINALISTS}");
            return MergeError::Unfit(directory.to_owned(), reason);
        }
        JournalError::Io { path, source }.into()
    })?;
    let file = serde_json::from_str(&text);
    Ok(file.map_err(|error| malformed(directory, text_file::json_reason(&error)))?)
}

/// Reads the search and its finalists from the `directories` of all its shards.
///
/// # Errors
/// If a shard is unfinished, missing or duplicated, or belongs to a different search.
pub fn gather(directories: &[PathBuf]) -> Result<(LongSearch, Vec<Tuning>), MergeError> {
    let mut first: Option<(Value, LongSearch)> = None;
    let (mut seen, mut all) = (Vec::new(), Vec::new());
    for directory in directories {
        let unfit = |reason: String| MergeError::Unfit(directory.clone(), reason);
        let ShardFile { search: mut head, finalists } = read(directory)?;
        let shard = head.as_object_mut().and_then(|head| head.remove("shard"));
        let number = shard.and_then(|shard| shard.as_u64()).unwrap_or_default();

        let search = search_of(&head).map_err(|reason| malformed(directory, reason))?;
        let (wanted, search) = first.get_or_insert((head.clone(), search));
        if let Some(key) = difference(&head, wanted) {
            return Err(unfit(format!("a shard of another search: another {key}")));
        }
        if finalists.first().is_none_or(|first| first.tuning != search.base) {
            let reason = "the first finalist is not the base profile";
            return Err(malformed(directory, reason.to_owned()).into());
        }
        if seen.contains(&number) {
            return Err(unfit(format!("shard {number} is there twice")));
        }
        seen.push(number);
        for Finalist { tuning } in finalists {
            tuning.check().map_err(|violation| malformed(directory, violation.to_string()))?;
            all.push(tuning);
        }
    }

    let last = directories.last().cloned().unwrap_or_default();
    let Some((_, search)) = first else { return Err(MergeError::Unfit(last, "no shard".into())) };
    match (1..=search.shard.of).find(|number| !seen.contains(number)) {
        Some(missing) => Err(MergeError::Unfit(
            last,
            format!("shard {missing} of {} is missing", search.shard.of),
        )),
        None => Ok((search, all)),
    }
}

/// The search that [`LongSearch::head`] describes.
fn search_of(head: &Value) -> Result<LongSearch, String> {
    #[derive(Deserialize)]
    struct Head {
        scenarios: Vec<NamedScenario>,
        profile: String,
        base: Tuning,
        #[serde(default)]
        set: String,
        precise: bool,
        seed: u64,
        runs: u64,
        weights: Weights,
        shards: u64,
    }
    #[derive(Deserialize)]
    struct NamedScenario {
        name: String,
        scenario: Value,
    }
    let head: Head = serde_json::from_value(head.clone()).map_err(|error| error.to_string())?;
    let scenario = |named: &NamedScenario| {
        let text = named.scenario.to_string();
        Scenario::parse(&named.name, &named.name, &text).map_err(|error| error.to_string())
    };
    if head.scenarios.is_empty() || head.shards == 0 {
        return Err("the search has no scenario or no shard".to_owned());
    }
    Ok(LongSearch {
        scenarios: head.scenarios.iter().map(scenario).collect::<Result<_, _>>()?,
        profile: head.profile,
        base: head.base,
        set_flags: head.set,
        precise: head.precise,
        seed: head.seed,
        runs: head.runs,
        objective: Some(head.weights).filter(|weights| *weights != Weights::UNSTATED),
        shard: Shard { number: 1, of: head.shards },
    })
}
