//! A member's files: the replica's write-ahead log, and one `state-INDEX` file with a snapshot.
//!
//! A state file is synced before the log gives up any entry that it covers (rule R45).

use std::io;
use std::sync::Arc;

use laconic_raft::{Incarnation, Index, Member, Stored, Unstored};
use laconic_records::Membership;
use laconic_wal::{Files, Owner, Store, StoreError};

use crate::snapshot::Snapshot;
use crate::state::{Members, RANKS, State};

const PREFIX: &str = "state-";
const UNFINISHED: &str = ".new";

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
    /// The state machine at its last snapshot.
    pub state: State,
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

fn name(index: Index) -> String {
    format!("{PREFIX}{index:020}")
}

fn index_of(name: &str) -> Option<Index> {
    name.strip_prefix(PREFIX)?.parse().ok()
}

fn failed(files: &impl Files, name: &str, source: io::Error) -> StoreError {
    StoreError::System { file: files.path(name), source }
}

/// Writes and syncs a state file, and returns its size. This may run beside the log's writes. Call
/// [`Disk::retire`] afterwards.
///
/// # Errors
/// Any I/O error. The other files remain valid.
pub fn save(files: &mut impl Files, snapshot: &Snapshot) -> Result<usize, StoreError> {
    let name = name(snapshot.state.index);
    let (unfinished, mut size) = (format!("{name}{UNFINISHED}"), 0);
    let saved = files.create(&unfinished, 0).and_then(|()| {
        snapshot.encode(|piece| {
            size += piece.len();
            files.write(&unfinished, size - piece.len(), piece)
        })?;
        files.sync(&unfinished)?;
        files.rename(&unfinished, &name)?;
        files.sync_folder()
    });
    saved.map(|()| size).map_err(|source| {
        // The log may need the space.
        let _ = files.remove(&unfinished);
        failed(files, &name, source)
    })
}

impl<F: Files> Disk<F> {
    /// Opens or creates the files of the member with rank `me` and first incarnation `since`.
    /// `initial` are the members that founded the cluster, and `id` is a random number.
    ///
    /// # Errors
    /// If the files are damaged, belong to another member, or cannot be used.
    pub fn open(
        files: F,
        me: Member,
        since: u32,
        initial: &Members,
        id: u64,
        segment_bytes: usize,
    ) -> Result<(Disk<F>, Recovered), StoreError> {
        let owner = Owner::of(&Membership::of_ranks(me, RANKS));
        let (mut store, opened) =
            Store::open(files, &owner, (id, (since > 0).then_some(since)), segment_bytes)?;
        let mut stored = Stored { begun_with: initial.slots.len(), ..opened.stored };
        let files = store.files();
        // After a process crash, a state file's name may not be synced yet.
        let names = files
            .sync_folder()
            .and_then(|()| files.names())
            .map_err(|source| failed(files, "", source))?;
        let saved = names.iter().filter_map(|name| index_of(name)).max().unwrap_or(0);
        if saved < stored.log.cleaned_through() {
            return Err(StoreError::Missing {
                file: files.path(&name(stored.log.cleaned_through())),
            });
        }
        let mut state = State::new(initial.clone());
        if saved > 0 {
            let snapshot = files.read(&name(saved)).and_then(|bytes| Snapshot::decode(&*bytes));
            let snapshot = snapshot.map_err(|source| failed(files, &name(saved), source))?;
            let last = snapshot.base.last();
            if !stored.log.holds(last) {
                // A crash interrupted the installation of this snapshot.
                store.replace_log(last.term, snapshot.rows())?;
                stored.log = snapshot.base;
                if last.term > stored.term {
                    (stored.term, stored.voted_for) = (last.term, None);
                }
            }
            stored.commit = stored.commit.max(saved);
            state = snapshot.state;
        }
        let (incarnation, incarnations, torn) = (opened.life, store.lives(), opened.torn);
        let mut disk = Disk { store, saved, last: state_of(&stored) };
        let recovered = Recovered { stored, state, incarnation, incarnations, torn };
        disk.remove(|name| name.starts_with(PREFIX) && index_of(name) != Some(saved))?;
        Ok((disk, recovered))
    }

    /// Writes a job, and returns its size. It is durable after [`Disk::sync`].
    ///
    /// # Errors
    /// Any I/O error. The member must then stop.
    pub fn write(&mut self, job: &WriteJob) -> Result<usize, StoreError> {
        let mut size = 0;
        if let Some(snapshot) = &job.snapshot {
            size = save(self.store.files(), snapshot)?;
            self.store.replace_log(snapshot.base.last().term, snapshot.rows())?;
            self.drop_before(snapshot)?;
        }
        self.store.set_lives(&job.incarnations);
        let after = job.unstored.after + job.unstored.entries.len() as Index;
        self.last = Unstored { after, entries: Arc::default(), ..job.unstored };
        Ok(size + self.store.write(&job.unstored)?)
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

    /// Removes the files that the saved `snapshot` replaces. No write or save may be in progress.
    ///
    /// # Errors
    /// Any I/O error. The files remain valid.
    pub fn retire(&mut self, snapshot: &Snapshot) -> Result<(), StoreError> {
        // An earlier save may have failed to remove its file.
        self.remove(|name| name.starts_with(PREFIX) && name.ends_with(UNFINISHED))?;
        self.drop_before(snapshot)
    }

    fn drop_before(&mut self, snapshot: &Snapshot) -> Result<(), StoreError> {
        self.saved = self.saved.max(snapshot.state.index);
        let saved = self.saved;
        self.remove(|name| index_of(name).is_some_and(|index| index < saved))?;
        if snapshot.state.index == saved
            && let Some(front) = self.store.snapshot(snapshot.rows())
        {
            front.write(self.store.files())?;
            self.store.retire(&front)?;
        }
        Ok(())
    }

    fn remove(&mut self, is_obsolete: impl Fn(&str) -> bool) -> Result<(), StoreError> {
        let files = self.store.files();
        let removed = files.names().and_then(|names| {
            names.iter().filter(|name| is_obsolete(name)).try_for_each(|name| files.remove(name))
        });
        removed.map_err(|source| failed(files, "", source))
    }

    /// The folder.
    pub const fn files(&mut self) -> &mut F {
        self.store.files()
    }
}
