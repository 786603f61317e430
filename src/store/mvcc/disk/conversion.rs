//! Moves the files of a version up to 0.3 from its data directory into the subdirectory (rule R88).
//!
//! The file `identity` in the data directory decides what a start finds. It is replaced in one
//! step:
//!
//! 1. While the file is the member's identity, no file has left its place, and earlier versions can
//!    run.
//! 2. Then the file is a marker that lists the files to move. Earlier versions take it for a
//!    damaged identity, and do not start. After an interruption, the next start goes on with the
//!    list.
//! 3. At the end the file is a marker without a list.
//!
//! A file gets its new name as a hard link, and loses its old name only after that is synced.

use std::io::{self, ErrorKind};

use laconic_wal::claims::{self, OwnedFiles, start_of};
use laconic_wal::names::{
    ASIDE, DAMAGED, DOUBT, FORKED, FRAGMENTS, HISTORY, HISTORY_MAGIC, IDENTITY, IDENTITY_COPY,
    IDENTITY_MAGIC, OUTDATED, RESERVE, SEGMENT, STATE, SUBDIRECTORY, TOKENS, UNFINISHED,
    UNFINISHED_MARKER, VALUES,
};
use laconic_wal::{Files, Volume, is_damage};

use super::state_file::{self, StateFileMatch};
use crate::values::FileId;

/// The content of the marker. A list of files may follow.
pub const MARKER_TEXT: &str = "This is a data folder of Laconic. The member's files are in the \
    subfolder laconic. Versions up to 0.3 do not know that subfolder, and this file keeps them \
    from starting.\n";
/// The words before a file's name in that list.
const MOVE_PREFIX: &str = "move ";
const LINK_PREFIX: &str = "link ";
/// The size of the file that reserves disk space, in all earlier versions.
const RESERVE_BYTES: u64 = 12 << 20;

/// A number in a file's name that is at least this large is a date, as in `log-20261229`.
const MIN_DATE: u64 = 19_700_101;

/// The kinds of files that a data directory has outside its subdirectory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Layout {
    /// No file of a store, and no marker.
    Unmarked,
    /// The files of an earlier version, which used no subdirectory.
    OldLayout(OwnedFiles),
    /// The files of an earlier version whose move into the subdirectory was interrupted.
    MoveInterrupted(OwnedFiles),
    /// Only the marker file, which keeps earlier versions from starting.
    Marked,
}

impl Layout {
    /// Looks at a data directory, and changes nothing.
    ///
    /// # Errors
    /// If a file that the store may need cannot be opened, or any other I/O error.
    pub fn of(directory: &dyn Volume) -> io::Result<Layout> {
        let mut files = directory.files()?;
        let names = files.names()?;
        let has_marker = names.iter().any(|name| name == IDENTITY)
            && start_of(directory, IDENTITY, MARKER_TEXT.len())? == MARKER_TEXT.as_bytes();
        if !has_marker {
            return Ok(find_files(directory, &names)?.map_or(Layout::Unmarked, Layout::OldLayout));
        }
        let marker = String::from_utf8_lossy(&files.read(IDENTITY)?).into_owned();
        let listed = |word| {
            let names = marker.lines().filter_map(|line| line.strip_prefix(word));
            names.map(str::to_owned).collect()
        };
        let list = OwnedFiles { certain: listed(MOVE_PREFIX), possible: listed(LINK_PREFIX) };
        Ok(if list == OwnedFiles::default() {
            Layout::Marked
        } else {
            Layout::MoveInterrupted(list)
        })
    }

