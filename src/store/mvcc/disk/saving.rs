//! Saves a snapshot of the state. This also stores the repaired values, and empties the files that
//! `garbage_collection` has chosen.

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};

use laconic_wal::StoreError;
use laconic_wal::names::STATE;

use super::garbage_collection::{GcCandidates, SnapshotPurpose};
use super::state_file;
use crate::api::Bytes;
use crate::snapshot::Snapshot;
use crate::state::Keys;
use crate::values::{FileId, ValueCopier, ValueLocation, ValueStorage, Version};

/// Garbage collection copies values only if that leaves the log free space for this many minimal
/// segments.
const SPARE_SEGMENTS: u64 = 2;

/// A snapshot to save.
#[derive(Clone, Debug)]
pub struct SaveJob {
    /// The snapshot.
    pub snapshot: Snapshot,
    pub(crate) purpose: SnapshotPurpose,
}

/// The result of saving a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SaveResult {
    /// The snapshot is saved, and another would free no more space.
    Done,
    /// The snapshot is saved, and another will free more.
    MoreToFree,
    /// The disk has too little room to empty any file, or even for the snapshot.
    NoSpace,
    /// The earlier snapshot and the log remain in use.
    Failed,
}

impl SaveResult {
    /// The result of a save that has failed with `error`.
    pub fn of_error(error: &StoreError) -> SaveResult {
        match error {
            StoreError::System { source, .. } if source.kind() == ErrorKind::StorageFull => {
                SaveResult::NoSpace
            }
            _ => SaveResult::Failed,
        }
    }
}

/// Describes the files that [`save`] has written.
#[derive(Clone, Debug)]
pub struct SavedSnapshot {
    /// The size of the state file and the copies.
    pub bytes: usize,
    pub(super) purpose: SnapshotPurpose,
    pub(super) result: SaveResult,
    /// The files that the state needs.
    pub(super) used_files: BTreeSet<FileId>,
    /// The damaged files from which all readable values have been copied.
    pub(super) salvaged_files: BTreeSet<FileId>,
    /// The log snapshot for this state, once that is written.
    pub(super) log_snapshot: Option<laconic_wal::Snapshot>,
}

pub(super) fn storage(snapshot: &Snapshot) -> &ValueStorage {
    snapshot.state.keys.values().storage().expect("a member's state has files")
}

/// Writes and syncs a state file. This may run beside the log's writes, which must have reached the
/// state's index. Call [`super::Disk::retire`] afterwards.
///
/// # Errors
/// Any I/O error, or too little space. The other files remain valid.
pub fn save(snapshot: &Snapshot) -> Result<SavedSnapshot, StoreError> {
    save_for(snapshot, SnapshotPurpose::ShortenLog)
}

impl SaveJob {
    /// Saves the snapshot as [`save`] does, and frees as much space as the job's purpose asks for.
    ///
    /// # Errors
    /// Any I/O error, or too little space. The other files remain valid.
    pub fn run(&self) -> Result<SavedSnapshot, StoreError> {
        save_for(&self.snapshot, self.purpose)
    }
}

fn save_for(snapshot: &Snapshot, purpose: SnapshotPurpose) -> Result<SavedSnapshot, StoreError> {
    let storage = storage(snapshot);
    let files = storage.files();
    let failed =
        |name: &str, source| StoreError::System { file: files.volume().path_of(name), source };

    let copied = copy_values(storage, &snapshot.state.keys, purpose);
    let mut saved = copied.map_err(|source| failed("", source))?;

    let written = state_file::write(files, snapshot);
    saved.bytes += written.map_err(|source| failed(&STATE.name(snapshot.state.index), source))?;
    files.current().close();

    // Remove the older state files here. `Disk::retire` would do that too, but it would delay the
    // log's thread.
    state_file::remove_before(files, snapshot.state.index).map_err(|source| failed("", source))?;
    Ok(saved)
}

fn size_of_all(values: &[(Version, Bytes)]) -> u64 {
    values.iter().map(|(_, value)| value.len() as u64).sum()
}

