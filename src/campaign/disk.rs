//! A virtual disk. Synced data survives a crash. Of unsynced data, a crash loses all, none or
//! random sectors, and may tear a sector. It may also undo changes of file names since the last
//! sync of the directory. `pages` has the faults of whole pages.

mod pages;

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use laconic_wal::{Files, PAGE_BYTES, Pages};

use crate::random_stream::{Probability, RandomStream};

/// The unit of (almost always) atomic writes.
const SECTOR_BYTES: usize = 512;

/// The offset of a write, and the bytes that it replaced.
type Replaced = (usize, Vec<u8>);

/// A file, as its reader sees it.
#[derive(Clone, Debug, Default)]
struct VirtualFile {
    content: Vec<u8>,
    /// What was written since the last sync, oldest first.
    unsynced: Vec<Replaced>,
    /// Writes that a failed sync skipped. The next sync wrongly treats them as written.
    left_out: Vec<Replaced>,
    /// The length of the prefix before the latest synced write. After the first sync it is the
    /// whole file, and before that `None`.
    settled: Option<usize>,
    /// The offsets of the pages that cannot be read until they are written whole.
    unreadable: BTreeSet<usize>,
}

/// The files of one replica.
#[derive(Clone, Debug)]
pub struct Disk {
    /// The files by inode number, because names can change.
    files: BTreeMap<u64, VirtualFile>,
    made: u64,
    /// The inode of each name, now and at the last sync of the directory.
    names: BTreeMap<String, u64>,
    synced_names: BTreeMap<String, u64>,
    /// Whether there is no room: nothing can be written.
    pub is_full: bool,
    page_bytes: usize,
    random: RandomStream,
}

impl Disk {
    /// The empty disk of the replica `rank`.
    pub fn new(seed: u64, rank: usize) -> Disk {
        Disk {
            files: BTreeMap::new(),
            made: 0,
            names: BTreeMap::new(),
            synced_names: BTreeMap::new(),
            is_full: false,
            page_bytes: PAGE_BYTES,
            random: RandomStream::new(seed, "disk", rank as u64),
        }
    }

    /// Flips one bit of synced data. A file's last write is spared, because damage there would look
    /// like a torn write.
    pub fn rot(&mut self) {
        let Disk { files, names, random, .. } = self;
        let settled = |file: &VirtualFile| file.settled.unwrap_or(0);
        let bytes: usize = names.values().filter_map(|file| files.get(file)).map(settled).sum();
        let mut at = random.below(bytes.max(1) as u64) as usize;
        for file in names.values() {
            let Some(file) = files.get_mut(file) else {
                continue;
            };
            let settled = settled(file);
            if at < settled {
                file.content[at] ^= 1 << random.below(8);
                return;
            }
            at -= settled;
        }
    }

    /// Truncates or removes the newest segment. The first segment is spared, because a replica that
    /// finds nothing starts as a new one.
    pub fn lose_end(&mut self, is_removed: bool) {
        let Disk { files, names, random, .. } = self;
        let is_segment = |name: &&String| name.starts_with("log-") && !name.ends_with("00000001");
        let Some(newest) = names.keys().rfind(is_segment).cloned() else {
            return;
        };
        if is_removed {
            names.remove(&newest);
        } else if let Some(file) = names.get(&newest).and_then(|file| files.get_mut(file)) {
            file.content.truncate(random.below(file.content.len().max(1) as u64) as usize);
            file.settled = file.settled.min(Some(file.content.len()));
        }
        self.synced_names = self.names.clone();
    }

    /// Keeps only the files of the subdirectory `directory`, under their names in there. All names
    /// must be synced.
    pub fn enter(&mut self, directory: &str) {
        assert!(self.names == self.synced_names, "a power loss could still change the names");
        let inner = self.names.iter().filter_map(|(name, file)| {
            Some((name.strip_prefix(directory)?.strip_prefix('/')?.to_owned(), *file))
        });
        self.names = inner.collect();
        self.synced_names = self.names.clone();
    }

