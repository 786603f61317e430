//! Notices when a file that the next start needs is deleted, replaced or truncated under a running
//! member, and repairs that (rule R89).
//!
//! Reads and writes of an open file still succeed then, so nothing else would report the loss until
//! the member has stopped, and has closed the only copy. There are two repairs:
//!
//! - A deleted file that nothing writes any more is copied back from its open descriptor. That
//!   needs neither a working log nor a majority.
//! - Any other file is marked as bad, and so is each segment of the log. A save then writes its
//!   contents elsewhere.

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::path::Path;
use std::sync::Mutex;

use laconic_util::lock::locked;
use laconic_wal::names::{COPIED_BACK, SNAPSHOT, STATE};

use crate::state::Keys;
use crate::values::{FileId, OpenFile, ValueFiles, ValueStorage};

/// Whether the log may still write to its last segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogState {
    /// The log is writing, so a copy of the last segment would miss the next write.
    Writing,
    /// The log has failed, or its directory was missing.
    Stopped,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
enum FileFault {
    #[error("the file was deleted")]
    Deleted,
    #[error("the file was replaced")]
    Replaced,
    #[error("it is shorter than its {0} bytes")]
    Truncated(u64),
}

/// A needed file that the next start could not use.
struct FaultyFile {
    name: String,
    fault: FileFault,
    /// The log's last segment. A save that replaces this segment also writes the state file and the
    /// log snapshot.
    last_segment: FileId,
}

/// Checks and restores the files that the next start needs. All threads of a member share one
/// instance.
#[derive(Debug, Default)]
pub struct NeededFiles {
    /// A thread holds this lock until its copies are synced.
    repairing: Mutex<()>,
}

impl NeededFiles {
    /// Whether the member could exit without losing a file. `keys` are its current ones.
    pub fn are_intact(&self, keys: &Keys) -> bool {
        find_faulty_files(storage_of(keys).files()).is_empty() && self.repairing.try_lock().is_ok()
    }

    /// Reports that the file at `path` was deleted, and that the caller has written it again.
    pub fn report_restored(keys: &Keys, path: &Path) {
        let finding = format!("{}: {}", path.display(), FileFault::Deleted);
        storage_of(keys).damage().report_finding(finding);
    }

    /// Copies back each faulty file, or marks it as bad. Call this every second or so.
    ///
    /// # Errors
    /// A copy has failed. Its file is marked as bad, and the next call tries the copy again.
    pub fn repair(&self, keys: &Keys, log: LogState) -> io::Result<()> {
        let storage = storage_of(keys);
        // `are_intact` treats a held lock as a repair in progress, so a mere check must not take
        // the lock.
        if find_faulty_files(storage.files()).is_empty() {
            return Ok(());
        }
        let _repairing = locked(&self.repairing);
        let mut result = Ok(());
        for finding in find_faulty_files(storage.files()) {
            let path = storage.files().volume().path_of(&finding.name);
            let text = format!("{path}: {}", finding.fault);
            let copied = copy_back_if_possible(storage.files(), &finding, log);
            let file = FileId::of(&finding.name);
            // Copying a file back is not enough if it is a segment of the log. The log cannot
            // finalize a deleted segment, so the next start would consider the copy damaged.
            let first_segment = storage.files().current().older_files().first_segment;
            let is_in_log = file.is_some_and(|it| it.is_segment() && it.number() >= first_segment);
            if matches!(copied, Ok(true)) && !is_in_log {
                storage.damage().report_finding(text);
            } else {
                storage.damage().mark_bad(file.unwrap_or(finding.last_segment), text);
            }
            result = result.and(copied.map(drop));
        }
        result
    }
}

fn storage_of(keys: &Keys) -> &ValueStorage {
    keys.values().storage().expect("a member's state has files")
}

fn open_file(files: &ValueFiles, name: &str) -> Option<OpenFile> {
    match FileId::of(name) {
        Some(file) => files.get_if_open(file),
        None => files.current().if_open(name),
    }
}

