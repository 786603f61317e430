//! What a replica stores in a folder, so that it may crash and restart.

use std::hash::{BuildHasher, RandomState};
use std::path::{Path, PathBuf};
use std::thread::{self, JoinHandle};

use laconic_raft::{Micros, Tuning, Unstored};
use laconic_replica::clock::MonotonicClock;
use laconic_replica::store::{
    Folder, Opened, Owner, Room, SEGMENT_BYTES, Snapshot, Store, StoreError, set_aside,
};
use laconic_replica::wire::Membership;
use laconic_replica::{MOST_RECALLED, Replica, Written};

use super::instruments::Instruments;

/// A log is cleaned when it has grown by so many entries, and by as many as were left (rule R37).
const CLEANED_AFTER: u64 = 10_000;
/// When a snapshot that could not be written is tried again.
const SNAPSHOT_AGAIN_AFTER: Micros = Micros::from_seconds(1);
/// The operator is warned when there is room for fewer segments than this, or when less than a
/// tenth of the disk is free.
const FEW_SEGMENTS: u64 = 4;

/// A thread that writes a snapshot, and gives it back with what became of it.
type Writing = JoinHandle<(Snapshot, Result<usize, StoreError>)>;

/// Where a replica stores, and what it does if that is lost.
#[derive(Clone, Copy, Debug)]
pub(super) struct Place<'a> {
    /// The folder that has its own in it.
    pub data: &'a Path,
    /// Whether it asks to be taken in anew if its folder is empty, damaged or outdated.
    pub joins: bool,
    /// The latest of its lives that another replica knows, if its folder was found to be outdated;
    /// else 0.
    pub outlived: u32,
}

/// The replica's store in its folder.
pub(super) struct Disk {
    store: Store<Folder>,
    /// What is written beside the running replica; `None`: nothing.
    writing: Option<Writing>,
    /// A snapshot that could not be written, and when to try again.
    unwritten: Option<(Micros, Snapshot)>,
    /// Whether the operator has been warned that the disk is nearly full.
    is_warned: bool,
}

/// The first life of a replica whose folder is new though it has lived before. It must be later
/// than all that it lived then. Most likely it is: each new folder begins its lives at a random
/// number, and no folder has seen so many. If another replica knows a later life, it says so (rule
/// R43), and this is called again with that one.
fn first_life(outlived: u32) -> u32 {
    /// Later than the lives of earlier versions, which counted from the seconds since 2026.
    const LEAST: u32 = 1 << 28;
    let random = RandomState::new().hash_one("life") as u32 % (1 << 24);
    outlived.max(LEAST).saturating_add(1 + random)
}

/// The folder of the replica `members.me()` below `data`.
pub(super) fn folder_of(data: &Path, members: &Membership) -> PathBuf {
    data.join(members.address(members.me()).to_string())
}

/// The replica `members.me()`, with what it finds in its folder, or, if that is new, whether it
/// asks to be taken in (rule R39). Without a `place` it keeps all in memory.
///
/// # Errors
/// If the folder is in use, another replica's or damaged, or cannot be read or written.
pub(super) fn begin(
    members: Membership,
    tuning: Tuning,
    seed: u64,
    clock: &MonotonicClock,
    place: Option<Place<'_>>,
    instruments: &mut Instruments,
) -> Result<(Replica, Option<Disk>), StoreError> {
    let Some(place) = place else {
        return Ok((Replica::new(members, tuning, seed, clock.now()), None));
    };
    let folder = folder_of(place.data, &members);
    let mut files = Folder::take(&folder)?;
    if place.outlived > 0 {
        set_aside(&mut files)?;
    }
    // Whoever had this folder before has ended by now, and gives no promise any more (rule R36).
    let now = clock.now();
    let id = RandomState::new().hash_one(1);
    let joins_in = place.joins.then(|| first_life(place.outlived));
    let open = |files| Store::open(files, &Owner::of(&members), (id, joins_in), SEGMENT_BYTES);
    let (store, opened) = match open(files) {
        Err(error) if error.is_loss() && place.joins => {
            let mut files = Folder::take(&folder)?;
            let aside = set_aside(&mut files)?;
            tracing::warn!("{error}; moved to {aside}: this replica asks the others for the log");
            open(files)?
        }
        opened => opened?,
    };
    let Opened { stored, life, torn } = opened;
    if let Some((file, at)) = torn {
        tracing::info!(
            "{file}: the last batch, at byte {at}, was not whole: it was not acknowledged"
        );
    }
    let mut replica = Replica::restore(members, tuning, seed, now, (stored, life));
    replica.check_disk(life, seed, store.lives());
    replica.tell_begin(now, life, instruments);
    Ok((replica, Some(Disk { store, writing: None, unwritten: None, is_warned: false })))
}