    /// Moves the files of this layout into the subdirectory, and leaves the marker. Returns the
    /// files that also stay in their old place, because they may belong to another program.
    ///
    /// # Errors
    /// Any I/O error. Nothing is lost then, and the next call goes on.
    pub fn convert(self, directory: &dyn Volume) -> io::Result<Vec<String>> {
        let files = &mut *directory.files()?;
        let list = match self {
            Layout::Marked => {
                // A power loss during the final rename can leave the marker under its temporary
                // name too, so remove that name.
                remove_if_present(files, UNFINISHED_MARKER)?;
                return files.sync_folder().map(|()| Vec::new());
            }
            Layout::Unmarked => return write_marker_if_absent(files).map(|()| Vec::new()),
            Layout::OldLayout(claims) => begin_conversion(files, claims)?,
            Layout::MoveInterrupted(list) => list,
        };
        // Sync the directory first. If an earlier conversion was killed, its marker may not be
        // durable yet.
        files.sync_folder()?;
        let present = files.names()?;
        let is_present = |name: &&String| present.contains(name);
        for name in list.certain.iter().filter(is_present) {
            link_into_subdirectory(files, name)?;
            files.remove(name)?;
            files.sync_folder()?;
        }
        for name in list.possible.iter().filter(is_present) {
            link_into_subdirectory(files, name)?;
        }
        write_marker(files, IDENTITY, MARKER_TEXT)?;
        Ok(list.possible)
    }
}

/// Writes the marker into a directory without a store. An existing file of that name is kept,
/// because it also keeps earlier versions from starting.
fn write_marker_if_absent(files: &mut dyn Files) -> io::Result<()> {
    match files.read(IDENTITY) {
        Err(error) if error.kind() == ErrorKind::NotFound => {
            write_marker(files, IDENTITY, MARKER_TEXT)
        }
        _ => Ok(()),
    }
}

/// Replaces the identity file with a marker that lists the files to move. Returns those files.
fn begin_conversion(files: &mut dyn Files, mut claims: OwnedFiles) -> io::Result<OwnedFiles> {
    if claims.certain.iter().any(|name| name == RESERVE) {
        // A full disk needs the reserved space now. The start creates the reserve file again.
        files.remove(RESERVE)?;
        files.sync_folder()?;
    }
    if claims.certain.iter().chain(&claims.possible).any(|name| name == IDENTITY) {
        link_into_subdirectory(files, IDENTITY)?;
    }
    claims.certain.retain(|name| name != RESERVE && name != IDENTITY);
    claims.possible.retain(|name| name != IDENTITY);
    // An earlier version could start from the copy of the identity, so move that copy before any
    // other file.
    claims.certain.sort_by_key(|name| name != IDENTITY_COPY);
    let moved = claims.certain.iter().map(|name| format!("{MOVE_PREFIX}{name}\n"));
    let linked = claims.possible.iter().map(|name| format!("{LINK_PREFIX}{name}\n"));
    let list = String::from_iter(moved.chain(linked));
    write_marker(files, IDENTITY, &format!("{MARKER_TEXT}{list}"))?;
    Ok(claims)
}

/// Gives a file its name in the subdirectory too, and syncs that.
fn link_into_subdirectory(files: &mut dyn Files, name: &str) -> io::Result<()> {
    // Where a file system has no links, an interruption may have left a part of a copy.
    remove_if_present(files, &format!("{SUBDIRECTORY}/{name}"))?;
    files.keep_in(SUBDIRECTORY, name)?;
    files.sync_folder()
}

