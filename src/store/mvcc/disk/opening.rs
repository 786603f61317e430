//! Reads a member's files at its start: the newest state file, and then the log.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::sync::Arc;

use laconic_raft::log::Log;
use laconic_raft::{Entry, Incarnation, Loss, Member, Stored, Unstored};
use laconic_records::Membership;
use laconic_wal::names::STATE;
use laconic_wal::repair::parity_repair::{ParityRepairs, repair_from_parity};
use laconic_wal::{Files, Owner, Store, StoreError};

use super::damaged::{self, Repair};
use super::saving::storage;
use super::state_file::{self, DAMAGED_PARITY, StateFile, TrailerState};
use super::writing::{Disk, record_positions};
use crate::apply::ApplyJob;
use crate::snapshot::Snapshot;
use crate::state::{Keys, Members, NEVER_COMPACTED, RANKS, State};
use crate::values::{FileId, ValueFiles, ValueStorage};

/// At startup, a member keeps as much of the applied log in memory as fits into this many minimal
/// segments.
const IN_MEMORY_LOG_SEGMENTS: u64 = 4;

/// The number and size of the log entries after a snapshot.
#[derive(Clone, Copy, Debug, Default)]
pub struct LogGrowth {
    /// The number of entries.
    pub entries: u64,
    /// The size of their commands.
    pub bytes: u64,
}

impl LogGrowth {
    pub(crate) fn add(&mut self, entries: &[Entry]) {
        self.entries += entries.len() as u64;
        self.bytes += entries.iter().map(|entry| entry.command.len() as u64).sum::<u64>();
    }
}

/// The state that a member reads from its disk when it starts.
#[derive(Clone, Debug)]
pub struct RecoveredState {
    /// The core's state.
    pub raft_state: Stored,
    /// The state machine after the entries that are known to be committed.
    pub state: State,
    /// The entries that were applied on top of the state file.
    pub replayed_log: LogGrowth,
    /// The incarnation that starts now.
    pub incarnation: u32,
    /// The latest known incarnation of each member.
    pub incarnations: Arc<[Incarnation]>,
    /// The file and offset of an incomplete last write, which was dropped.
    pub torn_write: Option<(String, usize)>,
    /// Whether this start or an earlier one has dropped a write that may have been acknowledged
    /// (rule R79).
    pub has_dropped_torn_write: bool,
    /// Whether the log has segments of an earlier version, which have no parity (rule R78).
    pub lacks_parity: bool,
    /// The entries that the log has lost to damage and has not recovered yet (rule R67).
    pub loss: Option<Loss>,
    /// The damage that this start has found.
    pub repairs: Vec<Repair>,
}

impl RecoveredState {
    /// Adds the `repairs` that were made to the log before it was opened.
    pub(super) fn add(&mut self, repairs: ParityRepairs) {
        self.torn_write = repairs.torn.or(self.torn_write.take());
        for (file, at) in repairs.restored {
            self.repairs.push(Repair::Log(StoreError::Damaged { file, at }.to_string()));
        }
    }
}

/// The owner of the log of the member with rank `me`.
pub(super) fn owner_of(me: Member) -> Owner {
    Owner::of(&Membership::of_ranks(me, RANKS))
}

/// A handle for changing the files beside `values`.
pub(super) fn writable_files(values: &ValueFiles) -> Result<Box<dyn Files>, StoreError> {
    let volume = values.volume();
    volume.files().map_err(|source| StoreError::System { file: volume.path_of(""), source })
}

/// Applies the log while it is being read, so that a start needs no memory for the whole log.
struct Replay {
    state: State,
    /// Whether the next entry needs a damaged value. The member applies the rest of the log once it
    /// is running and can fetch a copy.
    is_blocked: bool,
    replayed_log: LogGrowth,
    retained_log_bytes: u64,
}

impl Replay {
    /// Applies what `stored` knows to be committed, and drops most of that from its log.
    fn catch_up(&mut self, stored: &mut Stored) {
        let state = &mut self.state;
        let log = &mut stored.log;
        let has_news = state.index < stored.commit;
        let has_entries = log.cleaned_through() <= state.index && stored.commit <= log.last_index();
        if !has_news || !has_entries || self.is_blocked {
            return;
        }
        let entries = log.range(state.index + 1, stored.commit);
        self.replayed_log.add(&entries);
        // Move the state into the job. If a clone were kept, each change would have to copy the
        // shared tree nodes.
        let state = std::mem::replace(state, State::new(Members::default()));
        // No watcher exists yet, so the compacted history need not stay.
        let release = Some(state.keys.compacted());
        let applied = ApplyJob::new(state, entries, release).run();
        self.is_blocked = applied.blocked_on_value.is_some();
        self.state = applied.state;
        if log.encoded_bytes(log.cleaned_through() + 1, self.state.index)
            > 2 * self.retained_log_bytes
        {
            let first_kept = log.back_from(self.state.index, u64::MAX, self.retained_log_bytes);
            log.clean(first_kept - 1, |_| false);
        }
    }
}

/// Reads the newest state file. A member without one begins with the `initial` members and no keys.
pub(super) fn read_state(
    directory: &mut impl Files,
    values: &Arc<ValueFiles>,
    initial: &Members,
) -> Result<StateFile, StoreError> {
    // After a process crash, a state file's name may not be synced yet.
    directory.sync_folder().map_err(|source| directory.error("", source))?;
    let names = directory.names().map_err(|source| directory.error("", source))?;
    let newest = STATE.numbers(&names).pop();
    if let Some(index @ 1..) = newest {
        let read = state_file::read(values, index);
        return read.map_err(|source| directory.error(&STATE.name(index), source));
    }
    let keys = Keys::new(NEVER_COMPACTED, Some(values));
    let state = State { keys, ..State::new(initial.clone()) };
    let snapshot = Snapshot { base: Log::default(), state };
    Ok(StateFile { snapshot, lengths: BTreeMap::new(), trailer_state: TrailerState::Parity })
}