/// Copies the values that are only in memory, and those in the files that it empties.
fn copy_values(
    storage: &ValueStorage,
    keys: &Keys,
    purpose: SnapshotPurpose,
) -> io::Result<SavedSnapshot> {
    let files = storage.files();
    let segment_bytes = files.segment_bytes() as u64;
    let memory_only = keys.values().locate_all();
    let repaired = storage.damage().repaired_values();
    let bad_files = storage.damage().bad_files();
    let usage = keys.bytes_by_file();
    let candidates = GcCandidates::find(files, &usage, &bad_files, purpose)?;

    let from_memory = size_of_all(&memory_only) + size_of_all(&repaired);
    let needed = from_memory + keys.state_file_bytes();
    let spare = SPARE_SEGMENTS * segment_bytes;
    let free = files.space().make_room(needed + spare + candidates.min_free_bytes())?;
    let Some(room) = free.checked_sub(needed) else {
        let text = format!("a snapshot needs {needed} bytes, and the disk has only {free} free");
        return Err(io::Error::new(ErrorKind::StorageFull, text));
    };
    let plan = candidates.plan(room.saturating_sub(spare), segment_bytes, keys.state_file_bytes());
    files.space().set_borrowed_bytes(needed + plan.bytes);

    let mut copier = ValueCopier::new(files)?;
    for (version, value) in memory_only.iter().chain(&repaired) {
        copier.add([version], value)?;
    }

    // The repaired values were just copied from memory, so they are not read from their files.
    let repaired_names = BTreeSet::from_iter(repaired.iter().map(|(version, _)| version.digest()));
    let mut moved = versions_in(keys, &plan.files);
    moved.retain(|(_, version)| !repaired_names.contains(&version.digest()));
    let (moved_bytes, unreadable) = move_values(storage, &moved, &mut copier)?;
    copier.finish_file()?;
    storage.damage().on_stored(&repaired);

    // Ask for another snapshot only if this one has freed a file. That guarantees that garbage
    // collection terminates.
    let emptied = &plan.files - &unreadable;
    let has_freed = emptied.iter().any(|file| candidates.is_worthwhile(*file));
    let result = match (plan.is_partial, has_freed) {
        (false, _) => SaveResult::Done,
        (true, true) => SaveResult::MoreToFree,
        (true, false) => SaveResult::NoSpace,
    };

    let is_rescued = |file: &FileId| plan.files.contains(file) || !usage.contains_key(file);
    let rescued = bad_files.into_iter().filter(is_rescued).collect();
    let kept = usage.into_keys().filter(|file| !emptied.contains(file));
    let used = kept.chain(copier.synced_files().iter().copied()).collect();
    Ok(SavedSnapshot {
        bytes: from_memory as usize + moved_bytes,
        purpose,
        result,
        used_files: used,
        salvaged_files: rescued,
        log_snapshot: None,
    })
}

/// Copies the values of `moved`. Returns their size, and the files that have kept unreadable ones.
fn move_values(
    storage: &ValueStorage,
    moved: &[(ValueLocation, &Version)],
    copier: &mut ValueCopier,
) -> io::Result<(usize, BTreeSet<FileId>)> {
    let mut moved_bytes = 0;
    let mut unreadable = BTreeSet::new();
    let mut value = Vec::new();
    for sharing in moved.chunk_by(|(one, _), (other, _)| one == other) {
        let (location, first) = sharing[0];
        let versions = sharing.iter().map(|(_, version)| *version);

        value.resize(first.metadata().value_bytes as usize, 0);
        let read = storage.files().read(location, &mut value);
        let error = match &read {
            Ok(()) if first.has_value(&value) => None,
            Ok(()) => Some(storage.describe_failure(location, &"it is damaged")),
            Err(error) => Some(storage.describe_failure(location, error)),
        };
        if let Some(finding) = error {
            for version in versions.clone() {
                storage.report(version, Some(finding.clone()));
            }
        }

        if read.is_ok() {
            // Even damaged bytes are copied, so that their file can be deleted. The value keeps its
            // checksum, so the damage stays detectable.
            copier.add(versions, &value)?;
            moved_bytes += value.len();
        } else {
            // Keep the file: the error may be temporary, and this may be the value's last copy.
            unreadable.insert(location.file());
        }
    }
    Ok((moved_bytes, unreadable))
}

/// The versions whose values are in `files`, in the order in which a disk reads them fastest.
pub(crate) fn versions_in<'a>(
    keys: &'a Keys,
    files: &BTreeSet<FileId>,
) -> Vec<(ValueLocation, &'a Version)> {
    let mut found = Vec::new();
    if files.is_empty() {
        return found;
    }

    for version in keys.readable_versions() {
        if let Some(location) = version.location()
            && files.contains(&location.file())
        {
            found.push((location, version));
        }
    }
    found.sort_unstable_by_key(|(location, _)| *location);
    found
}
