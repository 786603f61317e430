//! Tells a snapshot of etcd from its logs, and both from Laconic's own files.

use std::fs::File;
use std::io::{Cursor, Read};
use std::path::{Path, PathBuf};

use laconic_common::Failure;
use laconic_mvcc::etcd_file::is_database;
use laconic_util::packing::Packing;
use laconic_util::text_file::{Stream, open_text};
use rustix::fs::{FlockOperation, flock};

use crate::files::{LogSource, is_zip_of_logs, start_of};

/// Where the database is, below a data directory or one of its parts.
const DATABASES: [&str; 3] = ["member/snap/db", "snap/db", "db"];

/// A file or directory that was given to the doctor.
pub enum Input {
    /// A database of etcd, which may be packed.
    Snapshot(PathBuf),
    /// A text or an archive that may have logs of etcd.
    Log(LogSource),
    /// The content of a file that may be saved evidence.
    Saved(Stream),
    /// Any other directory, or a history of Laconic.
    Other,
}

pub fn contains(bytes: &[u8], text: &str) -> bool {
    bytes.windows(text.len()).any(|part| part == text.as_bytes())
}

/// The input for the database at `path`. Fails if its member is running, because that would change
/// pages while they are read.
fn database_if_stopped(path: PathBuf) -> Result<Input, Failure> {
    let file = File::open(&path).map_err(|error| Failure::input(path.display(), error))?;
    if flock(&file, FlockOperation::NonBlockingLockShared) == Err(rustix::io::Errno::WOULDBLOCK) {
        let cause = "its member is running: use --endpoints with --take-snapshot";
        return Err(Failure::input(path.display(), cause));
    }
    Ok(Input::Snapshot(path))
}

impl Input {
    /// Classifies `path` by its first bytes. A pipe is opened only once.
    ///
    /// # Errors
    /// If the file cannot be read, or is the database of a running member.
    pub fn of(path: &Path) -> Result<Input, Failure> {
        if path.is_dir() {
            let mut databases = DATABASES.iter().map(|name| path.join(name));
            let found = databases.find(|file| file.is_file());
            return found.map_or(Ok(Input::Other), database_if_stopped);
        }
        if path.file_name().is_some_and(|name| name == laconic_history::file::NAME) {
            return Ok(Input::Other);
        }
        let wrong = |error| Failure::input(path.display(), error);
        let mut text = open_text(path).map_err(wrong)?;
        let start = start_of(&mut text).map_err(|error| {
            Failure::input(path.display(), format!("cannot be read to its end: {error}"))
        })?;
        // One layer of gzip is removed by now.
        let is_compressed = Packing::of(&start).is_some_and(|packing| packing != Packing::Tar);
        let is_snapshot = is_database(&start)
            || (is_compressed && !is_zip_of_logs(path))
            || path.extension().is_some_and(|ending| ending == "db");
        if is_snapshot && !path.is_file() {
            let cause = "a snapshot must be a file, and no pipe; if this is a log, unpack it first";
            return Err(Failure::input(path.display(), cause));
        }
        if is_snapshot {
            return database_if_stopped(path.to_owned());
        }
        // Saved evidence normally begins with the key `laconic_evidence`, but with `absent` if a
        // tool has sorted the JSON keys.
        let is_saved = contains(&start, "\"laconic_evidence\"") || contains(&start, "\"absent\":");
        let text: Stream = Box::new(Cursor::new(start).chain(text));
        Ok(if is_saved {
            Input::Saved(text)
        } else {
            Input::Log(LogSource::File(path.into(), text))
        })
    }
}
