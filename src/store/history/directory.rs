//! Observations in a directory: one file for each start of each member.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use laconic_util::{private, text_file};

use crate::counts::Observation;
use crate::evidence::Evidence;

const OBSERVATIONS_SUBDIRECTORY: &str = "observations";
/// The file with the members' histories for the same time. Earlier versions read only the JSON
/// files beside it.
const EVIDENCE_FILE: &str = "evidence.gz";
/// For how many starts of a member the observations are kept.
const MAX_STARTS_KEPT: u32 = 100;

/// Stores `observation` in `directory`, and replaces the earlier one of its incarnation.
///
/// # Errors
/// If it cannot be written.
pub fn save(directory: &Path, observation: &Observation) -> io::Result<()> {
    let directory = directory.join(OBSERVATIONS_SUBDIRECTORY);
    let Observation { rank, incarnation, .. } = observation;
    let path = |incarnation| directory.join(format!("{rank}-{incarnation}.json"));
    fs::create_dir_all(&directory)?;
    let new = directory.join(format!("{rank}.new"));
    write_private(&new, &serde_json::to_vec(observation)?)?;
    if let Some(old) = incarnation.checked_sub(MAX_STARTS_KEPT) {
        // The file may be missing, because that start of the member may have stored nothing.
        let _ = fs::remove_file(path(old));
    }
    fs::rename(new, path(*incarnation))
}

/// Stores the `evidence` for the observations in `directory`.
///
/// # Errors
/// If it cannot be written.
pub fn save_evidence(directory: &Path, evidence: &Evidence) -> io::Result<()> {
    let directory = directory.join(OBSERVATIONS_SUBDIRECTORY);
    fs::create_dir_all(&directory)?;
    write_private(&directory.join(EVIDENCE_FILE), &evidence.encode())
}

/// Where the evidence is in a directory that [`find`] returned, if it has any.
pub fn find_evidence(directory: &Path) -> Option<PathBuf> {
    Some(directory.join(EVIDENCE_FILE)).filter(|path| path.exists())
}

/// Writes a file that only its owner may read, because it names keys and clients.
///
/// # Errors
/// If it cannot be written.
pub fn write_private(path: &Path, bytes: &[u8]) -> io::Result<()> {
    File::options().write(true).create(true).truncate(true).mode(0o600).open(path)?.write_all(bytes)
}

/// Makes the observations in `directory` private, also if someone has opened them to others.
pub fn restrict(directory: &Path) {
    private::restrict(&directory.join(OBSERVATIONS_SUBDIRECTORY), "json");
}

/// Finds the subdirectory with the observations, if `directory` belongs to `laconic cluster` or
/// contains observations itself.
pub fn find(directory: &Path) -> Option<PathBuf> {
    [
        directory.join(OBSERVATIONS_SUBDIRECTORY),
        directory.join("boxes").join(OBSERVATIONS_SUBDIRECTORY),
    ]
    .into_iter()
    .find(|path| path.is_dir())
}

/// The observations in a directory that [`find`] returned, and a line for each that cannot be read.
pub fn load(directory: &Path) -> (Vec<Observation>, Vec<String>) {
    let entries = match fs::read_dir(directory) {
        Ok(entries) => entries,
        Err(error) => return (Vec::new(), vec![format!("{}: {error}", directory.display())]),
    };
    let mut paths = Vec::from_iter(entries.flatten().map(|entry| entry.path()));
    paths.retain(|path| path.extension().is_some_and(|ending| ending == "json"));
    paths.sort();
    let mut all = Vec::new();
    let mut problems = Vec::new();
    for path in paths {
        match read(&path) {
            Ok(observation) => all.push(observation),
            Err(cause) => problems.push(format!("{}: {cause}", path.display())),
        }
    }
    (all, problems)
}

fn read(path: &Path) -> Result<Observation, String> {
    let text =
        text_file::read_up_to(path, text_file::MAX_SAVED_MB).map_err(|error| error.to_string())?;
    let observation: Observation = serde_json::from_str(&text).map_err(|it| it.to_string())?;
    // Every field has a default, so any JSON object would parse. Require at least the cluster's ID.
    if observation.cluster.is_empty() {
        return Err("not an observation of a member".to_owned());
    }
    Ok(observation)
}
