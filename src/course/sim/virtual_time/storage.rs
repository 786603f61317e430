//! A virtual replica's store: the real storage code on a virtual disk.

use std::sync::Arc;

use laconic_campaign::Disk;
use laconic_campaign::random_stream::{RandomStream, scramble};
use laconic_raft::{Incarnation, Micros, Tuning, Unstored};
use laconic_records::Membership;
use laconic_replica::{Arrival, Replica};
use laconic_wal::{Opened, Owner, Snapshot, Store, StoreError, Written};

use super::options::VirtualOptions;
use crate::delays::Syncs;
use crate::scenario::Found;

/// Segments are small, so that rollovers are frequent.
const SEGMENT_BYTES: usize = 8 << 10;
/// The log is compacted after this many new entries. It is low, so that compactions are frequent.
const CLEANED_AFTER: u64 = 24;

/// What a starting replica reads from its disk.
pub(super) struct Recovered {
    opened: Opened,
    incarnations: Arc<[Incarnation]>,
    /// How often it has really started. An old copy of its disk counts fewer.
    incarnation: u32,
}

/// A replica's disk, and its store while it runs.
pub(super) struct Storage {
    owner: Owner,
    /// The store's random number.
    id: u64,
    /// `None` while the store owns it.
    disk: Option<Disk>,
    /// The disk when the replica last began, and when it was new.
    before: Disk,
    new: Disk,
    /// The disk before it was damaged. It is kept until the replica starts from the damaged one.
    sound: Option<Disk>,
    /// Whether a file was cut off or removed since it last began.
    was_cut: bool,
    store: Option<Store<Disk>>,
    /// The write in progress.
    under_way: Option<Written>,
    /// The snapshot being written in the background.
    snapshot: Option<Snapshot>,
    /// Whether a write has failed. The replica then exits at the end of its turn.
    pub has_failed: bool,
    /// How many entries at the end of the log are kept when it is cleaned.
    max_kept: u64,
    /// Whether the others have no disks. No snapshot may then replace a part of their logs.
    is_only_disk: bool,
    /// How often the replica has started.
    incarnation: u32,
    /// Whether its disk is new, so that it must be readmitted.
    joins: bool,
    /// How much longer a sync takes at most, because of a fault.
    pub slow: Micros,
    /// The distribution of sync times, and its random stream.
    syncs: Syncs,
    times: RandomStream,
}

impl Storage {
    /// For a replica with an empty disk. `max_kept`: see [`Replica::clean_log`].
    pub fn new(members: &Membership, seed: u64, syncs: Syncs, max_kept: u64) -> Storage {
        let rank = members.me().rank();
        let new = Disk::new(seed, rank);
        Storage {
            owner: Owner::of(members),
            id: scramble(seed ^ rank as u64),
            disk: Some(new.clone()),
            before: new.clone(),
            new,
            sound: None,
            was_cut: false,
            store: None,
            under_way: None,
            snapshot: None,
            has_failed: false,
            max_kept,
            is_only_disk: false,
            incarnation: 0,
            joins: false,
            slow: Micros(0),
            syncs,
            times: RandomStream::new(seed, "syncs", rank as u64),
        }
    }

    /// For a `replica` that has run without a disk until `now` on its clock. It holds its state.
    pub fn of(replica: &Replica, now: Micros, options: &VirtualOptions) -> Storage {
        let (raft, syncs) = (replica.raft(), options.delays.sync_us);
        let mut storage = Storage::new(replica.members(), options.seed, syncs, 0);
        storage.is_only_disk = true;
        let state = Unstored {
            term: raft.term(),
            // It may have voted in this term. A vote for itself prevents a second, as any would.
            voted_for: (raft.term() > 0).then_some(raft.member()),
            longest_promise: replica.status().promise_until.since(now),
            commit: raft.commit(),
            after: 0,
            entries: raft.log().entries().into(),
        };
        storage.open();
        storage.write(&state, replica);
        storage.finish();
        storage
    }

    /// Opens the store for a starting replica. If files were truncated or removed, it starts with a
    /// new disk. Returns `None` if the disk is full or corrupt, or the replica was removed from the
    /// cluster.
    ///
    /// # Panics
    /// If the store cannot recover from a crash, or recovers wrong data. Both are bugs.
    pub fn open(&mut self) -> Option<Recovered> {
        let Some(disk) = self.disk.take() else {
            unreachable!("a replica begins after it has ended");
        };
        let before = disk.clone();
        match self.open_store(disk) {
            Ok((store, opened)) => {
                let incarnations = store.lives();
                if let Some(sound) = self.sound.take() {
                    let expected = self
                        .open_store(sound)
                        .map(|(store, sound)| (sound.stored, sound.life, store.lives()));
                    let found = (opened.stored.clone(), opened.life, incarnations.clone());
                    assert_eq!(Some(found), expected.ok(), "with another bit");
                }
                (self.store, self.before) = (Some(store), before);
                // Count starts here too, because a replaced disk forgets them, and each incarnation
                // needs its own message numbers.
                self.incarnation += 1;
                (self.joins, self.was_cut) = (false, false);
                Some(Recovered { opened, incarnations, incarnation: self.incarnation })
            }
            Err(error) if self.was_cut && error.is_loss() => {
                self.disk = Some(before);
                self.change(Found::New);
                self.open()
            }
            Err(error)
                if before.is_full
                    || self.sound.is_some()
                    || matches!(error, StoreError::Dismissed { .. }) =>
            {
                self.disk = Some(before);
                None
            }
            Err(error) => panic!("after a crash: {error}"),
        }
    }