    /// How many of `bytes` fit on the disk, and an error if not all do.
    fn room(&mut self, bytes: usize) -> (usize, io::Result<()>) {
        if self.is_full && bytes > 0 {
            let written = self.random.below(bytes as u64) as usize;
            return (written, Err(io::ErrorKind::StorageFull.into()));
        }
        (bytes, Ok(()))
    }

    /// The machine loses its power.
    pub fn crash(&mut self) {
        let Disk { files, names, synced_names, random, .. } = self;
        let mut known: Vec<String> = names.keys().chain(synced_names.keys()).cloned().collect();
        known.sort();
        known.dedup();
        for name in known {
            let before = synced_names.get(&name).copied();
            if before != names.get(&name).copied() && random.below(2) == 0 {
                match before {
                    Some(file) => names.insert(name, file),
                    None => names.remove(&name),
                };
            }
        }
        *synced_names = names.clone();
        files.retain(|file, _| names.values().any(|named| named == file));
        // Lose all unsynced sectors, none, or a random half.
        let lost = Probability::of([0.0, 0.5, 0.5, 1.0][random.below(4) as usize]);
        for file in files.values_mut() {
            let unsynced = std::mem::take(&mut file.unsynced).into_iter().rev();
            let left_out = std::mem::take(&mut file.left_out).into_iter().rev();
            for (at, before) in unsynced.chain(left_out) {
                let (first, rest) =
                    before.split_at((at.next_multiple_of(SECTOR_BYTES) - at).min(before.len()));
                let sectors = [first].into_iter().chain(rest.chunks(SECTOR_BYTES));
                let mut from = at + before.len();
                for sector in sectors.filter(|sector| !sector.is_empty()).rev() {
                    from -= sector.len();
                    if random.chance(lost) {
                        let is_torn = random.below(8) == 0;
                        let kept =
                            if is_torn { random.below(sector.len() as u64) as usize } else { 0 };
                        file.content[from + kept..from + sector.len()]
                            .copy_from_slice(&sector[kept..]);
                    }
                }
            }
        }
    }

    /// A sync of `name` fails. Like Linux, the disk then treats the data as written, although it is
    /// only in the cache.
    pub(crate) fn fail_sync(&mut self, name: &str) {
        if let Ok(file) = self.file(name) {
            file.left_out.append(&mut file.unsynced);
        }
    }

    /// The size of all files.
    pub(crate) fn bytes(&self) -> u64 {
        let files = self.names.values().filter_map(|file| self.files.get(file));
        files.map(|file| file.content.len() as u64).sum()
    }

    pub(crate) fn content(&mut self, name: &str) -> io::Result<&[u8]> {
        self.file(name).map(|file| &*file.content)
    }

    fn file(&mut self, name: &str) -> io::Result<&mut VirtualFile> {
        let file = self.names.get(name).and_then(|file| self.files.get_mut(file));
        file.ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    fn named(&mut self, name: &str) -> io::Result<u64> {
        self.names.remove(name).ok_or_else(|| io::ErrorKind::NotFound.into())
    }
}

impl Files for Disk {
    fn names(&mut self) -> io::Result<Vec<String>> {
        Ok(self.names.keys().cloned().collect())
    }

    fn read(&mut self, name: &str) -> io::Result<Vec<u8>> {
        self.check_readable(name, 0..usize::MAX)?;
        self.file(name).map(|file| file.content.clone())
    }

    fn create(&mut self, name: &str, bytes: usize) -> io::Result<()> {
        let (room, made) = self.room(bytes);
        self.made += 1;
        let content = vec![0; room];
        self.files.insert(self.made, VirtualFile { content, ..VirtualFile::default() });
        self.names.insert(name.to_owned(), self.made);
        made
    }

