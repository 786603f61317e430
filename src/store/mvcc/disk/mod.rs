//! A member's files: the replica's write-ahead log, one `state-INDEX` file, and copied values.
//!
//! A state file is synced before the log gives up any entry that it covers (rule R45). A segment
//! that the log has given up stays as long as it holds values.

mod saving;
mod state_file;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::sync::Arc;

use laconic_raft::{Incarnation, Index, Member, Stored, Unstored};
use laconic_records::Membership;
use laconic_wal::{Files, Owner, Store, StoreError, command_offsets};

pub use saving::{Saved, save};

use crate::apply::{ApplyJob, Unreadable};
use crate::snapshot::Snapshot;
use crate::state::{Keys, Members, RANKS, State};
use crate::values::{FileId, Place, Positions, Vault};
use saving::home;
use state_file::{PREFIX, UNFINISHED, index_of, name};

/// A segment has up to this many times the least size. It grows by one for each so many files, so
/// that a large store has few.
const MAX_GROWTH: usize = 16;
const FILES_PER_GROWTH: usize = 4;
/// A start keeps as much of the applied log in memory as this many of the smallest segments.
const KEPT_SEGMENTS: u64 = 4;

/// One write and its sync.
#[derive(Clone, Debug)]
pub struct WriteJob {
    /// A snapshot from the leader, which replaces the log first.
    pub snapshot: Option<Snapshot>,
    /// The core's state and new entries.
    pub unstored: Unstored,
    /// The latest known incarnation of each member.
    pub incarnations: Arc<[Incarnation]>,
}

/// What a member reads from its disk when it starts.
#[derive(Clone, Debug)]
pub struct Recovered {
    /// The core's state.
    pub stored: Stored,
    /// The state machine after the entries that are known to be committed.
    pub state: State,
    /// How many of those follow the state file, and their size.
    pub replayed: (u64, u64),
    /// The incarnation that starts now.
    pub incarnation: u32,
    /// The latest known incarnation of each member.
    pub incarnations: Arc<[Incarnation]>,
    /// The file and offset of an incomplete last write, which was dropped.
    pub torn: Option<(String, usize)>,
}

/// A member's files.
#[derive(Debug)]
pub struct Disk<F> {
    store: Store<F>,
    vault: Arc<Vault>,
    /// Where the current state learns the places of its values.
    positions: Arc<Positions>,
    /// How many files had values at the last snapshot, and the segment at that time.
    counted: (usize, u64),
    /// The index of the newest complete state file.
    saved: Index,
    /// The state after the last write, without entries.
    last: Unstored,
}

/// A write that changes nothing in `stored`.
pub(crate) fn state_of(stored: &Stored) -> Unstored {
    let Stored { term, voted_for, longest_promise, commit, .. } = *stored;
    let (after, entries) = (stored.log.last_index(), Arc::default());
    Unstored { term, voted_for, longest_promise, commit, after, entries }
}

fn failed(files: &impl Files, name: &str, source: io::Error) -> StoreError {
    StoreError::System { file: files.path(name), source }
}

/// Notes where a batch that begins at the byte `at` of `segment` has its commands.
fn note(positions: &Positions, (segment, at): (u64, usize), batch: &Unstored) {
    let place = |offset| Place::new(FileId::segment(segment), at + offset);
    positions.note(batch.after, &batch.entries, command_offsets(&batch.entries).map(place));
}

/// Applies what `stored` knows to be committed, and forgets most of it. So a start needs no memory
/// for the whole log. Returns the size of those entries.
fn catch_up(state: &mut State, stored: &mut Stored, kept_bytes: u64) -> Result<u64, Unreadable> {
    let (log, last) = (&mut stored.log, stored.commit);
    if last <= state.index || last > log.last_index() || state.index < log.cleaned_through() {
        return Ok(0);
    }
    let entries = log.range(state.index + 1, last);
    let bytes = entries.iter().map(|entry| entry.command.len() as u64).sum();
    let own = std::mem::replace(state, State::new(Members::default()));
    let (digests, release) = (VecDeque::new(), own.keys.compacted());
    *state = ApplyJob { state: own, entries, digests, release, origin: None }.run()?.state;
    if log.encoded_bytes(log.cleaned_through() + 1, last) > 2 * kept_bytes {
        log.clean(log.back_from(last, u64::MAX, kept_bytes) - 1, |_| false);
    }
    Ok(bytes)
}