fn remove_if_present(files: &mut dyn Files, name: &str) -> io::Result<()> {
    match files.remove(name) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

/// Writes a marker into a data directory. A crash leaves either the old file or the new one.
///
/// # Errors
/// Any I/O error.
pub fn write_marker(files: &mut dyn Files, name: &str, text: &str) -> io::Result<()> {
    // If that name were a link, writing to it would change another file.
    remove_if_present(files, UNFINISHED_MARKER)?;
    files.create(UNFINISHED_MARKER, 0)?;
    files.write(UNFINISHED_MARKER, 0, text.as_bytes())?;
    files.sync(UNFINISHED_MARKER)?;
    files.rename(UNFINISHED_MARKER, name)?;
    files.sync_folder()
}

/// Whether an earlier version may have left a file or directory of this `name`, with keys or values
/// in it. No content proves that such a file belongs to the store, so a conversion neither moves
/// nor deletes it.
pub fn may_be_old_data_file(name: &str) -> bool {
    let has_values = |name: &str| {
        let number = SEGMENT.number(name).or(VALUES.number(name));
        number.is_some_and(|number| number < MIN_DATE)
    };
    if let Some(finished) = name.strip_suffix(UNFINISHED) {
        return STATE.number(finished).is_some() || [FRAGMENTS, HISTORY].contains(&finished);
    }
    if let Some(original) = name.strip_prefix(DAMAGED) {
        return has_values(original) || STATE.number(original).is_some();
    }
    match name.split_once('-') {
        Some((ASIDE, number)) => number.parse::<u64>().is_ok(),
        _ => has_values(name),
    }
}

/// Whether `start` is the beginning of an identity. A start corrects one flipped bit there.
pub fn is_identity(start: &[u8]) -> bool {
    let differences = start.iter().zip(IDENTITY_MAGIC).map(|(found, wanted)| found ^ wanted);
    start.len() >= IDENTITY_MAGIC.len() && differences.map(u8::count_ones).sum::<u32>() <= 1
}

/// Finds the files of an earlier version among `names`. Returns `None` if nothing shows that such a
/// version has run here. Files that cannot be recognised by their content are listed before the
/// files that refer to them.
fn find_files(directory: &dyn Volume, names: &[String]) -> io::Result<Option<OwnedFiles>> {
    let has = |wanted: &&str| names.iter().any(|name| name == wanted);
    let mut claims = claims::of_log(directory, names)?;
    add_state(directory, names, &mut claims)?;
    for name in [IDENTITY_COPY, IDENTITY].into_iter().filter(has) {
        let is_certain = is_identity(&start_of(directory, name, IDENTITY_MAGIC.len())?);
        let list = if is_certain { &mut claims.certain } else { &mut claims.possible };
        list.push(name.to_owned());
    }
    if claims.certain.is_empty() {
        return Ok(None);
    }
    // A member does not need these two files, so one that cannot be read is left in place.
    let begins_with = |name, start: &[u8]| {
        has(&name) && start_of(directory, name, start.len()).is_ok_and(|found| found == start)
    };
    if begins_with(HISTORY, HISTORY_MAGIC) {
        claims.certain.insert(0, HISTORY.to_owned());
    }
    if begins_with(RESERVE, &[0; 4_096]) && directory.size(RESERVE)? == RESERVE_BYTES {
        claims.certain.insert(0, RESERVE.to_owned());
    }
    // These files need no check of their content: a member never modifies them in place, and
    // tolerates any content.
    let small = [TOKENS, FRAGMENTS].into_iter().filter(has);
    claims.possible.extend(small.filter(|name| directory.open(name).is_ok()).map(str::to_owned));
    for flag in [DOUBT, OUTDATED, FORKED].into_iter().filter(has) {
        if directory.size(flag)? == 0 {
            claims.possible.push(flag.to_owned());
        }
    }
    Ok(Some(claims))
}

/// Adds the state files, and the files of values that the newest one needs.
fn add_state(directory: &dyn Volume, names: &[String], claims: &mut OwnedFiles) -> io::Result<()> {
    let mut newest = None;
    for index in STATE.numbers(names) {
        let list = match state_file::classify_file(directory, index)? {
            StateFileMatch::Intact => &mut claims.certain,
            StateFileMatch::Damaged => &mut claims.possible,
            // Leave out a foreign file with a state file's name. A start reads only the newest
            // state file, so the foreign one could hide the member's own.
            StateFileMatch::Foreign => continue,
        };
        list.push(STATE.name(index));
        newest = Some(STATE.name(index));
    }
    let Some(newest) = newest else { return Ok(()) };
    let all_values = VALUES.numbers(names).into_iter().map(|number| VALUES.name(number));
    match state_file::files_with_values(directory, &newest) {
        Ok(used) => {
            let is_used = |name: &String| FileId::of(name).is_some_and(|it| used.contains(&it));
            claims.certain.splice(..0, all_values.filter(is_used));
        }
        Err(error) if is_damage(&error) => claims.possible.extend(all_values),
        Err(error) => return Err(error),
    }
    Ok(())
}
