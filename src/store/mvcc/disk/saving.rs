//! Saves a state, and empties the files that are mostly garbage on the way.
//!
//! A file is emptied when less than half of it is in use. So each copied byte frees at least two,
//! and the bytes that are written do not depend on the size of the state.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::sync::Arc;

use laconic_wal::StoreError;

use super::state_file;
use crate::snapshot::Snapshot;
use crate::state::Keys;
use crate::values::{Copier, FileId, Home, Vault, Version};

/// One save copies as much as this many of the smallest segments, or four times the state file.
const COPIED_SEGMENTS: u64 = 256;
/// It leaves the log room for this many.
const SPARE_SEGMENTS: u64 = 2;

/// The result of [`save`].
#[derive(Clone, Debug)]
pub struct Saved {
    /// How much was written.
    pub bytes: usize,
    /// Whether another save could free more.
    pub has_more: bool,
    /// The files that the state needs.
    pub(super) used: BTreeSet<FileId>,
}

pub(super) fn home(snapshot: &Snapshot) -> &Home {
    snapshot.state.keys.values.home.as_ref().expect("a member's state has files")
}

/// Writes and syncs a state file. This may run beside the log's writes, which must have reached the
/// state's index. Call [`super::Disk::retire`] afterwards.
///
/// # Errors
/// Any I/O error, or too little space. The other files remain valid.
pub fn save(snapshot: &Snapshot) -> Result<Saved, StoreError> {
    let (vault, name) = (&home(snapshot).vault, state_file::name(snapshot.state.index));
    let saved = place_values(vault, &snapshot.state.keys).and_then(|mut saved| {
        saved.bytes += state_file::write(vault, snapshot)?;
        // Removing a large file takes time, which the log's thread does not have.
        let mut files = vault.volume.files()?;
        for other in files.names()? {
            if state_file::index_of(&other).is_some_and(|index| index < snapshot.state.index) {
                let _ = files.remove(&other);
            }
        }
        Ok(saved)
    });
    saved.map_err(|source| StoreError::System { file: vault.volume.path_of(&name), source })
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

/// Writes the values that are only in memory, and those in sparse files.
fn place_values(vault: &Arc<Vault>, keys: &Keys) -> io::Result<Saved> {
    let (unit, unplaced) = (vault.segment_bytes as u64, keys.values.locate_all());
    let mut bytes: u64 = unplaced.iter().map(|version| version.numbers().value_bytes).sum();
    let needed = bytes + keys.index_bytes + SPARE_SEGMENTS * unit;
    let room = vault.volume.room()?.free.checked_sub(needed).ok_or(ErrorKind::StorageFull)?;
    let (used, mut candidates) = (usage(keys), Vec::new());
    // The rest of the last segment has entries that follow this state.
    let current = used.keys().copied().rfind(|file| file.is_segment());
    for (&file, &used) in used.iter().filter(|(file, _)| Some(**file) != current) {
        // Very small files count as sparse, or there would be more and more of them.
        let size = vault.volume.size(&file.name())?.max(unit / 4);
        candidates.extend((2 * used < size).then_some((used * 1_000 / size, used, file)));
    }
    candidates.sort_unstable();
    let mut left = room.min((COPIED_SEGMENTS * unit).max(4 * keys.index_bytes));
    let fits = |(_, used, _): &&(u64, u64, FileId)| {
        left.checked_sub(*used).map(|rest| left = rest).is_some()
    };
    let sparse = BTreeSet::from_iter(candidates.iter().take_while(fits).map(|(.., file)| *file));
    let has_more = (1..candidates.len()).contains(&sparse.len());

    let is_moved = |it: &&Version| it.place().is_some_and(|place| sparse.contains(&place.file()));
    let all = (!sparse.is_empty()).then(|| keys.readable());
    let mut moved = Vec::from_iter(all.into_iter().flatten().filter(is_moved));
    moved.sort_unstable_by_key(|version| version.place());
    moved.dedup_by_key(|version| version.place());
    let (mut copier, mut value) = (Copier::new(vault)?, Vec::new());
    for version in &unplaced {
        copier.add(version, &keys.values.read(version)?)?;
    }
    for (version, place) in moved.into_iter().filter_map(|it| Some((it, it.place()?))) {
        // A damaged value is copied too. It keeps its checksum, and must not stop all clean-ups.
        value.resize(version.numbers().value_bytes as usize, 0);
        vault.read(place, &mut value).map_err(|error| vault.fail(place, &error))?;
        copier.add(version, &value)?;
        bytes += value.len() as u64;
    }
    copier.finish_file()?;
    let kept = used.into_keys().filter(|file| !sparse.contains(file));
    let used = kept.chain(copier.finished.iter().copied()).collect();
    Ok(Saved { bytes: bytes as usize, has_more, used })
}
