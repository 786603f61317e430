//! Observations in a folder: one file for each start of each member.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use laconic_util::{private, text_file};

use super::observation::Observation;

const INNER: &str = "observations";
/// How many starts of a member are kept.
const KEPT: u32 = 100;

/// Stores `observation` in `folder`, and replaces the earlier one of its incarnation.
///
/// # Errors
/// If it cannot be written.
pub fn save(folder: &Path, observation: &Observation) -> io::Result<()> {
    let (folder, Observation { rank, incarnation, .. }) = (folder.join(INNER), observation);
    let path = |incarnation| folder.join(format!("{rank}-{incarnation}.json"));
    fs::create_dir_all(&folder)?;
    let new = folder.join(format!("{rank}.new"));
    // It names keys and clients.
    let mut file =
        File::options().write(true).create(true).truncate(true).mode(0o600).open(&new)?;
    file.write_all(&serde_json::to_vec(observation)?)?;
    if let Some(old) = incarnation.checked_sub(KEPT) {
        let _ = fs::remove_file(path(old));
    }
    fs::rename(new, path(*incarnation))
}

/// Makes the observations in `folder` private, also if someone has opened them to others.
pub fn restrict(folder: &Path) {
    private::restrict(&folder.join(INNER), "json");
}

/// Where the observations are, if `folder` is that of `laconic cluster`, or has them itself.
pub fn find(folder: &Path) -> Option<PathBuf> {
    [folder.join(INNER), folder.join("boxes").join(INNER)].into_iter().find(|path| path.is_dir())
}

/// The observations in a folder that [`find`] returned, and a line for each that cannot be read.
pub fn load(folder: &Path) -> (Vec<Observation>, Vec<String>) {
    let (mut all, mut problems) = (Vec::new(), Vec::new());
    let listed = fs::read_dir(folder)
        .inspect_err(|error| problems.push(format!("{}: {error}", folder.display())));
    let mut paths =
        Vec::from_iter(listed.into_iter().flatten().flatten().map(|entry| entry.path()));
    paths.retain(|path| path.extension().is_some_and(|ending| ending == "json"));
    paths.sort();
    for path in paths {
        let read = text_file::read(&path).map_err(|error| error.to_string());
        match read.and_then(|text| {
            serde_json::from_str::<Observation>(&text).map_err(|error| error.to_string())
        }) {
            Ok(observation) if !observation.cluster.is_empty() => all.push(observation),
            Ok(_) => problems.push(format!("{}: not an observation of a member", path.display())),
            Err(error) => problems.push(format!("{}: {error}", path.display())),
        }
    }
    (all, problems)
}
