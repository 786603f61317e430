//! Keeps damaged files, and what was read from them, beside the ones in use (rule R67).

use std::io;

use super::{Files, Volume};

/// The names of damaged files get this prefix.
pub const PREFIX: &str = "damaged-";
/// The file with the readable entries behind a gap in the log.
pub(crate) const FRAGMENTS: &str = "salvage";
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

/// Keeps the damaged `content` of the file `name`.
///
/// # Errors
/// Any I/O error.
pub fn keep_copy(files: &mut dyn Files, name: &str, content: &[u8]) -> io::Result<()> {
    replace(files, &format!("{PREFIX}{name}"), content)
}

/// Moves the damaged file `name` out of the way.
///
/// # Errors
/// Any I/O error.
pub fn keep(files: &mut dyn Files, name: &str) -> io::Result<()> {
    files.rename(name, &format!("{PREFIX}{name}"))?;
    files.sync_folder()
}

/// Removes what a repair needed, and the damaged files beyond `max_bytes`. Call this only when the
/// member has recovered.
///
/// # Errors
/// Any I/O error.
pub fn trim(volume: &dyn Volume, max_bytes: u64) -> io::Result<()> {
    let mut files = volume.files()?;
    let mut damaged = Vec::new();
    for name in files.names()? {
        if name == FRAGMENTS || name == UNFINISHED {
            files.remove(&name)?;
        } else if name.starts_with(PREFIX) {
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
