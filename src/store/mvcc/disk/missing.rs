//! Notices when a file that the next start needs is deleted under a running member (rule R89).
//!
//! Reads and writes of an open file still succeed then, so nothing else would report the loss until
//! the member has stopped, and has closed the only copy.

use std::collections::BTreeSet;

use laconic_wal::names::{SNAPSHOT, STATE};

use crate::state::Keys;
use crate::values::{FileId, ValueFiles};

/// The file that a save must replace, and the text that tells the operator why.
type Finding = (FileId, String);

/// Starts the repair of each needed file that is missing, and of a shortened last segment. Call
/// this every second or so, and before a stop. `keys` are the member's current ones.
pub fn check_needed_files(keys: &Keys) {
    let Some(storage) = keys.values().storage() else { return };
    let suspected = findings(storage.files()).unwrap_or_default();
    if suspected.is_empty() {
        return;
    }
    // A save may have replaced a file during the first look. A real loss shows in both.
    for (file, text) in &suspected & &findings(storage.files()).unwrap_or_default() {
        storage.damage().condemn(file, text);
    }
}

/// `None` if the log is not open yet, or the folder cannot be listed.
fn findings(files: &ValueFiles) -> Option<BTreeSet<Finding>> {
    let volume = files.volume();
    let last = files.current().last_segment()?;
    let saved_index = files.current().saved_index();
    let older = files.current().older();
    let open = files.list_open();
    let names = volume.files().and_then(|mut folder| folder.names()).ok()?;
    let deleted = |name: String| format!("{}: the file was deleted", volume.path_of(&name));
    let mut found = BTreeSet::new();

    // Only an open file can still give its values. The scrub finds the others.
    let with_values = open.into_iter().filter(|file| older.with_values.contains(file));
    let in_log = (older.first_segment..=last.file.number()).map(FileId::segment);
    let present = BTreeSet::from_iter(names.iter().filter_map(|name| FileId::of(name)));
    for file in with_values.chain(in_log).filter(|file| !present.contains(file)) {
        found.insert((file, deleted(file.name())));
    }

    // The save that replaces the last segment also writes these two files again.
    let front = Some(older.first_segment).filter(|first| *first > 1);
    for (kind, needed) in [(STATE, saved_index), (SNAPSHOT, front)] {
        if let Some(number) = needed
            && kind.numbers(&names).iter().all(|other| *other < number)
        {
            found.insert((last.file, deleted(kind.name(number))));
        }
    }

    if let Ok(size) = volume.size(&last.file.name())
        && size < last.bytes
    {
        let path = volume.path_of(&last.file.name());
        found.insert((last.file, format!("{path}: it is shorter than its {} bytes", last.bytes)));
    }
    Some(found)
}