/// Checks that each file has the length in `ends`.
fn check_lengths(vault: &Vault, ends: &BTreeMap<FileId, u64>) -> Result<(), StoreError> {
    ends.iter().try_for_each(|(file, end)| {
        let (size, file) = (vault.volume.size(&file.name()), vault.volume.path_of(&file.name()));
        match size.map(|size| (size as usize, *end as usize)) {
            Ok((found, made)) if found < made => Err(StoreError::Shortened { file, found, made }),
            Ok(_) => Ok(()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                Err(StoreError::Missing { file })
            }
            Err(source) => Err(StoreError::System { file, source }),
        }
    })
}

impl<F: Files> Disk<F> {
    /// Opens or creates the files of the member with rank `me` and first incarnation `since`.
    /// `initial` are the members that founded the cluster, and `id` is a random number. `vault` is
    /// the same folder as `files`.
    ///
    /// # Errors
    /// If the files are damaged, belong to another member, or cannot be used.
    pub fn open(
        mut files: F,
        vault: &Arc<Vault>,
        me: Member,
        since: u32,
        initial: &Members,
        id: u64,
    ) -> Result<(Disk<F>, Recovered), StoreError> {
        // After a process crash, a state file's name may not be synced yet.
        let names = files.sync_folder().and_then(|()| files.names());
        let names = names.map_err(|source| failed(&files, "", source))?;
        let saved = names.iter().filter_map(|name| index_of(name)).max().unwrap_or(0);
        let (mut snapshot, ends) = if saved > 0 {
            state_file::read(vault, saved).map_err(|source| failed(&files, &name(saved), source))?
        } else {
            let state = State { keys: Keys::in_vault(vault), ..State::new(initial.clone()) };
            (Snapshot { base: Default::default(), state }, BTreeMap::new())
        };
        check_lengths(vault, &ends)?;
        let (positions, last) = (home(&snapshot).positions.clone(), snapshot.base.last());
        let (mut replayed, kept_bytes) = (Ok(0), KEPT_SEGMENTS * vault.segment_bytes as u64);
        let on_batch = |stored: &mut Stored, at, batch: &Unstored| {
            note(&positions, at, batch);
            if let Ok(bytes) = replayed
                && stored.log.holds(last)
            {
                replayed = catch_up(&mut snapshot.state, stored, kept_bytes).map(|it| it + bytes);
            }
        };
        let (owner, joined) =
            (Owner::of(&Membership::of_ranks(me, RANKS)), (since > 0).then_some(since));
        let (mut store, opened) =
            Store::open_keeping(files, &owner, (id, joined), vault.segment_bytes, on_batch)?;
        let bytes = replayed.map_err(|error| failed(store.files(), "", io::Error::other(error)))?;
        let mut stored = Stored { begun_with: initial.slots.len(), ..opened.stored };
        if snapshot.state.index < stored.log.cleaned_through() {
            let file = store.files().path(&name(stored.log.cleaned_through()));
            return Err(StoreError::Missing { file });
        }
        if !stored.log.holds(last) {
            // A crash interrupted the installation of this snapshot.
            store.replace_log(last.term, snapshot.rows())?;
            positions.clear();
            stored.log = snapshot.base;
            if last.term > stored.term {
                (stored.term, stored.voted_for) = (last.term, None);
            }
        }
        let (state, incarnation, incarnations) = (snapshot.state, opened.life, store.lives());
        stored.commit = stored.commit.max(state.index);
        let (vault, last, counted) =
            (vault.clone(), state_of(&stored), (ends.len(), store.segments().1));
        let mut disk = Disk { store, vault, positions, counted, saved, last };
        disk.remove(|name| name.starts_with(PREFIX) && index_of(name) != Some(saved))?;
        let unused = disk.unused(&ends.into_keys().collect())?;
        disk.remove(|name| FileId::of(name).is_some_and(|file| unused.contains(&file)))?;
        let (replayed, torn) = ((state.index - saved, bytes), opened.torn);
        Ok((disk, Recovered { stored, state, replayed, incarnation, incarnations, torn }))
    }