/// Restores a deleted file from its open descriptor, if that is safe. Returns whether the file is
/// back in its place.
fn copy_back_if_possible(
    files: &ValueFiles,
    finding: &FaultyFile,
    log: LogState,
) -> io::Result<bool> {
    let FaultyFile { name, fault, last_segment } = finding;
    // Copy back only deleted files that are no longer written. The log opens its segment by name,
    // so a file that replaced the original may hold newer writes.
    if *fault != FileFault::Deleted || (*name == last_segment.name() && log == LogState::Writing) {
        return Ok(false);
    }
    let Some(file) = open_file(files, name) else { return Ok(false) };
    let Some(bytes) = file.whole_size() else { return Ok(false) };
    if files.space().make_room(bytes)? < bytes {
        return Err(ErrorKind::StorageFull.into());
    }
    let mut directory = files.volume().files()?;
    if let Err(error) = file.copy_to(&mut *directory, COPIED_BACK, bytes as usize) {
        // Delete the partial copy, because the log may need its disk space.
        let _ = directory.remove(COPIED_BACK);
        return Err(error);
    }
    let copy = OpenFile::open(files.volume(), COPIED_BACK)?;
    directory.rename(COPIED_BACK, name)?;
    match FileId::of(name) {
        Some(id) => files.set_open(id, copy),
        None => files.current().set_open(name, copy),
    }
    // A file system with a journal reuses the original's space only after a sync.
    drop(file);
    directory.sync_folder()?;
    files.space().restore_reserve();
    Ok(true)
}

fn find_faulty_files(files: &ValueFiles) -> Vec<FaultyFile> {
    let suspected = scan_files(files).unwrap_or_default();
    if suspected.is_empty() {
        return suspected;
    }
    // Scan again, and keep only the faults found both times. A snapshot may have legitimately
    // replaced a file during the first scan.
    let mut found = scan_files(files).unwrap_or_default();
    found.retain(|finding| suspected.iter().any(|earlier| earlier.name == finding.name));
    found
}

/// Finds the needed files that are deleted, replaced or truncated. Returns `None` if the log is not
/// open yet, or the directory cannot be listed.
fn scan_files(files: &ValueFiles) -> Option<Vec<FaultyFile>> {
    let last_segment = files.current().last_segment()?;
    let saved_index = files.current().saved_index();
    let older = files.current().older_files();
    let open = files.list_open();
    let mut names = files.volume().files().and_then(|mut directory| directory.names()).ok()?;
    names.sort_unstable();

    // Only a file that is still open can be restored. The background scrub finds the other missing
    // files.
    let with_values = open.into_iter().filter(|file| older.value_files.contains(file));
    let in_log = (older.first_segment..=last_segment.number()).map(FileId::segment);
    let mut needed = BTreeSet::from_iter(with_values.chain(in_log).map(FileId::name));
    let log_snapshot = Some(older.first_segment).filter(|first| *first > 1);
    for (kind, number) in [(STATE, saved_index), (SNAPSHOT, log_snapshot)] {
        // A save in progress may have written a newer file.
        let is_newest = kind.numbers(&names).last().copied() <= number;
        needed.extend(number.filter(|_| is_newest).map(|number| kind.name(number)));
    }

    let finding = |name: String| {
        let is_present = names.binary_search(&name).is_ok();
        let fault = if is_present { fault_of(files, &name)? } else { FileFault::Deleted };
        Some(FaultyFile { name, fault, last_segment })
    };
    Some(needed.into_iter().filter_map(finding).collect())
}

/// How the file `name` differs from the file that the member has opened under that name.
fn fault_of(files: &ValueFiles, name: &str) -> Option<FileFault> {
    let opened = open_file(files, name)?.stamp?;
    let found = files.volume().stamp(name)?;
    if found.inode != opened.inode {
        return Some(FileFault::Replaced);
    }
    (found.bytes < opened.bytes).then_some(FileFault::Truncated(opened.bytes))
}
