//! Resumable results of a long job, as JSON lines. The first line describes the job, and each later
//! line is one finished piece. A killed process loses only the pieces in progress; an incomplete
//! last line is dropped. The file is locked, because two processes would count the same pieces
//! twice.

use std::fs::{File, OpenOptions};
use std::io::{self, Read, Write};
use std::marker::PhantomData;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::lock::lock;
use crate::text_file;

/// One part of a job that several processes share.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shard {
    /// The part's number, from 1.
    pub number: u64,
    /// How many parts there are.
    pub of: u64,
}

impl Shard {
    /// All of the work.
    pub const WHOLE: Shard = Shard { number: 1, of: 1 };
}

/// Why a journal cannot be used. Each prints as one line.
#[derive(Debug, thiserror::Error)]
pub enum JournalError {
    /// The file belongs to a different job.
    #[error("{path}: holds other work, with another {key}: name another file, or --force")]
    OtherWork {
        /// The file's path.
        path: PathBuf,
        /// What differs.
        key: String,
    },
    /// The file is not a journal of this kind. It could be anything, so `--force` does not replace
    /// it.
    #[error("{0}: is not a results file of this command: name another file")]
    Foreign(PathBuf),
    /// Another process has the journal open.
    #[error("{0}: another process is using this file: wait for it, or name another file")]
    InUse(PathBuf),
    /// A line is malformed.
    #[error("{path}:{line}: {reason}")]
    Malformed {
        /// The file's path.
        path: PathBuf,
        /// The line's number, from 1.
        line: usize,
        /// What is wrong.
        reason: String,
    },
    /// The file cannot be read or written.
    #[error("{path}: {source}")]
    Io {
        /// The file's path.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
}

/// A journal that is open for appending. Each line is a `T`.
#[derive(Debug)]
pub struct Journal<T> {
    path: PathBuf,
    file: Mutex<File>,
    line: PhantomData<fn(T)>,
}

impl<T: Serialize + DeserializeOwned> Journal<T> {
    /// Opens or creates the journal `path` for the job `head`, and returns its lines. `force`
    /// replaces the journal of a different job.
    ///
    /// # Errors
    /// If the file belongs to a different job, is not a journal, is locked or unreadable, or has a
    /// malformed complete line.
    pub fn open(
        path: &Path,
        head: &Value,
        force: bool,
    ) -> Result<(Journal<T>, Vec<T>), JournalError> {
        let failed = |source| JournalError::Io { path: path.to_owned(), source };
        let mut file =
            OpenOptions::new().read(true).append(true).create(true).open(path).map_err(failed)?;
        let metadata = file.metadata().map_err(failed)?;
        if !metadata.is_file() || metadata.len() > text_file::MAX_SAVED_MB << 20 {
            return Err(JournalError::Foreign(path.to_owned()));
        }
        // On file systems without locks, continue without one.
        if lock(&file).is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock) {
            return Err(JournalError::InUse(path.to_owned()));
        }
        let mut text = String::new();
        file.read_to_string(&mut text).map_err(failed)?;
        let first = format!("{head}\n");
        let (mut lines, mut kept) = (Vec::new(), 0);
        // A process that was killed at its very beginning leaves a part of the first line.
        if !first.starts_with(&text) {
            let whole = whole_lines(&text);
            match read_work(path, if whole.is_empty() { &text } else { whole }, head) {
                Ok(found) => (lines, kept) = (found, whole.len()),
                Err(JournalError::OtherWork { .. }) if force => {}
                Err(error) => return Err(error),
            }
        }
        file.set_len(kept as u64).map_err(failed)?;
        if kept == 0 {
            file.write_all(first.as_bytes()).map_err(failed)?;
        }
        let file = Mutex::new(file);
        Ok((Journal { path: path.to_owned(), file, line: PhantomData }, lines))
    }

    /// Writes a line.
    ///
    /// # Errors
    /// If it cannot be written.
    pub fn keep(&self, line: &T) -> Result<(), JournalError> {
        // Lines contain only numbers and strings, which always serialize.
        let line = serde_json::to_string(line).unwrap_or_default() + "\n";
        // A thread that panicked while it wrote has left at worst a torn last line.
        let mut file = self.file.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
        let written = file.write_all(line.as_bytes());
        written.map_err(|source| JournalError::Io { path: self.path.clone(), source })
    }
}