    /// Writes a job, and returns its size. It is durable after [`Disk::sync`].
    ///
    /// # Errors
    /// Any I/O error. The member must then stop.
    pub fn write(&mut self, job: &WriteJob) -> Result<usize, StoreError> {
        let mut size = 0;
        if let Some(snapshot) = &job.snapshot {
            let saved = save(snapshot)?;
            self.store.replace_log(snapshot.base.last().term, snapshot.rows())?;
            self.drop_before(snapshot, &saved)?;
            (size, self.positions) = (saved.bytes, home(snapshot).positions.clone());
        }
        let files = self.counted.0 + (self.store.segments().1 - self.counted.1) as usize;
        let growth = (files / FILES_PER_GROWTH).clamp(1, MAX_GROWTH);
        self.store.set_segment_bytes(growth * self.vault.segment_bytes);
        self.store.set_lives(&job.incarnations);
        let after = job.unstored.after + job.unstored.entries.len() as Index;
        self.last = Unstored { after, entries: Arc::default(), ..job.unstored };
        size += self.store.write(&job.unstored)?;
        note(&self.positions, self.store.last_batch(), &job.unstored);
        Ok(size)
    }

    /// Syncs the last write.
    ///
    /// # Errors
    /// Any I/O error. The member must then stop.
    pub fn sync(&mut self) -> Result<(), StoreError> {
        self.store.sync()
    }

    /// Adds an empty write before a member stops. No damage to the write before it can then look
    /// like a power loss (rule R55).
    ///
    /// # Errors
    /// Any I/O error.
    pub fn seal(&mut self) -> Result<(), StoreError> {
        self.store.write(&self.last)?;
        self.store.sync()
    }

    /// Gives up the files that the `saved` snapshot replaces, for [`Vault::remove_unused`].
    /// No write or save may be in progress.
    ///
    /// # Errors
    /// Any I/O error. The files remain valid.
    pub fn retire(&mut self, snapshot: &Snapshot, saved: &Saved) -> Result<(), StoreError> {
        // An earlier save may have failed to remove its file.
        self.remove(|name| name.starts_with(PREFIX) && name.ends_with(UNFINISHED))?;
        self.drop_before(snapshot, saved)
    }

    fn drop_before(&mut self, snapshot: &Snapshot, saved: &Saved) -> Result<(), StoreError> {
        self.saved = self.saved.max(snapshot.state.index);
        let newest = self.saved;
        if snapshot.state.index == newest {
            // The last list may name files of this snapshot, if that was on its way then.
            self.vault.set_unused(*home(snapshot).pin, Vec::new());
            if let Some(front) = self.store.snapshot(snapshot.rows()) {
                front.write(self.store.files())?;
                self.store.retire(&front)?;
            }
            let unused = self.unused(&saved.used)?;
            self.vault.set_unused(*home(snapshot).pin, unused);
            self.counted = (saved.used.len(), self.store.segments().1);
        }
        self.remove(|name| index_of(name).is_some_and(|index| index < newest))
    }

    /// The files that neither the log needs, nor a state whose values are in `used`.
    fn unused(&mut self, used: &BTreeSet<FileId>) -> Result<Vec<FileId>, StoreError> {
        let all = self.vault.files().map_err(|source| failed(self.store.files(), "", source))?;
        let is_in_log =
            |file: &FileId| file.is_segment() && file.number() >= self.store.segments().0;
        Ok(all.difference(used).copied().filter(|file| !is_in_log(file)).collect())
    }

    fn remove(&mut self, is_obsolete: impl Fn(&str) -> bool) -> Result<(), StoreError> {
        let files = self.store.files();
        let removed = files.names().and_then(|names| {
            names.iter().filter(|name| is_obsolete(name)).try_for_each(|name| files.remove(name))
        });
        removed.map_err(|source| failed(files, "", source))
    }

    /// The first segment that the log needs, and the current one.
    pub fn segments(&self) -> (u64, u64) {
        self.store.segments()
    }

    /// The folder.
    pub const fn files(&mut self) -> &mut F {
        self.store.files()
    }
}
