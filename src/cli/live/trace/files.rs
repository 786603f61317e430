//! Finds and reads the Chrome traces that members have written.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, BufReader};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use laconic_raft::Micros;
use laconic_server::MemberTrace;

use crate::cli::failure::Failure;

const FOREIGN: &str = "not a member's file from --chrome-trace";

/// One file of a member.
pub struct MemberFile {
    pub path: PathBuf,
    /// The Unix time of its last write.
    pub modified: Micros,
    pub trace: MemberTrace,
}

/// The members' files that a command line names.
#[derive(Default)]
pub struct MemberFiles {
    pub(super) files: Vec<MemberFile>,
    /// What could not be read, one line each.
    pub(super) problems: Vec<String>,
    /// The device and the inode of each file, because a file may be named twice.
    seen: BTreeSet<(u64, u64)>,
}

/// The files in `directory` that have this `extension`, by name.
fn files_in(directory: &Path, extension: &str) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let mut paths: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
    paths.retain(|path| path.is_file() && path.extension().is_some_and(|it| it == extension));
    paths.sort();
    paths
}

/// Whether `path` is a file of records, or a directory with some.
fn has_records(path: &Path) -> bool {
    if !path.is_dir() {
        return path.extension().is_some_and(|extension| extension == "bin");
    }
    path.join("records").is_dir() || !files_in(path, "bin").is_empty()
}

/// Whether `path` has the name that the member `name` gives its files.
fn is_named_after(path: &Path, name: &str) -> bool {
    let name = name.replace('/', "_");
    path.ends_with(format!("{name}.json")) || path.ends_with(format!("{name}.previous.json"))
}

impl MemberFiles {
    /// Reads these files and directories. `None` if there is one input, and it may be a saved run.
    ///
    /// # Errors
    /// If an input cannot be read, or has no member's trace.
    pub fn read(inputs: &[PathBuf]) -> Result<Option<MemberFiles>, Failure> {
        let is_alone = inputs.len() == 1;
        let mut all = MemberFiles::default();
        for input in inputs {
            if is_alone && has_records(input) {
                return Ok(None);
            }
            let found = if input.is_dir() { Ok(all.add_directory(input)) } else { all.add(input) };
            if found.map_err(|error| Failure::input_at(input, error))? {
                continue;
            }
            let reason = if input.join("port").is_file() {
                "this cluster has written no traces: start it with --chrome-trace"
            } else if is_alone && input.extension().is_none_or(|extension| extension != "json") {
                return Ok(None);
            } else if input.is_dir() {
                "holds no member's file from --chrome-trace"
            } else {
                FOREIGN
            };
            return Err(Failure::input_at(input, reason));
        }
        Ok(Some(all))
    }

    /// The files that were read.
    pub fn paths(&self) -> Vec<PathBuf> {
        self.files.iter().map(|file| file.path.clone()).collect()
    }

    /// Adds the traces in `directory` and in its `traces`. Returns whether there were any.
    fn add_directory(&mut self, directory: &Path) -> bool {
        let paths =
            [files_in(directory, "json"), files_in(&directory.join("traces"), "json")].concat();
        let mut has_any = false;
        let mut others = Vec::new();
        for path in paths {
            match self.add(&path) {
                Ok(true) => has_any = true,
                Ok(false) => others.push(path),
                Err(error) => self.problems.push(format!("{}: {error}", path.display())),
            }
        }
        // The directory may have other JSON files, such as the merged trace.
        for path in others {
            let mut names = self.files.iter().flat_map(|file| &file.trace.names);
            if names.any(|name| is_named_after(&path, name)) {
                self.problems.push(format!("{}: {FOREIGN}", path.display()));
            }
        }
        has_any
    }

    /// Adds the file `path`. Returns whether it is a member's trace.
    fn add(&mut self, path: &Path) -> io::Result<bool> {
        let file = File::open(path)?;
        let metadata = file.metadata()?;
        let identity = (metadata.dev(), metadata.ino());
        if self.seen.contains(&identity) {
            return Ok(true);
        }
        let Some(trace) = MemberTrace::read(BufReader::new(file))? else { return Ok(false) };
        self.seen.insert(identity);
        self.problems.extend(trace.damage.iter().map(|it| format!("{}: {it}", path.display())));
        let modified = metadata.modified()?.duration_since(std::time::UNIX_EPOCH);
        let modified = Micros(modified.unwrap_or_default().as_micros() as u64);
        self.files.push(MemberFile { path: path.to_owned(), modified, trace });
        Ok(true)
    }
}