impl Disk {
    /// Returns when `unstored` would survive a crash.
    ///
    /// # Errors
    /// If the system refuses. Nobody knows then what the disk holds, so the replica must end.
    pub fn store(
        &mut self,
        unstored: &Unstored,
        replica: &Replica,
        clock: &MonotonicClock,
    ) -> Result<Written, StoreError> {
        let began_at = clock.now();
        self.store.set_lives(replica.raft().lives());
        let bytes = self.store.write(unstored)?;
        self.store.sync()?;
        Ok(Written { bytes, took: clock.now().since(began_at) })
    }

    /// Lets a snapshot take the place of segments that it makes free. It is written by a thread of
    /// its own. If it cannot be written, the log goes on in new segments as long as there is room,
    /// and the snapshot is tried again.
    pub fn clean(&mut self, now: Micros, replica: &mut Replica) {
        match self.writing.take() {
            Some(writing) if !writing.is_finished() => self.writing = Some(writing),
            Some(writing) => {
                let ended = writing.join();
                let (snapshot, written) =
                    ended.unwrap_or_else(|panic| std::panic::resume_unwind(panic));
                if let Err(error) = written.and_then(|_| self.store.retire(&snapshot)) {
                    tracing::warn!("{error}: old entries keep their room until this succeeds");
                    self.unwritten = Some((now + SNAPSHOT_AGAIN_AFTER, snapshot));
                }
            }
            None => self.writing = self.begin_snapshot(now, replica),
        }
    }

    fn begin_snapshot(&mut self, now: Micros, replica: &mut Replica) -> Option<Writing> {
        if self.unwritten.as_ref().is_some_and(|(again_at, _)| now < *again_at) {
            return None;
        }
        let unwritten = self.unwritten.take().map(|(_, snapshot)| snapshot);
        let snapshot = unwritten.or_else(|| {
            self.store.snapshot(replica.clean_log_keeping(CLEANED_AFTER, MOST_RECALLED)?)
        })?;
        match self.store.files().beside() {
            Ok(mut folder) => Some(thread::spawn(move || {
                let written = snapshot.write(&mut folder);
                (snapshot, written)
            })),
            Err(error) => {
                tracing::warn!("{error}: no snapshot is written");
                self.unwritten = Some((now + SNAPSHOT_AGAIN_AFTER, snapshot));
                None
            }
        }
    }

    /// How much room the disk has, if the system says it. Warns once when it becomes little.
    pub fn look_at_room(&mut self) -> Option<Room> {
        let room = self.store.files().room().ok()?;
        let least = FEW_SEGMENTS * SEGMENT_BYTES as u64;
        let is_little = room.free < least.max(room.size / 10);
        if is_little && !self.is_warned {
            let (folder, free) = (self.store.files().name(), room.free >> 20);
            tracing::warn!(
                "{folder}: the disk is nearly full: {free} MiB are free. A replica that cannot \
                 write ends"
            );
        }
        self.is_warned = is_little;
        Some(room)
    }
}