/// Writes the state file again unless it has sound parity. Returns the damage, if it had any.
fn renew_parity(values: &ValueFiles, found: &StateFile) -> Result<Option<Repair>, StoreError> {
    let file = values.volume().path_of(&STATE.name(found.snapshot.state.index));
    // A full disk is no error here, because the next snapshot writes a state file with parity
    // anyway.
    if found.trailer_state != TrailerState::Parity
        && let Err(source) = state_file::write(values, &found.snapshot)
        && source.kind() != ErrorKind::StorageFull
    {
        return Err(StoreError::System { file, source });
    }
    let is_damaged = found.trailer_state == TrailerState::DamagedParity;
    Ok(is_damaged.then(|| Repair::StateFile(format!("{file}: {DAMAGED_PARITY}"))))
}

/// Reports each file that is shorter than `needed`. Its values are repaired once the member runs.
fn check_lengths(storage: &ValueStorage, needed: &BTreeMap<FileId, u64>) {
    let volume = storage.files().volume();
    for (&id, &length) in needed {
        let cause = match volume.size(&id.name()) {
            Ok(size) if size >= length => continue,
            Ok(size) => format!("it has {size} bytes, but its values end at byte {length}"),
            Err(error) => error.to_string(),
        };
        storage.damage().mark_bad(id, format!("{}: {cause}", volume.path_of(&id.name())));
    }
}

impl<F: Files> Disk<F> {
    /// Opens or creates the files of the member with rank `me` and first incarnation `since`.
    /// `initial` are the members that founded the cluster, and `id` is a random number. `values`
    /// are in the same directory.
    ///
    /// # Errors
    /// If the files are damaged, belong to another member, or cannot be used.
    pub fn open(
        mut directory: F,
        values: &Arc<ValueFiles>,
        me: Member,
        since: u32,
        initial: &Members,
        id: u64,
    ) -> Result<(Disk<F>, RecoveredState), StoreError> {
        let repairs = repair_from_parity(&mut directory, &owner_of(me))?;
        let (disk, mut recovered) = Disk::open_repaired(directory, values, me, since, initial, id)?;
        recovered.add(repairs);
        Ok((disk, recovered))
    }

    /// The part of [`Disk::open`] that follows the repair of the log from its parity.
    pub(super) fn open_repaired(
        mut directory: F,
        values: &Arc<ValueFiles>,
        me: Member,
        since: u32,
        initial: &Members,
        id: u64,
    ) -> Result<(Disk<F>, RecoveredState), StoreError> {
        // Free some disk space, because the first write may need a new segment.
        let made = values.space().make_room(values.segment_bytes() as u64);
        made.map_err(|source| directory.error("", source))?;
        let found = read_state(&mut directory, values, initial)?;
        let mut repairs = Vec::from_iter(renew_parity(values, &found)?);
        let StateFile { snapshot, lengths, .. } = found;
        check_lengths(storage(&snapshot), &lengths);
        let positions = storage(&snapshot).positions().clone();
        let rows = snapshot.rows();
        let Snapshot { base, state } = snapshot;
        let saved_index = state.index;
        let last = base.last();

        let kept_bytes = IN_MEMORY_LOG_SEGMENTS * values.segment_bytes() as u64;
        let mut replay = Replay {
            state,
            is_blocked: false,
            replayed_log: LogGrowth::default(),
            retained_log_bytes: kept_bytes,
        };
        let on_batch = |stored: &mut Stored, at, batch: &Unstored| {
            record_positions(&positions, at, batch);
            // If the log lacks the snapshot's last entry, it is an old log that the snapshot was
            // about to replace.
            if stored.log.holds(last) {
                replay.catch_up(stored);
            }
        };
        let owner = owner_of(me);
        let joined_in = (since > 0).then_some(since);
        let (mut log, opened) = Store::open_keeping(
            directory,
            &owner,
            (id, joined_in),
            values.segment_bytes(),
            on_batch,
        )?;
        let state = replay.state;

        let mut stored = Stored { begun_with: initial.slots.len(), ..opened.stored };
        if state.index < stored.log.cleaned_through() {
            let file = log.files().path(&STATE.name(stored.log.cleaned_through()));
            return Err(StoreError::Missing { file });
        }
        if !stored.log.holds(last) {
            // A crash has interrupted the installation of this snapshot (rule R46).
            log.replace_log(last.term, rows)?;
            positions.clear();
            stored.log = base;
            if last.term > stored.term {
                stored.term = last.term;
                stored.voted_for = None;
            }
        }
        stored.commit = stored.commit.max(state.index);

        let incarnations = log.lives();
        let lacks_parity = log.lacks_parity();
        let loss = log.read_loss();
        let replaced = log.replaced_term_file();
        repairs.extend(replaced.map(|file| Repair::Log(format!("{file}: damaged or missing"))));
        let used = if loss.is_some() {
            // The log has lost entries, so any file may hold the last copy of some data.
            values.list()
        } else {
            damaged::remove_repair_leftovers(values).map(|()| lengths.into_keys().collect())
        };
        let used = used.map_err(|source| log.files().error("", source))?;
        let disk = Disk::resume(log, &stored, values, positions, saved_index, &used)?;
        let recovered = RecoveredState {
            raft_state: stored,
            state,
            replayed_log: replay.replayed_log,
            incarnation: opened.life,
            incarnations,
            has_dropped_torn_write: disk.has_dropped_torn_write || opened.torn.is_some(),
            lacks_parity,
            torn_write: opened.torn,
            loss,
            repairs,
        };
        Ok((disk, recovered))
    }
}