    fn open_store(&self, disk: Disk) -> Result<(Store<Disk>, Opened), StoreError> {
        let joins_in = self.joins.then_some(self.incarnation + 1);
        Store::open(disk, &self.owner, (self.id, joins_in), SEGMENT_BYTES)
    }

    /// Puts the disk into the state `found`. Does nothing while the replica runs.
    pub fn change(&mut self, found: Found) {
        let Some(disk) = &mut self.disk else {
            return;
        };
        let is_full = std::mem::take(&mut disk.is_full);
        match found {
            Found::Kept => {}
            Found::Empty | Found::New => disk.clone_from(&self.new),
            Found::Old => disk.clone_from(&self.before),
            Found::Rotten => {
                self.sound.get_or_insert(disk.clone());
                disk.rot();
            }
            Found::Truncated | Found::Deleted => {
                self.sound.get_or_insert(disk.clone());
                disk.lose_end(found == Found::Deleted);
                self.was_cut = true;
            }
        }
        disk.is_full = is_full;
        self.joins |= found == Found::New;
        if matches!(found, Found::Empty | Found::New | Found::Old) {
            (self.sound, self.was_cut) = (None, false);
        }
    }

    /// Sets whether the disk is full.
    pub fn fill(&mut self, is_full: bool) {
        let disk = self.store.as_mut().map(Store::files).or(self.disk.as_mut());
        disk.into_iter().for_each(|disk| disk.is_full = is_full);
    }

    /// Begins to store. Returns how long that takes.
    ///
    /// # Panics
    /// If a write fails although the disk is not full.
    pub fn write(&mut self, unstored: &Unstored, replica: &Replica) -> Micros {
        let Some(store) = &mut self.store else {
            unreachable!("only a replica that runs writes");
        };
        store.set_lives(replica.raft().lives());
        let written = store.write(unstored);
        let Ok(bytes) = written else {
            assert!(store.files().is_full, "to write: {written:?}");
            self.has_failed = true;
            return Micros(0);
        };
        let mut took = self.syncs.draw(&mut self.times);
        if self.slow > Micros(0) {
            took += Micros(self.times.below(self.slow.0 + 1));
        }
        self.under_way = Some(Written { bytes, took });
        took
    }

    /// Whether the other replicas have no disks.
    pub const fn is_only_disk(&self) -> bool {
        self.is_only_disk
    }

    /// Whether something is being written.
    pub const fn is_writing(&self) -> bool {
        self.under_way.is_some()
    }

    /// How often the replica has started.
    pub const fn incarnation(&self) -> u32 {
        self.incarnation
    }

    /// Completes the pending sync.
    ///
    /// # Panics
    /// If the sync fails, which a virtual disk never does.
    pub fn finish(&mut self) -> Written {
        let synced = self.store.as_mut().map(Store::sync);
        assert!(matches!(synced, Some(Ok(()))), "to sync: {synced:?}");
        self.under_way.take().unwrap_or_default()
    }

    /// Replaces old segments with a snapshot. It starts after one sync and finishes after a random
    /// later one.
    ///
    /// # Panics
    /// As [`Storage::write`].
    pub fn clean(&mut self, replica: &mut Replica) {
        let Some(store) = &mut self.store else {
            return;
        };
        match self.snapshot.take() {
            None => {
                let rows = replica.clean_log(CLEANED_AFTER, self.max_kept);
                self.snapshot = rows.and_then(|rows| store.snapshot(rows));
            }
            Some(snapshot) if self.times.below(4) == 0 => {
                let written = snapshot.write(store.files());
                let done = written.and_then(|_| store.retire(&snapshot));
                assert!(done.is_ok() || store.files().is_full, "to write a snapshot: {done:?}");
                // Retry, as a real replica does.
                self.snapshot = done.is_err().then_some(snapshot);
            }
            later => self.snapshot = later,
        }
    }

    /// The replica's process ends. If its machine `loses_power`, what was not synced may be lost.
    pub fn end(&mut self, loses_power: bool) {
        (self.under_way, self.snapshot, self.has_failed) = (None, None, false);
        if let Some(store) = self.store.take() {
            self.disk = Some(store.into_files());
        }
        self.disk.iter_mut().filter(|_| loses_power).for_each(Disk::crash);
    }
}

/// Starts a replica at `now` on its own clock, with the data `found` on its disk, if any.
pub(super) fn begin(
    members: Membership,
    tuning: &Tuning,
    seed: u64,
    now: Micros,
    found: Option<Recovered>,
) -> Replica {
    let seed = scramble(seed ^ scramble(members.me().rank() as u64));
    let tuning = tuning.clone();
    let mut replica = match found {
        None => Replica::new(members, tuning, seed, now),
        Some(Recovered { opened, incarnations, incarnation }) => {
            let seed = seed.wrapping_add(u64::from(incarnation) - 1);
            let mut replica =
                Replica::restore(members, tuning, seed, now, (opened.stored, incarnation));
            replica.check_disk(opened.life, seed, incarnations);
            replica
        }
    };
    // This shows the replica that it will get reports of unread bytes. It records and sends
    // nothing.
    replica.step(now, Arrival::Unread { bytes: Some(0) }, &mut Vec::new(), &mut ());
    replica
}