/// Reads a journal's job description and lines.
///
/// # Errors
/// If the file is unreadable or a line is malformed.
pub fn read<T: DeserializeOwned>(path: &Path) -> Result<(Value, Vec<T>), JournalError> {
    let text = text_file::read_up_to(path, text_file::MAX_SAVED_MB)
        .map_err(|source| JournalError::Io { path: path.to_owned(), source })?;
    let whole = whole_lines(&text);
    let first = whole.lines().next().unwrap_or_default();
    let head: Value = parse(path, 1, first)?;
    Ok((head, lines_of(path, whole)?))
}

/// The complete lines of `text`.
fn whole_lines(text: &str) -> &str {
    &text[..text.rfind('\n').map_or(0, |end| end + 1)]
}

fn parse<T: DeserializeOwned>(path: &Path, line: usize, text: &str) -> Result<T, JournalError> {
    serde_json::from_str(text).map_err(|error| {
        let (path, reason) = (path.to_owned(), text_file::json_reason(&error));
        JournalError::Malformed { path, line, reason }
    })
}

fn lines_of<T: DeserializeOwned>(path: &Path, text: &str) -> Result<Vec<T>, JournalError> {
    text.lines().zip(1..).skip(1).map(|(line, number)| parse(path, number, line)).collect()
}

/// The lines in `text`, if it is the journal of the work `head`.
fn read_work<T: DeserializeOwned>(
    path: &Path,
    text: &str,
    head: &Value,
) -> Result<Vec<T>, JournalError> {
    let first = text.lines().next().unwrap_or_default();
    let found: Value = serde_json::from_str(first).unwrap_or_default();
    // Jobs of the same kind share keys in every version of the program.
    if !head.as_object().is_some_and(|keys| keys.keys().any(|key| found.get(key).is_some())) {
        return Err(JournalError::Foreign(path.to_owned()));
    }
    if let Some(key) = difference(&found, head) {
        return Err(JournalError::OtherWork { path: path.to_owned(), key });
    }
    lines_of(path, text)
}

/// The first key whose value differs. Another version of the program may go on with a job, so that
/// key does not count.
pub fn difference(one: &Value, other: &Value) -> Option<String> {
    let (Some(one), Some(other)) = (one.as_object(), other.as_object()) else {
        return (one != other).then(|| "form".to_owned());
    };
    let mut keys = one.keys().chain(other.keys()).filter(|key| *key != "laconic_version");
    keys.find(|key| one.get(*key) != other.get(*key)).cloned()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// The journal's lines, each a number, or why it is refused.
    fn opened(path: &Path, head: &Value, force: bool) -> Result<Vec<u64>, String> {
        let opened = Journal::<u64>::open(path, head, force);
        opened.map(|(_, lines)| lines).map_err(|error| error.to_string())
    }

    #[test]
    fn a_file_that_is_no_journal_stays_as_it_is() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("mine.json");
        let head = json!({"campaign": 1, "end": 9});
        for text in [r#"{"my":"data"}"#, "{\"my\":\"data\"}\n", "words", "7\n8\n", "\n", " "] {
            std::fs::write(&path, text).unwrap();
            for force in [false, true] {
                let refused = opened(&path, &head, force).unwrap_err();
                assert!(refused.contains("mine.json: is not a results file"), "{refused}");
            }
            assert_eq!(std::fs::read_to_string(&path).unwrap(), text);
        }
        let refused = opened(Path::new("/dev/zero"), &head, false).unwrap_err();
        assert!(refused.contains("/dev/zero: is not a results file"), "{refused}");
    }

    #[test]
    fn a_first_line_that_was_cut_off_is_written_again() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("journal");
        let head = json!({"campaign": 1, "end": 9});
        let first = format!("{head}\n");
        for length in 0..=first.len() {
            std::fs::write(&path, &first[..length]).unwrap();
            assert_eq!(opened(&path, &head, false), Ok(Vec::new()));
            assert_eq!(std::fs::read_to_string(&path).unwrap(), first);
        }
    }

    #[test]
    fn a_journal_that_is_open_is_refused_until_it_is_closed() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("journal");
        let head = json!({"campaign": 1});
        let (journal, _) = Journal::open(&path, &head, false).unwrap();
        for force in [false, true] {
            let refused = opened(&path, &head, force).unwrap_err();
            assert!(refused.contains("journal: another process is using this file"), "{refused}");
        }
        journal.keep(&7).unwrap();
        drop(journal);
        assert_eq!(opened(&path, &head, false), Ok(vec![7]));
    }
}
