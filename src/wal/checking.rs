//! Reads a log without changing it, also while its member runs.

use std::io;

use laconic_raft::{Stored, Unstored};

use super::names::SEGMENT;
use super::{Files, Owner, Pages, Store, StoreError, Volume};

/// Checks the snapshot and the segments that the log of `owner` needs. It writes nothing, and may
/// run beside the log's writes. Damage to the very last batch can pass for a write in progress.
///
/// # Errors
/// The first damage, or any I/O error.
pub fn check_log(volume: &dyn Volume, owner: &Owner) -> Result<(), StoreError> {
    let mut found = read(volume, owner);
    // A concurrent write or snapshot can make one pass see a state that never existed. Real damage
    // shows again in the next pass.
    while let Err(earlier) = found {
        found = read(volume, owner);
        if found.as_ref().is_err_and(|error| error.to_string() == earlier.to_string()) {
            break;
        }
    }
    found
}

fn read(volume: &dyn Volume, owner: &Owner) -> Result<(), StoreError> {
    read_log(volume, owner, |stored, _| stored.log.clean(stored.commit, |_| false)).map(drop)
}

/// Reads the log of `owner` without changing any file. `on_batch` gets the state after each batch,
/// and that batch. It may drop entries from the state, which is returned at the end.
///
/// # Errors
/// The first damage, or any I/O error.
pub fn read_log(
    volume: &dyn Volume,
    owner: &Owner,
    mut on_batch: impl FnMut(&mut Stored, &Unstored),
) -> Result<Stored, StoreError> {
    let failed = |source| StoreError::System { file: volume.path_of(""), source };
    let mut store = Store::unopened(volume.files().map_err(failed)?, owner, (0, None), 0);
    let (stored, _) = store.read(Some(&mut |stored, _, batch| on_batch(stored, batch)))?;
    if store.segments.is_empty() {
        return Err(StoreError::Missing { file: volume.path_of(&SEGMENT.name(1)) });
    }
    Ok(stored)
}

impl Files for Box<dyn Files> {
    fn names(&mut self) -> io::Result<Vec<String>> {
        (**self).names()
    }

    fn read(&mut self, name: &str) -> io::Result<Vec<u8>> {
        (**self).read(name)
    }

    fn create(&mut self, name: &str, bytes: usize) -> io::Result<()> {
        (**self).create(name, bytes)
    }

    fn write(&mut self, name: &str, at: usize, bytes: &[u8]) -> io::Result<()> {
        (**self).write(name, at, bytes)
    }

    fn rename(&mut self, from: &str, to: &str) -> io::Result<()> {
        (**self).rename(from, to)
    }

    fn remove(&mut self, name: &str) -> io::Result<()> {
        (**self).remove(name)
    }

    fn sync(&mut self, name: &str) -> io::Result<()> {
        (**self).sync(name)
    }

    fn sync_folder(&mut self) -> io::Result<()> {
        (**self).sync_folder()
    }

    fn path(&self, name: &str) -> String {
        (**self).path(name)
    }

    fn page_bytes(&self) -> usize {
        (**self).page_bytes()
    }

    fn keep_in(&mut self, directory: &str, name: &str) -> io::Result<()> {
        (**self).keep_in(directory, name)
    }

    fn read_pages(&mut self, name: &str) -> io::Result<Pages> {
        (**self).read_pages(name)
    }
}
