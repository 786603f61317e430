//! Checks the files that only a start reads: the state file and the log.

use laconic_raft::Member;
use laconic_wal::checking::check_log;

use super::opening::owner_of;
use super::state_file;
use crate::state::Keys;
use crate::values::{Storage, ValueFiles};

/// Why the current state file cannot be read, if it cannot.
fn state_file_finding(files: &ValueFiles) -> Option<String> {
    let index = files.current().saved_index()?;
    let name = state_file::name(index);
    let error = state_file::check(files, &name).err()?;
    // A save may just have replaced it.
    let names = files.volume().files().and_then(|mut folder| folder.names()).ok()?;
    let is_replaced = names.iter().any(|other| state_file::index_of(other) > Some(index));
    (!is_replaced).then(|| format!("{}: {error}", files.volume().path_of(&name)))
}

/// Reads these files of the member with rank `me`, and reports what is damaged.
pub(crate) fn check_files(storage: &Storage, me: Member) {
    let files = storage.files();
    let owner = owner_of(me);
    let log_finding = || Some(check_log(files.volume(), &owner).err()?.to_string());
    let Some(finding) = state_file_finding(files).or_else(log_finding) else { return };
    // The memory has all that those files have. A save that replaces the log's last segment
    // replaces them all.
    let all = files.list().unwrap_or_default();
    if let Some(last_segment) = all.into_iter().rfind(|file| file.is_segment()) {
        storage.damage().condemn(last_segment, finding);
    }
}

/// Reports it if the file that the log writes to was deleted or shortened. The writes still succeed
/// then, so call this every second or so. `keys` are the member's current ones.
pub fn check_last_segment(keys: &Keys) {
    let Some(storage) = keys.values().storage() else { return };
    let files = storage.files();
    let Some(last) = files.current().last_segment() else { return };
    let name = last.file.name();
    let cause = match files.volume().size(&name) {
        Ok(size) if size >= last.bytes => return files.keep_open(last.file),
        Ok(size) => format!("it has {size} of its {} bytes", last.bytes),
        Err(error) => error.to_string(),
    };
    // The log may have gone on, and a save may have deleted that segment.
    let is_still_last = files.current().last_segment() == Some(last);
    if is_still_last {
        storage.damage().condemn(last.file, format!("{}: {cause}", files.volume().path_of(&name)));
    }
}
