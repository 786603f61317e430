//! Quarantine: keeps damaged files, and the data that was read from them, beside the files in use
//! (rules R39 and R67).

use std::io;

use super::error::StoreError;
use super::files::{Directory, Files};
use super::names::{ASIDE, DAMAGED, FRAGMENTS, SEGMENT, SNAPSHOT};
use super::volume::Volume;

/// The name of a repair's file until it is complete.
const UNFINISHED: &str = "salvage.new";

/// Writes and syncs a file. A crash leaves either the old one or the new one.
pub(crate) fn replace(files: &mut dyn Files, name: &str, content: &[u8]) -> io::Result<()> {
    files.create(UNFINISHED, 0)?;
    files.write(UNFINISHED, 0, content)?;
    files.sync(UNFINISHED)?;
    files.rename(UNFINISHED, name)?;
    files.sync_folder()
}

/// Keeps the damaged `content` of the file `name`, if the disk has room. The file itself stays as
/// long as it may have the last copy of anything.
///
/// # Errors
/// Any I/O error.
pub fn quarantine_copy(files: &mut dyn Files, name: &str, content: &[u8]) -> io::Result<()> {
    match replace(files, &format!("{DAMAGED}{name}"), content) {
        Err(error) if error.kind() == io::ErrorKind::StorageFull => {
            // The unfinished file may not even have been created.
            let _ = files.remove(UNFINISHED);
            Ok(())
        }
        kept => kept,
    }
}

/// Quarantines the damaged file `name` by renaming it.
///
/// # Errors
/// Any I/O error.
pub fn quarantine(files: &mut dyn Files, name: &str) -> io::Result<()> {
    files.rename(name, &format!("{DAMAGED}{name}"))?;
    files.sync_folder()
}

/// Removes the temporary files of a repair, and the quarantined files beyond `max_bytes`. Call this
/// only when the member has recovered.
///
/// # Errors
/// Any I/O error.
pub fn trim(volume: &dyn Volume, max_bytes: u64) -> io::Result<()> {
    let mut files = volume.files()?;
    let mut damaged = Vec::new();
    for name in files.names()? {
        if name == FRAGMENTS || name == UNFINISHED {
            files.remove(&name)?;
        } else if name.starts_with(DAMAGED) {
            damaged.push(name);
        }
    }
    // Among files of one kind, the highest number is the newest.
    damaged.sort_unstable();
    let mut left = max_bytes;
    for name in damaged.iter().rev() {
        match left.checked_sub(volume.size(name)?) {
            Some(rest) => left = rest,
            None => files.remove(name)?,
        }
    }
    Ok(())
}

/// Keeps the damaged files, and the files for which `has_data` is true, in a new subdirectory that
/// only the operator deletes (rule R82). Returns the subdirectory's path.
///
/// # Errors
/// Any I/O error.
pub fn quarantine_permanently(
    files: &mut dyn Files,
    has_data: fn(&str) -> bool,
) -> io::Result<String> {
    let names = files.names()?;
    let is_free = |directory: &String| !names.iter().any(|name| name.starts_with(directory));
    let mut directories = (1..).map(|number| format!("{ASIDE}-{number}"));
    let directory = directories.find(is_free).expect("there are more numbers than files");
    for name in &names {
        if has_data(name) || name.starts_with(DAMAGED) || name == FRAGMENTS {
            files.keep_in(&directory, name)?;
        }
    }
    files.sync_folder()?;
    Ok(files.path(&directory))
}

/// Moves all stored files of `directory` into a new subdirectory, so that a new store can begin.
/// Returns the subdirectory's path.
///
/// # Errors
/// Any I/O error.
pub fn set_aside(directory: &mut Directory) -> Result<String, StoreError> {
    let is_snapshot = |name: &str| SNAPSHOT.number(name).is_some();
    let moved = directory.make_folder(ASIDE).and_then(|aside| {
        let mut names = directory.names()?;
        names.retain(|name| is_snapshot(name) || SEGMENT.number(name).is_some());
        // Move the snapshot first, then the oldest segment. After an interruption, the rest cannot
        // be opened as a valid store.
        names.sort_by_key(|name| (!is_snapshot(name), name.clone()));
        names.iter().try_for_each(|name| directory.rename(name, &format!("{aside}/{name}")))?;
        directory.sync_folder()?;
        Ok(directory.path(&aside))
    });
    moved.map_err(|source| StoreError::System { file: directory.name(), source })
}