    fn write(&mut self, name: &str, at: usize, bytes: &[u8]) -> io::Result<()> {
        let (room, written) = self.room(bytes.len());
        let end = at + room;
        self.replace_pages(name, at..end)?;
        let file = self.file(name)?;
        file.content.resize(file.content.len().max(end), 0);
        file.unsynced.push((at, file.content[at..end].to_vec()));
        file.content[at..end].copy_from_slice(&bytes[..room]);
        file.settled = file.settled.map(|settled| settled.min(at));
        written
    }

    fn rename(&mut self, from: &str, to: &str) -> io::Result<()> {
        let file = self.named(from)?;
        self.names.insert(to.to_owned(), file);
        Ok(())
    }

    fn remove(&mut self, name: &str) -> io::Result<()> {
        self.named(name).map(drop)
    }

    fn sync(&mut self, name: &str) -> io::Result<()> {
        let VirtualFile { content, unsynced, left_out, settled, .. } = self.file(name)?;
        if let Some(first) = unsynced.iter().map(|(at, _)| *at).min() {
            *settled = Some(settled.map_or(content.len(), |_| first));
        }
        for (at, before) in unsynced.drain(..) {
            // Rewriting a skipped range makes it durable.
            let end = at + before.len();
            left_out.retain(|(other, bytes)| *other >= end || other + bytes.len() <= at);
        }
        Ok(())
    }

    fn sync_folder(&mut self) -> io::Result<()> {
        self.synced_names = self.names.clone();
        let names = &self.names;
        self.files.retain(|file, _| names.values().any(|named| named == file));
        Ok(())
    }

    fn path(&self, name: &str) -> String {
        name.to_owned()
    }

    fn page_bytes(&self) -> usize {
        self.page_bytes
    }

