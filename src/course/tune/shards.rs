//! The finalists that the shards of a search leave, and how they are gathered.

use std::fmt::Display;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use laconic_raft::Tuning;
use laconic_util::journal::{JournalError, difference};
use laconic_util::text_file;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::long_search::LongSearch;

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
    format!("{}\n", json!(ShardFile { search: search.head(), finalists }))
}

/// Whether `directory` has the finalists of this shard of `search`.
pub fn is_finished(directory: &Path, search: &LongSearch) -> bool {
    read(directory).is_ok_and(|file| difference(&file.search, &search.head()).is_none())
}

fn malformed(directory: &Path, reason: impl Display) -> MergeError {
    let (path, reason) = (directory.join(FINALISTS), reason.to_string());
    JournalError::Malformed { path, line: 1, reason }.into()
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
    serde_json::from_str(&text)
        .map_err(|error| malformed(directory, text_file::json_reason(&error)))
}

/// Reads the search and its finalists from the `directories` of all its shards.
///
/// # Errors
/// If a shard is unfinished, missing or duplicated, or belongs to a different search.
///
/// # Panics
/// If there is no directory.
pub fn gather(directories: &[PathBuf]) -> Result<(LongSearch, Vec<Tuning>), MergeError> {
    let first = &directories[0];
    let mut wanted = read(first)?.search;
    let search = LongSearch::deserialize(&wanted).map_err(|error| malformed(first, error))?;
    if search.scenarios.is_empty() || search.shards == 0 {
        return Err(malformed(first, "the search has no scenario or no shard"));
    }

    let (mut seen, mut all) = (Vec::new(), Vec::new());
    for directory in directories {
        let unfit = |reason: String| MergeError::Unfit(directory.clone(), reason);
        let ShardFile { search: head, finalists } = read(directory)?;
        let number = head["shard"].as_u64().unwrap_or_default();
        wanted["shard"] = json!(number);
        if let Some(key) = difference(&head, &wanted) {
            return Err(unfit(format!("a shard of another search: another {key}")));
        }
        if finalists.first().is_none_or(|first| first.tuning != search.base) {
            return Err(malformed(directory, "the first finalist is not the base profile"));
        }
        if seen.contains(&number) {
            return Err(unfit(format!("shard {number} is there twice")));
        }
        seen.push(number);
        for Finalist { tuning } in finalists {
            tuning.check().map_err(|violation| malformed(directory, violation))?;
            all.push(tuning);
        }
    }

    if let Some(missing) = (1..=search.shards).find(|number| !seen.contains(number)) {
        let reason = format!("shard {missing} of {} is missing", search.shards);
        return Err(MergeError::Unfit(directories[directories.len() - 1].clone(), reason));
    }
    Ok((LongSearch { shard: None, ..search }, all))
}
