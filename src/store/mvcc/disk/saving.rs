//! Saves a state, and empties the files that are mostly garbage on the way.
//!
//! A file is *sparse* when less than half of it is in use, and only then is it emptied. So each
//! copied byte frees at least two, and the bytes written do not depend on the size of the state.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};

use laconic_wal::StoreError;

use super::state_file;
use crate::snapshot::Snapshot;
use crate::state::Keys;
use crate::values::{Copier, FileId, Place, Storage, ValueFiles, Version};

/// One save copies as much as this many of the smallest segments, or four times the state file.
const COPIED_SEGMENTS: u64 = 256;
/// A save leaves the log room for this many of the smallest segments.
const SPARE_SEGMENTS: u64 = 2;

/// How a save has ended, for the member that asked for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SaveResult {
    /// The snapshot is saved, and another would free no more space.
    Done,
    /// The snapshot is saved, but it had time or room to empty only some of the sparse files.
    MoreToFree,
    /// The earlier snapshot and the log remain in use.
    Failed,
}

/// What [`save`] has written.
#[derive(Clone, Debug)]
pub struct Saved {
    /// The size of the state file and the copies.
    pub bytes: usize,
    /// What to tell the member, once the older files are retired.
    pub result: SaveResult,
    /// The files that the state needs.
    pub(super) used: BTreeSet<FileId>,
}

/// A file that is mostly garbage. The emptiest sorts first, because it frees most for its cost.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Sparse {
    used_per_mille: u64,
    used_bytes: u64,
    file: FileId,
}

pub(super) fn storage(snapshot: &Snapshot) -> &Storage {
    snapshot.state.keys.values().storage().expect("a member's state has files")
}

/// Writes and syncs a state file. This may run beside the log's writes, which must have reached the
/// state's index. Call [`super::Disk::retire`] afterwards.
///
/// # Errors
/// Any I/O error, or too little space. The other files remain valid.
pub fn save(snapshot: &Snapshot) -> Result<Saved, StoreError> {
    write_files(snapshot).map_err(|source| {
        let name = state_file::name(snapshot.state.index);
        StoreError::System { file: storage(snapshot).files().volume().path_of(&name), source }
    })
}

fn write_files(snapshot: &Snapshot) -> io::Result<Saved> {
    let storage = storage(snapshot);
    let files = storage.files();
    let mut saved = copy_values(storage, &snapshot.state.keys)?;
    saved.bytes += state_file::write(files, snapshot)?;
    // Retiring would remove the older state files too. But that takes time, which the log's thread
    // does not have.
    let mut folder = files.volume().files()?;
    for name in folder.names()? {
        if state_file::index_of(&name).is_some_and(|index| index < snapshot.state.index) {
            let _ = folder.remove(&name);
        }
    }
    Ok(saved)
}

/// Copies the values that are only in memory, and those in sparse files.
fn copy_values(storage: &Storage, keys: &Keys) -> io::Result<Saved> {
    let files = storage.files();
    let segment_bytes = files.segment_bytes() as u64;
    let unplaced = keys.values().locate_all();
    let unplaced_bytes: u64 = unplaced.iter().map(|version| version.numbers().value_bytes).sum();

    let needed = unplaced_bytes + keys.state_file_bytes() + SPARE_SEGMENTS * segment_bytes;
    let room = files.volume().room()?.free.checked_sub(needed).ok_or(ErrorKind::StorageFull)?;
    // The limit keeps one save short. It grows with the state file, which each save writes anew.
    let max_copied = (COPIED_SEGMENTS * segment_bytes).max(4 * keys.state_file_bytes());
    let usage = usage(keys);
    let sparse = sparse_files(files, &usage)?;
    let emptied = first_that_fit(&sparse, room.min(max_copied));
    // If not even one file fits, another save would do no better.
    let has_more = !emptied.is_empty() && emptied.len() < sparse.len();

    let moved = versions_in(keys, &emptied);
    let mut copier = Copier::new(files)?;
    for version in &unplaced {
        copier.add(version, &keys.values().read(version)?)?;
    }
    let mut moved_bytes = 0;
    let mut value = Vec::new();
    for (place, version) in moved {
        // A damaged value is copied too. It keeps its checksum, and must not stop all clean-ups.
        value.resize(version.numbers().value_bytes as usize, 0);
        files.read(place, &mut value).map_err(|error| files.note_failure(place, &error))?;
        copier.add(version, &value)?;
        moved_bytes += value.len();
    }
    copier.finish_file()?;

    let kept = usage.into_keys().filter(|file| !emptied.contains(file));
    Ok(Saved {
        bytes: unplaced_bytes as usize + moved_bytes,
        result: if has_more { SaveResult::MoreToFree } else { SaveResult::Done },
        used: kept.chain(copier.finished().iter().copied()).collect(),
    })
}

/// How many bytes of each file the versions need.
fn usage(keys: &Keys) -> BTreeMap<FileId, u64> {
    let mut used = BTreeMap::new();
    for version in keys.readable() {
        if let Some(place) = version.place() {
            *used.entry(place.file()).or_default() += version.numbers().value_bytes;
        }
    }
    used
}

/// The sparse files, the emptiest first.
fn sparse_files(files: &ValueFiles, usage: &BTreeMap<FileId, u64>) -> io::Result<Vec<Sparse>> {
    // The rest of the last segment is no garbage: it has entries that follow this state.
    let last_segment = usage.keys().copied().rfind(|file| file.is_segment());
    // Very small files count as sparse, or there would be more and more of them.
    let min_size = files.segment_bytes() as u64 / 4;
    let mut sparse = Vec::new();
    for (&file, &used_bytes) in usage {
        if Some(file) == last_segment {
            continue;
        }
        let size = files.volume().size(&file.name())?.max(min_size);
        if 2 * used_bytes < size {
            sparse.push(Sparse { used_per_mille: used_bytes * 1_000 / size, used_bytes, file });
        }
    }
    sparse.sort_unstable();
    Ok(sparse)
}

/// The first of the `sparse` files, as long as their values fit into `room`.
fn first_that_fit(sparse: &[Sparse], mut room: u64) -> BTreeSet<FileId> {
    let mut chosen = BTreeSet::new();
    for candidate in sparse {
        if candidate.used_bytes > room {
            break;
        }
        room -= candidate.used_bytes;
        chosen.insert(candidate.file);
    }
    chosen
}

/// The versions whose values are in `files`, in the order in which a disk reads them fastest.
fn versions_in<'a>(keys: &'a Keys, files: &BTreeSet<FileId>) -> Vec<(Place, &'a Version)> {
    let mut found = Vec::new();
    if files.is_empty() {
        return found;
    }
    for version in keys.readable() {
        if let Some(place) = version.place()
            && files.contains(&place.file())
        {
            found.push((place, version));
        }
    }
    found.sort_unstable_by_key(|(place, _)| *place);
    // The keys can list a version twice.
    found.dedup_by_key(|(place, _)| *place);
    found
}