    fn read_pages(&mut self, name: &str) -> io::Result<Pages> {
        self.sync(name)?;
        let file = self.file(name)?;
        // Only the cache has had these writes.
        for (at, before) in file.left_out.drain(..).rev() {
            file.content[at..at + before.len()].copy_from_slice(&before);
        }
        let unreadable = file.unreadable.iter().copied().collect();
        Ok(Pages { content: file.content.clone(), unreadable })
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::shared_files::SharedFiles;
    use laconic_raft::{Entry, Incarnation, Member, Micros, Stored, Unstored};
    use laconic_records::{Address, Membership};
    use laconic_wal::{Owner, Store, StoreError};

    /// A change of what is `known`: some entries more, perhaps in the place of others that are not
    /// committed.
    fn draw(random: &mut RandomStream, term: u64, known: &Stored) -> Unstored {
        let after = known.log.last_index().saturating_sub(random.below(3)).max(known.commit);
        let entry = |length: u64| {
            let command = Arc::from(vec![term as u8; length as usize]);
            Entry { term, command }
        };
        Unstored {
            term,
            voted_for: Some(Member(random.below(3) as u8)),
            longest_promise: Micros(term),
            commit: after,
            after,
            entries: (0..random.below(5)).map(|_| entry(random.below(700))).collect(),
        }
    }

    /// The incarnations that are stored with `term`. They change in every third term.
    fn incarnations_in(term: u64) -> Arc<[Incarnation]> {
        let incarnation = Incarnation { number: term as u32 / 3, mark: 7 };
        vec![incarnation; (term as usize / 3).min(3)].into()
    }

    fn is_needed(entry: &Entry) -> bool {
        entry.command.len().is_multiple_of(2)
    }

    /// Whether all of `expected` was found, but for entries that a snapshot may leave out.
    fn is_like(found: &Stored, expected: &Stored) -> bool {
        let state = |one: &Stored| (one.term, one.voted_for, one.longest_promise, one.commit);
        let (last, cleaned) = (expected.log.last_index(), found.log.cleaned_through());
        let is_same = |index: u64| match (found.log.entry(index), expected.log.entry(index)) {
            (Some(one), Some(other)) => {
                let is_left_out = index <= cleaned && one.command.is_empty() && !is_needed(other);
                one == other || (is_left_out && one.term == other.term)
            }
            _ => false,
        };
        state(found) == state(expected) && found.log.last_index() == last && (1..=last).all(is_same)
    }

    /// Puts a snapshot in the place of the first segments, if one of them would be free.
    fn clean(store: &mut Store<SharedFiles>, known: &Stored) -> Result<(), StoreError> {
        let mut log = known.log.clone();
        log.clean(known.commit, is_needed);
        let rows = log.cleaned().map(|(last, entry)| (last, entry.clone())).collect();
        let Some(snapshot) = store.snapshot(rows) else {
            return Ok(());
        };
        snapshot.write(store.files())?;
        store.retire(&snapshot)
    }

    /// The power fails after any operation and loses any part of the unsynced data. Stored batches
    /// must survive, and the batch in progress must be complete or absent. Some syncs fail, and
    /// later ones wrongly report success.
    fn check_crashes(seeds: usize) {
        let members = Membership::new(Address(1), &[Address(0), Address(2)]).unwrap();
        let (mut crashes, mut lost, mut kept, mut cleaned) = (0, 0, 0, 0);
        for seed in 0..seeds as u64 {
            let mut random = RandomStream::new(seed, "test", 0);
            let files = SharedFiles::new(seed);
            // The valid states: the last stored one, and the one being stored.
            let mut possible = vec![Stored::default()];
            let mut term = 0;
            for _ in 0..8 {
                let copy = files.disk().clone();
                let found = Store::open(copy, &Owner::of(&members), (9, None), 2_048);
                let (store, opened) = found.unwrap_or_else(|error| panic!("seed {seed}: {error}"));
                assert_eq!(store.lives(), incarnations_in(opened.stored.term), "seed {seed}");
                let place = possible.iter().position(|one| is_like(&opened.stored, one));
                assert!(place.is_some(), "seed {seed}: {:?}", opened.stored);
                cleaned += usize::from(opened.stored.log.cleaned_through() > 0);
                kept += usize::from(place == Some(1));
                lost += usize::from(possible.len() == 2 && place == Some(0));
                let mut known = opened.stored;
                files.fail_after(random.below(40));
                // It may also fail while the store is opened.
                let mut opened = Store::open(files.clone(), &Owner::of(&members), (9, None), 2_048);
                while let Ok((store, _)) = &mut opened {
                    possible = vec![known.clone()];
                    term += 1;
                    let unstored = draw(&mut random, term, &known);
                    let mut next = known.clone();
                    next.take_in(&unstored);
                    store.set_lives(&incarnations_in(term));
                    if store.write(&unstored).and_then(|_| store.sync()).is_err() {
                        possible.push(next);
                        break;
                    }
                    known = next;
                    possible = vec![known.clone()];
                    if random.below(3) == 0 && clean(store, &known).is_err() {
                        break;
                    }
                }
                drop(opened);
                crashes += 1;
                // Or the process alone has failed. Then nothing is lost until the power fails, too.
                if random.below(3) > 0 {
                    files.disk().crash();
                }
            }
        }
        assert!(crashes > 5 * seeds, "{crashes}");
        assert!(lost > seeds / 2 && kept > seeds / 2, "{lost} {kept}");
        assert!(cleaned > seeds / 2, "{cleaned}");
    }

    #[test]
    fn stored_data_survives_every_crash() {
        check_crashes(200);
    }

    #[test]
    #[ignore = "slow"]
    fn slow_stored_data_survives_every_crash() {
        check_crashes(2_000);
    }

    #[test]
    fn a_truncated_segment_rots_in_what_is_left() {
        let name = "log-00000002";
        for mut disk in (1..=8).map(|seed| Disk::new(seed, 0)) {
            disk.create(name, 0).unwrap();
            disk.write(name, 0, &[0; 4_000]).unwrap();
            disk.sync(name).unwrap();
            disk.lose_end(false);
            disk.rot();
            assert_eq!(disk.content(name).unwrap().iter().filter(|byte| **byte != 0).count(), 1);
        }
    }
}
